/**
 * Writes the new parity of the stripes of one commit, each into a free slot.
 *
 * New parity is the old parity, less the removed pieces, plus the added ones. So the other data
 * drives are not read. If an input is missing or damaged, the stripe is encoded from all its
 * pieces.
 * Invariant: this runs before the commit overwrites anything on a data drive.
 */
import { assert, inParallel } from "@cfs/core";
import { type CodedRange, FileBatch, parityWeights, type WeightedRange } from "@cfs/native/files";
import { type Piece, type Stripe, wholePages } from "../catalog/stripe-format.ts";
import type { Drive } from "../drives/drive.ts";
import { errnoText, firstError } from "../refusal.ts";
import type { Store } from "../store.ts";
import type { Draft } from "./stripe-plan.ts";

const weightsByLevel: Uint8Array[] = [];

export function weighted(range: CodedRange, { column }: Piece, levels: readonly Drive[]): WeightedRange {
  return { range, weights: levels.map(({ record: { index } }) => (weightsByLevel[index] ??= parityWeights(index))[column] as number) };
}

export class ParityWriter {
  readonly stripes: Map<number, Stripe | null> = new Map();
  /** Parity drives that lack some of these stripes. */
  readonly failed: Set<Drive> = new Set();
  readonly #store: Store;
  readonly #levels: readonly Drive[];

  constructor(store: Store) {
    this.#store = store;
    this.#levels = store.drives.parity.filter(({ isOnline }) => isOnline);
  }

  async write(drafts: Iterable<Draft>): Promise<void> {
    await inParallel(drafts, this.#store.config.parityThreads, (draft) => this.#write(draft));
  }

  async sync(): Promise<void> {
    const written = [...this.stripes.values()].filter((stripe) => stripe !== null);
    await inParallel(written.length === 0 ? [] : this.#levels, this.#levels.length, async (drive) => {
      const batch = new FileBatch();
      batch.sync(drive.root);
      const error = firstError(await batch.run());
      if (error === 0) return;
      this.#fail(drive, error);
      for (const { crcs } of written) crcs[drive.record.index] = null;
    });
  }

  async #write(draft: Draft): Promise<void> {
    if (draft.kept.length + draft.added.length === 0) return void this.stripes.set(draft.index, null);
    const { catalog, buffers } = this.#store;
    const difference = this.#difference(draft);
    const slot = difference === null ? null : catalog.stripes.takeSlot();
    if (difference !== null && (await this.#encode(draft, slot as number, draft.kept, difference))) return;
    const loaded = await this.#load(draft);
    const kept = loaded.map(({ piece }) => piece);
    // The old parity may be of use again when the drives are back, so it stays if nothing changes.
    const mayReturn = kept.some(({ isCovered }) => !isCovered) && this.#store.drives.offlineCount > 0;
    if (!mayReturn || draft.added.length + draft.removed.length > 0) {
      const inputs = loaded
        .filter(({ piece }) => piece.isCovered)
        .map(({ piece, bytes }) => weighted(this.#store.recovery.rangeIn(bytes, piece), piece, this.#levels));
      assert(await this.#encode(draft, slot ?? catalog.stripes.takeSlot(), kept, inputs), "verified pieces in memory stay as they are");
    }
    for (const { bytes } of loaded) buffers.give(bytes);
  }

  /** The old parity and the removed pieces. Null if they are not available, or not needed. */
  #difference({ old, kept, removed, mustReencode }: Draft): WeightedRange[] | null {
    const { recovery } = this.#store;
    if (old === null || kept.length === 0 || mustReencode) return null;
    const current = recovery.levelsOf(old);
    if (!this.#levels.every((drive) => current.includes(drive))) return null;
    const inputs: WeightedRange[] = this.#levels.map((drive) => ({
      range: recovery.parityOf(old, drive),
      weights: this.#levels.map((other) => Number(other === drive)),
    }));
    for (const piece of removed.filter(({ isCovered }) => isCovered)) {
      const range = recovery.sourceOf(piece);
      if (range === null) return null;
      inputs.push(weighted(range, piece, this.#levels));
    }
    return inputs;
  }

  async #load({ old, kept }: Draft): Promise<{ piece: Piece; bytes: Uint8Array }[]> {
    const loaded: { piece: Piece; bytes: Uint8Array }[] = [];
    await inParallel(kept, Math.min(kept.length, 8), async (piece) => {
      const bytes = this.#store.buffers.take(piece.lengthBytes);
      const isCovered = await this.#store.recovery.fetchAndReport(old as Stripe, piece, bytes);
      loaded.push({ piece: { ...piece, isCovered }, bytes });
    });
    return loaded;
  }

  /** `rest` adds up to the parity of the kept pieces. False if a part of it cannot be read. */
  async #encode({ index, added }: Draft, slot: number, kept: readonly Piece[], rest: readonly WeightedRange[]): Promise<boolean> {
    const { recovery, drives } = this.#store;
    const pieces = [...kept, ...added.map(({ piece }) => piece)];
    const lengthBytes = wholePages(pieces.reduce((end, piece) => Math.max(end, piece.atBytes + piece.lengthBytes), 0));
    const stripe: Stripe = { slot, lengthBytes, crcs: drives.parity.map(() => null), pieces };
    const inputs = added
      .map(({ piece, bytes }) => weighted({ ...recovery.rangeIn(bytes, piece), crc: null }, piece, this.#levels))
      .concat(rest);
    const batch = new FileBatch();
    batch.combine(
      inputs,
      this.#levels.map((drive) => recovery.parityOf(stripe, drive)),
    );
    const results = await batch.run();
    if (firstError(results, 0, inputs.length) < 0) return false;
    for (const [at, { piece }] of added.entries()) piece.crc = results[at] as number;
    for (const [at, drive] of this.#levels.entries()) {
      const result = results[inputs.length + at] as number;
      if (result < 0) this.#fail(drive, result);
      else stripe.crcs[drive.record.index] = result;
    }
    this.stripes.set(index, stripe);
    return true;
  }

  #fail(drive: Drive, result: number): void {
    if (!this.failed.has(drive)) this.#store.logger.error("parity cannot be written", { path: drive.path, reason: errnoText(result) });
    this.failed.add(drive);
    this.#store.drives.writeFailed(drive, result);
  }
}
