/**
 * Gives leases back: when the server recalls them, and when this mount has too many.
 *
 * A recall waits for the end of the turn, then for the pins, and then until the kernel has
 * forgotten. From the end of the turn on, new operations wait for it. After each release the server
 * asks again for what it still needs, so a recall that comes too late for a release is dropped.
 */
import { isSlotKey, leaseStrength, slotOfKey } from "@cfs/core";
import type { Clock, GrantedLease, LeaseKey, LeaseMode, Recall, ReleaseDetails } from "@cfs/core";
import type { Operation, Pins } from "../cache/pins.ts";
import type { HeldLeases } from "./held-leases.ts";
import type { LeaseHistory } from "./lease-history.ts";
import { PageGate } from "./page-gate.ts";
import { SlotSplits } from "./slot-splits.ts";
import type { SlotSplitsParts } from "./slot-splits.ts";
import type { Turns } from "./turns.ts";

/** What giving a lease back needs of the caches, the kernel and the server. */
export interface GivingBack extends Pick<SlotSplitsParts, "contentsOf" | "knownToKernel" | "forgetClosed"> {
  readonly clock: Clock;
  /** The kernel locks so many bytes of a file as one. */
  readonly pageBytes: number;
  readonly isOpen: (ino: LeaseKey) => boolean;
  /** Has the kernel forget what may not be kept of the key. */
  readonly forget: (key: LeaseKey, keep: LeaseMode, gate: PageGate) => Promise<void>;
  /** Tells the server of leases on inodes that this mount is making. */
  readonly keep: (leases: readonly GrantedLease[]) => void;
  /** Drops what no lease covers any more, and notifies the server: ahead only if that is safe. */
  readonly release: (lease: GrantedLease, details: ReleaseDetails) => void;
}

export interface RecallsState {
  readonly held: HeldLeases;
  readonly pins: Pins;
  readonly history: LeaseHistory;
  readonly turns: Turns;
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
    if (kind === "unused") return this.#giveUpUnused(key, mode);
    const held = this.#state.held.get(key);
    if (held === undefined && this.#state.held.mayBeReleased(recall)) return;
    if (held === undefined || number > held.number) this.#early.set(key, [...(this.#early.get(key) ?? []), recall]);
    else if (kind === "split") this.#splits.ask(key, mode);
    else if (!this.#isInTurn(recall)) this.#begin(key, mode, true);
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
    for (const takesOpen of [false, true]) {
      for (const key of held.oldestInodes()) {
        if (held.inodeCount - this.#pending.size <= inodeLeasesMax - trimmedCount) return;
        if (takesOpen || !this.#parts.isOpen(key)) this.#begin(key, "none", false);
      }
    }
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

  #giveUpUnused(slot: number, mode: LeaseMode): void {
    const { held, pins } = this.#state;
    for (const key of held.inodesIn(slot)) {
      const isMore = leaseStrength[held.get(key)?.mode ?? "none"] > leaseStrength[mode];
      if (isMore && held.get(key)?.mode !== "shared" && !this.#parts.isOpen(key) && !pins.has(key)) this.#begin(key, mode, false);
    }
  }

  /** True: the recall comes again when the turn of this mount has ended. */
  #isInTurn(recall: Recall): boolean {
    const { held, turns } = this.#state;
    const leftMs = turns.leftMs(recall.key);
    if (leftMs === 0) return false;
    this.#parts.clock.after(leftMs, () => {
      if (held.get(recall.key)?.number === recall.number) this.recall(recall);
    });
    return true;
  }

  #begin(key: LeaseKey, mode: LeaseMode, isWanted: boolean): void {
    const recall = this.#pending.get(key) ?? {
      mode,
      isWanted,
      isUnderWay: false,
      gate: new PageGate(this.#parts.pageBytes),
      given: Promise.withResolvers(),
    };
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
    if (recall.mode === "none" && recall.isWanted) this.#state.history.contest(key);
    const release = (): void => {
      if (this.#pending.get(key) === recall) this.#release(key, recall.mode, recall.isWanted);
    };
    // What the kernel does not know it need not forget.
    this.#parts.forget(key, recall.mode, recall.gate).then(release, release);
  }

  #finishSplit(slot: number, mode: LeaseMode, kept: readonly GrantedLease[]): void {
    const { history, turns } = this.#state;
    for (const { key } of kept) if (history.has(key)) turns.begin(key);
    this.#release(slot, mode, false, kept);
    this.limitInodes();
  }

  #release(key: LeaseKey, mode: LeaseMode, isWanted: boolean, kept: readonly GrantedLease[] = []): void {
    const { held, history, turns } = this.#state;
    if (mode === "none") history.released(key, isWanted && held.get(key)?.isChanged === true);
    else if (isWanted) history.shared(key);
    turns.end(key);
    this.#splits.released(key);
    this.#parts.release(held.reduce(key, mode), { kept, isAhead: this.#pending.get(key)?.gate.wasPassed !== true });
    this.#end(key);
  }

  #end(key: LeaseKey): void {
    const recall = this.#pending.get(key);
    this.#pending.delete(key);
    recall?.gate.admit("all");
    recall?.given.resolve();
  }
}
