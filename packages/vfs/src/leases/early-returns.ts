/**
 * Gives the leases of closed files back before anybody asks, in slots where other mounts recall one
 * file after the other.
 *
 * Such a run first takes all idle leases of the slot. Then the next files go back when they are
 * closed, as long as the credit of the run lasts. A lease that this mount needs again was a wrong
 * guess. It costs credit, and the next run must be longer.
 */
import { modeLeft, RecentMap, slotOfKey } from "@cfs/core";
import type { Clock, LeaseKey } from "@cfs/core";
import type { HeldLeases } from "./held-leases.ts";

/** What a mount keeps of a lease that it gives back. */
export type KeptMode = "none" | "read";

export interface EarlyReturnsParts {
  readonly clock: Clock;
  readonly held: HeldLeases;
  /** A command on its way uses the inode. */
  readonly isInUse: (ino: LeaseKey) => boolean;
  /** Sends the commands that wait for company. */
  readonly hurry: () => void;
  readonly giveBack: (keys: readonly LeaseKey[], mode: KeptMode) => void;
}

/** A run of recalls has ended after such a pause. */
export const runPauseMs = 1_000;
/** So many recalls make a run. To give up only the right to write costs no cached data. */
const runCounts = { read: 2, none: 3 } as const;
/** A run that empties the cache of a slot needs one more recall for so many leases. */
const leasesPerRecall = 128;
/** In a shared directory each recall stalls at the lock that a call of this mount holds. */
const sharedLeasesPerRecall = 1_024;
const creditFiles = 1_024;
/** A wrong guess costs so much credit, and so many of them make the next run longer by one. */
const regretFiles = 16;
/** A program often renames a file right after its close, or sets its times. */
const lingerMs = 10;
/** After somebody has waited for a commit here, so many closes send their commands at once. */
const hurriedCloses = 8;
const slotsMax = 4_096;

interface Run {
  count: number;
  lastMs: number;
  /** `HeldLeases.useCount` at its first recall. What this mount has used since is not idle. */
  readonly beginUse: number;
}

interface Demand {
  readonly runs: Partial<Record<KeptMode, Run | undefined>>;
  mode: KeptMode;
  creditCount: number;
  regretCount: number;
  hurryCount: number;
}

export class EarlyReturns {
  readonly #parts: EarlyReturnsParts;
  readonly #demands: RecentMap<number, Demand> = new RecentMap(slotsMax);
  /** By slot: the files that go back soon, and when each one is due. */
  readonly #lingering: Map<number, Map<LeaseKey, number>> = new Map();
  #cancelTimer: (() => void) | null = null;

  constructor(parts: EarlyReturnsParts) {
    this.#parts = parts;
  }

  /** Another mount wants an inode that is not open here. */
  recalled(ino: LeaseKey, mode: KeptMode): void {
    const { clock, held, giveBack } = this.#parts;
    const [slot, nowMs] = [slotOfKey(ino), clock.monotonicMs()];
    const demand = this.#demands.get(slot) ?? { runs: {}, mode, creditCount: 0, regretCount: 0, hurryCount: 0 };
    this.#demands.set(slot, demand);
    const last = demand.runs[mode];
    const run = last !== undefined && nowMs - last.lastMs <= runPauseMs ? last : { count: 0, lastMs: 0, beginUse: held.useCount };
    [demand.runs[mode], run.lastMs] = [run, nowMs];
    const perRecall = held.hasSharedIn(slot) ? sharedLeasesPerRecall : leasesPerRecall;
    const moreCount = demand.regretCount / regretFiles + (mode === "none" ? held.countIn(slot) / perRecall : 0);
    if (++run.count < runCounts[mode] + Math.floor(moreCount)) return;
    if (mode === "none" || demand.creditCount <= 0) demand.mode = mode;
    [demand.runs[mode], demand.creditCount, demand.regretCount] = [undefined, creditFiles, 0];
    const idle = held.plainInodesIn(slot).filter((key) => (held.get(key)?.usedAt ?? 0) <= run.beginUse);
    giveBack(idle, mode);
  }

  /** Another mount waits for something in the slot, and will want its closed files next. */
  awaited(slot: number): void {
    const files = this.#lingering.get(slot);
    const demand = files && this.#demands.get(slot);
    if (files === undefined || demand === undefined) return;
    this.#lingering.delete(slot);
    demand.hurryCount = hurriedCloses;
    this.#parts.giveBack([...files.keys()], demand.mode);
  }

  /** This mount has a lease again that it gave back unasked. */
  regained(ino: LeaseKey, isNewToWrite: boolean): void {
    const demand = this.#demands.get(slotOfKey(ino));
    if (demand === undefined) return;
    // Mounts that remove files side by side would have asked for this lease anyway.
    if (!isNewToWrite) demand.regretCount++;
    demand.creditCount -= regretFiles;
  }

  /** What stays of the lease on the file after its use. Null: all. */
  keptOf(ino: LeaseKey): KeptMode | null {
    const lease = this.#parts.held.get(ino);
    const demand = lease && this.#demands.get(slotOfKey(ino));
    if (lease === undefined || demand === undefined || demand.creditCount <= 0 || lease.isRegained) return null;
    return modeLeft(lease.mode, demand.mode) === lease.mode ? null : demand.mode;
  }

  /** A program has closed the file. */
  closed(ino: LeaseKey): void {
    const { held, isInUse, hurry, giveBack } = this.#parts;
    const demand = this.linger(ino) ? this.#demands.get(slotOfKey(ino)) : undefined;
    if (demand === undefined) return;
    if (held.get(ino)?.mode === "read") return giveBack([ino], demand.mode);
    if (demand.hurryCount === 0 || !isInUse(ino)) return;
    demand.hurryCount--;
    hurry();
  }

  /** A program has used the file. True if its lease goes back soon. */
  linger(ino: LeaseKey): boolean {
    const slot = slotOfKey(ino);
    const demand = this.keptOf(ino) === null ? undefined : this.#demands.get(slot);
    if (demand === undefined) return false;
    const files = this.#lingering.get(slot) ?? new Map<LeaseKey, number>();
    if (!files.has(ino)) demand.creditCount--;
    this.#lingering.set(slot, files.set(ino, this.#parts.clock.monotonicMs() + lingerMs));
    this.#plan();
    return true;
  }

  clear(): void {
    this.#lingering.clear();
    this.#cancelTimer?.();
    this.#cancelTimer = null;
  }

  #plan(): void {
    if (this.#lingering.size > 0) this.#cancelTimer ??= this.#parts.clock.after(lingerMs, () => this.#returnDue());
  }

  /** The release of a file in use would wait behind its commands, and hold up the later ones. */
  #returnDue(): void {
    const { clock, isInUse, giveBack } = this.#parts;
    const nowMs = clock.monotonicMs();
    this.#cancelTimer = null;
    for (const [slot, files] of this.#lingering) {
      const due = [...files].flatMap(([ino, dueMs]) => (dueMs <= nowMs && !isInUse(ino) ? ino : []));
      for (const ino of due) files.delete(ino);
      if (files.size === 0) this.#lingering.delete(slot);
      giveBack(due, this.#demands.get(slot)?.mode ?? "read");
    }
    this.#plan();
  }
}
