/** Decides in which stripes the blocks of one commit go. All removals come before all additions. */
import { assert } from "@cfs/core";
import type { Body, DirtyBlock } from "../catalog/body.ts";
import { Units, unitsPerBlock } from "../catalog/column-space.ts";
import type { Piece, Stripe } from "../catalog/stripe-format.ts";
import type { Stripes } from "../catalog/stripes.ts";

export interface Draft {
  readonly index: number;
  readonly old: Stripe | null;
  readonly kept: Piece[];
  readonly removed: Piece[];
  readonly added: { readonly piece: Piece; readonly bytes: Uint8Array }[];
  readonly units: Map<number, Units>;
  /** The old parity is not trusted. */
  mustReencode: boolean;
}

export class StripePlan {
  readonly drafts: Map<number, Draft> = new Map();
  readonly #stripes: Stripes;
  readonly #unitBytes: number;
  /** By column: the stripe that took the last short piece. */
  readonly #recent = new Map<number, number>();
  /** Each gap that is filled costs the parity of a whole stripe, so their number is limited. */
  #gapsLeft: number;
  #end: number;

  constructor(stripes: Stripes, blockBytes: number, gapsMax: number) {
    this.#stripes = stripes;
    this.#unitBytes = blockBytes / unitsPerBlock;
    this.#gapsLeft = gapsMax;
    this.#end = stripes.records.end;
  }

  draft(index: number): Draft {
    let draft = this.drafts.get(index);
    if (draft === undefined) {
      const old = this.#stripes.get(index);
      draft = { index, old, kept: [...(old?.pieces ?? [])], removed: [], added: [], units: new Map(), mustReencode: false };
      this.drafts.set(index, draft);
      this.#end = Math.max(this.#end, index + 1);
    }
    return draft;
  }

  remove(body: Body, block: number): void {
    const index = body.stripes.get(block);
    if (index === undefined) return;
    const { kept, removed } = this.draft(index);
    const at = kept.findIndex((piece) => piece.bodyId === body.id && piece.block === block);
    assert(at >= 0, "the stripe of a block has its piece");
    removed.push(...kept.splice(at, 1));
  }

  endRemovals(): void {
    for (const { index, removed } of this.drafts.values())
      for (const column of new Set(removed.map((piece) => piece.column)))
        this.#stripes.column(column).setUnits(index, this.#units(index, column));
  }

  /** `isApart`: the drive could not take the block, and no older file shall depend on it. */
  add(body: Body, block: number, { bytes, lengthBytes }: DirtyBlock, isApart: boolean): void {
    const { column } = body;
    const count = Math.ceil(lengthBytes / this.#unitBytes);
    const candidates = [body.stripes.get(block), this.#recent.get(column)];
    const fits = (index: number | undefined): boolean =>
      index !== undefined && (!isApart || this.draft(index).old === null) && this.#units(index, column).find(count) >= 0;
    const index = candidates.find(fits) ?? (isApart ? this.#end : this.#search(column, count));
    this.addTo(index, body, block, bytes, lengthBytes);
    if (count < unitsPerBlock) this.#recent.set(column, index);
  }

  /** The stripe must have a gap that is long enough. */
  addTo(index: number, body: Body, block: number, bytes: Uint8Array, lengthBytes: number): void {
    const { column } = body;
    const count = Math.ceil(lengthBytes / this.#unitBytes);
    const units = this.#units(index, column);
    const begin = units.find(count);
    assert(begin >= 0, "the chosen stripe has a gap");
    units.use(begin, count);
    this.#stripes.column(column).setUnits(index, units);
    const piece = { bodyId: body.id, block, column, atBytes: begin * this.#unitBytes, lengthBytes, crc: 0, isCovered: true };
    this.draft(index).added.push({ piece, bytes });
  }

  #search(column: number, count: number): number {
    const space = this.#stripes.column(column);
    const index = space.bestFit(count);
    return index !== undefined && (this.drafts.has(index) || this.#gapsLeft-- > 0) ? index : space.firstEmpty();
  }

  #units(index: number, column: number): Units {
    const { units, kept } = this.draft(index);
    if (!units.has(column)) units.set(column, Units.of(kept, column, this.#unitBytes));
    return units.get(column) as Units;
  }
}
