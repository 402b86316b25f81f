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
import { blobKeysOf, holdingsKey, holdingsOf, tierKeysOf } from "../tier/tier-lists.ts";
import { loadSharesOf } from "./segment-sums.ts";

export interface DerivedList {
  /** All keys with this first letter belong to the list. */
  readonly letter: string;
  readonly keysOf: (segment: Segment) => readonly KvKey[];
  /** Its keys stay when `differOnlyInUse` is true. */
  readonly ignoresUse?: true;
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
  { letter: "l", keysOf: tierKeysOf },
  { letter: "m", keysOf: blobKeysOf, ignoresUse: true },
  { letter: "n", keysOf: cohortKeysOf, ignoresUse: true },
  { letter: "p", keysOf: ({ id, places }) => places.map((place) => placeKey(place, id)), ignoresUse: true },
];

/** Both are live, and all is the same but their live bytes. Each overwrite is such a change. */
export function differOnlyInUse(one: Segment, other: Segment): boolean {
  const names = Object.keys(other) as (keyof Segment)[];
  if (one.liveBytes === 0 || other.liveBytes === 0 || Object.keys(one).length !== names.length) return false;
  if (one.places.length !== other.places.length || one.places.some((place, at) => place !== other.places[at])) return false;
  return names.every((name) => name === "liveBytes" || name === "places" || one[name] === other[name]);
}

/** `isForUse`: it may leave out the shares that stay when `differOnlyInUse` is true. */
export function sharesOf(segment: Segment, isForUse = false): Share[] {
  const holdings = { key: holdingsKey, amounts: holdingsOf(segment) };
  return [...loadSharesOf(segment, isForUse), ...deadSharesOf(segment), ...cohortSharesOf(segment, isForUse), holdings];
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
