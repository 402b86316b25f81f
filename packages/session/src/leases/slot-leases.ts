/**
 * The leases in one slot: on the whole slot, and on single inodes of it. Pure.
 *
 * Two leases of different sessions conflict if they cover a common inode and one of them is to
 * write, and both sessions can use it (reach.ts).
 * The leases of one session are independent: the strongest that covers an inode counts.
 * A shared lease also conflicts with one to read, and with both other modes of its own session.
 */
import { assert, isNameKey, isSlotKey, leaseStrength, modeAllows, modeLeft, slotOfKey } from "@cfs/core";
import type { ClientId, GrantedLease, HeldMode, Lease, LeaseKey, LeaseMode, Recall } from "@cfs/core";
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
  /** How many of them are to write, and how many are shared. */
  writeCount: number;
  sharedCount: number;
  /** How many of those to write are on names. */
  nameCount: number;
  /** No lease has a stronger `askedMode`. So a wait for the slot need not look at each again. */
  askedMode: LeaseMode;
}

export class SlotLeases {
  readonly #slot: number;
  readonly #reaches: Reaches;
  readonly #holders: Map<ClientId, Holder> = new Map();
  /** Who has a lease on exactly this key. A grant must not look at each mount of the slot. */
  readonly #byKey: Map<LeaseKey, ClientId | Set<ClientId>> = new Map();
  #sharedCount = 0;
  #nameCount = 0;

  constructor(slot: number, reaches: Reaches) {
    this.#slot = slot;
    this.#reaches = reaches;
  }

  get isEmpty(): boolean {
    return this.#holders.size === 0;
  }

  get hasShared(): boolean {
    return this.#sharedCount > 0;
  }

  /** A session has a lease to write a name. */
  get hasWrittenNames(): boolean {
    return this.#nameCount > 0;
  }

  /** The sessions with a lease on exactly this key. */
  holdersOf(key: LeaseKey): Iterable<ClientId> {
    const holders = this.#byKey.get(key) ?? [];
    return typeof holders === "string" ? [holders] : holders;
  }

  holderCountOf(key: LeaseKey): number {
    const holders = this.#byKey.get(key);
    return holders instanceof Set ? holders.size : Number(holders !== undefined);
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
      if (lease !== undefined && modeAllows(lease.mode, mode)) return lease;
    return null;
  }

  /** How many leases the other sessions have on single inodes. */
  foreignInodeCount(session: ClientId): number {
    let count = 0;
    for (const [other, { leases }] of this.#holders)
      if (other !== session && this.#reaches.waitsFor(session, other, this.#slot)) count += leases.size - Number(leases.has(this.#slot));
    return count;
  }

  /** The sessions whose leases conflict with this one. */
  inTheWay(session: ClientId, key: LeaseKey, mode: HeldMode): ClientId[] {
    const others = this.overlapping(session, key, mode);
    return this.#reaches.isEmpty ? others : others.filter((other) => other === session || this.#reaches.waitsFor(session, other, key));
  }

  /** Also those that the session need not wait for. */
  overlapping(session: ClientId, key: LeaseKey, mode: HeldMode): ClientId[] {
    const others: ClientId[] = [];
    if (isSlotKey(key)) {
      for (const [other, { writeCount, sharedCount }] of this.#holders)
        if (sharedCount > 0 || (other !== session && (mode === "write" || writeCount > 0))) others.push(other);
      return others;
    }
    const isAgainst = (other: ClientId, at: LeaseKey): boolean => this.#conflicts(session, mode, other, this.get(other, at)?.mode);
    for (const other of this.holdersOf(this.#slot)) if (isAgainst(other, this.#slot)) others.push(other);
    for (const other of this.holdersOf(key)) if (isAgainst(other, key) && !isAgainst(other, this.#slot)) others.push(other);
    return others;
  }

  #conflicts(session: ClientId, wanted: HeldMode, holder: ClientId, held: LeaseMode | undefined): boolean {
    if (held === undefined) return false;
    if (holder === session) return (held === "shared") !== (wanted === "shared");
    if (held !== wanted || held === "write") return true;
    // The key of a name does not show its tree, so nobody outside waits for the names of a tenant.
    return held === "shared" && this.#reaches.isConfined(holder) !== this.#reaches.isConfined(session);
  }

  /**
   * Checks a grant by the rule itself, apart from `inTheWay`, which has decided on it. It looks at
   * no more holders than that did. `counts`: the leases of this session may stand in the way.
   */
  assertFree(session: ClientId, { key, mode }: Lease, counts: (other: ClientId) => boolean): void {
    const check = (other: ClientId, isCompatible: boolean): void =>
      assert(
        isCompatible || other === session || !this.#reaches.waitsFor(session, other, key) || !counts(other),
        "a granted lease conflicts with no lease that another session has",
      );
    if (isSlotKey(key)) {
      for (const [other, { writeCount, sharedCount }] of this.#holders) check(other, mode !== "write" && writeCount + sharedCount === 0);
      return;
    }
    for (const at of [this.#slot, key])
      for (const other of this.holdersOf(at)) check(other, mode !== "write" && this.get(other, at)?.mode === mode);
  }

  /** Takes the place of the lease on the same key, which counts as not recalled from then on. */
  set(session: ClientId, lease: GrantedLease): void {
    const holder: Holder = this.#holders.get(session) ?? {
      leases: new Map(),
      writeCount: 0,
      sharedCount: 0,
      nameCount: 0,
      askedMode: "none",
    };
    const before = holder.leases.get(lease.key);
    const moreWritten = Number(lease.mode === "write") - Number(before?.lease.mode === "write");
    holder.writeCount += moreWritten;
    if (isNameKey(lease.key)) {
      holder.nameCount += moreWritten;
      this.#nameCount += moreWritten;
    }
    const moreShared = Number(lease.mode === "shared") - Number(before?.lease.mode === "shared");
    holder.sharedCount += moreShared;
    this.#sharedCount += moreShared;
    if (lease.mode === "none") this.#unlist(session, lease.key);
    else if (before === undefined) this.#list(session, lease.key);
    if (leaseStrength[lease.mode] > leaseStrength[holder.askedMode]) holder.askedMode = lease.mode;
    if (lease.mode === "none") holder.leases.delete(lease.key);
    else holder.leases.set(lease.key, { lease, askedMode: lease.mode, isAskedToSplit: false });
    if (holder.leases.size === 0) this.#holders.delete(session);
    else this.#holders.set(session, holder);
  }

  drop(session: ClientId): void {
    const holder = this.#holders.get(session);
    for (const key of holder?.leases.keys() ?? []) this.#unlist(session, key);
    this.#sharedCount -= holder?.sharedCount ?? 0;
    this.#nameCount -= holder?.nameCount ?? 0;
    this.#holders.delete(session);
  }

  #list(session: ClientId, key: LeaseKey): void {
    const holders = this.#byKey.get(key);
    if (holders instanceof Set) holders.add(session);
    else this.#byKey.set(key, holders === undefined ? session : new Set([holders, session]));
  }

  #unlist(session: ClientId, key: LeaseKey): void {
    const holders = this.#byKey.get(key);
    if (holders instanceof Set ? holders.delete(session) && holders.size === 0 : holders === session) this.#byKey.delete(key);
  }

  /** What the session must give back before it can have the whole slot. */
  recallsOfShared(session: ClientId): Recall[] {
    return [...(this.#holders.get(session)?.leases.values() ?? [])].flatMap((held) =>
      held.lease.mode === "shared" ? ask(held, "none") : [],
    );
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
  held.askedMode = modeLeft(held.lease.mode, mode);
  return [{ ...held.lease, mode: held.askedMode }];
}
