/** The head of a cluster in its bucket: the consistent sets, and which of them stay. Pure. */
import { CfsError } from "@cfs/core";

/** What the operator chooses. A restored cluster has the same options. */
export interface TierOptions {
  readonly mode: "cache" | "tiered";
  /** In tiered mode, data goes to the bucket when its file has not been used for so long. */
  readonly ageMs: number;
  /** From one set to the next, while something changes. */
  readonly intervalMs: number;
  readonly retentionMs: number;
  /** For each node; 0 is no limit. */
  readonly uploadBytesPerSecond: number;
  readonly downloadBytesPerSecond: number;
  /** 0: never. */
  readonly drillEveryMs: number;
  /** Earlier releases have not stored it, so read it with `snapshotAgeOf`. */
  readonly snapshotAgeMs?: number;
}

/** Data that only older snapshots use leaves the drives. 0: never. */
export function snapshotAgeOf({ snapshotAgeMs = 7 * 86_400_000 }: TierOptions): number {
  return snapshotAgeMs;
}

/** The first parts of a stream. */
export interface StreamEnd {
  readonly id: string;
  readonly partCount: number;
  readonly sizeBytes: number;
}

/** The state of all shards at one moment. */
export interface ConsistentSet {
  /** Rises with each set. */
  readonly number: number;
  /** Since 1970. The set has everything that was acknowledged before. */
  readonly timeMs: number;
  /** The oldest come first. */
  readonly streams: readonly StreamEnd[];
  /** So many streams at the end are those of the nodes that served. */
  readonly nodeCount: number;
  /** The size of the last set that was a snapshot of all shards. */
  readonly snapshot: Omit<StreamEnd, "id">;
  /** So many streams at the start are being replaced by new snapshots. Absent for none. */
  readonly staleCount?: number;
}

export interface DrillResult {
  readonly timeMs: number;
  readonly problemCount: number;
}

export interface Head {
  /** Of the coordinator that wrote it. With the revision it orders two heads. */
  readonly epoch: number;
  readonly revision: number;
  /** Random for each coordinator. With the revision it is the stamp of the head. */
  readonly writer: string;
  /** The last set of a cluster from which this one took the bucket back; 0 for none. */
  readonly foreignSet: number;
  readonly shardCount: number;
  readonly options: TierOptions;
  /** The newest is the last. */
  readonly sets: readonly ConsistentSet[];
  readonly drill: DrillResult | null;
  /** Who gets the notices of the cluster, without secrets. Earlier releases have not stored it. */
  readonly noticeTargets?: readonly { readonly name: string; readonly kind: string; readonly address: string }[];
}

/**
 * What each node may add to a snapshot before the size of that counts. Folds keep streams fewer.
 */
const slack = { sizeBytes: 32 << 20, partCount: 1_000, streamCount: 128 };

/** Whether a restore of the set would spend most of its time on changes. */
export function isSnapshotDue({ streams, nodeCount, snapshot }: ConsistentSet): boolean {
  const sum = (name: keyof typeof snapshot): number => streams.reduce((all, stream) => all + stream[name], 0);
  return (
    sum("sizeBytes") > 2 * snapshot.sizeBytes + nodeCount * slack.sizeBytes ||
    sum("partCount") > 20 * snapshot.partCount + nodeCount * slack.partCount ||
    streams.length > nodeCount * slack.streamCount
  );
}

/** The gap between two sets that stay is at most about this share of their age. */
const gapShare = 1 / 32;

/**
 * The sets that stay: the newest one, and those that were the newest one within the retention time.
 * Of old sets that are close to each other, only the last one stays. `nowMs` has surely come, and
 * `latestMs` is later only while the time is in doubt.
 */
export function retained(sets: readonly ConsistentSet[], nowMs: number, retentionMs: number, latestMs: number = nowMs): ConsistentSet[] {
  return sets.filter(({ timeMs }, at) => {
    const next = sets[at + 1];
    if (next === undefined) return true;
    // A time from a clock that was ahead would keep this set, and all garbage since, until then.
    const successor = next.timeMs > latestMs ? (sets.find((one, index) => index > at && one.timeMs <= latestMs) ?? next) : next;
    // The sets behind a jump are thinned out among themselves, so that the head stays small.
    const ageMs = Math.max(1, (timeMs > nowMs ? latestMs : nowMs) - successor.timeMs);
    // Powers of two nest, so a set that stays for a wide slot has stayed for the narrower ones.
    const slotMs = 2 ** Math.floor(Math.log2(ageMs * gapShare));
    return Math.max(1, nowMs - successor.timeMs) <= retentionMs && Math.floor(timeMs / slotMs) !== Math.floor(next.timeMs / slotMs);
  });
}

/** The newest set that is not later than `timeMs`. */
export function setAt(sets: readonly ConsistentSet[], timeMs: number): ConsistentSet {
  const set = sets.findLast((one) => one.timeMs <= timeMs);
  if (set !== undefined) return set;
  const oldest = new Date(sets[0]?.timeMs ?? 0).toISOString();
  throw new CfsError("NOT_FOUND", `the bucket has no set of that time; the oldest one is of ${oldest}`, {
    details: { next: "--list shows all sets" },
  });
}
