/**
 * Which session may use which slots and inodes: the leases that one server keeps. Pure.
 *
 * An inode is read by any number of sessions, or written by one. A request for an inode gets its
 * whole slot if nobody stands in the way, and may write it if nobody else uses it: most slots are
 * only ever used by one session. Requests for the same thing are served in the order in which they
 * came. A holder that stands in the way is asked to give way (`onRecall`), and does so by `keep`
 * and `release`.
 * Invariants:
 *  1. A session that may write an inode is the only one that can use it and has a lease on it.
 *  2. No request waits if its session has the lease, even a recalled one. The mount may need the
 *     answer before it can release the lease.
 *  3. An urgent request never waits for a request for the whole slot.
 */
import { isSlotKey, modeLeft, shardKeyCount, slotOfKey } from "@cfs/core";
import type { ClientId, GrantedLease, HeldMode, InodeNumber, Lease, LeaseKey, LeaseMode, Recall, WantedLease } from "@cfs/core";
import { SharedDirectories } from "@cfs/guesses";
import { Reaches } from "./reach.ts";
import { SlotLeases } from "./slot-leases.ts";

/** A request that waits. */
export interface LeaseWait {
  readonly waiter: ClientId;
  /** Empty while it only waits behind other requests. */
  readonly holders: readonly ClientId[];
  readonly key: LeaseKey;
  /** 0 if a whole slot was asked for. */
  readonly ino: InodeNumber | 0;
  readonly mode: HeldMode;
  /** By `LeaseTable.nowMs`. */
  readonly sinceMs: number;
}

interface Wanted {
  readonly session: ClientId;
  /** Always a slot for a session that takes whole slots only. */
  readonly key: LeaseKey;
  readonly mode: HeldMode;
  readonly isUrgent: boolean;
}

interface Waiting extends Wanted {
  mode: HeldMode;
  readonly ino: InodeNumber | 0;
  readonly sinceMs: number;
  /** Beside `mode`, the modes that would answer it if its session got them meanwhile. */
  readonly otherModes: readonly HeldMode[];
  readonly granted: (lease: GrantedLease) => void;
}

/** It exists while it has a lease or a request. */
interface Slot {
  readonly number: number;
  readonly leases: SlotLeases;
  readonly reaches: Reaches;
  readonly queue: Waiting[];
}

export class LeaseTable {
  readonly #slots: Map<number, Slot> = new Map();
  /** The slots in which each session has a lease. */
  readonly #bySession: Map<ClientId, Set<Slot>> = new Map();
  /** The slots that have requests. */
  readonly #awaited: Set<Slot> = new Set();
  /** Of the sessions of tenants. `drop` removes one. */
  readonly reaches: Reaches = new Reaches();
  readonly #directories: SharedDirectories = new SharedDirectories();
  #lastNumber = 0;
  /** Where the next search for a slot that nobody uses begins. */
  #cursor = 0;
  /** A reader that is alone in a slot does not get the lease to write. */
  isReadOnly = false;
  nowMs: () => number = () => 0;
  /** False for a mount of session version 12: it only ever gets and gives back whole slots. */
  knowsInodes: (session: ClientId) => boolean = () => true;
  /** False for a mount before 0.4.0, and while such a server may take the shard over. */
  sharesWork: (session: ClientId) => boolean = () => true;
  onRecall: (session: ClientId, recall: Recall) => void = () => undefined;

  /**
   * Calls `granted` when the session may use the key, at once where nobody stands in the way. The
   * result takes the request back; it does nothing after that.
   */
  request(session: ClientId, lease: WantedLease, granted: (lease: GrantedLease) => void): () => void {
    const asked = this.#wanted(session, lease);
    const slot = this.#slot(asked.key);
    const mayShare = lease.mayShare === true && !isSlotKey(asked.key);
    const wanted: Wanted = mayShare && this.#isToShare(slot, asked) ? { ...asked, mode: "shared" } : asked;
    const taken = this.tryTake(session, wanted.key, wanted.mode);
    if (taken !== null) {
      granted(taken);
      return () => undefined;
    }
    const ino = isSlotKey(lease.key) ? 0 : (lease.key as InodeNumber);
    const waiting: Waiting = { ...wanted, ino, sinceMs: this.nowMs(), otherModes: mayShare ? [asked.mode, "shared"] : [], granted };
    if (wanted.mode === "shared") this.#shareWaiting(slot, wanted.key);
    slot.queue.push(waiting);
    this.#pump(slot);
    return () => {
      const at = slot.queue.indexOf(waiting);
      if (at < 0) return;
      slot.queue.splice(at, 1);
      this.#pump(slot);
    };
  }

  /** Earlier requests would each get a turn on the whole directory before the sharing begins. */
  #shareWaiting({ queue }: Slot, directory: LeaseKey): void {
    for (const waiting of queue)
      if (waiting.key === directory && waiting.otherModes.includes("shared") && this.sharesWork(waiting.session)) waiting.mode = "shared";
  }

  #isToShare(slot: Slot, wanted: Wanted): boolean {
    const { session, key, mode } = wanted;
    if (slot.leases.get(session, key)?.mode === "shared") return true;
    if (slot.leases.covering(session, key, mode) !== null || isFree(slot, wanted) || !this.sharesWork(session)) return false;
    // If a shared lease counted as a change, readers would keep each other sharing for ever.
    const isWritten = slot.leases.inTheWay(session, key, "read").some((other) => slot.leases.covering(other, key, "write") !== null);
    const isPending = slot.leases.hasWrittenNames;
    return this.#directories.meet(key, { session, isChange: mode === "write", isWritten, isPending }, this.nowMs());
  }

  /** The session has asked for a name of a directory that it shares. */
  noteName(session: ClientId, directory: InodeNumber, isWriter: boolean): void {
    const leases = this.#slots.get(slotOfKey(directory))?.leases;
    if (leases?.get(session, directory)?.mode !== "shared") return;
    const asker = { isWriter, isAlone: leases.holderCountOf(directory) === 1 };
    if (this.#directories.goesOn(directory, asker, this.nowMs())) return;
    for (const recall of leases.recalls(session, directory, "none", true)) this.onRecall(session, recall);
  }

  isWrittenByOther(session: ClientId, ino: InodeNumber): boolean {
    return (this.#slots.get(slotOfKey(ino))?.leases.inTheWay(session, ino, "read").length ?? 0) > 0;
  }

  /** Takes a lease when nobody stands in the way, else null: nobody is asked to give way. */
  tryTake(session: ClientId, key: LeaseKey, mode: HeldMode): GrantedLease | null {
    const wanted = this.#wanted(session, { key, mode });
    const slot = this.#slot(key);
    return slot.leases.covering(session, wanted.key, mode) ?? (isFree(slot, wanted) ? this.#grant(slot, wanted) : null);
  }

  /** A new lease to read an inode that a reply shows, or null. */
  tryAlong(session: ClientId, ino: InodeNumber): GrantedLease | null {
    return this.held(session, ino) === "none" ? this.tryTake(session, ino, "read") : null;
  }

  /**
   * Slots that nobody uses, to be written by the session: for directories that it will make.
   * `residue` modulo `shardCount`: of one shard alone.
   */
  takeUnused(
    session: ClientId,
    count: number,
    { residue, shardCount }: { readonly residue: number; readonly shardCount: number },
  ): GrantedLease[] {
    const taken: GrantedLease[] = [];
    const ownCount = Math.floor(shardKeyCount / shardCount);
    for (let step = 0; step < ownCount && taken.length < count; step++) {
      this.#cursor = (this.#cursor + 1) % ownCount;
      const key = this.#cursor * shardCount + residue;
      if (!this.#slots.has(key)) taken.push(this.#number(this.#slot(key), session, { key, mode: "write" }));
    }
    return taken;
  }

  /**
   * The session has given itself these leases on inodes: it is about to release their slot, or it
   * has made them. A newer lease that is on its way to the session stays.
   */
  keep(session: ClientId, leases: readonly GrantedLease[]): void {
    const changed = new Set<Slot>();
    for (const lease of leases) {
      const slot = this.#slots.get(slotOfKey(lease.key));
      if (slot === undefined || slot.leases.countOf(session) === 0 || isSlotKey(lease.key) || lease.mode === "none") continue;
      if (lease.number < (slot.leases.get(session, lease.key)?.number ?? 0)) continue;
      this.#set(slot, session, lease);
      // Somebody has asked for the number of a new file before the file was there.
      this.#recall(slot, { session, key: lease.key, mode: lease.mode, isUrgent: false });
      changed.add(slot);
    }
    for (const slot of changed) this.#pump(slot);
  }

  /**
   * The session gives the lease with this number back, but for what its mode says. An older one
   * than it has means nothing, and neither does one of `along` that lies in another slot.
   */
  release(session: ClientId, lease: GrantedLease, along: readonly GrantedLease[] = []): void {
    const slot = this.#slots.get(slotOfKey(lease.key));
    if (slot === undefined) return;
    for (const { key, mode, number } of [lease, ...along]) {
      const held = slot.leases.get(session, key);
      if (held !== undefined && number >= held.number) this.#set(slot, session, { ...held, mode: modeLeft(held.mode, mode) });
    }
    this.#pump(slot);
  }

  /**
   * The session came back on another connection and names what it has: everything else goes, and
   * what it has gets new numbers, but never more than it names: others may be about to name the
   * same slot. Calls `granted` before anything is recalled again.
   */
  claim(
    session: ClientId,
    wanted: readonly Lease[],
    granted: (leases: readonly GrantedLease[]) => void,
    within?: (slot: number) => boolean,
  ): void {
    const changed = this.#removeAll(session, within);
    const leases: GrantedLease[] = [];
    // The lease of a tenant may overlap that of a session without one, and must never void it.
    const isAlike = (other: ClientId): boolean => this.reaches.isConfined(other) === this.reaches.isConfined(session);
    for (const { key, mode } of wanted) {
      const slot = this.#slot(key);
      changed.add(slot);
      if (mode !== "none" && !slot.leases.inTheWay(session, key, mode).some(isAlike))
        leases.push(this.#number(slot, session, { key, mode }, isAlike));
    }
    granted(leases);
    for (const slot of changed) this.#pump(slot);
  }

  /** The session loses its leases and its requests. */
  drop(session: ClientId): void {
    const changed = new Set([...this.#removeAll(session), ...this.#awaited]);
    this.reaches.set(session, null);
    for (const { queue } of this.#awaited) queue.splice(0, queue.length, ...queue.filter((waiting) => waiting.session !== session));
    for (const slot of changed) this.#pump(slot);
  }

  /** Of the newest lease. */
  get lastNumber(): number {
    return this.#lastNumber;
  }

  /** What the session may do with the slot or the inode. */
  held(session: ClientId, key: LeaseKey): LeaseMode {
    const leases = this.#slots.get(slotOfKey(key))?.leases;
    return (leases?.covering(session, key, "write") ?? leases?.covering(session, key, "read") ?? leases?.get(session, key))?.mode ?? "none";
  }

  /** Who waits for whom, and for what. */
  waits(): LeaseWait[] {
    return [...this.#awaited].flatMap(({ queue, leases }) =>
      queue.map(({ session, key, ino, mode, sinceMs }) => {
        return { waiter: session, holders: leases.inTheWay(session, key, mode), key, ino, mode, sinceMs };
      }),
    );
  }

  /** Somebody waits until the session gives a lease back. */
  isWaitedFor(session: ClientId): boolean {
    return this.waits().some(({ holders }) => holders.includes(session));
  }

  /** Forgets these slots with their requests, and returns their leases. */
  extract(within: (slot: number) => boolean): { readonly session: ClientId; readonly lease: Lease }[] {
    const found = [];
    for (const slot of this.#slots.values()) {
      if (!within(slot.number)) continue;
      for (const session of slot.leases.sessions) {
        for (const { key, mode } of slot.leases.of(session)) found.push({ session, lease: { key, mode } });
        this.#bySession.get(session)?.delete(slot);
      }
      slot.queue.length = 0;
      this.#awaited.delete(slot);
      this.#slots.delete(slot.number);
    }
    return found;
  }

  /** Records a lease that another table has granted. */
  restore(session: ClientId, lease: Lease): void {
    this.#set(this.#slot(lease.key), session, { key: lease.key, mode: lease.mode, number: ++this.#lastNumber });
  }

  /** How many leases the session has. */
  countOf(session: ClientId): number {
    let count = 0;
    for (const { leases } of this.#bySession.get(session) ?? []) count += leases.countOf(session);
    return count;
  }

  #wanted(session: ClientId, { key, mode, isUrgent }: WantedLease): Wanted {
    const own = this.knowsInodes(session) ? key : slotOfKey(key);
    const least = mode === "shared" && isSlotKey(own) ? "write" : mode;
    return { session, key: own, mode: least === "none" ? "read" : least, isUrgent: isUrgent === true };
  }

  /** Serves the queue as far as holders allow, and asks those that do not. */
  #pump(slot: Slot): void {
    const { queue, leases } = slot;
    for (let next = nextOf(slot); next !== undefined; next = nextOf(slot)) {
      queue.splice(queue.indexOf(next), 1);
      next.granted(answerOf(leases, next) ?? this.#grant(slot, next));
    }
    for (const waiting of firstOf(slot)) this.#recall(slot, waiting);
    if (queue.length > 0) this.#awaited.add(slot);
    else this.#awaited.delete(slot);
    if (queue.length === 0 && leases.isEmpty && this.#slots.get(slot.number) === slot) this.#slots.delete(slot.number);
  }

  /**
   * Tenants hear of all that a session without one wants, also where nobody waits for their answer.
   * They may have cached the attributes of a hard link to another tree.
   */
  #recall({ leases }: Slot, { session, key, mode }: Wanted): void {
    for (const other of this.reaches.isConfined(session) ? leases.inTheWay(session, key, mode) : leases.overlapping(session, key, mode))
      if (other === session && isSlotKey(key)) for (const recall of leases.recallsOfShared(session)) this.onRecall(session, recall);
      else for (const recall of leases.recalls(other, key, leftBy(mode), this.knowsInodes(other))) this.onRecall(other, recall);
  }

  /** The whole slot, unless others have split it or would have to do so. */
  #grant(slot: Slot, wanted: Wanted): GrantedLease {
    const { session, key, mode } = wanted;
    if (!this.reaches.isEmpty) this.#recall(slot, wanted);
    if (mode === "shared" || slot.leases.hasShared) return this.#number(slot, session, { key, mode });
    const allows = (whole: HeldMode): boolean =>
      slot.leases.inTheWay(session, slot.number, whole).length === 0 &&
      slot.queue.every(
        (waiting) =>
          waiting.session === session ||
          (whole === "read" && waiting.mode === "read") ||
          !this.reaches.waitsFor(session, waiting.session, slot.number),
      );
    if (!this.isReadOnly && allows("write")) return this.#number(slot, session, { key: slot.number, mode: "write" });
    const isWhole = allows(mode) && slot.leases.foreignInodeCount(session) === 0;
    return this.#number(slot, session, { key: isWhole ? slot.number : key, mode });
  }

  /** Each grant of this table passes here. */
  #number(slot: Slot, session: ClientId, { key, mode }: Lease, counts: (other: ClientId) => boolean = () => true): GrantedLease {
    const lease = { key, mode, number: ++this.#lastNumber };
    slot.leases.assertFree(session, lease, counts);
    this.#set(slot, session, lease);
    return lease;
  }

  #set(slot: Slot, session: ClientId, lease: GrantedLease): void {
    slot.leases.set(session, lease);
    const slots = this.#bySession.get(session) ?? new Set();
    this.#bySession.set(session, slots);
    if (slot.leases.countOf(session) > 0) slots.add(slot);
    else slots.delete(slot);
  }

  /** Returns the slots in which the session had leases. */
  #removeAll(session: ClientId, within: (slot: number) => boolean = () => true): Set<Slot> {
    const all = this.#bySession.get(session) ?? new Set();
    const slots = new Set([...all].filter(({ number }) => within(number)));
    for (const slot of slots) all.delete(slot);
    if (all.size === 0) this.#bySession.delete(session);
    for (const { leases } of slots) leases.drop(session);
    return slots;
  }

  #slot(key: LeaseKey): Slot {
    const number = slotOfKey(key);
    const { reaches } = this;
    let slot = this.#slots.get(number);
    if (slot === undefined) this.#slots.set(number, (slot = { number, leases: new SlotLeases(number, reaches), reaches, queue: [] }));
    return slot;
  }
}

/** What others may keep beside a lease of this mode. */
function leftBy(mode: HeldMode): LeaseMode {
  return mode === "read" ? "read" : "none";
}

/** `one` has come before `other`. */
function overlap(reaches: Reaches, one: Wanted, other: Wanted): boolean {
  if (one.key !== other.key && !isSlotKey(one.key) && !isSlotKey(other.key)) return false;
  return reaches.waitsFor(other.session, one.session, isSlotKey(one.key) ? other.key : one.key);
}

/** No lease and no request stands in the way. */
function isFree({ leases, queue, reaches }: Slot, wanted: Wanted): boolean {
  const { session, key, mode } = wanted;
  return queue.every((waiting) => !overlap(reaches, waiting, wanted)) && leases.inTheWay(session, key, mode).length === 0;
}

/** The requests that wait for no other request. */
function firstOf({ queue, reaches }: Slot): Waiting[] {
  if (queue.length === 0) return [];
  const [first, forSlot]: [Waiting[], Waiting[]] = [[], []];
  const firstByKey = new Map<LeaseKey, readonly Waiting[]>();
  for (const waiting of queue) {
    const isBehind = (earlier: readonly Waiting[]): boolean => earlier.some((other) => overlap(reaches, other, waiting));
    const same = firstByKey.get(waiting.key) ?? [];
    if (isSlotKey(waiting.key) ? !isBehind(first) : !isBehind(same) && (waiting.isUrgent || !isBehind(forSlot))) {
      first.push(waiting);
      firstByKey.set(waiting.key, [...same, waiting]);
    }
    if (isSlotKey(waiting.key)) forSlot.push(waiting);
  }
  return first;
}

/** A lease that the session has, and that will do. */
function answerOf(leases: SlotLeases, { session, key, mode, otherModes }: Waiting): GrantedLease | null {
  return otherModes.reduce((found, other) => found ?? leases.covering(session, key, other), leases.covering(session, key, mode));
}

/** A request that can be served now. */
function nextOf(slot: Slot): Waiting | undefined {
  const { queue, leases } = slot;
  return (
    queue.find((waiting) => answerOf(leases, waiting) !== null) ??
    firstOf(slot).find(({ session, key, mode }) => leases.inTheWay(session, key, mode).length === 0)
  );
}
