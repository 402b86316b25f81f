/**
 * The calls in flight to the threads of a disk store: their buffers, their queues and their time.
 *
 * Invariant: a call settles once, also if the disk hangs. Its slot stays taken until the thread has
 * answered. So a late thread never writes into a buffer that somebody else uses.
 */
import { assert, namedBlockBytes } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { cacheAnswer, startCacheThreads } from "@cfs/native";
import type { CacheThreads } from "@cfs/native";
import type { CacheOptions } from "./cache-options.ts";

/** Time counts in ticks, so that a process that stood still does not blame the disk. */
const tickMs = 250;
const patienceTicks = 8;
const restTicksMax = 128;
const waitingMax = 4096;
const tagPagesBytes = 8192;
export const smallReadBytes: number = 160 << 10;

type LaneName = "small" | "large" | "write" | "query" | "long";

interface Lane {
  /** The last one is used next, so a light load touches little memory. */
  readonly free: Slot[];
  waiting: Pending[];
}

export interface Slot {
  readonly call: number;
  /** Its buffer in the memory. */
  readonly start: number;
  readonly end: number;
  readonly lane: Lane;
}

export interface DiskCall {
  /** It waits for a slot as long as the disk works. */
  readonly isPatient?: boolean;
  /** It answers a descriptor, which must be closed if nobody waits for it. */
  readonly opensFile?: boolean;
  start(threads: CacheThreads, slot: Slot): void;
  /** True: the caller keeps the slot, and releases it later. */
  settle(answer: number, slot: Slot | null): boolean;
}

interface Pending {
  readonly call: DiskCall;
  sinceTick: number;
  isSettled: boolean;
}

export class DiskCalls {
  readonly threads: CacheThreads;
  readonly memory: ArrayBuffer;
  readonly #clock: Clock;
  readonly #slots: Slot[] = [];
  readonly #lanes: Readonly<Record<LaneName, Lane>>;
  readonly #running: Map<Slot, Pending> = new Map();
  #cancelTick: (() => void) | null = null;
  #tick = 0;
  #stepCount = 0;
  #unsettledCount = 0;
  #restTicks = 0;
  #nextRestTicks = patienceTicks;

  constructor(clock: Clock, options: CacheOptions) {
    this.#clock = clock;
    this.#lanes = {
      small: this.#addLane(80, smallReadBytes + tagPagesBytes),
      large: this.#addLane(24, namedBlockBytes + tagPagesBytes),
      write: this.#addLane(8, namedBlockBytes + tagPagesBytes),
      query: this.#addLane(8, 0),
      long: this.#addLane(2, 0),
    };
    this.threads = startCacheThreads(options.directory, options.sizeBytes, this.#slots.at(-1)?.end ?? 0, () => this.#takeAnswers());
    this.memory = this.threads.memory();
  }

  /** All calls fail at once, because the disk was too slow. */
  get isResting(): boolean {
    return this.#restTicks > 0;
  }

  submit(name: LaneName, call: DiskCall): void {
    const lane = this.#lanes[name];
    if (this.isResting || lane.waiting.length >= waitingMax) {
      call.settle(cacheAnswer.failed, null);
      return;
    }
    if (this.#unsettledCount++ === 0) this.threads.holdLoop(true);
    this.#cancelTick ??= this.#clock.after(tickMs, () => this.#onTick());
    const pending: Pending = { call, sinceTick: this.#tick, isSettled: false };
    const slot = lane.free.pop();
    if (slot === undefined) lane.waiting.push(pending);
    else this.#start(pending, slot);
  }

  release(slot: Slot): void {
    const next = slot.lane.waiting.shift();
    if (next === undefined) slot.lane.free.push(slot);
    else this.#start(next, slot);
  }

  /** Fails all calls. None may follow. */
  stop(): void {
    this.#cancelTick?.();
    this.#failAll();
  }

  #addLane(count: number, bufferBytes: number): Lane {
    const lane: Lane = { free: [], waiting: [] };
    for (let index = 0; index < count; index++) {
      const start = this.#slots.at(-1)?.end ?? 0;
      const slot: Slot = { call: this.#slots.length + 1, start, end: start + bufferBytes, lane };
      this.#slots.push(slot);
      lane.free.unshift(slot);
    }
    return lane;
  }

  #start(pending: Pending, slot: Slot): void {
    pending.sinceTick = this.#tick;
    this.#running.set(slot, pending);
    pending.call.start(this.threads, slot);
  }

  #settle(pending: Pending, answer: number = cacheAnswer.failed, slot: Slot | null = null): boolean {
    if (pending.isSettled) return false;
    pending.isSettled = true;
    if (--this.#unsettledCount === 0) this.threads.holdLoop(false);
    return pending.call.settle(answer, slot);
  }

  #takeAnswers(): void {
    const words = this.threads.takeAnswers();
    for (let at = 0; at < words.length; at += 2) {
      const slot = this.#slots[(words[at] ?? 0) - 1];
      if (slot === undefined) continue;
      const answer = words[at + 1] ?? cacheAnswer.failed;
      const pending = this.#running.get(slot);
      assert(pending !== undefined, "a call has one answer");
      this.#running.delete(slot);
      if (pending.isSettled && pending.call.opensFile === true) this.threads.closeFile(answer);
      if (!this.#settle(pending, answer, slot)) this.release(slot);
    }
  }

  #onTick(): void {
    this.#tick++;
    const stepCount = this.threads.stepCount();
    let isStuck = false;
    for (const [slot, pending] of this.#running) {
      if (slot.lane === this.#lanes.long && stepCount !== this.#stepCount) pending.sinceTick = this.#tick;
      isStuck ||= this.#isOverdue(pending);
    }
    this.#stepCount = stepCount;
    if (this.isResting) {
      // The call that hangs is the probe: the rest runs out only after its answer.
      if (!isStuck) this.#restTicks--;
    } else if (isStuck) {
      this.#restTicks = this.#nextRestTicks;
      this.#nextRestTicks = Math.min(4 * this.#nextRestTicks, restTicksMax);
      this.#failAll();
    } else {
      this.#nextRestTicks = Math.max(this.#nextRestTicks - 1, patienceTicks);
      this.#failWaiting((pending) => pending.call.isPatient !== true && this.#isOverdue(pending));
    }
    this.#cancelTick = this.isResting || this.#unsettledCount > 0 ? this.#clock.after(tickMs, () => this.#onTick()) : null;
  }

  #isOverdue(pending: Pending): boolean {
    return this.#tick - pending.sinceTick > patienceTicks;
  }

  #failAll(): void {
    this.#failWaiting(() => true);
    for (const pending of this.#running.values()) this.#settle(pending);
  }

  #failWaiting(fails: (pending: Pending) => boolean): void {
    for (const lane of Object.values(this.#lanes)) {
      for (const pending of lane.waiting.filter(fails)) this.#settle(pending);
      lane.waiting = lane.waiting.filter((pending) => !pending.isSettled);
    }
  }
}
