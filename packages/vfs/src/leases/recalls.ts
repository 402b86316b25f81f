/**
 * Gives leases back: when the server recalls them, when others will want them next, and when this
 * mount has too many.
 *
 * A recall waits for the end of the turn, then for the pins, and then until the kernel has
 * forgotten. From the end of the turn on, new operations wait for it. After each release the server
 * asks again for what it still needs, so a recall that comes too late for a release is dropped.
 */
import { isSlotKey, leaseStrength, modeLeft, slotOfKey } from "@cfs/core";
import type { GrantedLease, LeaseKey, LeaseMode, Recall, ReleaseDetails } from "@cfs/core";
import type { IdleLeases, Turns } from "@cfs/guesses";
import { runAside } from "@cfs/guesses";
import type { HeldLeases } from "./held-leases.ts";
import type { LeaseHistory } from "./lease-history.ts";
import { PageGate } from "./page-gate.ts";
import type { Operation, Pins } from "./pins.ts";
import { SlotSplits } from "./slot-splits.ts";
import type { SlotSplitsParts } from "./slot-splits.ts";

/** What a mount keeps of a lease that it gives back unasked. */
export type KeptMode = "none" | "read";

/** What giving a lease back needs of the caches, the kernel and the server. */
export interface GivingBack extends Pick<SlotSplitsParts, "contentsOf" | "knownToKernel" | "forgetClosed"> {
  readonly isOpen: (ino: LeaseKey) => boolean;
  /** Has the kernel forget what may not be kept of the key. */
  readonly forget: (key: LeaseKey, keep: LeaseMode, gate: PageGate) => Promise<void>;
  /** Tells the server of leases on inodes that this mount is making. */
  readonly keep: (leases: readonly GrantedLease[]) => void;
  /** Drops what no lease covers any more, and notifies the server: ahead only if that is safe. */
  readonly release: (lease: GrantedLease, details: ReleaseDetails) => void;
  /** The same for many leases that cover no open file. */
  readonly releaseClosed: (leases: readonly GrantedLease[]) => void;
}

export interface RecallsState {
  readonly held: HeldLeases;
  readonly pins: Pins;
  readonly history: LeaseHistory;
  readonly turns: Turns;
  readonly idle: IdleLeases;
}

/** A lease that is being given back. */
export interface PendingRecall {
  /** What is kept. It does not change once the recall is under way. */
  mode: LeaseMode;
  /** Another mount waits for exactly this lease. */
  isWanted: boolean;
  /** The kernel is forgetting. Nothing pins the key from then on. */
  isUnderWay: boolean;
  readonly gate: PageGate;
  /** Resolves when the lease was given back. */
  readonly given: PromiseWithResolvers<void>;
}

/** A claim with all slots and so many inodes fits into one message. */
export const inodeLeasesMax = 32_768;
/** Above the maximum so many leases go at once, because a release holds up later commands. */
const trimmedCount = 2_048;

export class Recalls {
  readonly #parts: GivingBack;
  readonly #state: RecallsState;
  readonly #splits: SlotSplits;
  readonly #pending: Map<LeaseKey, PendingRecall> = new Map();
  /** Recalls of leases whose grant is still on its way. */
  readonly #early: Map<LeaseKey, Recall[]> = new Map();
  /** Recalls that wait for the end of a turn. */
  readonly #delayed: Map<LeaseKey, Recall> = new Map();

  constructor(parts: GivingBack, state: RecallsState) {
    this.#parts = parts;
    this.#state = state;
    this.#splits = new SlotSplits({
      ...parts,
      held: state.held,
      pinnedIn: (slot) => state.pins.keysIn(slot),
      mustWait: (slot) => state.pins.has(slot) || this.#pending.get(slot)?.isUnderWay === true,
      finish: (slot, mode, kept) => this.#finishSplit(slot, mode, kept),
    });
  }

  get isEmpty(): boolean {
    return this.#pending.size === 0;
  }

  isSplitting(slot: number): boolean {
    return this.#splits.isUnderWay(slot);
  }

  /**
   * The recalls of the key and of its slot. That of the slot does not count for an operation that
   * it waits for.
   */
  inTheWay(key: LeaseKey, operation: Operation | null): PendingRecall[] {
    const slot = slotOfKey(key);
    const ofSlot = operation?.hasPinnedIn(slot) === true ? undefined : this.#pending.get(slot);
    return [ofSlot, isSlotKey(key) ? undefined : this.#pending.get(key)].filter((recall) => recall !== undefined);
  }

  recall(recall: Recall): void {
    const { key, mode, number, kind } = recall;
    const keptMode = mode === "read" ? mode : "none";
    // Servers before 0.5.0 send this hint, and do not wait for an answer.
    if (kind === "unused") return;
    const held = this.#state.held.get(key);
    if (held === undefined && this.#state.held.mayBeReleased(recall)) return;
    if (held === undefined || number > held.number) return void this.#early.set(key, [...(this.#early.get(key) ?? []), recall]);
    if (kind === "split") return this.#mustGiveUp(key, mode) ? this.#splits.ask(key, mode) : undefined;
    if (this.#isInTurn(recall)) return;
    const isNews = this.#isNews(key, keptMode);
    this.#begin(key, mode, true);
    if (isNews) this.#state.idle.recalled(key, keptMode);
  }

  /** A lease that mounts pass back and forth, or that is leaving, says nothing about the others. */
  #isNews(key: LeaseKey, mode: KeptMode): boolean {
    const { held, history, turns } = this.#state;
    if (isSlotKey(key) || !held.isPlain(key) || this.#pending.has(key) || !this.#mustGiveUp(key, mode)) return false;
    return !this.#parts.isOpen(key) && !(mode === "read" ? history.wasWanted(key) : turns.isContested(key));
  }

  #mustGiveUp(key: LeaseKey, mode: LeaseMode): boolean {
    const own = this.#state.held.get(key)?.mode ?? "none";
    return modeLeft(own, mode) !== own;
  }

  /**
   * Gives leases on inodes and names back that nobody has asked for. What is open or pinned stays.
   * The pages of a closed file go when it is opened again, so the kernel waits for no lock.
   */
  async giveBack(keys: readonly LeaseKey[], mode: KeptMode): Promise<void> {
    const [{ isOpen, forgetClosed, releaseClosed }, { held, pins }] = [this.#parts, this.#state];
    const release = (some: readonly LeaseKey[]): void => releaseClosed(some.map((key) => this.#reduce(key, mode, false)));
    const idle = keys.filter((key) => {
      if (!this.#mustGiveUp(key, mode) || this.#pending.has(key)) return false;
      return !pins.overlap(key) && !isOpen(key) && !this.#splits.isUnderWay(slotOfKey(key));
    });
    const trusted = mode === "none" ? idle.filter((key) => held.get(key)?.isTrusted) : [];
    if (trusted.length === 0) return idle.length > 0 ? release(idle) : undefined;
    const recall = { ...this.#newRecall(mode, false), isUnderWay: true };
    for (const key of idle) this.#pending.set(key, recall);
    // As for a recall: it fails only if the kernel has gone.
    await forgetClosed(trusted).catch(() => undefined);
    const left = idle.filter((key) => this.#pending.get(key) === recall);
    release(left);
    for (const key of left) this.#end(key);
  }

  granted({ key, number }: GrantedLease): void {
    const early = this.#early.get(key);
    if (early === undefined || early.every((recall) => recall.number > number)) return;
    this.#early.delete(key);
    for (const recall of early) this.recall(recall);
  }

  /** This mount does not take the lease: the server learns what it has instead. */
  refuse(lease: GrantedLease): void {
    this.#parts.release({ ...lease, mode: this.#state.held.get(lease.key)?.mode ?? "none" }, { kept: [], isAhead: false });
  }

  unpinned(key: LeaseKey): void {
    if (isSlotKey(key)) this.#splits.goOn(key);
    if (this.isEmpty) return;
    for (const one of isSlotKey(key) ? [key, ...this.#state.held.inodesIn(key)] : [key, slotOfKey(key)]) this.#goOn(one);
  }

  /** Gives the oldest leases on inodes back if there are too many. Open files come last. */
  limitInodes(): void {
    const { held } = this.#state;
    if (held.inodeCount - this.#pending.size <= inodeLeasesMax) return;
    // Most can go together, with one message for each slot.
    const excessCount = held.inodeCount - this.#pending.size - inodeLeasesMax + trimmedCount;
    const oldest: LeaseKey[] = [];
    for (const key of held.oldestInodes()) if (held.isPlain(key) && !this.#pending.has(key) && oldest.push(key) === excessCount) break;
    runAside(this.giveBack(oldest, "none"));
    for (const takesOpen of [false, true]) {
      for (const key of held.oldestInodes()) {
        if (held.inodeCount - this.#pending.size <= inodeLeasesMax - trimmedCount) return;
        if (takesOpen || !this.#parts.isOpen(key)) this.#begin(key, "none", false);
      }
    }
  }

  /** Gives a shared lease back unasked, also that of an open directory. */
  stopSharing(key: LeaseKey): void {
    this.#begin(key, "none", false);
  }

  /** The numbers of these leases begin anew. */
  claimed(within: (key: LeaseKey) => boolean): void {
    for (const key of this.#early.keys()) if (within(key)) this.#early.delete(key);
  }

  clear(): void {
    this.#early.clear();
    this.#splits.clear();
    for (const key of [...this.#pending.keys()]) this.#end(key);
  }

  /** What a recall leaves of the lease, also one that waits for the end of a turn. */
  keptOf(key: LeaseKey): LeaseMode | undefined {
    const [pending] = this.isEmpty ? [] : this.inTheWay(key, null);
    const delayed = this.#delayed.get(key);
    return pending?.mode ?? (delayed?.number === this.#state.held.get(key)?.number ? delayed?.mode : undefined);
  }

  admitReaders(key: LeaseKey): void {
    const { held, turns } = this.#state;
    const recall = this.#delayed.get(key);
    if (recall?.mode !== "read" || held.get(key)?.number !== recall.number) return;
    turns.end(key);
    this.recall(recall);
  }

  /** True: the recall comes again when the turn of this mount has ended. */
  #isInTurn(recall: Recall): boolean {
    const { held, turns } = this.#state;
    const isDelayed = turns.delays(recall.key, () => {
      if (this.#delayed.get(recall.key) === recall) this.#delayed.delete(recall.key);
      if (held.get(recall.key)?.number === recall.number) this.recall(recall);
    });
    if (isDelayed) this.#delayed.set(recall.key, recall);
    return isDelayed;
  }

  #newRecall(mode: LeaseMode, isWanted: boolean): PendingRecall {
    return { mode, isWanted, isUnderWay: false, gate: new PageGate(), given: Promise.withResolvers() };
  }

  #begin(key: LeaseKey, mode: LeaseMode, isWanted: boolean): void {
    const recall = this.#pending.get(key) ?? this.#newRecall(mode, isWanted);
    if (recall.isUnderWay) return;
    if (leaseStrength[mode] < leaseStrength[recall.mode]) recall.mode = mode;
    recall.isWanted ||= isWanted;
    this.#pending.set(key, recall);
    this.#goOn(key);
  }

  #goOn(key: LeaseKey): void {
    const recall = this.#pending.get(key);
    if (recall === undefined || recall.isUnderWay || this.#state.pins.overlap(key)) return;
    recall.isUnderWay = true;
    if (this.#state.held.get(key)?.mode === "shared") recall.mode = "none";
    if (recall.mode === "none" && recall.isWanted) {
      this.#state.history.taken(key);
      this.#state.turns.contest(key, this.#state.held.get(key)?.isChanged === true);
    }
    const release = (): void => {
      if (this.#pending.get(key) === recall) this.#release(key, recall.mode, recall.isWanted);
    };
    // What the kernel does not know it need not forget.
    this.#parts.forget(key, recall.mode, recall.gate).then(release, release);
  }

  #finishSplit(slot: number, mode: LeaseMode, kept: readonly GrantedLease[]): void {
    const { history, turns } = this.#state;
    for (const { key } of kept) if (history.wasWanted(key)) turns.begin(key);
    this.#release(slot, mode, false, kept);
    this.limitInodes();
  }

  #release(key: LeaseKey, mode: LeaseMode, isWanted: boolean, kept: readonly GrantedLease[] = []): void {
    this.#parts.release(this.#reduce(key, mode, isWanted), { kept, isAhead: this.#pending.get(key)?.gate.wasPassed !== true });
    this.#end(key);
  }

  /** Returns the release for the server. */
  #reduce(key: LeaseKey, mode: LeaseMode, isWanted: boolean): GrantedLease {
    const { held, history, turns } = this.#state;
    if (mode === "none") history.released(key);
    else if (isWanted || !isSlotKey(key)) history.shared(key, isWanted);
    turns.end(key);
    this.#splits.released(key);
    return held.reduce(key, mode);
  }

  #end(key: LeaseKey): void {
    const recall = this.#pending.get(key);
    this.#pending.delete(key);
    recall?.gate.open();
    recall?.given.resolve();
  }
}
