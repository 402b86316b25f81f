/** The lock requests that wait, with the time at which each began. For reports. Pure. */
import type { ClientId } from "@cfs/core";
import type { Delegations } from "./delegations.ts";
import type { LockRequest, LockTable } from "./lock-table.ts";

/** A request for a lease or a lock that waits. */
export interface SharingWait {
  readonly waiter: ClientId;
  /** Empty while it only waits behind other requests. */
  readonly holders: readonly ClientId[];
  readonly kind: "lease" | "lock";
  readonly mode: "read" | "write";
  /** An inode, or a slot. */
  readonly key: number;
  readonly waitedMs: number;
}

export class LockWaits {
  readonly #locks: Pick<LockTable, "holdersAgainst">;
  readonly #delegations: Pick<Delegations, "holderOf">;
  readonly #sinceMs: Map<LockRequest, number> = new Map();

  constructor(locks: Pick<LockTable, "holdersAgainst">, delegations: Pick<Delegations, "holderOf">) {
    this.#locks = locks;
    this.#delegations = delegations;
  }

  /** The result ends the wait. */
  begin(request: LockRequest, nowMs: number): () => void {
    this.#sinceMs.set(request, nowMs);
    return () => void this.#sinceMs.delete(request);
  }

  /** The oldest first. */
  list(nowMs: number, countMax: number): SharingWait[] {
    const oldest = [...this.#sinceMs].slice(0, countMax);
    return oldest.map(([request, sinceMs]) => {
      const waiter = request.owner.session;
      const delegate = this.#delegations.holderOf(request);
      const holders = delegate === null || delegate === waiter ? this.#locks.holdersAgainst(request) : [delegate];
      return { waiter, holders, kind: "lock", mode: request.type, key: request.ino, waitedMs: nowMs - sinceMs };
    });
  }
}
