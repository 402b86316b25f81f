/**
 * Memory for the fragments of segments that a mount packs: slots of one size, in huge pages.
 *
 * A slot is backed on its first use and then kept. The slot that came back last is used first, so a
 * light load touches few. What fits no slot gets ordinary memory.
 */
import { hugeMemory } from "@cfs/native";
import type { PayloadPool } from "@cfs/rpc";

/** Holds 2 MiB of a file as 4+2, 2+1 or 3+2. */
const slotBytes = 3_712 << 10;
/** Three batches of eight segments can be under way. */
const slotCount = 24;

export class PackMemory implements PayloadPool {
  /** Null until the first use, because a mount of a single server packs nothing. */
  #memory: Uint8Array | null = null;
  readonly #freeSlots: number[] = Array.from({ length: slotCount }, (_, index) => slotCount - 1 - index);

  allocate(lengthBytes: number): Uint8Array {
    const slot = lengthBytes <= slotBytes ? this.#freeSlots.pop() : undefined;
    if (slot === undefined) return new Uint8Array(lengthBytes);
    this.#memory ??= hugeMemory(slotCount * slotBytes);
    return this.#memory.subarray(slot * slotBytes, slot * slotBytes + lengthBytes);
  }

  release({ buffer, byteOffset }: Uint8Array): void {
    if (buffer === this.#memory?.buffer) this.#freeSlots.push(Math.floor((byteOffset - this.#memory.byteOffset) / slotBytes));
  }
}
