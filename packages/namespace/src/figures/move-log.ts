/**
 * The latest moves of data that make no event in the feed, so that the index reads only those files
 * again (docs/adr/0119-no-walks.md). It is a ring, so it needs no reader. Each record begins with
 * its version, 1 (v = varint).
 *
 *     v|6        | number of all moves v |
 *     v|7|slot4  | number of its first move v | count v | 0 and inode v, or 1 and segment v | … |
 *
 * Invariant: a reader notices each gap. A damaged record is one.
 */
import type { InodeNumber, SegmentId } from "@cfs/core";
import { big4 } from "../format/keys.ts";
import { readUpTo, recordCodec } from "../format/record-codec.ts";
import type { KvKey, OrderedKv } from "../kv/ordered-kv.ts";
import { lenientKind } from "../references/reference-format.ts";
import { changeCountCodec } from "../snapshots/ledger-format.ts";
import { RecordCache } from "../state/record-cache.ts";

/** A file has other chunks now, or a segment has gone to the bucket or come from it. */
export type Move = { readonly ino: InodeNumber } | { readonly segment: SegmentId };

interface Page {
  readonly first: number;
  readonly moves: Move[];
}

const countKey: KvKey = "v\x06";
/** About 1 MiB in each shard. */
const [pageMoves, ringPages] = [64, 2_048];
const fewRecords = 4;

const slotOf = (number: number): number => Math.floor(number / pageMoves) % ringPages;
const pageKey = (slot: number): KvKey => `v\x07${big4(slot)}`;
const pageCodec = recordCodec<Page>(
  "a page of moves",
  (writer, { first, moves }) =>
    writer.varint(first).list(moves, (_, move) => ("ino" in move ? writer.u8(0).varint(move.ino) : writer.u8(1).varint(move.segment))),
  (reader) => ({
    first: reader.varint(),
    moves: readUpTo(reader, pageMoves, () =>
      reader.u8() === 0 ? { ino: reader.varint() as InodeNumber } : { segment: reader.varint() as SegmentId },
    ),
  }),
);

export class MoveLog {
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #count: RecordCache<KvKey, number | null>;
  readonly #pages: RecordCache<number, Page | null>;
  readonly #isOn: () => boolean;

  constructor(kv: Pick<OrderedKv, "get">, isOn: () => boolean) {
    this.#isOn = isOn;
    this.#count = new RecordCache(kv, lenientKind<KvKey, number>(String, changeCountCodec), fewRecords);
    this.#pages = new RecordCache(kv, lenientKind(pageKey, pageCodec), fewRecords);
    this.caches = [this.#count, this.#pages];
  }

  get count(): number {
    return this.#count.get(countKey) ?? 0;
  }

  note(move: Move): void {
    if (!this.#isOn()) return;
    const { count } = this;
    const old = count % pageMoves === 0 ? null : this.#pages.get(slotOf(count));
    const page = old !== null && old.first + old.moves.length === count ? old : { first: count, moves: [] };
    page.moves.push(move);
    this.#pages.set(slotOf(count), page);
    this.#count.set(countKey, (count + 1) % Number.MAX_SAFE_INTEGER);
  }

  /** The first move has the number 0. Null if the ring does not have it. */
  at(number: number): Move | null {
    const page = number >= 0 && number < this.count ? this.#pages.get(slotOf(number)) : null;
    return page?.moves[number - page.first] ?? null;
  }
}
