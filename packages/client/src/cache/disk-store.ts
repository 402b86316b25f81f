/**
 * The BlockStore on a local directory (docs/internals/cache-store.md).
 *
 * Invariant: only native threads call the disk, and they never see the memory of a caller.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { assert, CfsError, namedBlockBytes } from "@cfs/core";
import type { BlockName, Clock, Logger } from "@cfs/core";
import { cacheAnswer, cachePieceBytes, findCacheMistake } from "@cfs/native";
import type { ReadResult } from "@cfs/vfs";
import type { Block, BlockStore, Miss, OpenWhole, Placing, StoreFigures, WholeFile } from "./block-store.ts";
import type { CacheOptions } from "./cache-options.ts";
import { DiskCalls, smallReadBytes } from "./disk-calls.ts";
import type { DiskCall, Slot } from "./disk-calls.ts";

const sizeBytesMin = 16 * 2 ** 20;
const sizeBytesMax = 100 * 2 ** 40;
const blocksInQuery = 16;
/** Beyond these, a hit is copied. So a reader that keeps its results cannot take all buffers. */
const lentMax = { small: 64, large: 16 } as const;
const troubleCheckMs = 2000;
const closeStepMs = 5;
const closeStepsMax = 100;
const noFigures: StoreFigures = {
  usedBytes: 0,
  pinnedBytes: 0,
  freeBytes: 0,
  storedBytes: 0,
  evictionCount: 0,
  damagedCount: 0,
  trouble: "",
};

interface DiskStoreParts {
  readonly clock: Clock;
  readonly logger: Logger;
}

/** For a command, before it starts. It creates nothing, and it waits for the disk. */
export function checkCacheDirectory(directory: string): void {
  const mistake = findCacheMistake(directory);
  if (mistake !== null) throw new CfsError("INVALID", `the cache directory ${directory} cannot be used: ${mistake}`);
}

/** It never throws and never waits. `figures.trouble` says what is wrong. */
export function openDiskStore(parts: DiskStoreParts, options: CacheOptions): DiskStore {
  return new DiskStore(parts, options);
}

export class DiskStore implements BlockStore {
  readonly #parts: DiskStoreParts;
  readonly #directory: string;
  readonly #lentCounts: Record<keyof typeof lentMax, number> = { small: 0, large: 0 };
  /** Null if the threads could not start, and after `close`. */
  #calls: DiskCalls | null = null;
  #finalFigures: StoreFigures = noFigures;
  #cancelCheck: (() => void) | null = null;
  #closing: Promise<void> | null = null;

  constructor(parts: DiskStoreParts, options: CacheOptions) {
    this.#parts = parts;
    this.#directory = options.directory;
    if (options.sizeBytes >= sizeBytesMin && options.sizeBytes <= sizeBytesMax) this.#start(options);
    else this.#finalFigures = this.#troubled(noFigures, `cannot have ${options.sizeBytes} bytes. Choose a size from 16 MiB to 100 TiB`);
    this.#logTrouble("");
  }

  get figures(): StoreFigures {
    if (this.#calls === null) return this.#finalFigures;
    const figures = this.#calls.threads.figures();
    const trouble = this.#calls.isResting ? "has not answered for 2 seconds, so reads go to the servers. Check its disk" : figures.trouble;
    return trouble === "" ? figures : this.#troubled(figures, trouble);
  }

  read(block: Block, offsetBytes: number, lengthBytes: number): Promise<ReadResult | Miss> {
    const calls = this.#calls;
    const wantedBytes = Math.min(lengthBytes, block.sizeBytes - offsetBytes);
    if (calls === null) return Promise.resolve("unwanted");
    if (wantedBytes <= 0) return Promise.resolve({ lengthBytes: 0, parts: [], release(): void {} });
    const lane = (offsetBytes % cachePieceBytes) + wantedBytes <= smallReadBytes ? "small" : "large";
    return new Promise((resolve) => {
      calls.submit(lane, {
        start: (threads, { call, start, end }) => threads.read(call, start, end, block, offsetBytes, wantedBytes),
        settle: (answer, slot) => {
          if (slot === null || answer < 0) {
            resolve(answer === cacheAnswer.needsMore ? "wanted" : "unwanted");
            return false;
          }
          const bytes = new Uint8Array(calls.memory, slot.start + answer, wantedBytes);
          const isLent = this.#lentCounts[lane] < lentMax[lane];
          resolve(isLent ? this.#lend(bytes, lane, slot) : { lengthBytes: wantedBytes, parts: [bytes.slice()], release(): void {} });
          return isLent;
        },
      });
    });
  }

  async put(block: Block, parts: readonly Uint8Array[], placing: Placing): Promise<boolean> {
    const totalBytes = parts.reduce((sum, part) => sum + part.length, 0);
    const memory = this.#calls?.memory;
    if (memory === undefined || totalBytes !== block.sizeBytes || totalBytes === 0 || totalBytes > namedBlockBytes) return false;
    const answer = await this.#ask("write", {
      isPatient: placing.reason === "warmup",
      start: (threads, { call, start, end }) => {
        let at = start;
        for (const part of parts) {
          new Uint8Array(memory, at, part.length).set(part);
          at += part.length;
        }
        assert(at === start + totalBytes, "the parts of a put stay as they are until its result");
        threads.put(call, start, end, block, placing);
      },
    });
    return answer === cacheAnswer.yes;
  }

  async has(blocks: readonly Block[]): Promise<readonly boolean[]> {
    const found: boolean[] = [];
    while (found.length < blocks.length) {
      const some = blocks.slice(found.length, found.length + blocksInQuery);
      const bits = await this.#ask("query", { start: (threads, { call }) => threads.has(call, some) });
      found.push(...some.map((_, index) => bits > 0 && (bits & (1 << index)) !== 0));
    }
    return found;
  }

  async keep(block: Block, pin?: string): Promise<boolean> {
    const start: DiskCall["start"] = (threads, slot) => threads.keep(slot.call, slot.start, slot.end, block, pin);
    return (await this.#ask("write", { isPatient: true, start })) === cacheAnswer.yes;
  }

  async unpin(pin: string): Promise<boolean> {
    return (await this.#ask("long", { isPatient: true, start: (threads, { call }) => threads.unpin(call, pin) })) === cacheAnswer.yes;
  }

  async pins(): Promise<readonly string[]> {
    const answer = await this.#ask("query", { isPatient: true, start: (threads, { call }) => threads.listPins(call) });
    return answer === cacheAnswer.yes ? (this.#calls?.threads.listedPins() ?? []) : [];
  }

  async openWhole(file: WholeFile, names: readonly BlockName[]): Promise<OpenWhole | null> {
    const threads = this.#calls?.threads;
    if (threads === undefined) return null;
    const open = (isLong: boolean): Promise<number> =>
      this.#ask(isLong ? "long" : "query", {
        isPatient: isLong,
        opensFile: true,
        start: (_, { call }) => threads.openWhole(call, file, Buffer.from(names.join(""), "latin1"), isLong),
      });
    const quick = await open(false);
    const fd = quick === cacheAnswer.needsMore ? await open(true) : quick;
    if (fd < 0) return null;
    let isOpen = true;
    const close = (): void => {
      if (isOpen) threads.closeFile(fd);
      isOpen = false;
    };
    return { fd, close };
  }

  close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  async #close(): Promise<void> {
    const calls = this.#calls;
    this.#cancelCheck?.();
    if (calls === null) return;
    this.#finalFigures = { ...this.figures, freeBytes: 0 };
    this.#calls = null;
    calls.stop();
    // The timers of the clock would let the process end before this promise settles.
    for (let step = 0; !calls.threads.close() && step < closeStepsMax; step++) await sleep(closeStepMs);
  }

  #start(options: CacheOptions): void {
    try {
      this.#calls = new DiskCalls(this.#parts.clock, options);
    } catch (error) {
      this.#finalFigures = this.#troubled(noFigures, `has no threads: ${String(error)}. Check the limits of the process, and restart it`);
    }
  }

  #ask(lane: "write" | "query" | "long", call: Omit<DiskCall, "settle">): Promise<number> {
    return new Promise((resolve) => {
      const settle = (answer: number): boolean => {
        resolve(answer);
        return false;
      };
      if (this.#calls === null) resolve(cacheAnswer.failed);
      else this.#calls.submit(lane, { ...call, settle });
    });
  }

  #lend(bytes: Uint8Array, lane: keyof typeof lentMax, slot: Slot): ReadResult {
    let isLent = true;
    this.#lentCounts[lane]++;
    const release = (): void => {
      if (!isLent) return;
      isLent = false;
      this.#lentCounts[lane]--;
      this.#calls?.release(slot);
    };
    return { lengthBytes: bytes.length, parts: [bytes], release };
  }

  /** A store in trouble has no free bytes, so that nobody fetches ahead for it. */
  #troubled(figures: StoreFigures, trouble: string): StoreFigures {
    return { ...figures, freeBytes: 0, trouble: `The cache directory ${this.#directory} ${trouble}.` };
  }

  #logTrouble(logged: string): void {
    const { clock, logger } = this.#parts;
    const { trouble } = this.figures;
    if (trouble !== logged && trouble !== "") logger.warn("the cache does not work fully", { trouble });
    else if (trouble !== logged) logger.info("the cache works again", { directory: this.#directory });
    this.#cancelCheck = clock.after(troubleCheckMs, () => this.#logTrouble(trouble), "loose");
  }
}
