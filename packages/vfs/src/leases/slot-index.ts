/**
 * Which inodes are in which slot: when a slot is given back, nothing of other slots is looked at.
 */
import { slotOfKey } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";

export class SlotIndex<Ino extends number = InodeNumber> {
  readonly #slots: Map<number, Set<Ino>> = new Map();

  add(ino: Ino): void {
    const slot = slotOfKey(ino);
    const inos = this.#slots.get(slot);
    if (inos === undefined) this.#slots.set(slot, new Set([ino]));
    else inos.add(ino);
  }

  delete(ino: Ino): void {
    const slot = slotOfKey(ino);
    const inos = this.#slots.get(slot);
    if (inos?.delete(ino) === true && inos.size === 0) this.#slots.delete(slot);
  }

  /** A copy: members may go while it is looked at. */
  in(slot: number): Ino[] {
    return [...(this.#slots.get(slot) ?? [])];
  }

  countIn(slot: number): number {
    return this.#slots.get(slot)?.size ?? 0;
  }

  clear(): void {
    this.#slots.clear();
  }
}
