/**
 * Reads a piece from its drive, or computes it from parity and the other pieces of its stripe.
 *
 * Invariant: the result is verified with its checksum. So a commit that changes the stripe
 * meanwhile can make a recovery fail, but cannot make it return wrong bytes. The checksums of the
 * inputs show which of them to leave out.
 */
import type { Logger } from "@cfs/core";
import { type CodedRange, FileBatch, recoveryWeights } from "@cfs/native/files";
import type { Body } from "../catalog/body.ts";
import type { Catalog } from "../catalog/catalog.ts";
import { type Piece, type Stripe, wholePages } from "../catalog/stripe-format.ts";
import { columnsMax } from "../config.ts";
import type { Drive } from "../drives/drive.ts";
import type { Drives } from "../drives/drives.ts";
import { labelBytes } from "../drives/label.ts";
import { firstError, mustSucceed } from "../refusal.ts";

/** A buffer, or the path of a file that gets the piece at its own offset. */
export type Target = Uint8Array | string;

const weightsMax = 1024;

/** The part of a stripe that a recovery reads. */
interface Window {
  readonly beginBytes: number;
  readonly endBytes: number;
}

interface Decoding {
  readonly stripe: Stripe;
  readonly piece: Piece;
  readonly window: Window;
  readonly target: Target;
  readonly isLastResort: boolean;
}

/**
 * A short piece first gets only its own pages of the stripe. If its checksum is wrong then, the
 * whole inputs show which of them is damaged.
 */
function windowsOf({ lengthBytes }: Stripe, piece: Piece): Window[] {
  const own = { beginBytes: piece.atBytes - (piece.atBytes % 4096), endBytes: wholePages(piece.atBytes + piece.lengthBytes) };
  const whole = { beginBytes: 0, endBytes: lengthBytes };
  return (own.endBytes - own.beginBytes) * 2 <= lengthBytes ? [own, whole] : [whole];
}

/** A range that loses bytes has no checksum. */
function cut(range: CodedRange, { beginBytes, endBytes }: Window): CodedRange {
  const begin = Math.max(range.atBytes, beginBytes);
  const lengthBytes = Math.min(range.atBytes + range.lengthBytes, endBytes) - begin;
  const crc = lengthBytes === range.lengthBytes ? range.crc : null;
  return { ...range, offsetBytes: range.offsetBytes + begin - range.atBytes, lengthBytes, atBytes: begin - beginBytes, crc };
}

export class Recovery {
  readonly #catalog: Catalog;
  readonly #drives: Drives;
  readonly #logger: Logger;
  readonly #weights = new Map<string, Uint8Array>();

  constructor(catalog: Catalog, drives: Drives, logger: Logger) {
    this.#catalog = catalog;
    this.#drives = drives;
    this.#logger = logger;
  }

  rangeIn(place: Target, { block, lengthBytes, atBytes, crc }: Piece): CodedRange {
    return { place, offsetBytes: block * this.#catalog.header.blockBytes, lengthBytes, atBytes, crc };
  }

  /** Where a piece can be read. As a last resort, the file of an absent body is worth a try. */
  sourceOf(piece: Piece, isLastResort = false): CodedRange | null {
    const body = this.#catalog.bodies.get(piece.bodyId);
    if (body === undefined) return null;
    const drive = this.#drives.of(body);
    if (isLastResort ? drive.path !== "" : this.#drives.have(body)) return this.rangeIn(drive.pathOf(body), piece);
    return drive.record.formerRoot === null ? null : this.rangeIn(`${drive.record.formerRoot}/${body.path}`, piece);
  }

  parityOf({ slot, lengthBytes, crcs }: Stripe, { root, record }: Drive): CodedRange {
    const offsetBytes = labelBytes + slot * this.#catalog.header.blockBytes;
    return { place: root, offsetBytes, lengthBytes, atBytes: 0, crc: crcs[record.index] ?? null, isDirect: true };
  }

  /** The parity drives that have the current parity of a stripe. */
  levelsOf(stripe: Stripe): Drive[] {
    return this.#drives.parity.filter((drive) => drive.isOnline && (stripe.crcs[drive.record.index] ?? null) !== null);
  }

  /** From the drive alone. */
  async read(piece: Piece, target: Target, isLastResort = false): Promise<boolean> {
    const batch = new FileBatch();
    if (!this.#addRead(batch, piece, target, isLastResort)) return false;
    const results = await batch.run();
    if (firstError(results, 0, 1) < 0) return false;
    mustSucceed(results, "a block cannot be written");
    return true;
  }

  /** False if too much of the stripe is missing. Throws if the target cannot be written. */
  async fetch(stripe: Stripe, piece: Piece, target: Target): Promise<boolean> {
    for (const isLastResort of [false, true]) {
      if (await this.read(piece, target, isLastResort)) return true;
      for (const window of piece.isCovered ? windowsOf(stripe, piece) : [])
        if (await this.#decode({ stripe, piece, window, target, isLastResort })) return true;
    }
    return false;
  }

  /** The same while no commit changes the drives. Then a failed read means damage. */
  async fetchAndReport(stripe: Stripe, piece: Piece, target: Target): Promise<boolean> {
    if (await this.read(piece, target)) return true;
    await this.#drives.checkLabels();
    this.report(this.#catalog.stripes.bodyOf(piece));
    return this.fetch(stripe, piece, target);
  }

  report(body: Body): void {
    if (!this.#drives.have(body) || body.ino === 0 || this.#catalog.damaged.has(body)) return;
    this.#catalog.setDamaged(body, true);
    this.#logger.warn("a file is damaged on its drive", {
      file: this.#catalog.tree.nameOf(body),
      drive: this.#drives.of(body).record.name,
    });
  }

  /**
   * Adds the first attempt of `fetch` to a batch. It has worked if the last result of the batch so
   * far is not negative. False if there is nothing to try.
   */
  addAttempt(batch: FileBatch, stripe: Stripe, piece: Piece, target: Target): boolean {
    if (this.#addRead(batch, piece, target, false)) return true;
    const window = windowsOf(stripe, piece)[0] as Window;
    return piece.isCovered && this.#addDecode(batch, { stripe, piece, window, target, isLastResort: false }, []) !== null;
  }

  #addRead(batch: FileBatch, piece: Piece, target: Target, isLastResort: boolean): boolean {
    const range = this.sourceOf(piece, isLastResort);
    if (range !== null) batch.combine([{ range, weights: [1] }], [{ ...this.rangeIn(target, piece), isDirect: true }]);
    return range !== null;
  }

  async #decode(decoding: Decoding): Promise<boolean> {
    for (const failed: number[] = []; ;) {
      const batch = new FileBatch();
      const columns = this.#addDecode(batch, decoding, failed);
      if (columns === null) return false;
      const results = await batch.run();
      const failedNow = columns.filter((_, index) => (results[index] as number) < 0);
      failed.push(...failedNow);
      if (failedNow.length > 0) continue;
      if (results.at(-1) === -117) return false;
      mustSucceed(results, "a block cannot be written");
      return true;
    }
  }

  /** Returns the column of each input, or null if too many are missing or have failed. */
  #addDecode(batch: FileBatch, { stripe, piece, window, target, isLastResort }: Decoding, failed: readonly number[]): number[] | null {
    const others = stripe.pieces
      .filter(
        (other) =>
          other.isCovered && other.atBytes < piece.atBytes + piece.lengthBytes && piece.atBytes < other.atBytes + other.lengthBytes,
      )
      .map((other) => ({ column: other.column, range: this.sourceOf(other, isLastResort) }));
    const parity = this.levelsOf(stripe).map((drive) => ({ column: columnsMax + drive.record.index, range: this.parityOf(stripe, drive) }));
    const bad = new Set([piece.column, ...others.filter(({ range }) => range === null).map(({ column }) => column), ...failed]);
    const lost = [...bad].filter((column) => column < columnsMax);
    const levels = parity.filter(({ column }) => !bad.has(column)).slice(0, lost.length);
    if (levels.length < lost.length) return null;
    const weights = this.#weightsFor(
      lost,
      levels.map(({ column }) => column - columnsMax),
    );
    const sources = [...others.filter(({ column }) => !bad.has(column)), ...levels];
    const inputs = sources.map(({ column, range }) => ({
      // A rebuild reads all drives once, and would push everything else out of the page cache.
      range: cut({ isDirect: typeof target === "string", ...(range as CodedRange) }, window),
      weights: [weights[column] as number],
    }));
    batch.combine(inputs, [cut({ ...this.rangeIn(target, piece), isDirect: true }, window)]);
    return sources.map(({ column }) => column);
  }

  #weightsFor(lost: readonly number[], levels: readonly number[]): Uint8Array {
    const key = `${lost.join()} ${levels.join()}`;
    if (this.#weights.size > weightsMax) this.#weights.clear();
    if (!this.#weights.has(key)) this.#weights.set(key, recoveryWeights(lost, levels));
    return this.#weights.get(key) as Uint8Array;
  }
}
