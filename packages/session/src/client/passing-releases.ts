/**
 * Decides which releases may pass the commands that a mount has on their way.
 *
 * The vfs knows when no such command uses what a lease covers. But a release must not pass an
 * earlier one that covers the same inode, so the server confirms each release that kept its order.
 */
import { Fifo, isSlotKey, slotOfKey } from "@cfs/core";
import type { LeaseKey } from "@cfs/core";

export class PassingReleases {
  /** The releases that one server has not confirmed, in their order. */
  readonly #unconfirmed: Fifo<readonly LeaseKey[]> = new Fifo();
  readonly #countByKey: Map<LeaseKey, number> = new Map();
  readonly #countBySlot: Map<number, number> = new Map();

  mayPass(key: LeaseKey): boolean {
    return isSlotKey(key) ? !this.#countBySlot.has(key) : !this.#countByKey.has(key) && !this.#countByKey.has(slotOfKey(key));
  }

  sentInOrder(keys: readonly LeaseKey[]): void {
    this.#unconfirmed.push(keys);
    for (const key of keys) this.#count(key, 1);
  }

  confirm(): void {
    for (const key of this.#unconfirmed.shift() ?? []) this.#count(key, -1);
  }

  #count(key: LeaseKey, change: number): void {
    for (const [counts, at] of [[this.#countByKey, key] as const, [this.#countBySlot, slotOfKey(key)] as const]) {
      const left = (counts.get(at) ?? 0) + change;
      if (left > 0) counts.set(at, left);
      else counts.delete(at);
    }
  }
}
