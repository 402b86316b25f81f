/**
 * Which session may use which slot: the leases of one shard, as its leader keeps them. Pure.
 *
 * A slot is read by any number of sessions, or written by one. Requests are served in the order in
 * which they came; a holder that stands in the way is asked to give way (`onRecall`), and does so
 * by `release`. A session that asks to read a slot that nobody else uses may write it as well: most
 * slots are only ever used by one.
 * Invariants:
 *  1. A session that may write a slot is the only one that has a lease on it.
 *  2. No request waits if its session has the lease, even a recalled one. The mount may need the
 *     answer before it can release the slot.
 */
import { assert, shardKeyCount } from "@cfs/core";
import type { ClientId, GrantedLease, LeaseMode, SlotLease } from "@cfs/core";

export type HeldMode = Exclude<LeaseMode, "none">;

interface Waiting {
  readonly session: ClientId;
  readonly mode: HeldMode;
  readonly granted: (lease: GrantedLease) => void;
}

interface Slot {
  readonly holders: Map<ClientId, GrantedLease>;
  readonly queue: Waiting[];
  /** Holders that were asked, and what they may keep: asked again only to give up more. */
  readonly recalled: Map<ClientId, LeaseMode>;
}

const strength: Readonly<Record<LeaseMode, number>> = { none: 0, read: 1, write: 2 };

export class LeaseTable {
  readonly #slots: Map<number, Slot> = new Map();
  readonly #bySession: Map<ClientId, Set<number>> = new Map();
  #lastNumber = 0;
  /** Where the next search for a slot that nobody uses begins. */
  #cursor = 0;
  /** A reader that is alone in a slot does not get the lease to write. */
  isReadOnly = false;
  /** The session is asked to give the lease back, but for what its mode says now. */
  onRecall: (session: ClientId, lease: GrantedLease) => void = () => undefined;

  /**
   * Calls `granted` when the session may use the slot, at once where nobody stands in the way. The
   * result takes the request back; it does nothing after that.
   */
  request(session: ClientId, slot: number, mode: HeldMode, granted: (lease: GrantedLease) => void): () => void {
    const taken = this.tryTake(session, slot, mode);
    if (taken !== null) {
      granted(taken);
      return () => undefined;
    }
    const state = this.#slot(slot);
    const waiting = { session, mode, granted };
    state.queue.push(waiting);
    this.#pump(slot, state);
    return () => {
      const at = state.queue.indexOf(waiting);
      if (at < 0) return;
      state.queue.splice(at, 1);
      this.#pump(slot, state);
    };
  }

  /** Takes the lease when nobody stands in the way, else null: nobody is asked to give way. */
  tryTake(session: ClientId, slot: number, mode: HeldMode): GrantedLease | null {
    const state = this.#slot(slot);
    const held = covering(state, session, mode);
    if (held !== null) return held;
    return state.queue.length === 0 && isCompatible(state, session, mode) ? this.#grant(slot, state, session, mode) : null;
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
      const slot = this.#cursor * shardCount + residue;
      if (!this.#slots.has(slot)) taken.push(this.#grant(slot, this.#slot(slot), session, "write"));
    }
    return taken;
  }

  /**
   * The session gives the lease with this number back, but for what its mode says. An older one
   * than it has means nothing.
   */
  release(session: ClientId, { slot, mode, number }: GrantedLease): void {
    const state = this.#slots.get(slot);
    const held = state?.holders.get(session);
    if (state === undefined || held === undefined || number < held.number) return;
    state.recalled.delete(session);
    if (mode === "none") this.#remove(slot, state, session);
    else if (strength[mode] < strength[held.mode]) state.holders.set(session, { ...held, mode });
    this.#pump(slot, state);
  }

  /**
   * The session came back on another connection and names what it has: everything else goes, and
   * what it has gets new numbers, but never more than it names: others may be about to name the
   * same slot. Calls `granted` before anything is recalled again.
   */
  claim(session: ClientId, wanted: readonly SlotLease[], granted: (leases: readonly GrantedLease[]) => void): void {
    const named = new Set(wanted.filter(({ mode }) => mode !== "none").map(({ slot }) => slot));
    const before = [...(this.#bySession.get(session) ?? [])];
    for (const slot of before) if (!named.has(slot)) this.#remove(slot, this.#slot(slot), session);
    const leases: GrantedLease[] = [];
    for (const { slot, mode } of wanted) {
      const state = this.#slot(slot);
      if (mode === "none" || !isCompatible(state, session, mode)) continue;
      leases.push(this.#note(slot, state, session, mode));
    }
    granted(leases);
    for (const slot of new Set([...before, ...named])) this.#pump(slot, this.#slot(slot));
  }

  /** The session has ended. */
  drop(session: ClientId): void {
    for (const slot of [...(this.#bySession.get(session) ?? [])]) this.#remove(slot, this.#slot(slot), session);
    this.#bySession.delete(session);
    for (const [slot, state] of [...this.#slots]) {
      state.recalled.delete(session);
      const rest = state.queue.filter((waiting) => waiting.session !== session);
      state.queue.splice(0, state.queue.length, ...rest);
      this.#pump(slot, state);
    }
  }

  /** Of the newest lease. */
  get lastNumber(): number {
    return this.#lastNumber;
  }

  held(session: ClientId, slot: number): LeaseMode {
    return this.#slots.get(slot)?.holders.get(session)?.mode ?? "none";
  }

  /** Somebody waits until the session gives a slot back. */
  isWaitedFor(session: ClientId): boolean {
    return [...(this.#bySession.get(session) ?? [])].some((slot) => this.#slots.get(slot)?.recalled.has(session) === true);
  }

  /** How many slots the session may use. */
  countOf(session: ClientId): number {
    return this.#bySession.get(session)?.size ?? 0;
  }

  /** Serves the queue as far as holders allow, and asks those that do not. */
  #pump(slot: number, state: Slot): void {
    while (state.queue.length > 0) {
      const at = Math.max(
        0,
        state.queue.findIndex(({ session, mode }) => covering(state, session, mode) !== null),
      );
      const next = state.queue[at] as Waiting;
      if (!isCompatible(state, next.session, next.mode)) {
        this.#recall(state, next);
        return;
      }
      state.queue.splice(at, 1);
      next.granted(covering(state, next.session, next.mode) ?? this.#grant(slot, state, next.session, next.mode));
    }
    if (state.holders.size === 0) this.#slots.delete(slot);
  }

  #recall(state: Slot, next: Waiting): void {
    const mode: LeaseMode = next.mode === "read" ? "read" : "none";
    for (const [holder, held] of [...state.holders]) {
      if (holder === next.session || strength[held.mode] <= strength[mode]) continue;
      const asked = state.recalled.get(holder);
      if (asked !== undefined && strength[asked] <= strength[mode]) continue;
      state.recalled.set(holder, mode);
      this.onRecall(holder, { ...held, mode });
    }
  }

  #grant(slot: number, state: Slot, session: ClientId, wanted: HeldMode): GrantedLease {
    const isAlone = state.queue.length === 0 && [...state.holders.keys()].every((holder) => holder === session);
    return this.#note(slot, state, session, isAlone && !this.isReadOnly ? "write" : wanted);
  }

  #note(slot: number, state: Slot, session: ClientId, mode: HeldMode): GrantedLease {
    assert(isCompatible(state, session, mode), "who may write a slot is alone with it");
    const lease = { slot, mode, number: ++this.#lastNumber };
    state.holders.set(session, lease);
    state.recalled.delete(session);
    let slots = this.#bySession.get(session);
    if (slots === undefined) this.#bySession.set(session, (slots = new Set()));
    slots.add(slot);
    return lease;
  }

  #remove(slot: number, state: Slot, session: ClientId): void {
    state.holders.delete(session);
    this.#bySession.get(session)?.delete(slot);
  }

  #slot(slot: number): Slot {
    let state = this.#slots.get(slot);
    if (state === undefined) this.#slots.set(slot, (state = { holders: new Map(), queue: [], recalled: new Map() }));
    return state;
  }
}

function covering({ holders }: Slot, session: ClientId, mode: HeldMode): GrantedLease | null {
  const held = holders.get(session);
  return held !== undefined && strength[held.mode] >= strength[mode] ? held : null;
}

function isCompatible({ holders }: Slot, session: ClientId, mode: HeldMode): boolean {
  for (const [holder, held] of holders) if (holder !== session && (mode === "write" || held.mode === "write")) return false;
  return true;
}
