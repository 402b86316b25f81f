/**
 * Whose leases concern each other. Pure.
 *
 * Trees share slots, so the lease of a tenant can cover inodes of others. But the server shows it
 * no such inode, and lets it change none. So there its lease counts for nothing.
 * Invariant: an inode changes its tenant only while no tenant has a lease on it. The session that
 * moves it takes the whole slot, and a tenant always waits for a session without one.
 */
import { isSlotKey } from "@cfs/core";
import type { ClientId, InodeNumber, LeaseKey } from "@cfs/core";

/** What the session of a tenant can read and change. */
export interface Reach {
  /** The directory of the tenant. */
  readonly root: InodeNumber;
  has(ino: InodeNumber): boolean;
  /** The tree lies inside the directory of the tenant, or around it. */
  isRelated(tree: InodeNumber): boolean;
}

export class Reaches {
  readonly #bySession: Map<ClientId, Reach> = new Map();

  get isEmpty(): boolean {
    return this.#bySession.size === 0;
  }

  isConfined(session: ClientId): boolean {
    return this.#bySession.has(session);
  }

  of(session: ClientId): Reach | null {
    return this.#bySession.get(session) ?? null;
  }

  /** Null: the session reaches everything. */
  set(session: ClientId, reach: Reach | null): void {
    if (reach === null) this.#bySession.delete(session);
    else this.#bySession.set(session, reach);
  }

  covers(session: ClientId, key: LeaseKey): boolean {
    return isSlotKey(key) || this.#bySession.get(session)?.has(key as InodeNumber) !== false;
  }

  /**
   * Whether the session must wait for the other one's lease or request on the key. Any slot may
   * have an inode of any tenant.
   */
  waitsFor(session: ClientId, other: ClientId, key: LeaseKey): boolean {
    const [one, another] = [this.#bySession.get(session), this.#bySession.get(other)];
    if (another === undefined) return true;
    return one === undefined ? this.covers(other, key) : one.isRelated(another.root);
  }
}
