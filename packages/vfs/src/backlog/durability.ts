/**
 * What was submitted and what is durable: sequence numbers, those who wait for them, and the
 * budgets of what is on its way.
 *
 * Invariant: sequence numbers are given out without gaps; a waiter for seq n is released by the
 * first progress that covers n, in order. Memory held by commands that are not durable is bounded:
 * past `memoryBytesMax` those who submit wait for progress. A lost session rejects every waiter and
 * begins again at sequence number 1.
 *
 * Commands that are parked for a dark shard leave the budgets, so the mount goes on. A waiter names
 * those of them that it needs (docs/internals/dark-shards.md).
 */
import { assert, Fifo } from "@cfs/core";
import type { CfsError } from "@cfs/core";
import type { ParkedChange, Progress, Remote } from "../ports/remote.ts";
import type { Pacer } from "./pacer.ts";
import type { SendWindow } from "./send-window.ts";

/**
 * What a queued command costs beside its payload, roughly: the command, its record in the queues of
 * the session.
 */
const commandMemoryBytes = 1024;
/** The same on the wire. */
const commandWireBytes = 128;

/** Chains can break up. With this weight, the smallest send window has 128 of their commands. */
const chainedWindowBytes = 2048;

/**
 * Writes under range leases leave in groups of up to so many bytes, and each becomes durable at
 * once.
 */
const groupBytes = 2 << 20;
/** Smaller writes join no group without a range lease. */
const groupedBytesMin = 64 << 10;
/** Beyond this, a mount has full segments of a stream on their way. */
const streamingBytes = 32 << 20;
/** Smaller groups pass the log. That would slow the servers, and shrink the window again. */
const rangedWindowBytesMin = 1 << 20;

/** What slows a command: a payload, several shards (also in a chain), or extents to free. */
export type Burden = "none" | "payload" | "crossing" | "chained" | "freeing";

/**
 * Each fsync, request and release waits behind the backlog. A slow cluster needs a second or two
 * for so many commands.
 */
export const countsMax: Readonly<Record<Exclude<Burden, "freeing">, number>> = { none: 8192, payload: 4096, crossing: 128, chained: 512 };

/** Whether a wait includes this parked command. */
export type Needs = (change: ParkedChange) => boolean;

const needsAll: Needs = () => true;
export const needsNone: Needs = () => false;
const noneParked: readonly ParkedChange[] = [];

interface Waiter {
  readonly needs?: Needs;
  seq: number;
  readonly resolve: () => void;
  readonly reject: (reason: CfsError) => void;
}

interface Submitted {
  readonly seq: number;
  readonly memoryBytes: number;
  spaceBytes: number;
  burden: Burden;
  /** The file of a write under a range lease; else 0. */
  readonly rangedIno: number;
  /** The file of a write under a lease; else 0. */
  readonly leasedIno: number;
}

export interface DurabilityOptions {
  readonly memoryBytesMax: number;
  readonly writeCountMax?: number;
  readonly window?: SendWindow | null;
  readonly freeingWindow?: SendWindow;
  readonly pacer?: Pacer;
  readonly remote?: Pick<Remote, "backlog">;
}

/** About what another mount can have on its way. */
export const contestedBytes: number = 64 << 20;

export class Durability {
  readonly #memoryBytesMax: number;
  readonly #writeCountMax: number;
  readonly #window: SendWindow | null;
  readonly #freeingWindow: SendWindow | undefined;
  readonly #remote: Pick<Remote, "backlog">;
  readonly pacer: Pacer | undefined;
  #epoch = 0;
  #lastSeq = 0;
  #changeSeq = 0;
  #durableSeq = 0;
  #memoryBytes = 0;
  #spaceBytes = 0;
  #counts: Record<Burden, number> = { none: 0, payload: 0, crossing: 0, chained: 0, freeing: 0 };
  #availableBytes: number = Number.MAX_SAFE_INTEGER;
  #submitted: Fifo<Submitted> = new Fifo();
  #last: Submitted | null = null;
  /** Of the last commands in a row that write one file under range leases. */
  #rangedBytes = 0;
  #durableWaiters: Fifo<Waiter> = new Fifo();
  /** They wait only for parked commands. */
  #parkedWaiters: Waiter[] = [];
  parked: readonly ParkedChange[] = noneParked;
  /** The cache was emptied after this command. It shows none up to here that is not durable. */
  unseenSeq = 0;
  /** The last write that the server may reject for lack of space. */
  mayFailSeq = 0;
  #roomWaiters: Waiter[] = [];
  /** Hears that somebody begins to wait. */
  onWait: (() => void) | null = null;

  constructor(options: DurabilityOptions) {
    this.#remote = options.remote ?? {};
    this.#window = options.window ?? null;
    this.#freeingWindow = options.freeingWindow;
    this.pacer = options.pacer;
    this.#memoryBytesMax = options.memoryBytesMax;
    this.#writeCountMax = options.writeCountMax ?? countsMax.payload;
  }

  get lastSeq(): number {
    return this.#lastSeq;
  }

  /** The last command that is more than a new access time. */
  get changeSeq(): number {
    return this.#changeSeq;
  }

  /** The commands behind this one are new access times that are not durable yet. */
  get seqBeforeAtimes(): number {
    return Math.max(this.#changeSeq, this.#durableSeq);
  }

  /** Counts lost sessions. */
  get epoch(): number {
    return this.#epoch;
  }

  /** All commands up to this one are durable or parked. */
  get durableSeq(): number {
    return this.#durableSeq;
  }

  get isAllDurable(): boolean {
    return this.#durableSeq === this.#lastSeq && this.parked.length === 0;
  }

  /** Bytes of memory behind commands that are not durable. */
  get memoryBytes(): number {
    return this.#memoryBytes;
  }

  /** How much more can be written, after what is on its way. */
  get spaceLeftBytes(): number {
    return this.#availableBytes - this.#spaceBytes;
  }

  /** No command that needs space is on its way. */
  get isSpaceSettled(): boolean {
    return this.#spaceBytes === 0;
  }

  /** Writes are on their way that may be rejected. Servers before 0.5.0 may reject any. */
  get mayLackSpace(): boolean {
    if (this.mayFailSeq > this.#durableSeq || this.parked.some(({ seq }) => seq <= this.mayFailSeq)) return true;
    return !this.isSpaceSettled && this.spaceLeftBytes < contestedBytes;
  }

  get hasRoom(): boolean {
    const { none, payload, crossing, chained, freeing } = this.#counts;
    const backlog = this.#remote.backlog ?? null;
    if (backlog !== null && (this.#wireBytes > (backlog.bytes || Infinity) || this.#submitted.length > (backlog.operations || Infinity)))
      return false;
    return (
      this.#memoryBytes <= this.#memoryBytesMax &&
      this.#windowBytes <= this.#windowBytesMax &&
      none + freeing <= countsMax.none &&
      freeing <= (this.#freeingWindow?.amountMax ?? Infinity) &&
      payload <= this.#writeCountMax &&
      crossing <= countsMax.crossing &&
      chained <= countsMax.chained
    );
  }

  /** A change that has just been made need not wait. */
  get isFree(): boolean {
    return this.hasRoom && this.pacer?.isOwed !== true;
  }

  get #wireBytes(): number {
    return this.#memoryBytes - this.#submitted.length * (commandMemoryBytes - commandWireBytes);
  }

  get #windowBytes(): number {
    return this.#wireBytes + this.#counts.chained * chainedWindowBytes;
  }

  get #windowBytesMax(): number {
    if (this.#window === null) return Infinity;
    if (this.#rangedBytes > 0) return Math.max(this.#window.amount, rangedWindowBytesMin);
    return this.#isBatched ? this.#window.amount : this.#window.amountMax;
  }

  /**
   * Groups under range leases, and chains, cost the same if they are short. So they get no delay.
   */
  get #isBatched(): boolean {
    return this.#rangedBytes > 0 || this.#counts.chained > 0;
  }

  #delayMs(windowBytes: number, freeingCount: number): number {
    const ofBytes = this.#isBatched ? 0 : (this.#window?.delayMs(windowBytes, this.#windowBytes) ?? 0);
    return Math.max(ofBytes, this.#freeingWindow?.delayMs(freeingCount, this.#counts.freeing) ?? 0);
  }

  /** A chain is on its way, or the last command needs several shards and is not durable yet. */
  get isCrossing(): boolean {
    return this.#counts.chained > 0 || (this.#last?.burden === "crossing" && this.#durableSeq < this.#lastSeq);
  }

  /** Takes the next sequence number. `spaceBytes`: what the command adds to the content. */
  submit(memoryBytes: number, spaceBytes: number, isAtime = false, burden: Burden = "none", rangedIno = 0, leasedIno = 0): number {
    const [seq, beforeBytes] = [++this.#lastSeq, this.#windowBytes];
    if (!isAtime) this.#changeSeq = seq;
    const item = { seq, memoryBytes: memoryBytes + commandMemoryBytes, spaceBytes, burden, rangedIno, leasedIno };
    this.#counts[burden]++;
    this.#memoryBytes += item.memoryBytes;
    this.#spaceBytes += spaceBytes;
    this.#submitted.push(item);
    this.#rangedBytes = rangedIno === 0 ? 0 : memoryBytes + (this.#last?.rangedIno === rangedIno ? this.#rangedBytes : 0);
    this.#last = item;
    // The first writes of a group wait for the others, and so prove no rate.
    if (rangedIno === 0 || this.#windowBytes > Math.min(groupBytes, this.#windowBytesMax))
      this.#window?.submitted(seq, this.#windowBytes, this.#counts.chained > 0, rangedIno === 0 && memoryBytes >= groupedBytesMin);
    if (burden === "freeing") this.#freeingWindow?.submitted(seq, this.#counts.freeing);
    this.pacer?.owe(this.#delayMs(this.#windowBytes - beforeBytes, burden === "freeing" ? 1 : 0));
    return seq;
  }

  /** The last command adds so many more bytes to the content. */
  growLast(spaceBytes: number): void {
    assert(this.#last !== null && !this.isAllDurable, "a command that grows is not durable");
    this.#last.spaceBytes += spaceBytes;
    this.#spaceBytes += spaceBytes;
  }

  /** The last command has extents to free now. */
  lastFrees(): void {
    assert(this.#last?.burden === "none" && !this.isAllDurable, "a reap joins a plain command that is not durable");
    this.#last.burden = "freeing";
    this.#counts.none--;
    this.#freeingWindow?.submitted(this.#lastSeq, ++this.#counts.freeing);
    this.pacer?.owe(this.#delayMs(0, 1));
  }

  /** Whether a write under a lease is on its way to one of these files. */
  hasWriteTo(isMeant: (ino: number) => boolean): boolean {
    for (const { leasedIno } of this.#submitted) if (leasedIno !== 0 && isMeant(leasedIno)) return true;
    return false;
  }

  /** Whether the command is on its way, and adds bytes to the content. */
  addsContent(seq: number): boolean {
    for (const item of this.#submitted) if (item.seq >= seq) return item.seq === seq && item.spaceBytes > 0;
    return false;
  }

  /** Resolves when everything submitted so far is durable. */
  whenDurable(needs: Needs = needsAll): Promise<void> {
    this.onWait?.();
    return new Promise((resolve, reject) => {
      const waiter = { seq: this.#lastSeq, needs, resolve, reject };
      if (waiter.seq > this.#durableSeq) this.#durableWaiters.push(waiter);
      else this.#release(waiter);
    });
  }

  #release(waiter: Waiter): void {
    const { seq, needs = needsAll } = waiter;
    if (this.parked.some((change) => change.seq <= seq && needs(change))) this.#parkedWaiters.push(waiter);
    else waiter.resolve();
  }

  /** Resolves when the memory of what is on its way is inside the budget again. */
  whenRoom(): Promise<void> {
    this.#hurryForRoom();
    return new Promise((resolve, reject) => this.#roomWaiters.push({ seq: this.#lastSeq, resolve, reject }));
  }

  /** Full groups leave by themselves. A hurry would cut the last one short, or have it logged. */
  #hurryForRoom(): void {
    if (this.#windowBytes > streamingBytes) return;
    if (Math.min(this.#rangedBytes, this.#windowBytes) <= 2 * groupBytes) this.onWait?.();
  }

  progress(progress: Progress): void {
    assert(progress.durableSeq <= this.#lastSeq, "only what was submitted becomes durable");
    this.#availableBytes = progress.availableBytes;
    const [passedSeq, parked] = [progress.parked?.passedSeq ?? progress.durableSeq, progress.parked?.changes ?? noneParked];
    if (parked !== this.parked && passedSeq >= this.#durableSeq) {
      this.parked = parked;
      for (const waiter of this.#parkedWaiters.splice(0)) this.#release(waiter);
    }
    if (passedSeq <= this.#durableSeq) return;
    this.#durableSeq = passedSeq;
    this.#freeingWindow?.progress(this.#durableSeq);
    this.#window?.progress(this.#durableSeq);
    for (let item = this.#submitted.first; item !== undefined && item.seq <= this.#durableSeq; item = this.#submitted.first) {
      this.#memoryBytes -= item.memoryBytes;
      this.#spaceBytes -= item.spaceBytes;
      this.#counts[item.burden]--;
      this.#submitted.shift();
    }
    for (
      let waiter = this.#durableWaiters.first;
      waiter !== undefined && waiter.seq <= this.#durableSeq;
      waiter = this.#durableWaiters.first
    ) {
      this.#durableWaiters.shift();
      this.#release(waiter);
    }
    this.#releaseRoomWaiters();
    if (this.#delayMs(1, 1) === 0) this.pacer?.forgive();
    if (this.#roomWaiters.length > 0 && this.#rangedBytes > 0) this.#hurryForRoom();
  }

  /** Goes on with the numbers of a mount that was killed. */
  inherit({ durableSeq, lastSeq }: { readonly durableSeq: number; readonly lastSeq: number }): void {
    this.#durableSeq = durableSeq;
    this.#lastSeq = this.#changeSeq = this.unseenSeq = lastSeq;
  }

  /** Newer commands have replaced those that the waiters wait for. */
  postponeWaiters(): void {
    if (this.#lastSeq > this.#durableSeq) this.#durableWaiters.unshift(this.#parkedWaiters.splice(0));
    for (const waiter of this.#durableWaiters) waiter.seq = this.#lastSeq;
  }

  /** News about free space that did not come with progress. */
  setAvailable(availableBytes: number): void {
    this.#availableBytes = availableBytes;
  }

  /** The session is gone, and with it everything that was not durable. */
  reset(reason: CfsError): void {
    const waiters = [...this.#durableWaiters.takeAll(), ...this.#parkedWaiters.splice(0), ...this.#roomWaiters];
    this.parked = noneParked;
    this.unseenSeq = this.mayFailSeq = 0;
    this.#submitted.takeAll();
    this.#roomWaiters = [];
    this.pacer?.forgive();
    this.#window?.reset();
    this.#freeingWindow?.reset();
    this.#epoch++;
    this.#lastSeq = 0;
    this.#changeSeq = 0;
    this.#durableSeq = 0;
    this.#memoryBytes = 0;
    this.#spaceBytes = 0;
    this.#counts = { none: 0, payload: 0, crossing: 0, chained: 0, freeing: 0 };
    for (const waiter of waiters) waiter.reject(reason);
  }

  #releaseRoomWaiters(): void {
    if (!this.hasRoom || this.#roomWaiters.length === 0) return;
    const waiters = this.#roomWaiters;
    this.#roomWaiters = [];
    for (const waiter of waiters) waiter.resolve();
  }
}
