/**
 * Keeps the derived keys and sums of a shard in step with its segments.
 *
 * A command only notes how a segment was before its first change. Keys and sums follow before the
 * next batch or read, so a segment that changes a hundred times is looked at once. No command may
 * read them while it is changing a segment.
 *
 * Invariant: in each batch, they are those of exactly the segments that the first pass covers.
 */
import type { SegmentId } from "@cfs/core";
import { derivedPassKey, segmentOfKey, sumRange } from "../format/keys.ts";
import type { KvEntry, KvKey, KvRange, KvWrite } from "../kv/ordered-kv.ts";
import { done, fail } from "../outcome.ts";
import { rulesWithDerivedKeys } from "../rules-version.ts";
import { scanCache } from "../state/kv-scan.ts";
import type { StoreParts } from "../state/kv-scan.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { Segment } from "../state/records.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { differOnlyInUse, hasKey, listOf, lists } from "./derivations.ts";
import { covers, emptySum, endedPass, passCodec, sumCodec } from "./derived-format.ts";
import type { DerivedMend, DerivedPass, DeriveKeys, Sum } from "./derived-format.ts";
import { totalKey } from "./segment-sums.ts";
import { addAmounts, isZero, SumTally } from "./sum-tally.ts";

export interface DerivedStateParts extends StoreParts {
  readonly state: Pick<ContentState, "segment" | "superblock" | "usage">;
}

const sumsCached = 1024;
const noBytes: Uint8Array = new Uint8Array(0);
const keyOf = (key: KvKey): KvKey => key;

export class DerivedState {
  readonly #parts: DerivedStateParts;
  readonly #pass: RecordCache<KvKey, DerivedPass | null>;
  readonly #sums: RecordCache<KvKey, Sum>;
  /** Changes that the store does not have yet. */
  readonly #keys = new Map<KvKey, KvWrite>();
  /** Changed segments, as keys and sums still have them. */
  readonly #before = new Map<SegmentId, Segment | null>();
  readonly #changeCounts = new Map<string, number>();

  constructor(parts: DerivedStateParts) {
    this.#parts = parts;
    this.#pass = new RecordCache(parts.kv, { keyOf, ...passCodec }, 4);
    this.#sums = new RecordCache(parts.kv, { keyOf, ...sumCodec }, sumsCached);
  }

  get dirtyCount(): number {
    return this.#pass.dirtyCount + this.#sums.dirtyCount + this.#keys.size + this.#before.size;
  }

  get cleanCount(): number {
    return this.#pass.cleanCount + this.#sums.cleanCount;
  }

  drain(batch: KvWrite[]): void {
    this.#follow();
    this.#pass.drain(batch);
    this.#sums.drain(batch);
    for (const write of this.#keys.values()) batch.push(write);
    this.#keys.clear();
  }

  get pass(): DerivedPass | null {
    return this.#pass.get(derivedPassKey);
  }

  setPass(pass: DerivedPass | null): void {
    this.#pass.set(derivedPassKey, pass);
  }

  /** All segments have their keys, and count in the sums. Never under older rules. */
  get isComplete(): boolean {
    return this.pass?.end === 0;
  }

  /** The rules allow the first pass, and it has not ended. */
  get isPassDue(): boolean {
    return !this.isComplete && (this.#parts.state.superblock()?.rulesVersion ?? 1) >= rulesWithDerivedKeys;
  }

  /** Segments that the sums lack. It is 0 in a complete shard, unless something is damaged. */
  get uncountedCount(): number {
    return this.#parts.state.usage().segments - (this.sum(totalKey)[0] ?? 0);
  }

  /** The record is about to come, change or go. */
  note(id: SegmentId): void {
    const { pass } = this;
    if (pass === null || this.#before.has(id)) return;
    const segment = this.#parts.state.segment(id);
    if (!covers(pass, id)) {
      if (segment !== null) return;
      // The leader may have listed this part of the pass already.
      this.setPass({ ...pass, late: [...pass.late, id] });
    }
    this.#before.set(id, segment && { ...segment, places: segment.places.slice() });
  }

  #follow(): void {
    if (this.#before.size === 0) return;
    const tally = new SumTally();
    for (const [id, before] of this.#before) {
      const after = this.#parts.state.segment(id);
      const isForUse = before !== null && after !== null && differOnlyInUse(before, after);
      if (before !== null) tally.add(before, -1, isForUse);
      if (after !== null) tally.add(after, 1, isForUse);
      for (const { keysOf, ignoresUse } of lists) {
        if (isForUse && ignoresUse) continue;
        const [old, now] = [before === null ? [] : keysOf(before), after === null ? [] : keysOf(after)];
        for (const key of old) if (!now.includes(key)) this.setKey(key, false);
        for (const key of now) if (!old.includes(key)) this.setKey(key, true);
      }
    }
    this.#before.clear();
    for (const [key, amounts] of tally.sums) if (!isZero(amounts)) this.#add(key, this.#sums.get(key) ?? emptySum(), amounts);
  }

  #add(key: KvKey, sum: Sum, amounts: readonly number[]): void {
    this.#sums.set(key, isZero(addAmounts(sum.amounts, amounts, 1)) && sum.mendCount === 0 ? null : sum);
  }

  /** Tests do damage with it. */
  setKey(key: KvKey, isListed: boolean): void {
    this.#keys.set(key, { key, value: isListed ? noBytes : null });
    this.#changeCounts.set(key.charAt(0), (this.#changeCounts.get(key.charAt(0)) ?? 0) + 1);
  }

  /** Rises with each change of the list with this letter, or with "a" of a sum. */
  changeCount(letter: string): number {
    this.#follow();
    return sumRange.begin.startsWith(letter) ? this.#sums.emptiness.setCount : (this.#changeCounts.get(letter) ?? 0);
  }

  has(key: KvKey): boolean {
    this.#follow();
    const write = this.#keys.get(key);
    return (write === undefined ? this.#parts.kv.get(key) : write.value) !== null;
  }

  /** Good until the next command. */
  sum(key: KvKey): readonly number[] {
    this.#follow();
    return this.#sums.get(key)?.amounts ?? [];
  }

  /** Keys or sums as they are stored. derived-scans.ts compares keys with their records. */
  scan(range: KvRange): Promise<KvEntry[]> {
    const dirtyBetween = (begin: KvKey, end: KvKey): KvWrite[] => {
      this.#follow();
      return [...this.#sums.dirtyBetween(begin, end), ...Array.from(this.#keys.values()).filter(({ key }) => key >= begin && key < end)];
    };
    return scanCache(this.#parts, { dirtyBetween }, range);
  }

  advance({ after, passed, segments }: DeriveKeys): void {
    const { pass } = this;
    if (pass === null) return this.setPass({ passed: 0, end: this.#parts.state.superblock()?.nextSegment ?? 1, late: [] });
    if (after !== pass.passed || passed <= after) return;
    for (const id of segments) if (id <= passed && !covers(pass, id)) this.#before.set(id, null);
    this.setPass(passed >= pass.end ? endedPass : { passed, end: pass.end, late: pass.late.filter((id) => id > passed) });
    // The keys count as dirty now, which keeps batches small.
    this.#follow();
  }

  mend(item: DerivedMend): void {
    const { key } = item;
    this.#follow();
    if (item.kind === "derivedKey") {
      const id = segmentOfKey(key);
      if (listOf(key) !== undefined) this.setKey(key, covers(this.pass, id) && hasKey(this.#parts.state.segment(id), key));
    } else if (key.startsWith(sumRange.begin)) {
      const { amounts, mendCount } = this.#sums.get(key) ?? emptySum();
      if (mendCount === item.difference.mendCount) this.#add(key, { amounts, mendCount: mendCount + 1 }, item.difference.amounts);
    }
  }
}

export function deriveKeys({ content }: State, command: DeriveKeys): Outcome {
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesWithDerivedKeys) return fail("NOT_SUPPORTED");
  content.derived.advance(command);
  return done;
}
