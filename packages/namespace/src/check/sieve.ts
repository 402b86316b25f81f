/**
 * Finds the inodes or segments that can have upset a balance, so that only those are counted
 * exactly. One round reads the records again, and keeps a balance for each of 65,536 cells. Who
 * lies in an even cell is cleared. The next round spreads the others anew.
 *
 * With a thousand wrong ones, each round clears 98 % of the rest.
 */
import { firstPrime, mix, reduce, weightOf } from "./balance.ts";
import type { Terms } from "./balance.ts";

/** Plain data, which travels to other nodes. */
export interface Suspects {
  /** For each round, a bit for each cell that is uneven. */
  readonly rounds: readonly Uint8Array[];
  /** Too many suspects are counted in parts. */
  readonly part: number;
  readonly partCount: number;
}

export interface CellSums {
  /** For each cell its balance and its number of terms, 4 bytes each. Empty without any term. */
  readonly bytes: Uint8Array;
}

const cellCount = 1 << 16;
const roundsMax = 6;

function cellOf(round: number, id: number): number {
  return mix(Math.imul(round + 1, 0x9e37_79b1), id) >>> 16;
}

export function isSuspect({ rounds, part, partCount }: Suspects, id: number): boolean {
  for (let round = 0; round < rounds.length; round++) {
    const cell = cellOf(round, id);
    if ((((rounds[round] as Uint8Array)[cell >>> 3] as number) & (1 << (cell & 7))) === 0) return false;
  }
  return partCount === 1 || (mix(1, id) >>> 0) % partCount === part;
}

/** These, and by chance a few more. */
export function suspectsAmong(ids: ReadonlySet<number>): Suspects {
  const rounds = Array.from({ length: roundsMax }, () => new Uint8Array(cellCount / 8));
  for (const [round, bits] of rounds.entries()) for (const id of ids) setBit(bits, cellOf(round, id));
  return { rounds, part: 0, partCount: 1 };
}

function setBit(bits: Uint8Array, cell: number): void {
  (bits[cell >>> 3] as number) |= 1 << (cell & 7);
}

export class Cells implements Terms {
  readonly suspects: Suspects;
  readonly #words = new Int32Array(2 * cellCount);
  #hasTerms = false;

  constructor(suspects: Suspects) {
    this.suspects = suspects;
  }

  add(id: number, kind: number, detail: number, amount: number): void {
    if (!isSuspect(this.suspects, id)) return;
    this.#addTo(cellOf(this.suspects.rounds.length, id), weightOf(0x6c07_8965, id, kind, detail) * reduce(amount, firstPrime), 1);
  }

  #addTo(cell: number, value: number, termCount: number): void {
    this.#hasTerms = true;
    this.#words[2 * cell] = reduce((this.#words[2 * cell] as number) + value, firstPrime);
    (this.#words[2 * cell + 1] as number) += termCount;
  }

  get sums(): CellSums {
    return { bytes: this.#hasTerms ? new Uint8Array(this.#words.buffer) : new Uint8Array(0) };
  }

  join({ bytes }: CellSums): void {
    const words = new Int32Array(new Uint8Array(bytes).buffer);
    for (let at = 0; at < words.length; at += 2) if (words[at + 1] !== 0) this.#addTo(at / 2, words[at] as number, words[at + 1] as number);
  }

  /** The uneven cells, their number, their terms, and the share that these have of all terms. */
  uneven(): { readonly bits: Uint8Array; readonly count: number; readonly termCount: number; readonly share: number } {
    const bits = new Uint8Array(cellCount / 8);
    let [count, termCount, allCount] = [0, 0, 0];
    for (let cell = 0; cell < cellCount; cell++) {
      allCount += this.#words[2 * cell + 1] as number;
      if (this.#words[2 * cell] === 0) continue;
      setBit(bits, cell);
      count++;
      termCount += this.#words[2 * cell + 1] as number;
    }
    return { bits, count, termCount, share: termCount / Math.max(1, allCount) };
  }
}

/** Groups of suspects with about `termsMax` terms at most. `fill` adds all terms to the cells. */
export async function sieve(termsMax: number, fill: (cells: Cells) => Promise<void>): Promise<Suspects[]> {
  for (let rounds: readonly Uint8Array[] = []; ;) {
    const cells = new Cells({ rounds, part: 0, partCount: 1 });
    await fill(cells);
    const { bits, count, termCount, share } = cells.uneven();
    rounds = [...rounds, bits];
    // One segment with a million clones has many terms, but cannot be divided.
    const partCount = Math.min(count, Math.ceil(termCount / termsMax));
    // A further round costs as much as a part.
    if (partCount * (1 - share) <= 1 || rounds.length === roundsMax)
      return Array.from({ length: partCount }, (_, part) => ({ rounds, part, partCount }));
  }
}
