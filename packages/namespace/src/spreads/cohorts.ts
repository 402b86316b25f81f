/**
 * A cohort is all live segments of a shard with the same code, the same number of written
 * fragments and the same spread. They survive the same losses, so one sum speaks for all of them.
 *
 *     name                   | k 1 | m 1 | has own code 1 | written 1 | spread | 0 |
 *     n|name|segment8        a member
 *     a|1|n|name             members, bytes of one fragment of each, live bytes
 *     a|1|o|name|drive4      members with a written fragment there
 */
import type { Sums } from "../derived/segment-sums.ts";
import { big4, big8, kindRange, number4, sumRange } from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import type { Segment } from "../state/records.ts";
import { writtenDrivesOf } from "./spreads.ts";

export interface Cohort extends Pick<Segment, "k" | "m" | "hasOwnCode"> {
  readonly name: string;
  readonly writtenCount: number;
  /** As in spreads.ts. The epoch is NaN for segments without a spread. */
  readonly epoch: number;
  readonly hosts: readonly number[];
  readonly domains: readonly number[];
  readonly driveClass: string;
  count: number;
  fragmentBytes: number;
  liveBytes: number;
  /** The members on each drive that has some. */
  readonly drives: Map<number, number>;
}

const [sumPrefix, drivePrefix] = [`${sumRange.begin}n`, `${sumRange.begin}o`];

/** Null for a segment that is dead or has no places. */
export function cohortNameOf({ k, m, hasOwnCode, places, liveBytes, spread = "" }: Segment): string | null {
  if (liveBytes === 0 || places.length === 0) return null;
  return `${String.fromCharCode(k, m, hasOwnCode ? 1 : 0, writtenDrivesOf(places).length)}${spread}\0`;
}

export function cohortKeysOf(segment: Segment): KvKey[] {
  const name = cohortNameOf(segment);
  return name === null ? [] : [`n${name}${big8(segment.id)}`];
}

export function cohortSharesOf(segment: Segment, isForUse = false): { key: KvKey; amounts: number[] }[] {
  const name = cohortNameOf(segment);
  if (name === null) return [];
  const shares = isForUse ? [] : writtenDrivesOf(segment.places).map((drive) => ({ key: drivePrefix + name + big4(drive), amounts: [1] }));
  return [{ key: sumPrefix + name, amounts: [1, segment.fragmentBytes, segment.liveBytes] }, ...shares];
}

export function cohortRange(name: string): { begin: KvKey; end: KvKey } {
  return { begin: `n${name}`, end: `n${name}\xff` };
}

/** The rest of the list with this letter. */
export function rangesBetween(letter: string, ranges: readonly { begin: KvKey; end: KvKey }[]): { begin: KvKey; end: KvKey }[] {
  const sorted = ranges.toSorted((one, other) => (one.begin < other.begin ? -1 : 1));
  const ends = [...sorted.map(({ begin }) => begin), kindRange(letter).end];
  return ends.map((end, at) => ({ begin: sorted[at - 1]?.end ?? letter, end })).filter(({ begin, end }) => begin < end);
}

function emptyCohort(name: string): Cohort {
  const [epoch = "", hosts = "", domains = "", driveClass = ""] = name.slice(4, -1).split(",");
  const countsOf = (text: string): number[] => (text === "" ? [] : text.split(".").map(Number));
  const code = { k: name.charCodeAt(0), m: name.charCodeAt(1), ...(name.charCodeAt(2) === 1 && { hasOwnCode: true as const }) };
  const spread = { epoch: Number.parseInt(epoch, 36), hosts: countsOf(hosts), domains: countsOf(domains), driveClass };
  return { name, ...code, writtenCount: name.charCodeAt(3), ...spread, count: 0, fragmentBytes: 0, liveBytes: 0, drives: new Map() };
}

export function cohortsOf(sums: Sums): Cohort[] {
  const cohorts = new Map<string, Cohort>();
  for (const [key, [count = 0, fragmentBytes = 0, liveBytes = 0]] of sums) {
    const isOfDrive = key.startsWith(drivePrefix);
    if (!isOfDrive && !key.startsWith(sumPrefix)) continue;
    const name = key.slice(sumPrefix.length, isOfDrive ? -4 : undefined);
    const cohort = cohorts.get(name) ?? emptyCohort(name);
    cohorts.set(name, cohort);
    if (isOfDrive) cohort.drives.set(number4(key, key.length - 4), count);
    else Object.assign(cohort, { count, fragmentBytes, liveBytes });
  }
  return [...cohorts.values()];
}
