/**
 * All stripes of a pool, and the slots of the parity files.
 *
 * Invariant: a commit takes all its slots before it replaces a stripe. So it never overwrites
 * parity that the commit before it needs.
 */
import { assert } from "@cfs/core";
import { levelsMax } from "../config.ts";
import type { Body } from "./body.ts";
import { ColumnSpace, Units, unitsPerBlock } from "./column-space.ts";
import { PagedArray } from "./paged-array.ts";
import { decodeStripe, encodeStripe, type Piece, type Stripe, wholePages } from "./stripe-format.ts";

const decodedMax = 256;

export class Stripes {
  readonly records: PagedArray<string> = new PagedArray();
  readonly changed: Set<number> = new Set();
  readonly #bodies: ReadonlyMap<number, Body>;
  readonly #columns: ColumnSpace[] = [];
  /** Slots are like the stripes of one more drive, which are full or empty. */
  readonly #slots = new ColumnSpace();
  readonly #decoded = new Map<number, Stripe>();
  readonly #currentCounts = new Array<number>(levelsMax).fill(0);
  uncoveredCount = 0;

  constructor(bodies: ReadonlyMap<number, Body>) {
    this.#bodies = bodies;
  }

  /** Derives everything from `records`, once after loading. */
  index(blockBytes: number): void {
    for (const index of this.records.indexes()) {
      const stripe = decodeStripe(this.records.get(index) as string);
      this.#count(stripe, index);
      for (const piece of stripe.pieces) this.bodyOf(piece).usedBytes += wholePages(piece.lengthBytes);
      for (const column of new Set(stripe.pieces.map((piece) => piece.column)))
        this.column(column).setUnits(index, Units.of(stripe.pieces, column, blockBytes / unitsPerBlock));
    }
  }

  get(index: number | undefined): Stripe | null {
    const record = index === undefined ? undefined : this.records.get(index);
    if (index === undefined || record === undefined) return null;
    let stripe = this.#decoded.get(index);
    if (stripe === undefined) {
      if (this.#decoded.size >= decodedMax) this.#decoded.clear();
      this.#decoded.set(index, (stripe = decodeStripe(record)));
    }
    return stripe;
  }

  pieceOf(body: Body, block: number): Piece | undefined {
    return this.get(body.stripes.get(block))?.pieces.find((piece) => piece.bodyId === body.id && piece.block === block);
  }

  bodyOf(piece: Piece): Body {
    const body = this.#bodies.get(piece.bodyId);
    assert(body !== undefined, "a body stays as long as it has pieces");
    return body;
  }

  column(column: number): ColumnSpace {
    return (this.#columns[column] ??= new ColumnSpace());
  }

  takeSlot(): number {
    const slot = this.#slots.firstEmpty();
    this.#slots.setGap(slot, 0);
    return slot;
  }

  /** All at once, because a piece may move from one of these stripes to another. */
  replace(stripes: ReadonlyMap<number, Stripe | null>): void {
    for (const index of stripes.keys()) this.#count(this.get(index), undefined);
    for (const [index, stripe] of stripes) {
      this.#count(stripe, index);
      this.records.set(index, stripe === null ? undefined : encodeStripe(stripe));
      this.#decoded.delete(index);
      this.changed.add(index);
    }
  }

  /** The file of this level is new. The caller has all records saved. */
  forgetLevel(level: number): void {
    if (this.#currentCounts[level] === 0) return;
    for (const index of this.records.indexes()) {
      const stripe = decodeStripe(this.records.get(index) as string);
      if (level < stripe.crcs.length) stripe.crcs[level] = null;
      this.records.set(index, encodeStripe(stripe));
    }
    this.#decoded.clear();
    this.#currentCounts[level] = 0;
  }

  staleCount(level: number): number {
    return this.records.count - (this.#currentCounts[level] as number);
  }

  /** Without an index the stripe is taken out of the sums. */
  #count(stripe: Stripe | null, index: number | undefined): void {
    if (stripe === null) return;
    const step = index === undefined ? -1 : 1;
    this.#slots.setGap(stripe.slot, index === undefined ? unitsPerBlock : 0);
    for (const [level, crc] of stripe.crcs.entries()) if (crc !== null) (this.#currentCounts[level] as number) += step;
    for (const piece of stripe.pieces) {
      this.bodyOf(piece).stripes.set(piece.block, index);
      if (!piece.isCovered) this.uncoveredCount += step;
    }
  }
}
