/**
 * After a run of recalls in one slot, a mount gives back the leases that it has not used there
 * since. So `rm -r` in the files of another mount does not wait for a recall for each one.
 */
import { pause, slicesOf, slotOfKey } from "@cfs/core";
import type { Clock, LeaseKey } from "@cfs/core";
import { runAside } from "./aside.ts";
import { longPauseMs, Runs } from "./runs.ts";
import { guesses } from "./switch.ts";

/** What a mount keeps of a lease that it gives back. */
type KeptMode = "none" | "read";

export interface IdleLeasesParts {
  readonly clock: Clock;
  readonly leases: {
    /** Rises with each use of a lease. */
    readonly useCount: number;
    /** `useCount` at the last use of this one. */
    lastUseOf(key: LeaseKey): number;
    /** The leases on single inodes. */
    countIn(slot: number): number;
    inodesIn(slot: number): readonly LeaseKey[];
    giveBack(keys: readonly LeaseKey[], mode: KeptMode): Promise<void>;
  };
}

const recallsMin = 3;
/**
 * The cached files go with their leases. So for each so many, the run must have one more recall.
 */
const leasesPerRecall = 256;
/** A recall can wait for one batch. */
const batchCount = 128;

interface Run {
  count: number;
  readonly beginUse: number;
}

export class IdleLeases {
  readonly #parts: IdleLeasesParts;
  readonly #runs: Readonly<Record<KeptMode, Runs<Run>>>;
  /** The slots whose leases are going back. */
  readonly #emptying: Set<number> = new Set();

  constructor(parts: IdleLeasesParts) {
    const begin = (): Run => ({ count: 0, beginUse: parts.leases.useCount });
    this.#parts = parts;
    // Recalls slow a job down. With a short pause, one that is slow already would never get a run.
    this.#runs = { none: new Runs(begin, longPauseMs), read: new Runs(begin) };
  }

  /** Another mount wants an inode that is not open here, and leaves `mode` to this one. */
  recalled(ino: LeaseKey, mode: KeptMode): void {
    const [{ clock, leases }, slot] = [this.#parts, slotOfKey(ino)];
    if (!guesses.areOn || this.#emptying.has(slot)) return;
    const run = this.#runs[mode].note(slot, clock.monotonicMs());
    if (++run.count < recallsMin + (mode === "none" ? Math.floor(leases.countIn(slot) / leasesPerRecall) : 0)) return;
    this.#runs[mode].end(slot);
    this.#emptying.add(slot);
    runAside(this.#giveBack(slot, mode, run).finally(() => this.#emptying.delete(slot)));
  }

  async #giveBack(slot: number, mode: KeptMode, { beginUse }: Run): Promise<void> {
    const { clock, leases } = this.#parts;
    for (const batch of slicesOf(leases.inodesIn(slot), batchCount)) {
      await leases.giveBack(
        batch.filter((key) => leases.lastUseOf(key) <= beginUse),
        mode,
      );
      await pause(clock, 0);
    }
  }
}
