/** Buffers that are used again, because fresh memory costs a page fault for every 4 KiB. */
import { hugeMemory, populateMemory } from "@cfs/native";

const keptBytesMax = 96 << 20;
/** New buffers are cut from huge pages, which cost one fault for every 2 MiB. */
const slabBytes = 8 << 20;

export class Buffers {
  readonly #free = new Map<number, Uint8Array[]>();
  #keptBytes = 0;
  #slab: Uint8Array = new Uint8Array();
  #cutBytes = 0;
  /** The next slab. Even a huge page stops all requests for a millisecond when it is first used. */
  #spare: Uint8Array | null = null;

  /** It has at least this length, and old content. */
  take(lengthBytes: number): Uint8Array {
    const sizeBytes = 1 << (32 - Math.clz32(Math.max(4096, lengthBytes) - 1));
    const kept = this.#free.get(sizeBytes)?.pop();
    if (kept === undefined) return this.#allocate(sizeBytes);
    this.#keptBytes -= sizeBytes;
    return kept;
  }

  #allocate(sizeBytes: number): Uint8Array {
    if (this.#cutBytes + sizeBytes > this.#slab.length)
      [this.#slab, this.#cutBytes] = [sizeBytes > slabBytes ? hugeMemory(sizeBytes) : this.#nextSlab(), 0];
    return this.#slab.subarray(this.#cutBytes, (this.#cutBytes += sizeBytes));
  }

  #nextSlab(): Uint8Array {
    const slab = this.#spare ?? hugeMemory(slabBytes);
    this.#spare = hugeMemory(slabBytes);
    populateMemory(this.#spare).catch(() => undefined); // It never rejects.
    return slab;
  }

  give(bytes: Uint8Array): void {
    if (this.#keptBytes > keptBytesMax) {
      // The kept sizes may be the wrong ones by now.
      this.#free.clear();
      this.#keptBytes = 0;
    }
    this.#keptBytes += bytes.length;
    if (this.#free.get(bytes.length)?.push(bytes) === undefined) this.#free.set(bytes.length, [bytes]);
  }
}
