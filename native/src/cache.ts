/**
 * The threads that keep the blocks of a client's cache in a local directory (crates/cache).
 *
 * Invariant: no method waits for the disk. A call has a number above 0, and gets one answer. Until
 * then it owns the bytes of `memory` from `start` to `end`, also if its caller has given up.
 */
import { loadAddon } from "./binding.ts";

/** A buffer begins at a page. It holds the pieces that a call touches, and two more pages. */
export const cachePieceBytes: number = 16 << 10;
export const cacheAnswer = { yes: 1, failed: -1, needsMore: -2 } as const;

interface CacheFile {
  readonly name: string;
  readonly sizeBytes: number;
}

interface CacheBlock extends CacheFile {
  readonly isSecret: boolean;
}

interface CachePlacing {
  readonly reason: "ahead" | "read" | "warmup";
  readonly pin?: string | undefined;
  readonly whole?: { readonly file: CacheFile; readonly index: number } | undefined;
}

type CacheCount = "usedBytes" | "pinnedBytes" | "freeBytes" | "storedBytes" | "evictionCount" | "damagedCount";

export interface CacheThreads {
  /** Call it once. */
  memory(): ArrayBuffer;
  /** Answers where the bytes begin in the buffer, or `needsMore` for a block that it would take. */
  read(call: number, start: number, end: number, block: CacheBlock, offsetBytes: number, lengthBytes: number): void;
  put(call: number, start: number, end: number, block: CacheBlock, placing: CachePlacing): void;
  keep(call: number, start: number, end: number, block: CacheBlock, pin: string | undefined): void;
  /** Answers a bit for each of at most 31 blocks. */
  has(call: number, blocks: readonly CacheBlock[]): void;
  unpin(call: number, pin: string): void;
  /** After its answer, `listedPins` has them. */
  listPins(call: number): void;
  listedPins(): string[];
  /** Answers a descriptor, or `needsMore` if it would take long and may not. */
  openWhole(call: number, file: CacheFile, names: Uint8Array, mayTakeLong: boolean): void;
  /** It also works after `close`. Its answer has the number 0. */
  closeFile(fd: number): void;
  /** The number of a call and its answer, in turns. */
  takeAnswers(): number[];
  /** `trouble` is empty, or the end of a sentence about the directory. */
  figures(): Record<CacheCount, number> & { trouble: string };
  /** It grows while long calls make progress. */
  stepCount(): number;
  /** Whether the wait for answers keeps the process alive. At first it does not. */
  holdLoop(holds: boolean): void;
  /** No answer follows. True once the threads have let go of the directory. */
  close(): boolean;
}

interface CacheAddon {
  readonly CacheBinding: new (directory: string, sizeBytes: number, memoryBytes: number, onAnswers: () => void) => CacheThreads;
  findCacheMistake(directory: string): string | null;
}

export function startCacheThreads(directory: string, sizeBytes: number, memoryBytes: number, onAnswers: () => void): CacheThreads {
  return new (loadAddon() as CacheAddon).CacheBinding(directory, sizeBytes, memoryBytes, onAnswers);
}

/** Why the directory must not hold a cache, with the next step. This one waits for the disk. */
export function findCacheMistake(directory: string): string | null {
  return (loadAddon() as CacheAddon).findCacheMistake(directory);
}
