/**
 * Keeps the dirty page of a map from undoing a direct write to other bytes of that page.
 *
 * The kernel writes dirty pages back before it sends a direct write. But a map can fetch the page
 * again before the write is made, and the kernel later sends that page whole, with the old bytes.
 * The program need not have asked for this: the mount makes descriptors of shared files direct. So
 * a page that comes back before the write has returned gets the bytes of the write. A store to the
 * same bytes came during that call, and may count as the earlier one.
 */
import type { InodeNumber } from "@cfs/core";

interface Write {
  readonly offsetBytes: number;
  readonly bytes: Uint8Array;
}

export class UnreturnedWrites {
  /** The oldest comes first. */
  readonly #byInode: Map<InodeNumber, Set<Write>> = new Map();

  /** `data` is borrowed. `answer` resolves when the kernel has no page from before the write. */
  add(ino: InodeNumber, offsetBytes: number, data: Uint8Array, answer: Promise<unknown>): void {
    const [writes, write] = [this.#byInode.get(ino) ?? new Set<Write>(), { offsetBytes, bytes: new Uint8Array(data) }];
    const end = (): void => void (writes.delete(write) && writes.size === 0 && this.#byInode.delete(ino));
    this.#byInode.set(ino, writes.add(write));
    answer.then(end, end);
  }

  /** Of pages that the kernel writes back. */
  applyTo(ino: InodeNumber, offsetBytes: number, pages: Uint8Array): Uint8Array {
    let result = pages;
    for (const write of this.#byInode.get(ino) ?? []) {
      const shift = write.offsetBytes - offsetBytes;
      const [begin, end] = [Math.max(0, shift), Math.min(pages.length, shift + write.bytes.length)];
      if (begin >= end) continue;
      if (result === pages) result = new Uint8Array(pages);
      result.set(write.bytes.subarray(begin - shift, end - shift), begin);
    }
    return result;
  }
}
