/**
 * Reads the backlog of a group for one follower, a file ahead of Raft.
 *
 * Invariant: only a few readers of a node have files in memory, and the others wait for their turn.
 * That also bounds what is on its way to a node that is behind in hundreds of groups.
 */
import type { Clock } from "@cfs/core";
import type { Backlog } from "./backlog.ts";
import { continues, endOf } from "../backlog-format.ts";
import type { Run } from "../backlog-format.ts";

/** Of a node. The first ones have their turn. */
export type ReaderQueue = BacklogReader[];

export interface BacklogReaderParts {
  readonly backlog: Backlog;
  readonly queue: ReaderQueue;
  readonly clock: Pick<Clock, "after">;
  /** `runAfter` has another answer now. */
  readonly onReady: () => void;
  readonly onClosed: () => void;
  readonly onFailed: (reason: unknown) => void;
}

const readersMax = 2;
const turnMs = 1_000;

export class BacklogReader {
  readonly #parts: BacklogReaderParts;
  #runs: Run[] = [];
  #isReading = false;
  #wasUsed = false;
  /** Null outside its turn. */
  #cancelTurn: (() => void) | null = null;

  constructor(parts: BacklogReaderParts, isUrgent: boolean) {
    this.#parts = parts;
    parts.queue.splice(isUrgent ? readersMax : parts.queue.length, 0, this);
    if (parts.queue.length <= readersMax) this.#beginTurn();
  }

  /** The run with the entry behind `prevIndex`, if it is in memory yet. */
  runAfter(prevIndex: number): Run | undefined {
    if (this.#cancelTurn === null) return undefined;
    this.#wasUsed = true;
    const run = this.#runs.find((one) => continues(one, prevIndex));
    const wanted = run === undefined ? prevIndex : endOf(run);
    this.#runs = this.#runs.filter((one) => one === run || continues(one, wanted));
    if (!this.#isReading && this.#runs.length < 2 && wanted < this.#parts.backlog.lastIndex) this.#read(wanted).catch(this.#parts.onFailed);
    return run;
  }

  async #read(prevIndex: number): Promise<void> {
    this.#isReading = true;
    const run = await this.#parts.backlog.read(prevIndex);
    this.#isReading = false;
    if (this.#cancelTurn === null) return;
    if (run !== null) this.#runs.push(run);
    this.#parts.onReady();
  }

  #beginTurn(): void {
    const { clock, queue } = this.#parts;
    this.#wasUsed = false;
    this.#cancelTurn = clock.after(turnMs, () => {
      const isStarting = this.#isReading && this.#runs.length === 0;
      if (isStarting || (this.#wasUsed && queue.length <= readersMax)) this.#beginTurn();
      else this.close();
    });
  }

  close(): void {
    const { queue, onClosed } = this.#parts;
    if (!queue.includes(this)) return;
    queue.splice(queue.indexOf(this), 1);
    this.#cancelTurn?.();
    this.#cancelTurn = null;
    onClosed();
    const next = queue[readersMax - 1];
    if (next === undefined || next.#cancelTurn !== null) return;
    next.#beginTurn();
    next.#parts.onReady();
  }
}
