/**
 * Keeps the ledger of what snapshots hold (ledger-format.ts). Commands only mark lots as due. The
 * trimmer counts them, because that needs the directories of other shards.
 *
 * Invariants: the head has the sum of all holdings. Nothing is freed on their word. Without a head
 * nothing is marked, and a damaged record counts as missing.
 */
import type { SegmentId } from "@cfs/core";
import { keyAfter, regionKey, segmentKey } from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { done, fail } from "../outcome.ts";
import { lenientKind } from "../references/reference-format.ts";
import type { CacheCapacity } from "../state/generations.ts";
import { scanCache } from "../state/kv-scan.ts";
import type { StoreParts } from "../state/kv-scan.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { Segment } from "../state/records.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import {
  addHolding,
  changeCountCodec,
  emptyHolding,
  holdingCodec,
  ledgerHeadCodec,
  ledgerKeys,
  lotOf,
  watchPrefix,
} from "./ledger-format.ts";
import type { ChangeLedger, Holding, LedgerHead, LedgerStep, Lot, LotCount } from "./ledger-format.ts";

const sameKey = (key: KvKey): KvKey => key;
const fewRecords = 4;

export class LedgerState {
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #parts: StoreParts;
  readonly #head: RecordCache<KvKey, LedgerHead | null>;
  readonly #holdings: RecordCache<KvKey, Holding | null>;
  /** Those of due lots, and the watches. */
  readonly #marks: RecordCache<KvKey, number | null>;
  /** Writes come in runs, and V8 hashes each new string again. */
  #last = { key: "", dueKey: "" };

  constructor(parts: StoreParts, capacity: CacheCapacity) {
    this.#parts = parts;
    this.#head = new RecordCache(parts.kv, lenientKind(sameKey, ledgerHeadCodec), fewRecords);
    this.#holdings = new RecordCache(parts.kv, lenientKind(sameKey, holdingCodec), fewRecords);
    this.#marks = new RecordCache(parts.kv, lenientKind(sameKey, changeCountCodec), capacity);
    this.caches = [this.#head, this.#holdings, this.#marks];
  }

  get head(): LedgerHead | null {
    return this.#head.get(ledgerKeys.head);
  }

  holdingOf(lot: Lot): Holding | null {
    return this.#holdings.get(ledgerKeys.holding + lot);
  }

  /** 0 unless the lot is due. */
  changeCountOf(lot: Lot): number {
    return this.#marks.get(ledgerKeys.due + lot) ?? 0;
  }

  /** A record that has versions changes, or one of these does. */
  noteRecord(key: KvKey): void {
    if (this.head === null) return;
    if (key !== this.#last.key) this.#last = { key, dueKey: ledgerKeys.due + lotOf(key) };
    this.#mark(this.#last.dueKey);
  }

  /** The users of a shared segment change. The trimmer finds its first version by the region. */
  noteSegment(id: SegmentId): void {
    this.noteIfCounted(segmentKey(id));
  }

  noteIfCounted(lot: Lot): void {
    if (this.head !== null && (this.changeCountOf(lot) > 0 || this.holdingOf(lot) !== null)) this.#mark(ledgerKeys.due + lot);
  }

  #mark(key: KvKey): void {
    this.#marks.set(key, ((this.#marks.get(key) ?? 0) % Number.MAX_SAFE_INTEGER) + 1);
  }

  #cacheOf(key: KvKey): RecordCache<KvKey, Holding | null> | RecordCache<KvKey, number | null> | null {
    if (key.startsWith(ledgerKeys.holding)) return this.#holdings;
    return key.startsWith(ledgerKeys.due) || key.startsWith(ledgerKeys.watch) ? this.#marks : null;
  }

  /** The keys with this prefix, without it. Fewer than `limit` only at the end. */
  async list(prefix: KvKey, after: KvKey | null, limit: number): Promise<KvKey[]> {
    const range = { begin: after === null ? prefix : keyAfter(prefix + after), end: prefix + "\xff".repeat(5), limit };
    const found = await scanCache(this.#parts, this.#cacheOf(prefix) ?? this.#head, range);
    return found.map(({ key }) => key.slice(prefix.length));
  }

  /** It reads nothing while the answer stays "no". */
  async hasDueLots(): Promise<boolean> {
    const { emptiness } = this.#marks;
    const { setCount } = emptiness;
    if (emptiness.emptyAt !== setCount && (await this.list(ledgerKeys.due, null, 1)).length === 0) emptiness.emptyAt = setCount;
    return emptiness.emptyAt !== setCount;
  }

  change(step: LedgerStep): void {
    const head = this.#headAfter(step);
    this.#head.set(ledgerKeys.head, head);
    if (head !== null && "due" in step) for (const lot of step.due) this.#mark(ledgerKeys.due + lot);
  }

  /** Null after a contradiction too, so that the trimmer begins a new ledger. */
  #headAfter(step: LedgerStep): LedgerHead | null {
    const { head } = this;
    switch (step.kind) {
      case "clear":
        for (const key of step.keys) this.#cacheOf(key)?.set(key, null);
        return null;
      case "list":
        return { basis: step.basis, cursor: step.cursor, sum: head?.sum ?? emptyHolding() };
      case "count":
        return head !== null && step.counts.every((count) => this.#replace(head.sum, count)) ? head : null;
      case "forget":
        if (head === null || (head.sum.ownBytes.get(step.cut) ?? 0) > 0) return null;
        head.sum.ownBytes.delete(step.cut);
        return head;
    }
  }

  #replace(sum: Holding, { lot, changeCount, holding }: LotCount): boolean {
    const stored = this.holdingOf(lot);
    const [old, next] = [stored ?? emptyHolding(), holding ?? emptyHolding()];
    for (const cut of old.ownBytes.keys()) if (!next.ownBytes.has(cut)) this.#marks.set(watchPrefix(cut) + lot, null);
    for (const cut of next.ownBytes.keys()) if (!old.ownBytes.has(cut)) this.#marks.set(watchPrefix(cut) + lot, 1);
    if (stored !== holding) this.#holdings.set(ledgerKeys.holding + lot, holding);
    if (changeCount === this.changeCountOf(lot)) this.#marks.set(ledgerKeys.due + lot, null);
    return addHolding(sum, old, -1) && addHolding(sum, next);
  }
}

/** Its bytes count in a lot of its own from now on, and no longer in those of its homes. */
export function markShared({ ledger, references, versions }: ContentState, segment: Segment): void {
  if (!segment.isShared && !versions.isEmpty && ledger.head !== null) {
    const lots = new Set(references.homesOf(segment.id).map(({ ino, index }) => lotOf(regionKey(ino, index))));
    for (const lot of lots) ledger.noteIfCounted(lot);
  }
  segment.isShared = true;
}

export function changeLedger({ content }: State, { step }: ChangeLedger): Outcome {
  if (content?.figures.areKept !== true) return fail("NOT_SUPPORTED");
  content.ledger.change(step);
  return done;
}
