/**
 * Trades the lease on a slot for leases on the inodes that this mount uses there, because another
 * mount wants one inode.
 *
 * A split takes nothing away from what is kept. So it does not wait for operations, and they go on
 * while the kernel forgets the inodes that exceed the limit.
 */
import type { GrantedLease, LeaseKey, LeaseMode } from "@cfs/core";
import type { HeldLease, HeldLeases } from "./held-leases.ts";

/** What a mount has in one slot. An inode may be in several lists. */
export interface SlotContents {
  /** Open for writing, or used by commands that are not durable. */
  readonly written: readonly LeaseKey[];
  readonly open: readonly LeaseKey[];
  readonly cached: readonly LeaseKey[];
}

export interface SlotSplitsParts {
  readonly held: HeldLeases;
  readonly contentsOf: (slot: number) => SlotContents;
  readonly pinnedIn: (slot: number) => readonly LeaseKey[];
  readonly knownToKernel: (slots: readonly number[]) => readonly LeaseKey[];
  /** Has the kernel forget the attributes and the names of closed inodes. */
  readonly forgetClosed: (inos: readonly LeaseKey[]) => Promise<void>;
  /** An operation has pinned the whole slot, or the slot is being given back. */
  readonly mustWait: (slot: number) => boolean;
  /** Gives the slot back but for `mode`, and tells the server of `kept`. */
  readonly finish: (slot: number, mode: LeaseMode, kept: readonly GrantedLease[]) => void;
}

/** A split keeps so many inodes, and more only if they are in use. */
export const keptInodesMax = 16_384;

export class SlotSplits {
  readonly #parts: SlotSplitsParts;
  /** By slot: the mode that this mount may keep of the wanted inode. */
  readonly #asked: Map<number, LeaseMode> = new Map();
  /** The slots for which the kernel is forgetting inodes. */
  readonly #underWay: Map<number, HeldLease> = new Map();

  constructor(parts: SlotSplitsParts) {
    this.#parts = parts;
  }

  /** The kernel must not be trusted with more of the slot. */
  isUnderWay(slot: number): boolean {
    return this.#underWay.has(slot);
  }

  ask(slot: number, mode: LeaseMode): void {
    if (this.#asked.get(slot) !== "none") this.#asked.set(slot, mode);
    this.goOn(slot);
  }

  /** After each release the server asks again for what it still needs. */
  released(slot: number): void {
    this.#asked.delete(slot);
    this.#underWay.delete(slot);
  }

  clear(): void {
    this.#asked.clear();
    this.#underWay.clear();
  }

  /** Begins the split that was asked for, if there is one and it can begin. */
  goOn(slot: number): void {
    const { held, contentsOf, pinnedIn, knownToKernel, forgetClosed, mustWait, finish } = this.#parts;
    const [mode, whole] = [this.#asked.get(slot), held.get(slot)];
    if (mode === undefined || whole === undefined || this.#underWay.has(slot) || mustWait(slot)) return;
    const contents = contentsOf(slot);
    // Two mounts can both read the whole slot, so nothing has to be split.
    if (mode === "read" && contents.written.length === 0 && pinnedIn(slot).length === 0) return finish(slot, "read", []);
    const known = whole.isTrusted ? knownToKernel([slot]) : [];
    const kept = new Set([...contents.open, ...contents.written]);
    for (const ino of [...contents.cached, ...known]) if (kept.size < keptInodesMax) kept.add(ino);
    const rest = known.filter((ino) => !kept.has(ino));
    if (rest.length === 0) return this.#split(slot, whole, kept, contents);
    this.#underWay.set(slot, whole);
    const split = (): void => {
      if (this.#underWay.get(slot) !== whole) return;
      this.#underWay.delete(slot);
      if (!mustWait(slot)) this.#split(slot, whole, kept, contentsOf(slot));
    };
    forgetClosed(rest).then(split, split);
  }

  /** Others can read what is kept without a recall, unless this mount is changing it. */
  #split(slot: number, whole: HeldLease, chosen: ReadonlySet<LeaseKey>, { open, written }: SlotContents): void {
    const { held, pinnedIn, finish } = this.#parts;
    const busy = new Set([...written, ...pinnedIn(slot)]);
    const kept: GrantedLease[] = [];
    for (const key of new Set([...chosen, ...open, ...busy])) {
      const [mode, own] = [busy.has(key) ? whole.mode : "read", held.get(key)] as const;
      const lease = { key, mode: own?.mode === "write" ? own.mode : mode, number: Math.max(whole.number, own?.number ?? 0) };
      held.set(lease).usedAt = Math.max(whole.usedAt, own?.usedAt ?? 0);
      kept.push(lease);
    }
    if (whole.isTrusted) for (const key of held.inodesIn(slot)) (held.get(key) as HeldLease).isTrusted = true;
    finish(slot, "none", kept);
  }
}
