/**
 * Writes that are made but not in the engine yet: visible to every read at once, handed to the engine in whole batches, in order.
 *
 * Invariant: a batch is taken together with every batch before it, never in part, so the engine always holds the state of one exact moment.
 * A key leaves when the engine has its newest value.
 */
import type { KvEntry, KvKey, KvRange, KvWrite } from "@cfs/namespace";
import { assert, Fifo } from "@cfs/core";

interface Batch {
  readonly sequence: number;
  readonly sizeBytes: number;
  readonly writes: readonly KvWrite[];
}

/** What goes into the engine as one atomic write. */
export interface TakenWrites {
  /** In their order, so the last one of a key counts. */
  readonly writes: readonly KvWrite[];
  /** The last batch that is in it. */
  readonly sequence: number;
}

interface Newest {
  value: Uint8Array | null;
  sequence: number;
}

/** The engine's copies each hold a write in memory until it is on stable storage, as it was taken and encoded. */
const takenBytesMax: number = 2 * 1024 * 1024;

/** Counted per entry besides key and value. */
const entryBytes = 64;

/** A shorter value is not worth a look-up. */
const replacedBytesMin = 128;

/** Small writes to a file change the same long records in batch after batch. */
function withoutReplaced(writes: readonly KvWrite[]): KvWrite[] {
  const isLong = ({ value }: KvWrite): boolean => value !== null && value.length >= replacedBytesMin;
  const newest = new Map<KvKey, KvWrite>();
  for (const write of writes) if (isLong(write)) newest.set(write.key, write);
  return writes.filter((write) => !isLong(write) || newest.get(write.key) === write);
}

export class PendingWrites {
  readonly #newest: Map<KvKey, Newest> = new Map();
  /** They join `#newest` when somebody reads. A follower stores most batches without that. */
  readonly #unread: Fifo<Batch> = new Fifo();
  readonly #batches: Fifo<Batch> = new Fifo();
  #sequence = 0;
  #sizeBytes = 0;

  /** The last batch that was written. */
  get sequence(): number {
    return this.#sequence;
  }

  /** Of batches not yet taken. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  get entryCount(): number {
    return this.#read().size;
  }

  write(writes: readonly KvWrite[]): void {
    const sizeBytes = writes.reduce((sum, { key, value }) => sum + entryBytes + key.length + (value?.length ?? 0), 0);
    const batch = { sequence: ++this.#sequence, writes, sizeBytes };
    this.#sizeBytes += sizeBytes;
    this.#batches.push(batch);
    this.#unread.push(batch);
  }

  #read(): ReadonlyMap<KvKey, Newest> {
    for (let batch = this.#unread.first; batch !== undefined; batch = this.#unread.first) {
      for (const { key, value } of batch.writes) this.#newest.set(key, { value, sequence: batch.sequence });
      this.#unread.shift();
    }
    return this.#newest;
  }

  /** Undefined when nothing is pending for the key; null when it is deleted. */
  get(key: KvKey): Uint8Array | null | undefined {
    return this.#read().get(key)?.value;
  }

  /** Pending entries of the range in order, with the deleted ones as null. */
  range(range: KvRange): { key: KvKey; value: Uint8Array | null }[] {
    const found: { key: KvKey; value: Uint8Array | null }[] = [];
    for (const [key, { value }] of this.#read()) if (key >= range.begin && key < range.end) found.push({ key, value });
    return found.sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  hasTakeable(): boolean {
    return this.#batches.length > 0;
  }

  /** What may go, as one write: whole batches until they have `takenBytesMax`; null when that is nothing. */
  take(): TakenWrites | null {
    if (!this.hasTakeable()) return null;
    const writes: KvWrite[] = [];
    const leastBytes = this.#sizeBytes - takenBytesMax;
    let last: Batch | null = null;
    for (let batch = this.#batches.first; batch !== undefined; batch = this.#batches.first) {
      if (last !== null && this.#sizeBytes <= leastBytes) break;
      for (const write of batch.writes) writes.push(write);
      this.#sizeBytes -= batch.sizeBytes;
      last = batch;
      this.#batches.shift();
    }
    assert(last !== null, "something was taken");
    return { writes: writes.length === last.writes.length ? writes : withoutReplaced(writes), sequence: last.sequence };
  }

  /** The engine holds it: keys that nothing newer was written to go. */
  done(taken: TakenWrites): void {
    while ((this.#unread.first?.sequence ?? Infinity) <= taken.sequence) this.#unread.shift();
    const lastRead = (this.#unread.first?.sequence ?? this.#sequence + 1) - 1;
    if (lastRead <= taken.sequence) return this.#newest.clear();
    for (const { key } of taken.writes) {
      const newest = this.#newest.get(key);
      if (newest !== undefined && newest.sequence <= taken.sequence) this.#newest.delete(key);
    }
  }
}

/** Entries of the engine in order, overlaid with pending ones; at most `limit`. */
export function overlay(
  stored: readonly KvEntry[],
  pending: readonly { key: KvKey; value: Uint8Array | null }[],
  limit: number,
): KvEntry[] {
  const merged: KvEntry[] = [];
  let at = 0;
  const takePendingBefore = (key: KvKey | null): void => {
    for (let next = pending[at]; next !== undefined && (key === null || next.key < key) && merged.length < limit; next = pending[++at]) {
      if (next.value !== null) merged.push({ key: next.key, value: next.value });
    }
  };
  for (const entry of stored) {
    takePendingBefore(entry.key);
    if (merged.length >= limit) return merged;
    if (pending[at]?.key === entry.key) takePendingBefore(`${entry.key}\0`);
    else merged.push(entry);
    if (merged.length >= limit) return merged;
  }
  takePendingBefore(null);
  return merged;
}
