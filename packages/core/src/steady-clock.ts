/**
 * A clock for every deadline by which somebody else is judged: a drive, a peer, a client. Its time
 * stands still while this process does (SIGSTOP, a paused virtual machine, a blocked event loop),
 * and between `stop` and `go`.
 *
 * Beats tell a process that waits from one that does not run: where one comes late by more than a
 * step, only the step counts. A timer that was set before such a gap waits for a step more at
 * least, so that answers that came meanwhile are heard first.
 *
 * Not for leases that this process was given by others: those end in real time, whether it runs or
 * not, so they need the clock below.
 */
import { Patience } from "./patience.ts";
import type { Clock, TimeBounds } from "./ports.ts";
import { SteadyTime } from "./steady-time.ts";
import { WorkWatches } from "./work-watch.ts";
import { boundsOf } from "./time-bounds.ts";

const beatMs = 250;
/** The longest time between two looks that counts as running. */
const stepMs = 500;

export class SteadyClock implements Clock, Disposable {
  readonly #clock: Clock;
  readonly #time = new SteadyTime(stepMs);
  readonly patience: Patience | undefined;
  readonly watches: WorkWatches | undefined;
  #nowMs = 0;
  #lostMs = 0;
  #isStopped = false;
  #cancelBeat: () => void = () => undefined;
  #lostAtBeatMs = 0;
  /** Called at the first beat after time that has not counted. */
  onGap: () => void = () => undefined;

  /** Beats until it is closed. `isPatient`: late beats stretch the time limits. */
  constructor(clock: Clock, { isPatient = false, isWatched = false }: { readonly isPatient?: boolean; readonly isWatched?: boolean } = {}) {
    this.watches = isWatched ? new WorkWatches(this) : undefined;
    this.patience = isPatient ? new Patience(this) : undefined;
    this.#clock = clock;
    this.#beat();
  }

  #beat(): void {
    this.#look();
    this.#cancelBeat = this.#clock.after(beatMs, () => this.#beat(), "loose");
    if (this.#lostAtBeatMs === this.#lostMs) return;
    this.#lostAtBeatMs = this.#lostMs;
    this.onGap();
  }

  #look(): void {
    const before = this.#time.nowMs;
    const lostMs = this.#time.advance(this.#clock.monotonicMs());
    const ranMs = this.#time.nowMs - before;
    if (!this.#isStopped) this.#nowMs += ranMs;
    this.#lostMs += Math.max(0, lostMs) + (this.#isStopped ? ranMs : 0);
    if (lostMs > 0) this.patience?.noteLag(ranMs + lostMs - beatMs);
  }

  wallTime(): { readonly sec: number; readonly nsec: number } {
    return this.#clock.wallTime();
  }

  bounds(): TimeBounds {
    return boundsOf(this.#clock);
  }

  monotonicMs(): number {
    this.#look();
    return this.#nowMs;
  }

  /** Time that did not count so far. */
  get lostMs(): number {
    this.#look();
    return this.#lostMs;
  }

  after(delayMs: number, callback: () => void, pace?: "loose"): () => void {
    const dueMs = this.monotonicMs() + delayMs;
    let lostMs = this.#lostMs;
    let hasWaited = false;
    const look = (): void => {
      const leftMs = dueMs - this.monotonicMs();
      const isWhole = this.#lostMs === lostMs;
      if (!this.#isStopped && (isWhole || hasWaited)) return callback();
      lostMs = this.#lostMs;
      // One step more is enough, or the timers of a machine that is always late would never come.
      hasWaited = !this.#isStopped && leftMs <= 0;
      cancel = this.#clock.after(Math.max(leftMs, stepMs), look);
    };
    let cancel = this.#clock.after(delayMs, look, pace);
    return () => cancel();
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Nothing counts from now on, because nobody could answer. */
  stop(): void {
    this.#look();
    this.#isStopped = true;
  }

  go(): void {
    this.#look();
    this.#isStopped = false;
  }

  close(): void {
    this.#cancelBeat();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}
