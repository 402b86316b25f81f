/**
 * What follows the loss of a drive or a host in a planned cluster. The planner says how the data
 * heals. The time is that of the narrowest of three limits, and no measurement. Pure.
 */
import { rawCostOf } from "@cfs/drives";
import { domainOf, Planner } from "@cfs/storage";
import type { PlannedDrive, Target } from "@cfs/storage";

export interface BoughtDrive extends PlannedDrive {
  /** Its size, and that without the reserve. */
  readonly weight: number;
  readonly bytes: number;
}

export interface Assumptions {
  /** Of the usable space. */
  readonly usedShare: number;
  /** Of each host. */
  readonly rebuildBytesPerSecond: number;
  readonly networkBytesPerSecond: number;
  /** What one drive gives a rebuild. Each class but hdd counts as ssd. */
  readonly hddBytesPerSecond: number;
  readonly ssdBytesPerSecond: number;
}

export interface Rebuild {
  /** `re-encoded`: all data gets a narrower code. `waits`: for a replacement. */
  readonly outcome: "rebuilt" | "re-encoded" | "waits" | "lost";
  readonly durationMs: number | null;
  readonly limit: "rebuild rate" | "drives" | "network" | null;
}

/** The drives of one class, and the file data that fills them. */
interface Stored {
  readonly planner: Planner;
  readonly drives: readonly BoughtDrive[];
  readonly target: Target;
  readonly bytes: number;
}

interface Work {
  /** What the rebuild rate counts. */
  readonly pacedBytes: number;
  readonly readBytes: number;
  readonly writtenBytes: number;
  readonly readers: readonly PlannedDrive[];
  readonly writers: readonly PlannedDrive[];
}

const sizeOf = (drives: readonly BoughtDrive[]): number => drives.reduce((sum, { bytes }) => sum + bytes, 0);
const hostsOf = (drives: readonly PlannedDrive[]): number => new Set(drives.map(({ node }) => node)).size;

export function rebuildOf(loss: "drive" | "host", { planner, drives, target, bytes }: Stored, assumptions: Assumptions): Rebuild {
  const chosen = planner.choose(target, 1) ?? [];
  const segment = { id: 1, ...target, places: chosen.map((drive) => ({ drive, container: 1 })) };
  const victim = drives.filter(({ index }) => chosen.includes(index)).reduce((one, other) => (other.bytes > one.bytes ? other : one));
  const isLost = ({ index, node }: PlannedDrive): boolean => (loss === "host" ? node === victim.node : index === victim.index);
  const table = planner.writable.map((one) => (isLost(one) ? { ...one, presence: "lost" as const, isExpected: loss === "drive" } : one));
  const after = new Planner(table, table.length);
  // The second of two hosts cannot take over from the first.
  const isFatal = loss === "host" ? hostsOf(table) < 3 || planner.tolerance(segment).nodes < 1 : target.m === 0;
  if (isFatal) return { outcome: "lost", durationMs: null, limit: null };
  const readers = drives.filter((one) => !isLost(one));
  const dataBytes = bytes * assumptions.usedShare;
  if (after.isUnfit(segment)) {
    const writtenBytes = dataBytes * rawCostOf(after.targets.resting({ redundancy: target.hasOwnCode && target }));
    const work = { pacedBytes: dataBytes, readBytes: dataBytes, writtenBytes, readers, writers: readers };
    return { outcome: "re-encoded", ...timeOf(work, assumptions) };
  }
  const lostBytes = loss === "host" ? sizeOf(drives.filter(isLost)) : drives.reduce((most, one) => Math.max(most, one.bytes), 0);
  const writtenBytes = (dataBytes * rawCostOf(target) * lostBytes) / sizeOf(drives);
  // The planner also takes drives of another class, but a few small SSDs cannot hold a disk.
  const others = after.writable.filter(({ driveClass }) => driveClass !== victim.driveClass);
  const fitsOthers = others.reduce((sum, { weight = 0 }) => sum + weight, 0) >= writtenBytes;
  const hasPlace = (to: number | null): boolean => to !== null && (fitsOthers || readers.some(({ index }) => index === to));
  if (!after.moves(segment).every(({ to }) => hasPlace(to))) return { outcome: "waits", durationMs: null, limit: null };
  // If each domain has its share of each segment, only that of the lost drive can take its place.
  const near = readers.filter((one) => domainOf(one) === domainOf(victim));
  const isBound = near.length > 0 && (target.k + target.m) % new Set(drives.map(domainOf)).size === 0;
  const work = { pacedBytes: writtenBytes, readBytes: target.k * writtenBytes, writtenBytes, readers, writers: isBound ? near : readers };
  return { outcome: "rebuilt", ...timeOf(work, assumptions) };
}

function timeOf({ pacedBytes, readBytes, writtenBytes, readers, writers }: Work, assumptions: Assumptions): Omit<Rebuild, "outcome"> {
  const { rebuildBytesPerSecond, networkBytesPerSecond, hddBytesPerSecond, ssdBytesPerSecond } = assumptions;
  const speedOf = (some: readonly PlannedDrive[]): number =>
    some.length * (some.some(({ driveClass }) => driveClass === "hdd") ? hddBytesPerSecond : ssdBytesPerSecond);
  const limits: (readonly [Rebuild["limit"], seconds: number])[] = [
    ["rebuild rate", pacedBytes / (hostsOf(readers) * rebuildBytesPerSecond)],
    ["drives", Math.max((readBytes + writtenBytes) / speedOf(readers), writtenBytes / speedOf(writers))],
    ["network", hostsOf(readers) === 1 ? 0 : (readBytes + writtenBytes) / (hostsOf(writers) * networkBytesPerSecond)],
  ];
  const [limit, seconds] = limits.reduce((one, other) => (other[1] > one[1] ? other : one));
  return { durationMs: Math.ceil(seconds * 1000), limit };
}
