/**
 * The sums of a shard, after they were compared with each other and with its keys.
 *
 * Invariant: a drive or a cohort counts as empty only if its sum and its range of keys both say so.
 */
import { cohortsOf, listDerived, listSums, rangesBetween, segmentSumsOf, skipDamaged } from "@cfs/namespace";
import type { Cohort, KvState, SegmentSums } from "@cfs/namespace";
import { rangeOf } from "./segment-lists.ts";

export interface ShardSums extends SegmentSums {
  readonly cohorts: readonly Readonly<Cohort>[];
  /** The length of the list of each drive. */
  readonly fragmentCounts: ReadonlyMap<number, number>;
}

/** A write can come between the sums and the keys. */
const attemptsMax = 4;
/** Keys that their records do not have prove nothing, unless they are so many. */
const strayKeysMax = 16;

const sumOf = (counts: Iterable<number>): number => [...counts].reduce((sum, count) => sum + count, 0);
const known = new WeakMap<KvState, { readonly changeCount: number; readonly sums: ShardSums }>();

/** Resolves with a text if they contradict each other, and with null before the shard has them. */
export async function shardSumsOf(state: KvState): Promise<ShardSums | string | null> {
  const { derived } = state;
  const countChanges = (): number => sumOf(["a", "n", "p"].map((letter) => derived.changeCount(letter)));
  for (let attempt = 1; derived.isComplete; attempt++) {
    if (derived.uncountedCount !== 0) return "the number of segments";
    const [changeCount, last] = [countChanges(), known.get(state)];
    if (last?.changeCount === changeCount) return last.sums;
    const stored = (await listSums(state)) ?? new Map();
    const sums = { ...segmentSumsOf(stored), cohorts: cohortsOf(stored), fragmentCounts: new Map<number, number>() };
    for (const { drive, fragmentCount } of sums.drives)
      sums.fragmentCounts.set(drive, (sums.fragmentCounts.get(drive) ?? 0) + fragmentCount);
    const fault = faultOfSums(sums) ?? (await faultOfKeys(state, sums));
    if (fault === null) known.set(state, { changeCount, sums });
    if (fault === null || attempt === attemptsMax || countChanges() === changeCount) return fault ?? sums;
  }
  return null;
}

function faultOfSums({ cohorts, codes, drives }: ShardSums): string | null {
  const codeOf = ({ k, m, hasOwnCode = false }: { k: number; m: number; hasOwnCode?: boolean }): string => `${k}+${m} ${hasOwnCode}`;
  if (drives.some(({ fragmentCount, liveCount }) => fragmentCount < Math.max(1, liveCount))) return "the fragments of a drive";
  const isWhole = ({ count, writtenCount, drives: counts }: Cohort): boolean =>
    count > 0 && sumOf(counts.values()) === count * writtenCount;
  if (!cohorts.every(isWhole)) return "the members of a cohort";
  for (const code of new Set([...cohorts, ...codes, ...drives].map(codeOf))) {
    const own = cohorts.filter((one) => codeOf(one) === code);
    const live = new Map(drives.filter((one) => codeOf(one) === code).map(({ drive, liveCount }) => [drive, liveCount]));
    const { liveCount = 0, k = 0, m = 0 } = codes.find((one) => codeOf(one) === code) ?? {};
    if (sumOf(own.map(({ count }) => count)) !== liveCount || sumOf(live.values()) !== liveCount * (k + m)) return "the segments of a code";
    for (const cohort of own) for (const [drive, count] of cohort.drives) live.set(drive, (live.get(drive) ?? 0) - count);
    if ([...live.values()].some((count) => count < 0)) return "the fragments of a drive";
  }
  return null;
}

async function faultOfKeys(state: KvState, { cohorts, fragmentCounts }: ShardSums): Promise<string | null> {
  const [ofDrives, ofCohorts] = [Array.from(fragmentCounts.keys(), rangeOf), cohorts.map(({ name }) => rangeOf(name))];
  const gaps = [...rangesBetween("p", ofDrives), ...rangesBetween("n", ofCohorts)];
  const pages = await Promise.all(gaps.map((range) => listDerived(state, range, null, strayKeysMax, skipDamaged)));
  return pages.some(({ entries, damagedKeys, next }) => entries.length + damagedKeys.length > 0 || next !== null)
    ? "a list that has no sum"
    : null;
}
