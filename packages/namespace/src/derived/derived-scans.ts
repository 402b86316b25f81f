/**
 * Reads derived keys and sums, page by page.
 *
 * Invariant: each entry is true of its record. After damage a list can lack entries, so a list
 * alone never proves that something is unused.
 */
import { assert } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { keyAfter, segmentKey, segmentOfKey, sumRange } from "../format/keys.ts";
import type { KvKey, KvRange } from "../kv/ordered-kv.ts";
import type { Mend } from "../operations/mend.ts";
import { readSound, segmentDamage } from "../state/damaged-records.ts";
import type { OnDamaged } from "../state/damaged-records.ts";
import type { KvState } from "../state/kv-state.ts";
import type { Segment } from "../state/records.ts";
import { listLimitMax, listSegments } from "../state/state-scans.ts";
import { hasKey, listOf } from "./derivations.ts";
import { sumCodec } from "./derived-format.ts";
import type { DeriveKeys } from "./derived-format.ts";
import { segmentSumsOf } from "./segment-sums.ts";
import type { SegmentSums, Sums } from "./segment-sums.ts";
import { isZero } from "./sum-tally.ts";

export interface DerivedEntry {
  readonly key: KvKey;
  readonly segment: Segment;
}

export interface DerivedPage {
  /** Can be empty before the end. */
  readonly entries: readonly DerivedEntry[];
  /** Stored keys that their records do not have. `mendKeys` removes them. */
  readonly wrongKeys: readonly KvKey[];
  /** Keys whose records cannot be decoded. A walk over all segments knows none. */
  readonly damagedKeys: readonly KvKey[];
  /** The cursor for the next page; null at the end. */
  readonly next: KvKey | null;
}

/**
 * Reads `limit` keys in a range of one list, and their segments. A reading that begins in an
 * incomplete shard walks over all segments instead, `limit` at a time and in their order.
 */
export async function listDerived(
  state: KvState,
  range: Omit<KvRange, "limit">,
  cursor: KvKey | null,
  limit: number,
  onDamaged?: OnDamaged,
): Promise<DerivedPage> {
  const { derived } = state;
  if (cursor === null ? !derived.isComplete : listOf(cursor) === undefined) return walk(state, range, cursor, limit, onDamaged);
  const wanted = { begin: cursor === null ? range.begin : keyAfter(cursor), end: range.end, limit };
  let page = await derived.scan(wanted);
  const loading = state.prefetch(page, ({ key }) => state.segment(segmentOfKey(key)));
  if (loading !== null) {
    await loading;
    // A key that has come meanwhile must not be missing.
    page = await derived.scan(wanted);
  }
  const entries: DerivedEntry[] = [];
  const [wrongKeys, damagedKeys]: [KvKey[], KvKey[]] = [[], []];
  for (const { key } of page) {
    const id = segmentOfKey(key);
    const segment = readSound(state, segmentDamage(id), () => state.segment(id), onDamaged);
    if (segment === undefined) damagedKeys.push(key);
    else if (segment !== null && hasKey(segment, key)) entries.push({ key, segment });
    else if (derived.has(key)) wrongKeys.push(key);
  }
  return { entries, wrongKeys, damagedKeys, next: page[limit - 1]?.key ?? null };
}

async function walk(
  state: KvState,
  { begin, end }: Omit<KvRange, "limit">,
  cursor: KvKey | null,
  limit: number,
  onDamaged?: OnDamaged,
): Promise<DerivedPage> {
  const list = listOf(begin);
  assert(list !== undefined, "the range is a part of a list");
  const page = await listSegments(state, cursor === null ? 0 : segmentOfKey(cursor), limit, onDamaged);
  const entries = page.flatMap((segment) => list.keysOf(segment).flatMap((key) => (key >= begin && key < end ? { key, segment } : [])));
  const last = page[limit - 1];
  return { entries, wrongKeys: [], damagedKeys: [], next: last === undefined ? null : segmentKey(last.id) };
}

/** The command that adds or removes these keys, as their records say. */
export function mendKeys(keys: readonly KvKey[]): Mend {
  return { type: "mend", items: keys.map((key) => ({ kind: "derivedKey", key })) };
}

/** All sums that are not zero. Null while the shard is incomplete. */
export async function listSums({ derived }: KvState): Promise<Sums | null> {
  if (!derived.isComplete) return null;
  const sums = new Map<KvKey, readonly number[]>();
  for (let { begin } = sumRange; ;) {
    const page = await derived.scan({ begin, end: sumRange.end, limit: listLimitMax });
    for (const { key, value } of page) {
      const { amounts } = sumCodec.decode(value);
      if (!isZero(amounts)) sums.set(key, amounts);
      begin = keyAfter(key);
    }
    if (page.length < listLimitMax) return sums;
  }
}

export async function segmentSums(state: KvState): Promise<SegmentSums | null> {
  const sums = await listSums(state);
  return sums && segmentSumsOf(sums);
}

/** The next step of the first pass. Other commands may come before it. */
export async function nextPassStep(state: KvState, limit: number): Promise<DeriveKeys> {
  const { pass } = state.derived;
  if (pass === null) return { type: "deriveKeys", after: 0, passed: 0, segments: [] };
  const segments = (await listSegments(state, pass.passed as SegmentId, limit)).map(({ id }) => id);
  return { type: "deriveKeys", after: pass.passed, passed: segments[limit - 1] ?? pass.end, segments };
}
