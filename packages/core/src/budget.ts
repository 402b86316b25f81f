/**
 * How a server divides its memory, and how much background work it keeps under way
 * (docs/adr/0111-one-budget.md). All shares are upper bounds: a part takes only what it needs.
 *
 * Invariant: no share shrinks when the total grows.
 */
export interface Budget {
  readonly totalBytes: number;
  /** A heap above this size ends the process. It includes `recordBytes` and all `workBytes`. */
  readonly heapBytes: number;
  /** Decoded records of all shards. */
  readonly recordBytes: number;
  /** The pages, lists and sets of one worker or job. */
  readonly workBytes: number;
  /** Blocks, indexes and filters of all copies of the state. */
  readonly stateCacheBytes: number;
  /** Each copy of the state can have two. */
  readonly writeBufferBytes: number;
  /** The buffers for file data; a multiple of 4 MiB. */
  readonly poolBytes: number;
  /**
   * Fragments that mounts have pushed to the drive threads. Their windows of reads, and the windows
   * of all connections, may each grow by half as much.
   */
  readonly transferBytes: number;
  /** The part of the pool that each may hold: rebuild, scrub and compactor. */
  readonly windowBytes: number;
}

const mebibyte = 2 ** 20;
/** Small files alone take a server to nearly this size. */
export const budgetBytesMin: number = 256 * mebibyte;
export const budgetBytesMax: number = 2 ** 44;
/** A busy server needs so much with the smallest shares. Only the rest is divided. */
export const budgetBaseBytes: number = 512 * mebibyte;

function clamp(value: number, min: number, max: number): number {
  return Math.max(min, Math.min(max, Math.floor(value)));
}

export function budgetOf(totalBytes: number): Budget {
  const totalMib = totalBytes / mebibyte;
  const spareMib = Math.max(0, totalBytes - budgetBaseBytes) / mebibyte;
  const share = (minMib: number, part: number, maxMib: number): number => clamp(minMib + part * spareMib, minMib, maxMib) * mebibyte;
  const windowBytes = share(12, 1 / 32, 128);
  return {
    totalBytes,
    // The launcher `cfs` sets the first term, because it is needed before any code runs.
    heapBytes: clamp(totalMib / 4, clamp(totalMib - 192, 160, 1024), 8192) * mebibyte,
    // More would make the pauses of the collector longer than the decoding that it saves.
    recordBytes: share(32, 1 / 32, 512),
    workBytes: share(8, 1 / 64, 256),
    stateCacheBytes: share(16, 1 / 2, Infinity),
    // A start reads this much of the write-ahead log again.
    writeBufferBytes: share(2, 1 / 64, 16),
    poolBytes: 16 * mebibyte + 4 * windowBytes,
    transferBytes: share(32, 1 / 32, 512),
    windowBytes,
  };
}

/** For the simulator, for tests, and for programs that open the drives of a stopped server. */
export const smallBudget: Budget = budgetOf(budgetBaseBytes);

/** How many of each may be under way. Their bytes must also fit `Budget.windowBytes`. */
export interface Windows {
  readonly rebuildFragments: number;
  readonly scrubFragments: number;
  readonly compactorCopies: number;
}

/**
 * For one node, with its share of the drives. A disk streams only if the next requests already
 * wait, and flash needs a deeper queue. One copy of the compactor uses about six drives.
 */
export function windowsOf({ windowBytes }: Budget, drives: { readonly diskCount: number; readonly flashCount: number }): Windows {
  const depth = 4 * drives.diskCount + 8 * drives.flashCount;
  const fragmentsMax = windowBytes / (mebibyte / 2);
  return {
    rebuildFragments: clamp(depth, 4, fragmentsMax),
    scrubFragments: clamp(depth / 2, 4, fragmentsMax),
    compactorCopies: clamp(depth / 12, 1, Math.floor(windowBytes / (8 * mebibyte))),
  };
}
