/**
 * Fits the advice of each reason to the rest of the verdict. Pure.
 *
 * Invariant: while files are out of reach, no advice replaces, pulls or gives up a disk or a server
 * that is away, because it may have the only way to them.
 */
import type { Drive, Reason } from "@cfs/api";
import { outageCodes } from "./reasons.ts";
import type { ReasonCode } from "./reasons.ts";

export interface AdviceFacts {
  readonly drives: readonly Pick<Drive, "driveId" | "path" | "state">[];
  readonly servers: readonly unknown[];
}

/** Without a majority, nobody knows which drives the files need. */
const outOfReachCodes: readonly string[] = [
  "data-unreadable",
  "no-drive",
  "shards-dark",
  "server-stopped",
  ...outageCodes,
] satisfies ReasonCode[];
const addDrive = "cfs admin drive add DIR";

const isAway = ({ state }: AdviceFacts["drives"][number]): boolean => ["DRIVE_FAILED", "DRIVE_MISSING", "DRIVE_AWAY"].includes(state);

function keepingDrive(one: Reason, drive: AdviceFacts["drives"][number], hasStopped: boolean): Reason {
  const { driveId, path } = drive;
  if (!isAway(drive))
    return /replace|pull/.test(one.advice) ? { ...one, advice: `keep this disk until all files can be read; ${one.advice}` } : one;
  // A server that has stopped answers no command, and takes no drive back.
  const then = hasStopped ? "start the server" : "the server uses it by itself";
  // An empty mount point would become a new drive, so `drive add` is only for one without a place.
  const back = path === "" ? `mount it, and run: ${addDrive}` : `mount it at ${path} again, and ${then}`;
  const advice = `keep this disk, because files may need it; check its cables, ${back}`;
  return { ...one, advice, command: hasStopped ? "cfs doctor" : `cfs admin drive locate ${driveId.slice(0, 8)}` };
}

function keeping(one: Reason, drives: ReadonlyMap<string, AdviceFacts["drives"][number]>, hasStopped: boolean): Reason {
  const drive = one.code.startsWith("drive-") ? drives.get(one.subject) : undefined;
  if (drive !== undefined) return keepingDrive(one, drive, hasStopped);
  if (one.code === "drive-retired") return { ...one, advice: `keep this disk until all files can be read; ${one.advice}` };
  if (one.code === "server-down" && one.advice !== "")
    return { ...one, advice: "keep its disks, because files may need them, and start it again", command: "cfs admin node list" };
  if (["no-place", "no-redundancy", "replica-differs"].includes(one.code))
    return { ...one, advice: "first bring back what is missing", command: "cfs admin drive list" };
  return one;
}

/** A cluster of several servers refuses a new drive without the number of its server. */
function namingServer(one: Reason): Reason {
  const named = (text: string): string => text.replaceAll(addDrive, `${addDrive} --node NUMBER`);
  return { ...one, advice: named(one.advice), command: named(one.command) };
}

export function withSafeAdvice(reasons: readonly Reason[], { drives, servers }: AdviceFacts): readonly Reason[] {
  const byId = new Map(drives.map((drive) => [drive.driveId, drive]));
  const has = (wanted: string): boolean => reasons.some(({ code }) => code === wanted);
  // What damage has left of some data may be too little without the drive that is away.
  const isOutOfReach = outOfReachCodes.some(has) || (has("repair-failed") && drives.some(isAway));
  const hasStopped = has("server-stopped");
  const safe = isOutOfReach ? reasons.map((one) => keeping(one, byId, hasStopped)) : reasons;
  return servers.length > 1 ? safe.map(namingServer) : safe;
}
