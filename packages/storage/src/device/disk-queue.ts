/**
 * The background requests of one drive (docs/adr/0081-hard-disks.md). A hard disk gets them in the
 * order of their places, and reads that lie near each other as one. Beside users it gets one short
 * request at a time, with pauses. Other drives get each request at once.
 *
 * Invariants: no request waits here for longer than `waitMsMax`. A call settles only when the drive
 * needs its memory no more. Each request holds memory of the pool, which bounds the queue.
 */
import { allEnded } from "@cfs/core";
import { cutViews } from "../segment/stored-range.ts";
import { DiskUse } from "./disk-use.ts";
import type { DiskUseParts } from "./disk-use.ts";
import { blockBytes, lengthOf } from "./io.ts";
import type { Io, IoFile } from "./io.ts";
import { StreamSyncs } from "./stream-syncs.ts";

/** Well below the 8 s after which another node gives a request up. */
const waitMsMax = 2_000;
/** For so long after a user's request, the next one is expected. */
const sharedMs = 5_000;
/** Beside users a request moves what takes half the time of a seek. */
const sharedBytesMax = 640 << 10;
const aloneBytesMax = 4 << 20;
const aloneCountMax = 4;
/** For so long after a user's request, background work gets a quarter of the disk's time. */
const busyMs = 250;
const pauseTimes = 3;
const pauseMsMax = 100;
/** To read across such a gap is faster than to wait for the next turn of the platter. */
const gapBytesMax = 256 << 10;

interface Place {
  readonly file: IoFile;
  readonly offsetBytes: number;
}

interface Request extends Place {
  readonly dueMs: number;
  /** Only a read has one. */
  readonly target?: Uint8Array;
  /** Resolves with the bytes that it has read. */
  readonly send: () => Promise<number>;
  readonly result: PromiseWithResolvers<number>;
}

export class DiskQueue {
  readonly #io: Io;
  readonly #clock: DiskUseParts["clock"];
  readonly use: DiskUse;
  readonly #streamSyncs: StreamSyncs;
  /** Sorted by place. */
  readonly #waiting: Request[] = [];
  #last: Place | null = null;
  #sentCount = 0;
  #hurryCount = 0;
  #pauseUntilMs = 0;
  #cancelTimer: (() => void) | null = null;
  #timerMs = Number.POSITIVE_INFINITY;

  constructor(io: Io, parts: DiskUseParts) {
    this.#io = io;
    this.#clock = parts.clock;
    this.use = new DiskUse(parts);
    const sync = (file: IoFile): Promise<void> => this.run(file, this.#last?.offsetBytes ?? 0, this.dueMs, () => io.syncData(file));
    this.#streamSyncs = new StreamSyncs(parts.clock, sync);
  }

  /** When work that comes now has waited long enough. */
  get dueMs(): number {
    return this.#clock.monotonicMs() + waitMsMax;
  }

  async read(file: IoFile, whole: Uint8Array, atBytes: number): Promise<number> {
    if (!this.use.isDisk) return this.#read(file, whole, atBytes);
    let sumBytes = 0;
    const reads = this.#cut(whole.length).map(async ([begin, length]) => {
      const [target, offsetBytes] = [whole.subarray(begin, begin + length), atBytes + begin];
      const count = await this.#add({ file, offsetBytes, target, dueMs: this.dueMs, send: () => this.#read(file, target, offsetBytes) });
      sumBytes += count;
    });
    await allEnded(reads);
    return sumBytes;
  }

  async write(file: IoFile, views: readonly Uint8Array[], atBytes: number, dueMs: number): Promise<void> {
    if (!this.use.isDisk) return this.#io.write(file, views, atBytes);
    const writes = this.#cut(lengthOf(views)).map(([begin, length]) =>
      this.run(file, atBytes + begin, dueMs, () => this.#io.write(file, cutViews(views, begin, length), atBytes + begin)),
    );
    await allEnded(writes);
  }

  /** Resolves when the bytes are on stable storage. They are borrowed only until `onWritten`. */
  stream(file: IoFile, bytes: Uint8Array, atBytes: number, onWritten: () => void): Promise<void> {
    return this.#streamSyncs.after(this.write(file, [bytes], atBytes, this.dueMs).then(onWritten), file, bytes.length);
  }

  /** Gives a turn to any work at this place, such as a sync. */
  async run(file: IoFile, offsetBytes: number, dueMs: number, work: () => Promise<void>): Promise<void> {
    await (this.use.isDisk ? this.#add({ file, offsetBytes, dueMs, send: async () => work().then(() => 0) }) : work());
  }

  /** No request waits until `awaited` has settled. */
  async hurry(awaited: Promise<unknown>): Promise<void> {
    this.#hurryCount++;
    this.#dispatch();
    await awaited.finally(() => this.#hurryCount--);
  }

  async #read(file: IoFile, target: Uint8Array, offsetBytes: number): Promise<number> {
    return this.use.watch(this.#io.read(file, target, offsetBytes), target.length, false);
  }

  get #isShared(): boolean {
    return this.use.unusedMs < sharedMs;
  }

  /** Begin and length of parts of about the same size. */
  #cut(lengthBytes: number): (readonly [number, number])[] {
    const count = this.#isShared ? Math.ceil(lengthBytes / sharedBytesMax) : 1;
    const partBytes = Math.ceil(lengthBytes / count / blockBytes) * blockBytes;
    return Array.from({ length: count }, (_, at) => [at * partBytes, Math.min(partBytes, lengthBytes - at * partBytes)]);
  }

  #add(request: Omit<Request, "result">): Promise<number> {
    const result = Promise.withResolvers<number>();
    this.#waiting.splice(this.#waiting.findLastIndex((other) => !isBefore(request, other)) + 1, 0, { ...request, result });
    // Its neighbours come in the same turn of the event loop.
    if (this.#hurryCount === 0) this.#wakeAt(this.#clock.monotonicMs());
    else this.#dispatch();
    return result.promise;
  }

  #wakeAt(atMs: number): void {
    if (atMs >= this.#timerMs) return;
    this.#cancelTimer?.();
    this.#timerMs = atMs;
    this.#cancelTimer = this.#clock.after(Math.max(0, Math.ceil(atMs - this.#clock.monotonicMs())), () => this.#dispatch());
  }

  #dispatch(): void {
    this.#cancelTimer?.();
    [this.#cancelTimer, this.#timerMs] = [null, Number.POSITIVE_INFINITY];
    const nowMs = this.#clock.monotonicMs();
    while (this.#waiting.length > 0) {
      const late = this.#waiting.findIndex(({ dueMs }) => dueMs <= nowMs || this.#hurryCount > 0);
      const hasTurn = nowMs >= this.#pauseUntilMs && this.#sentCount < (this.#isShared ? 1 : aloneCountMax);
      if (late < 0 && !hasTurn) break;
      const next = late >= 0 ? late : this.#waiting.findIndex((one) => this.#last === null || !isBefore(one, this.#last));
      const ended = (): void => this.#ended(nowMs);
      this.#sentCount++;
      this.#send(this.#take(Math.max(0, next))).then(ended, ended);
    }
    this.#wakeAt(this.#waiting.reduce((atMs, { dueMs }) => Math.min(atMs, dueMs), Number.POSITIVE_INFINITY));
    if (this.#waiting.length > 0 && nowMs < this.#pauseUntilMs) this.#wakeAt(this.#pauseUntilMs);
  }

  #ended(beganMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    // A pause does not help users who need the memory of the requests that wait.
    const { usedBytes, sizeBytes } = this.#io.pool.statistics;
    const mustPause = this.use.unusedMs < busyMs && usedBytes < sizeBytes / 2;
    this.#pauseUntilMs = mustPause ? nowMs + Math.min(pauseMsMax, pauseTimes * (nowMs - beganMs)) : 0;
    this.#sentCount--;
    this.#dispatch();
  }

  /** Takes a request out, with the reads that can join it. */
  #take(index: number): Request[] {
    const first = (this.#last = this.#waiting[index] as Request);
    const limitBytes = first.offsetBytes + (this.#isShared ? sharedBytesMax : aloneBytesMax);
    let [count, endBytes] = [0, first.offsetBytes];
    for (const next of this.#waiting.slice(index)) {
      if (next.target === undefined || next.file !== first.file) break;
      if (next.offsetBytes > endBytes + gapBytesMax || endOf(next) > limitBytes) break;
      [count, endBytes] = [count + 1, Math.max(endBytes, endOf(next))];
    }
    return this.#waiting.splice(index, Math.max(1, count));
  }

  async #send(requests: readonly Request[]): Promise<void> {
    if (requests.length > 1 && (await this.#readJoined(requests))) return;
    await Promise.all(requests.map(({ send, result }) => send().then(result.resolve, result.reject)));
  }

  /** False: each must read by itself. So a bad sector fails only the reads that need it. */
  async #readJoined(requests: readonly Request[]): Promise<boolean> {
    const { file, offsetBytes } = requests[0] as Request;
    const joined = this.#io.pool.tryTake(Math.max(...requests.map(endOf)) - offsetBytes);
    if (joined === null) return false;
    const isWhole = (await this.#read(file, joined, offsetBytes).catch(() => 0)) === joined.length;
    for (const one of isWhole ? requests : []) {
      one.target?.set(joined.subarray(one.offsetBytes - offsetBytes, endOf(one) - offsetBytes));
      one.result.resolve(endOf(one) - one.offsetBytes);
    }
    this.#io.pool.give(joined);
    return isWhole;
  }
}

function isBefore(one: Place, other: Place): boolean {
  return one.file.path === other.file.path ? one.offsetBytes < other.offsetBytes : one.file.path < other.file.path;
}

function endOf({ offsetBytes, target }: Request): number {
  return offsetBytes + (target?.length ?? 0);
}
