/**
 * The clock of a node: the time on which most servers agree (decision 0093).
 *
 * Nodes report their machines' clocks in offers and pulses. The coordinator decides, and sends the
 * result with each beat. In between it runs on by monotonic time, so a jump of this machine's clock
 * changes nothing by itself. Each node stores the result beside the shards, under "jtime".
 */
import type { TimeReply } from "@cfs/api";
import { CfsError, isTimeInDoubt, msOf, wallMs } from "@cfs/core";
import type { Clock, Logger, TimeBounds } from "@cfs/core";
import type { SnapshotKv } from "@cfs/namespace";
import { decodeTime, encodeTime } from "./time-format.ts";
import { advance, holdLeftMs, majorityMs, noDoubt } from "./time-rules.ts";
import type { TimeState } from "./time-rules.ts";

/** What a node tells the coordinator. An older release has neither field. */
export interface ClockReading {
  /** Of its machine. */
  readonly clockMs?: number;
  /** Only in an offer: the newest decision that it knows. */
  readonly time?: Uint8Array;
}

type Store = Pick<SnapshotKv, "get" | "write" | "flush">;

const key = "jtime";
/** A clock that is so near counts as right. It is finer and steadier than a time from a message. */
const nearMs = 10_000;
const readingLifeMs = 10_000;
/** After a crash, the time since the last write looks like a step of the clocks. */
const storeEveryMs = 600_000;

export class ClusterTime implements Clock {
  readonly #machine: Clock;
  readonly #logger: Logger;
  /** By node: what its clock has shown at that monotonic time of this one. */
  readonly #readings = new Map<number, { readonly clockMs: number; readonly atMs: number }>();
  #store: Store | null = null;
  #stored = { atMs: -Infinity, gapMs: 0 };
  /** As it was at `#atMs`. */
  #state: TimeState;
  #atMs: number;
  /** False until the first roster, and under a coordinator of an older release. */
  #isAgreed = false;
  #hasMetCoordinator = false;

  constructor(machine: Clock, logger: Logger) {
    this.#machine = machine;
    this.#logger = logger;
    this.#state = { serial: 0, nowMs: wallMs(machine), ...noDoubt, driftMs: 0 };
    this.#atMs = machine.monotonicMs();
  }

  /** Goes on from the time that the last run has stored. Call it before anything can expire. */
  open(store: Store): void {
    const bytes = store.get(key);
    if (bytes !== null) this.#set(decodeTime(bytes));
    this.#store = store;
  }

  monotonicMs(): number {
    return this.#machine.monotonicMs();
  }

  after(delayMs: number, callback: () => void, pace?: "loose"): () => void {
    return this.#machine.after(delayMs, callback, pace);
  }

  wallTime(): ReturnType<Clock["wallTime"]> {
    const [own, nowMs] = [this.#machine.wallTime(), this.#nowMs];
    if (!this.#isAgreed || Math.abs(msOf(own) - nowMs) <= nearMs) return own;
    const sec = Math.floor(nowMs / 1000);
    return { sec, nsec: Math.floor(nowMs - sec * 1000) * 1e6 };
  }

  bounds(): TimeBounds {
    const nowMs = wallMs(this);
    const { gapMs } = this.#isAgreed ? this.#state : advance(this.#state, this.monotonicMs() - this.#atMs, nowMs);
    const countedMs = nowMs - Math.round(gapMs);
    return { earliestMs: Math.min(nowMs, countedMs), latestMs: Math.max(nowMs, countedMs) };
  }

  /** This node has started far from its stored time, and cannot tell a pause from a wrong clock. */
  get isUnchecked(): boolean {
    return !this.#isAgreed && !this.#hasMetCoordinator && isTimeInDoubt(this);
  }

  get #nowMs(): number {
    return this.#state.nowMs + (this.monotonicMs() - this.#atMs);
  }

  #set(state: TimeState): void {
    [this.#state, this.#atMs] = [state, this.monotonicMs()];
  }

  get clockMs(): number {
    return wallMs(this.#machine);
  }

  /** The last decision, brought up to this moment. */
  get encoded(): Uint8Array {
    return encodeTime({ ...this.#state, nowMs: this.#nowMs });
  }

  /** Takes the decision of the coordinator. One of an older release sends none. */
  follow(encoded: Uint8Array | undefined): void {
    const state = encoded && decodeTime(encoded);
    this.#hasMetCoordinator = true;
    if (state === undefined) this.#isAgreed = false;
    else if (!this.#isAgreed || state.serial !== this.#state.serial) this.#agree(state);
  }

  /** On the coordinator: a node has answered a call that was sent at the monotonic `sentMs`. */
  note(node: number, { clockMs }: ClockReading, sentMs: number): void {
    if (clockMs === undefined) return;
    // The clock was read at some moment of the call. A slow answer must not make it look wrong.
    const atMs = this.monotonicMs();
    this.#readings.set(node, { clockMs: Math.min(Math.max(this.#nowMs, clockMs), clockMs + atMs - sentMs), atMs });
  }

  /** On the coordinator. `up` includes it. The offers may know a decision that it has missed. */
  decide(self: number, up: readonly number[], offers: Iterable<ClockReading> = []): void {
    for (const { time } of offers) {
      const known = time && decodeTime(time);
      if (known !== undefined && known.serial > this.#state.serial) this.#set(known);
    }
    const [last, atMs] = [this.#state, this.monotonicMs()];
    const ranMs = atMs - this.#atMs;
    this.#readings.set(self, { clockMs: this.clockMs, atMs });
    const clocksMs: number[] = [];
    for (const [node, reading] of this.#readings) {
      if (atMs - reading.atMs > readingLifeMs) this.#readings.delete(node);
      else clocksMs.push(reading.clockMs + atMs - reading.atMs);
    }
    const areTooFew = this.#isAgreed && 2 * clocksMs.length <= up.length;
    const nowMs = areTooFew ? last.nowMs + ranMs : majorityMs(clocksMs, last.nowMs - last.gapMs + ranMs);
    // Before the first decision, there is nothing from which the clocks could have jumped.
    this.#agree({ ...(last.serial === 0 ? { ...last, nowMs } : advance(last, ranMs, nowMs)), serial: last.serial + 1 });
  }

  /** On the coordinator: an administrator says that the clocks are right. */
  confirm(): void {
    this.#agree({ serial: this.#state.serial + 1, nowMs: this.#nowMs, ...noDoubt, driftMs: 0 });
  }

  /** On the coordinator. */
  get report(): TimeReply {
    const state = this.#state;
    const wrongClocks = [...this.#readings]
      .map(([node, { clockMs, atMs }]) => ({ node, aheadMs: Math.round(clockMs - atMs - (state.nowMs - this.#atMs)) }))
      .filter(({ aheadMs }) => Math.abs(aheadMs) > nearMs)
      .sort((one, other) => one.node - other.node);
    return { nowMs: wallMs(this), jumpMs: Math.round(state.gapMs), holdLeftMs: Math.round(holdLeftMs(state)), wrongClocks };
  }

  #agree(state: TimeState): void {
    this.#set(state);
    this.#isAgreed = true;
    const { gapMs } = state;
    const hasChanged = Math.abs(gapMs - this.#stored.gapMs) > nearMs;
    if (!hasChanged && this.#atMs < this.#stored.atMs + storeEveryMs) return;
    if (hasChanged && gapMs === 0) this.#logger.info("the time is no longer in doubt, and deleting by age goes on");
    else if (hasChanged)
      this.#logger.warn("the time has jumped, so deleting by age waits", { jumpMs: Math.round(gapMs), next: "cfs admin time show" });
    this.#stored = { atMs: this.#atMs, gapMs };
    this.save();
  }

  /** Nothing waits for the drives: an older record only makes the next start more careful. */
  save(): void {
    if (this.#state.serial > 0)
      this.#write().catch((reason: unknown) => this.#logger.debug("storing the time failed", { reason: CfsError.from(reason).message }));
  }

  async #write(): Promise<void> {
    this.#store?.write([{ key, value: this.encoded }]);
    await this.#store?.flush({ sync: true });
  }
}
