/**
 * What follows from the record of a segment: its keys on lists, and its shares in sums
 * (docs/adr/0106-derived-keys.md). Pure.
 *
 * Invariants: each key ends with the number of its segment, and has no value. The number of sums
 * does not grow with the data. Both may depend on all fields of the record except the counters of
 * its chunks, and on nothing else. A change here is a change of the rules.
 */
import { deadSharesOf, queueKeysOf } from "../content/segment-queues.ts";
import { wasteListsOf } from "../content/waste-lists.ts";
import { derivedPassKey, placeKey, sumRange, wasteKey } from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { cohortKeysOf, cohortSharesOf } from "../spreads/cohorts.ts";
import type { Segment } from "../state/records.ts";
import { loadSharesOf } from "./segment-sums.ts";

export interface DerivedList {
  /** All keys with this first letter belong to the list. */
  readonly letter: string;
  readonly keysOf: (segment: Segment) => readonly KvKey[];
  /** True if both records surely have the same keys. It only saves time. */
  readonly isSame?: (one: Segment, other: Segment) => boolean;
}

export interface Share {
  /** In `sumRange`. */
  readonly key: KvKey;
  /** Integers. Missing ones count as 0. */
  readonly amounts: readonly number[];
}

export const lists: readonly DerivedList[] = [
  { letter: "e", keysOf: queueKeysOf },
  { letter: "g", keysOf: (segment) => wasteListsOf(segment, segment.liveBytes).map((list) => wasteKey({ list, id: segment.id })) },
  { letter: "n", keysOf: cohortKeysOf },
  {
    letter: "p",
    keysOf: ({ id, places }) => places.map((place) => placeKey(place, id)),
    isSame: ({ places }, other) => places.length === other.places.length && places.every((place, at) => place === other.places[at]),
  },
];

export function sharesOf(segment: Segment): Share[] {
  return [...loadSharesOf(segment), ...deadSharesOf(segment), ...cohortSharesOf(segment)];
}

export function derivedKeysOf(segment: Segment): KvKey[] {
  return lists.flatMap(({ keysOf }) => keysOf(segment));
}

export function listOf(key: KvKey): DerivedList | undefined {
  return lists.find(({ letter }) => key.startsWith(letter));
}

export function hasKey(segment: Segment | null, key: KvKey): boolean {
  return segment !== null && listOf(key)?.keysOf(segment).includes(key) === true;
}

/** A shard that lacks all these records makes them again. */
export function isDerivedKey(key: KvKey): boolean {
  return key === derivedPassKey || key.startsWith(sumRange.begin) || listOf(key) !== undefined;
}
