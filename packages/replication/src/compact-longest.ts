/**
 * All groups of a node share the memory for log entries: when it is used up, the longest logs give
 * theirs back, together, so that one flush of the states serves all of them.
 */
export interface CompactableLog {
  /** Bytes of entries in memory that do not go by a checkpoint which is under way. */
  readonly keptBytes: number;
  compact(): void;
}

/** All logs are summed at one of so many ticks at least. */
const looksMax = 20;

/** A node has hundreds of logs, and only those of awake groups grow. */
export class LogMemory {
  readonly #awake: Iterable<CompactableLog>;
  readonly #seenBytes: Map<CompactableLog, number> = new Map();
  #sumBytes = 0;
  #looksLeft = 0;

  constructor(awake: Iterable<CompactableLog>) {
    this.#awake = awake;
  }

  look(logs: Iterable<CompactableLog>, bytesMax: number): void {
    for (const log of this.#awake) this.#see(log);
    if (this.#sumBytes <= bytesMax && bytesMax > 0 && --this.#looksLeft > 0) return;
    this.#seenBytes.clear();
    [this.#sumBytes, this.#looksLeft] = [0, looksMax];
    for (const log of logs) this.#see(log);
    if (this.#sumBytes > bytesMax) compactLongest(this.#seenBytes.keys(), bytesMax);
  }

  #see(log: CompactableLog): void {
    const { keptBytes } = log;
    this.#sumBytes += keptBytes - (this.#seenBytes.get(log) ?? 0);
    this.#seenBytes.set(log, keptBytes);
  }
}

export function compactLongest(logs: Iterable<CompactableLog>, bytesMax: number): void {
  const all = [...logs];
  let sizeBytes = all.reduce((sum, log) => sum + log.keptBytes, 0);
  if (sizeBytes <= bytesMax) return;
  for (const log of all.toSorted((one, other) => other.keptBytes - one.keptBytes)) {
    if (sizeBytes <= bytesMax / 2) return;
    sizeBytes -= log.keptBytes;
    log.compact();
  }
}
