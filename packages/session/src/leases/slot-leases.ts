/**
 * The leases in one slot: on the whole slot, and on single inodes of it. Pure.
 *
 * Two leases of different sessions conflict if they cover a common inode and one of them is to
 * write, and both sessions can use it (reach.ts).
 * The leases of one session are independent: the strongest that covers an inode counts.
 */
import { isSlotKey, leaseStrength, slotOfKey } from "@cfs/core";
import type { ClientId, GrantedLease, HeldMode, LeaseKey, LeaseMode, Recall } from "@cfs/core";
import type { Reaches } from "./reach.ts";

interface Held {
  /** Its mode is never `none`. */
  readonly lease: GrantedLease;
  /** The mode that a recall has left to the holder: it is asked again only to give up more. */
  askedMode: LeaseMode;
  isAskedToSplit: boolean;
}

interface Holder {
  /** Never empty. */
  readonly leases: Map<LeaseKey, Held>;
  /** How many of them are to write. */
  writeCount: number;
  /** No lease has a stronger `askedMode`. So a wait for the slot need not look at each again. */
  askedMode: LeaseMode;
}

export class SlotLeases {
  readonly #slot: number;
  readonly #reaches: Reaches;
  readonly #holders: Map<ClientId, Holder> = new Map();

  constructor(slot: number, reaches: Reaches) {
    this.#slot = slot;
    this.#reaches = reaches;
  }

  get isEmpty(): boolean {
    return this.#holders.size === 0;
  }

  get sessions(): Iterable<ClientId> {
    return this.#holders.keys();
  }

  /** The lease on exactly this key. */
  get(session: ClientId, key: LeaseKey): GrantedLease | undefined {
    return this.#holders.get(session)?.leases.get(key)?.lease;
  }

  of(session: ClientId): GrantedLease[] {
    return Array.from(this.#holders.get(session)?.leases.values() ?? [], ({ lease }) => lease);
  }

  countOf(session: ClientId): number {
    return this.#holders.get(session)?.leases.size ?? 0;
  }

  /** A lease of the session that allows `mode` for the key. */
  covering(session: ClientId, key: LeaseKey, mode: HeldMode): GrantedLease | null {
    for (const lease of [this.get(session, slotOfKey(key)), this.get(session, key)])
      if (lease !== undefined && leaseStrength[lease.mode] >= leaseStrength[mode]) return lease;
    return null;
  }

  /** How many leases the other sessions have on single inodes. */
  foreignInodeCount(session: ClientId): number {
    let count = 0;
    for (const [other, { leases }] of this.#holders)
      if (other !== session && this.#reaches.waitsFor(session, other, this.#slot)) count += leases.size - Number(leases.has(this.#slot));
    return count;
  }

  /** The other sessions whose leases conflict with this one. */
  inTheWay(session: ClientId, key: LeaseKey, mode: HeldMode): ClientId[] {
    const others = this.overlapping(session, key, mode);
    return this.#reaches.isEmpty ? others : others.filter((other) => this.#reaches.waitsFor(session, other, key));
  }

  /** Also those that the session need not wait for. */
  overlapping(session: ClientId, key: LeaseKey, mode: HeldMode): ClientId[] {
    const others: ClientId[] = [];
    for (const [other, { writeCount }] of this.#holders) {
      if (other === session) continue;
      const conflicts = isSlotKey(key)
        ? mode === "write" || writeCount > 0
        : this.covering(other, key, mode === "write" ? "read" : "write") !== null;
      if (conflicts) others.push(other);
    }
    return others;
  }

  /** Takes the place of the lease on the same key, which counts as not recalled from then on. */
  set(session: ClientId, lease: GrantedLease): void {
    const holder: Holder = this.#holders.get(session) ?? { leases: new Map(), writeCount: 0, askedMode: "none" };
    const before = holder.leases.get(lease.key);
    holder.writeCount += Number(lease.mode === "write") - Number(before?.lease.mode === "write");
    if (leaseStrength[lease.mode] > leaseStrength[holder.askedMode]) holder.askedMode = lease.mode;
    if (lease.mode === "none") holder.leases.delete(lease.key);
    else holder.leases.set(lease.key, { lease, askedMode: lease.mode, isAskedToSplit: false });
    if (holder.leases.size === 0) this.#holders.delete(session);
    else this.#holders.set(session, holder);
  }

  drop(session: ClientId): void {
    this.#holders.delete(session);
  }

  /**
   * What the session must be asked, so that it keeps at most `mode` of the key. Leaves out what it
   * was asked before.
   */
  recalls(session: ClientId, key: LeaseKey, mode: LeaseMode, maySplit: boolean): Recall[] {
    const holder = this.#holders.get(session);
    if (holder === undefined || leaseStrength[holder.askedMode] <= leaseStrength[mode]) return this.#split(holder, key, mode, maySplit);
    if (isSlotKey(key)) {
      holder.askedMode = mode;
      return [...holder.leases.values()].flatMap((held) => ask(held, mode));
    }
    const ofSlot = maySplit ? this.#split(holder, key, mode, true) : ask(holder.leases.get(this.#slot), mode);
    return [...ofSlot, ...ask(holder.leases.get(key), mode)];
  }

  /** Also where the whole slot is recalled: that waits for operations, and a split does not. */
  #split(holder: Holder | undefined, key: LeaseKey, mode: LeaseMode, maySplit: boolean): Recall[] {
    const held = maySplit && !isSlotKey(key) ? holder?.leases.get(this.#slot) : undefined;
    if (held === undefined || held.isAskedToSplit || leaseStrength[held.lease.mode] <= leaseStrength[mode]) return [];
    held.isAskedToSplit = true;
    return [{ ...held.lease, mode, kind: "split" }];
  }
}

function ask(held: Held | undefined, mode: LeaseMode): Recall[] {
  if (held === undefined || leaseStrength[held.askedMode] <= leaseStrength[mode]) return [];
  held.askedMode = mode;
  return [{ ...held.lease, mode }];
}
