/**
 * Notices other mounts that work through a tree of this one, and names the leases that they will
 * want next. No server can do that, because the slots of a tree lie on all of them.
 *
 * The slots of a tree were last used at about the same time. So the guess needs no names, which
 * the cache may have lost long ago.
 */
import { isSlotKey, modeLeft, slotOfKey } from "@cfs/core";
import type { Clock, LeaseKey } from "@cfs/core";
import { runPauseMs } from "./early-returns.ts";
import type { KeptMode } from "./early-returns.ts";
import type { HeldLeases } from "./held-leases.ts";

export interface TreeSweepsParts {
  readonly clock: Clock;
  readonly held: HeldLeases;
  readonly cachedCountIn: (slot: number) => number;
}

/**
 * A sweep begins with so many slots, in each of which so many inodes were recalled. A deep path has
 * fewer slots, and a program that replaces a file here and there has fewer inodes.
 */
const beginnings = { read: { slotCount: 8, inodeCount: 0 }, none: { slotCount: 3, inodeCount: 3 } } as const;
/** For so many slots that this mount has needed again, one recall does not count. */
const regretsPerRecall = 4;
/** Each step gives back four times as many slots as the one before. */
const stepSlotsMin = 64;
const stepSlotsMax = 1_024;
/** So many further slots are recalled before the next step. */
const slotsPerStep = 2;
/** A larger slot has much to lose, and pays only a few recalls for many files anyway. */
const droppedInodesMax = 256;

interface Sweep {
  readonly slots: Set<number>;
  /** `HeldLeases.useCount` at an early recall. What this mount has used since is not idle. */
  beginUse: number;
  /** By slot: the recalls of its inodes. */
  readonly inodeCounts: Map<number, number>;
  lastMs: number;
  /** The next step comes when `slots` has so many. */
  dueCount: number;
  stepSlots: number;
}

export class TreeSweeps {
  readonly #parts: TreeSweepsParts;
  readonly #sweeps: Map<KeptMode, Sweep> = new Map();
  /** The slots that sweeps have named, until this mount needs them again. */
  readonly #given: Map<number, KeptMode> = new Map();
  readonly #regretCounts: Record<KeptMode, number> = { read: 0, none: 0 };

  constructor(parts: TreeSweepsParts) {
    this.#parts = parts;
  }

  /** Another mount wants this lease. Returns those that should go back with it. */
  recalled(key: LeaseKey, mode: KeptMode): LeaseKey[] {
    this.#regretCounts[mode] = Math.max(0, this.#regretCounts[mode] - regretsPerRecall);
    if (this.#regretCounts[mode] > 0) return [];
    const [sweep, slot] = [this.#sweepOf(mode), slotOfKey(key)];
    const usedAt = this.#parts.held.get(key)?.usedAt ?? 0;
    const inodeCount = (sweep.inodeCounts.get(slot) ?? 0) + Number(!isSlotKey(key));
    sweep.inodeCounts.set(slot, inodeCount);
    if (inodeCount >= beginnings[mode].inodeCount) sweep.slots.add(slot);
    if (usedAt > sweep.beginUse) {
      // The others have come to newer work of this mount.
      sweep.beginUse = this.#parts.held.useCount;
      sweep.dueCount = Math.min(sweep.dueCount, sweep.slots.size + beginnings[mode].slotCount);
    }
    if (sweep.slots.size < sweep.dueCount) return [];
    const keys = this.#nearest(usedAt, sweep.beginUse, sweep.stepSlots, mode);
    // A search reads all leases, so one in vain is repeated ever more seldom.
    sweep.dueCount = sweep.slots.size + (keys.some((other) => slotOfKey(other) !== slot) ? slotsPerStep : sweep.slots.size);
    sweep.stepSlots = Math.min(4 * sweep.stepSlots, stepSlotsMax);
    for (const other of keys) this.#given.set(slotOfKey(other), mode);
    return keys;
  }

  /** This mount has got a lease. If a sweep has named its slot, that guess was wrong. */
  regained(key: LeaseKey): void {
    const mode = this.#given.get(slotOfKey(key));
    if (mode !== undefined && this.#given.delete(slotOfKey(key))) this.#regretCounts[mode]++;
  }

  #sweepOf(mode: KeptMode): Sweep {
    const { clock, held } = this.#parts;
    const nowMs = clock.monotonicMs();
    let sweep = this.#sweeps.get(mode);
    if (sweep === undefined || nowMs - sweep.lastMs > runPauseMs) {
      const dueCount = beginnings[mode].slotCount;
      sweep = { slots: new Set(), beginUse: held.useCount, inodeCounts: new Map(), lastMs: nowMs, dueCount, stepSlots: stepSlotsMin };
      this.#sweeps.set(mode, sweep);
    }
    sweep.lastMs = nowMs;
    return sweep;
  }

  /** A slot that was never used stays: it is for new directories. */
  #nearest(use: number, lastIdleUse: number, slotCount: number, mode: KeptMode): LeaseKey[] {
    const { held, cachedCountIn } = this.#parts;
    const bySlot = new Map<number, { readonly keys: LeaseKey[]; distance: number }>();
    for (const [key, { usedAt, mode: own }] of held.all()) {
      if (usedAt > lastIdleUse || (usedAt === 0 && isSlotKey(key)) || !held.isPlain(key) || modeLeft(own, mode) === own) continue;
      const found = bySlot.get(slotOfKey(key)) ?? { keys: [], distance: Number.POSITIVE_INFINITY };
      bySlot.set(slotOfKey(key), found);
      found.keys.push(key);
      found.distance = Math.min(found.distance, Math.abs(usedAt - use));
    }
    return [...bySlot]
      .filter(([slot]) => mode === "read" || cachedCountIn(slot) <= droppedInodesMax)
      .sort(([, one], [, other]) => one.distance - other.distance)
      .slice(0, slotCount)
      .flatMap(([, { keys }]) => keys);
  }
}
