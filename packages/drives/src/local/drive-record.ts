/** A drive of the cluster as people see it, and the words by which they name it. */
import type { Drive } from "@cfs/api";
import { CfsError, formatBytes } from "@cfs/core";
import type { AttachedDevice } from "@cfs/storage";

export interface Member extends Drive {
  /** In the table of drives. */
  readonly index: number;
}

export type NamedMember = Pick<Member, "index" | "node" | "driveId" | "path">;

/** A drive of which nothing else is known. */
export function blankDrive(driveId: string, node: number): Drive {
  const sizes = { capacityBytes: 0, usedBytes: 0, reservedBytes: 0, fragmentBytes: 0 };
  const errors = { readErrors: 0, writeErrors: 0, checksumErrors: 0 };
  return { driveId, node, path: "", state: "DRIVE_UNKNOWN", reason: "", driveClass: "", ...errors, ...sizes };
}

/** The raw device of a drive that is in service. */
export function deviceOf(drive: { readonly device: AttachedDevice | null } | null, directoryFileSystem: number): Pick<Drive, "device"> {
  if (!drive?.device) return {};
  const { path, canZero, lostBytes, passthroughProblem, streamsProblem } = drive.device.facts;
  return { device: { path, canZero, lostBytes, passthroughProblem, streamsProblem, directoryFileSystem } };
}

/** That of a drive out of service, which was last seen at this path. */
export function lastDeviceAt(path: string | undefined): Pick<Drive, "device"> {
  if (path === undefined) return {};
  const why = "the drive is not in service";
  return { device: { path, canZero: true, lostBytes: 0, passthroughProblem: why, streamsProblem: why, directoryFileSystem: 0 } };
}

/** A device that has lost both copies of a table is suspect, whatever its errors say. */
export function lossOn(
  drive: { readonly device: AttachedDevice | null } | null,
): { readonly state: "suspect"; readonly reason: string } | null {
  const lostBytes = drive?.device?.facts.lostBytes ?? 0;
  return lostBytes === 0 ? null : { state: "suspect", reason: `its device has lost the tables of ${formatBytes(lostBytes)}; scrub it` };
}

export function takesData({ state }: Pick<Drive, "state">): boolean {
  return state === "DRIVE_ONLINE" || state === "DRIVE_SUSPECT";
}

/** "drive 3f2a91bc (/srv/d3)", with " of server 2" where several servers have drives. */
export function driveName({ driveId, path, node }: Omit<NamedMember, "index">, all: readonly Pick<Drive, "node">[]): string {
  const server = all.some((one) => one.node !== node) ? ` of server ${node}` : "";
  return `drive ${driveId.slice(0, 8)}${path === "" ? "" : ` (${path})`}${server}`;
}

export function nameOfMember(members: readonly NamedMember[], index: number): string {
  const member = members.find((one) => one.index === index);
  return member === undefined ? "a drive that was removed" : driveName(member, members);
}

const prefixDigitsMin = 4;

/** The drive that a person means: an id, the first digits of one, a directory, or a raw device. */
export function memberNamed(members: readonly Member[], word: string): Member {
  const byPath = members.filter(({ path, device }) => (path === word || device?.path === word) && word !== "");
  if (new Set(byPath.map(({ node }) => node)).size > 1)
    throw new CfsError("INVALID", `several servers have a drive at ${word}; name it by its id; see: cfs admin drive list`);
  // After a replacement in place, two drives were last seen at one path: the one that is gone is
  // meant.
  const [only] = byPath.length > 1 ? byPath.filter((one) => !takesData(one)) : byPath;
  if (only !== undefined) return only;
  const isPrefix = /^[0-9a-f]+$/.test(word) && word.length >= prefixDigitsMin;
  const byId = isPrefix ? members.filter(({ driveId }) => driveId.startsWith(word)) : [];
  if (byId.length === 1) return byId[0] as Member;
  if (byId.length > 1) throw new CfsError("INVALID", `${byId.length} drive ids begin with "${word}"; give more digits`);
  throw new CfsError(
    "NOT_FOUND",
    `there is no drive "${word}"; use its directory, or the first ${prefixDigitsMin} or more digits of its id; see: cfs admin drive list`,
  );
}
