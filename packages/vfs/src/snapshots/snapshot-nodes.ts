/**
 * The numbers by which a kernel names files in snapshots. They are negative, so one comparison
 * tells them from live inodes.
 *
 *     -( | block 23 | the lower 30 bits of the inode number | )
 *
 * A block stands for a cut, a top and the upper bits, which 16,384 inodes share. Only blocks count
 * lookups, so a file that the kernel knows costs no memory here.
 * Invariant: a number means the same place for as long as the kernel has a lookup of it.
 */
import type { InodeNumber } from "@cfs/core";
import type { Shelf } from "../hand-over/shelves.ts";
import { quickError } from "../ports/quick-error.ts";
import type { SnapshotPlace } from "./snapshot-files.ts";

interface Block {
  readonly number: number;
  readonly key: string;
  /** With the lower bits of `ino` clear. */
  readonly first: SnapshotPlace;
  lookups: number;
}

const blockSpan = 2 ** 30;
const blocksMax = 2 ** 23 - 1;

export class SnapshotNodes {
  readonly #byKey = new Map<string, Block>();
  readonly #byNumber = new Map<number, Block>();
  #last = 0;
  /** By number: | cut | top | ino | lookups | */
  readonly #shelf: Shelf | undefined;

  constructor(shelf?: Shelf) {
    this.#shelf = shelf;
    for (const { key: number, values } of shelf?.all() ?? []) {
      const [cut, top, ino, lookups = 0] = values;
      this.#last = number - 1;
      this.#add(`${cut}/${top}/${ino}`, { cut, top, ino } as SnapshotPlace).lookups = lookups;
    }
  }

  #keep({ number, first, lookups }: Block): void {
    this.#shelf?.put(number, [first.cut, first.top, first.ino, lookups]);
  }

  get blockCount(): number {
    return this.#byNumber.size;
  }

  /** Counts one lookup. */
  take({ cut, ino, top }: SnapshotPlace): InodeNumber {
    const low = ino % blockSpan;
    const key = `${cut}/${top}/${ino - low}`;
    const block = this.#byKey.get(key) ?? this.#add(key, { cut, top, ino: (ino - low) as InodeNumber });
    block.lookups++;
    this.#keep(block);
    return -(block.number * blockSpan + low) as InodeNumber;
  }

  #add(key: string, first: SnapshotPlace): Block {
    if (this.#byNumber.size === blocksMax) throw quickError("AGAIN", "the kernel holds too many files of snapshots");
    do this.#last = (this.#last % blocksMax) + 1;
    while (this.#byNumber.has(this.#last));
    const block = { number: this.#last, key, first, lookups: 0 };
    this.#byKey.set(key, block);
    this.#byNumber.set(block.number, block);
    return block;
  }

  placeOf(node: number): SnapshotPlace {
    const first = this.#byNumber.get(Math.floor(-node / blockSpan))?.first;
    if (first === undefined) throw quickError("STALE_HANDLE", `no file of a snapshot has the number ${node}`);
    return { ...first, ino: (first.ino + (-node % blockSpan)) as InodeNumber };
  }

  forget(node: number, count: number): void {
    const block = this.#byNumber.get(Math.floor(-node / blockSpan));
    if (block === undefined) return;
    if ((block.lookups -= count) > 0) return this.#keep(block);
    this.#shelf?.delete(block.number);
    this.#byKey.delete(block.key);
    this.#byNumber.delete(block.number);
  }
}

/**
 * The next mount gives a number to another place. A handle that a program has kept must not fit.
 */
export function generationOf({ cut, ino, top }: SnapshotPlace): number {
  const words = [cut, ino / blockSpan, top, top / 2 ** 32];
  return words.reduce((sum, word) => Math.imul(sum ^ (sum >>> 15) ^ word, 0x9e37_79b1), 0) >>> 0;
}
