/**
 * The committed commands that a follower has not run, because it expects their result from the
 * leader (decision 0073). It runs those for which no batch comes.
 *
 * Invariant: a batch is stored only on the very state from which it was made, and only when the log
 * here has committed all its entries. So batches may be lost, doubled, late, or of a former leader.
 */
import { assert, CfsError, Fifo } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { KvWrite } from "@cfs/namespace";
import { decodeWrites } from "./state-batch-format.ts";
import type { StateBatch } from "./state-batch-format.ts";
import type { AppliedCommand, BatchFollower } from "./state-machine.ts";

export interface DeferredCommandsParts {
  readonly clock: Pick<Clock, "after">;
  /** The last entry whose effect the records have. */
  readonly stateIndex: () => number;
  /** Somebody may keep decoded records, so these must not change behind its back. */
  readonly isStateInUse: () => boolean;
  readonly run: (commands: readonly AppliedCommand[], index: number) => void;
  /** The entry that the records of a batch name, or 0. Throws CORRUPT. */
  readonly indexAfter: (writes: readonly KvWrite[]) => number;
  readonly store: (writes: readonly KvWrite[], index: number) => void;
}

/** A leader sends a batch in each second. */
const waitMs = 3_000;
/** These bound the work of a new leader, and the memory. */
const commandsMax = 8_192;
const bytesMax = 4 << 20;
const earlyBatchesMax = 4;

export class DeferredCommands implements BatchFollower {
  readonly #parts: DeferredCommandsParts;
  readonly #commands: Fifo<AppliedCommand> = new Fifo();
  #sizeBytes = 0;
  /** They have come before the news of their commit. */
  #early: (StateBatch & { readonly writes: readonly KvWrite[] })[] = [];
  /** A leader has sent a batch, and none has been missed since. */
  #isFed = false;
  #isWorking = false;
  #cancelWait: (() => void) | null = null;
  /** The last entry that was deferred. */
  lastIndex = 0;
  /** The state lacks commands that are no longer here, so nobody may use it. */
  failure: CfsError | null = null;
  onFailed: (reason: CfsError) => void = () => undefined;

  constructor(parts: DeferredCommandsParts) {
    this.#parts = parts;
  }

  defer(commands: readonly AppliedCommand[], index: number): boolean {
    if (!this.#isFed || this.#parts.isStateInUse()) return false;
    assert(index > Math.max(this.lastIndex, this.#parts.stateIndex()), "entries are committed in order");
    for (const one of commands) {
      this.#commands.push(one);
      this.#sizeBytes += one.command.length;
    }
    this.lastIndex = index;
    this.#work(() => this.#advance());
    return true;
  }

  take(batch: StateBatch): void {
    if (batch.afterIndex >= batch.index) throw new CfsError("CORRUPT", `a batch goes from entry ${batch.afterIndex} to ${batch.index}`);
    const writes = decodeWrites(batch.bytes);
    if (this.#parts.indexAfter(writes) !== batch.index) throw new CfsError("CORRUPT", `a batch does not end at entry ${batch.index}`);
    this.#early = [...this.#early.slice(1 - earlyBatchesMax), { ...batch, writes }];
    this.#isFed = true;
    this.#work(() => this.#advance());
  }

  coveredIndex(index: number): number {
    return this.#early.findLast((batch) => batch.index <= index)?.index ?? 0;
  }

  /** Afterwards the state has all committed entries. */
  catchUp(): void {
    if (!this.#isWorking && this.lastIndex > this.#parts.stateIndex()) this.#work(() => this.#runUpTo(this.lastIndex));
    if (this.failure !== null) throw this.failure;
  }

  /** For a state that is replaced or closed. */
  clear(): void {
    this.#removeUpTo(Infinity);
    this.#early = [];
    this.lastIndex = 0;
  }

  /** Timers and messages get here too, and their callers would not stop the node. */
  #work(step: () => void): void {
    if (this.failure !== null) return;
    this.#isWorking = true;
    try {
      step();
      // A replica that runs the entries of an early batch itself would keep that batch for ever.
      const isWaiting = this.lastIndex > this.#parts.stateIndex() || this.#early.length > 0;
      if (isWaiting) this.#cancelWait ??= this.#parts.clock.after(waitMs, () => this.#giveUp());
    } catch (reason) {
      this.failure = reason instanceof CfsError ? reason : new CfsError("IO", "a committed command failed", { cause: reason });
      this.onFailed(this.failure);
    } finally {
      this.#isWorking = false;
    }
  }

  #giveUp(): void {
    this.#cancelWait = null;
    this.#isFed = false;
    this.#early = [];
    this.#work(() => this.#runUpTo(this.lastIndex));
  }

  #advance(): void {
    const { stateIndex, isStateInUse, store } = this.#parts;
    for (let batch = this.#early[0]; batch !== undefined && batch.index <= Math.max(this.lastIndex, stateIndex()); batch = this.#early[0]) {
      this.#early.shift();
      this.#runUpTo(batch.afterIndex);
      // An election changes no record, and should not cost the caches.
      const savesWork = (this.#commands.first?.index ?? Infinity) <= batch.index;
      if (savesWork && batch.afterIndex === stateIndex() && !isStateInUse()) {
        this.#removeUpTo(batch.index);
        store(batch.writes, batch.index);
      } else this.#runUpTo(batch.index);
    }
    while (this.#commands.length > commandsMax || this.#sizeBytes > bytesMax) this.#runUpTo((this.#commands.first as AppliedCommand).index);
  }

  #runUpTo(index: number): void {
    if (index > this.#parts.stateIndex()) this.#parts.run(this.#removeUpTo(index), index);
  }

  #removeUpTo(index: number): AppliedCommand[] {
    this.#cancelWait?.();
    this.#cancelWait = null;
    const removed: AppliedCommand[] = [];
    for (let first = this.#commands.first; first !== undefined && first.index <= index; first = this.#commands.first) {
      this.#commands.shift();
      this.#sizeBytes -= first.command.length;
      removed.push(first);
    }
    return removed;
  }
}
