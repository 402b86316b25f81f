/**
 * Says when the event loop was blocked: everything else waits then, and nothing else would tell.
 *
 * A timer that comes late by more than `lateMs` was held up by synchronous work of this process (a
 * look into the state that waited for the drive, a collection of garbage), by a machine without a
 * free core, or because the process was stopped. CPU time tells these apart: a loop that worked has
 * used it, one that waited has not.
 */
import { Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";

export interface LoopWatchParts {
  readonly clock: Clock;
  readonly logger: Pick<Logger, "warn">;
  /** CPU time of this process so far, milliseconds. */
  readonly cpuMs: () => number;
}

export interface LoopWatchOptions {
  readonly intervalMs: number;
  readonly lateMs: number;
}

export interface LoopBlock {
  readonly forMs: number;
  /** What all threads of the process have used meanwhile. */
  readonly cpuMs: number;
}

const recentMs = 60_000;
/** Fewer blocks are accidents, such as a virtual machine that was moved. */
const overloadBlocksMin = 3;
const overloadMsMin = 10_000;

export const loopWatchDefaults: LoopWatchOptions = { intervalMs: 500, lateMs: 1_000 };

export class LoopWatch {
  readonly #parts: LoopWatchParts;
  readonly #options: LoopWatchOptions;
  readonly #looks: Periodic;
  #beganMs = 0;
  #beganCpuMs = 0;
  /** Each lasts for `lateMs` at least, so they are few. */
  #blocks: readonly { readonly endMs: number; readonly forMs: number }[] = [];
  onBlocked: (block: LoopBlock) => void = () => undefined;
  /** The longest time that the loop stood still so far. */
  longestMs = 0;

  constructor(parts: LoopWatchParts, options: LoopWatchOptions = loopWatchDefaults) {
    this.#parts = parts;
    this.#options = options;
    const { intervalMs } = options;
    this.#looks = new Periodic(parts, { intervalMs, failure: "watching the event loop failed" }, () => this.#look());
  }

  /**
   * For how long the loop was blocked in the last minute; 0 unless that happens again and again.
   */
  get overloadMs(): number {
    const blocks = this.#recentBlocks;
    const blockedMs = blocks.reduce((sum, { forMs }) => sum + forMs, 0);
    return blocks.length >= overloadBlocksMin && blockedMs >= overloadMsMin ? Math.min(blockedMs, recentMs) : 0;
  }

  get #recentBlocks(): readonly { readonly endMs: number; readonly forMs: number }[] {
    const sinceMs = this.#parts.clock.monotonicMs() - recentMs;
    return this.#blocks.filter(({ endMs }) => endMs > sinceMs);
  }

  /** The start of a process blocks its loop, which says nothing about its load. */
  start(): void {
    this.#begin();
    this.#looks.start();
  }

  #begin(): void {
    this.#beganMs = this.#parts.clock.monotonicMs();
    this.#beganCpuMs = this.#parts.cpuMs();
  }

  #look(): void {
    const { clock, logger, cpuMs } = this.#parts;
    const late = clock.monotonicMs() - this.#beganMs - this.#options.intervalMs;
    this.longestMs = Math.max(this.longestMs, late);
    if (late >= this.#options.lateMs) {
      const block = { forMs: Math.round(late), cpuMs: Math.round(cpuMs() - this.#beganCpuMs) };
      logger.warn("the event loop was blocked", block);
      this.#blocks = [...this.#recentBlocks, { endMs: clock.monotonicMs(), forMs: block.forMs }];
      this.onBlocked(block);
    }
    this.#begin();
  }

  close(): Promise<void> {
    return this.#looks.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
