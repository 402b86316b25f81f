/**
 * What each notice of a cluster begins with: the host, the files, and what may still fail. Pure.
 *
 * Invariant: it calls all files readable only if the last count and each reason agree with that.
 */
import type { MayFail } from "@cfs/api";
import type { Standing, Trouble } from "@cfs/notices";
import type { ReasonCode, Sight } from "../admin/reasons.ts";

export interface ClusterSight extends Omit<Sight, "space"> {
  /** By the number of the server. */
  readonly hosts: ReadonlyMap<number, string>;
  readonly mayFail: MayFail;
}

/** Critical, and yet they stop only writes. */
const writeCodes: readonly string[] = ["space-full", "reserve-used"] satisfies ReasonCode[];
/** The subject of these is the number of a server. */
const serverCodes = /^(?:server-|replica-differs$|state-copies$)/;

function filesOf({ reasons, isCurrent }: ClusterSight): string {
  const critical = reasons.filter(({ level, code }) => level === "critical" && !writeCodes.includes(code));
  if (critical.some(({ text }) => text.includes("cannot be read"))) return "some files cannot be read";
  if (critical.length > 0 || reasons.some(({ code }) => code === "key-locked")) return "some files may not be readable";
  if (!isCurrent) return "not all files are checked yet";
  const isBucketAway = reasons.some(({ code }) => code === "tier" || code === "origin-fails");
  return isBucketAway ? "all files on the drives are readable" : "all files are readable";
}

export function clusterStanding(sight: ClusterSight): Standing {
  const { reasons, scene, hosts, mayFail, isCurrent } = sight;
  const drives = [...scene.drives, ...(scene.leftDrives ?? [])];
  const [first = "", ...others] = new Set(hosts.values());
  const hostOf = ({ code, subject }: Trouble): string => {
    const node = serverCodes.test(code) ? Number(subject) : drives.find(({ driveId }) => driveId === subject)?.node;
    return hosts.get(node ?? 0) ?? (others.length === 0 ? first : "");
  };
  const caveat = reasons.some(({ code }) => code === "disk-shared") ? ", but drives share a disk" : "";
  return { hostOf, files: filesOf(sight), mayFail: isCurrent ? { ...mayFail, text: mayFail.text + caveat } : null };
}

/** Of a server that does not serve. It cannot know whether others do. */
export function idleStanding(host: string): Standing {
  return { hostOf: () => host, files: "no file can be read through this server", mayFail: null };
}
