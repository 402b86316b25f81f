/**
 * Memory for the fragments of segments that a mount packs: slots of one size, in huge pages.
 *
 * A slot is backed on its first use, and kept until all have rested. The lowest free slots are used
 * first, so a light load touches few. The segment of a stream takes several in a row. What finds
 * none gets ordinary memory.
 */
import type { Clock } from "@cfs/core";
import { hugeMemory } from "@cfs/native";
import type { PayloadPool } from "@cfs/rpc";

/** Holds 2 MiB of a file as 4+2, 2+1 or 3+2. Six hold a segment of a stream in 4+2. */
const slotBytes = 3_840 << 10;
/** Three batches of eight segments can be under way. */
const slotCount = 24;
const free = -1;
const restMs = 15_000;

export class PackMemory implements PayloadPool {
  readonly #clock: Pick<Clock, "after">;
  /** Null while the mount packs nothing. */
  #memory: Uint8Array | null = null;
  /** For each slot the first one of its buffer, or `free`. */
  readonly #owners: Int8Array = new Int8Array(slotCount).fill(free);
  #wasUsed = false;

  constructor(clock: Pick<Clock, "after">) {
    this.#clock = clock;
  }

  allocate(lengthBytes: number): Uint8Array {
    const count = Math.max(1, Math.ceil(lengthBytes / slotBytes));
    let freeCount = 0;
    const slot = this.#owners.findIndex((owner) => (freeCount = owner === free ? freeCount + 1 : 0) === count) + 1 - count;
    if (slot < 0) return new Uint8Array(lengthBytes);
    this.#owners.fill(slot, slot, slot + count);
    this.#wasUsed = true;
    if (this.#memory === null) this.#freeAfterRest();
    this.#memory ??= hugeMemory(slotCount * slotBytes);
    return this.#memory.subarray(slot * slotBytes, slot * slotBytes + lengthBytes);
  }

  release({ buffer, byteOffset }: Uint8Array): void {
    if (buffer !== this.#memory?.buffer) return;
    const slot = Math.floor((byteOffset - this.#memory.byteOffset) / slotBytes);
    for (let at = slot; this.#owners[at] === slot; at++) this.#owners[at] = free;
  }

  #freeAfterRest(): void {
    this.#wasUsed = false;
    this.#clock.after(restMs, () => {
      if (this.#wasUsed || this.#owners.some((owner) => owner !== free)) return this.#freeAfterRest();
      // An idle process collects no garbage, but this frees the memory at once.
      (this.#memory?.buffer as ArrayBuffer | undefined)?.transfer(0);
      this.#memory = null;
    });
  }
}
