/**
 * Remembers which records the recent entries of each shard have changed. Every replica keeps this
 * list in its store, so a new leader can continue the copy that another node has begun.
 *
 *     | "c" | shard | last index |  →  | index before v | key … |     one for each stored batch
 *     | "d" | position |            →  | key of a batch | size v |    the batches by age
 *     | "d" |                       →  | first position v | end v |
 *
 * Numbers in keys are hexadecimal, v = varint. The list can have gaps. Its maximum size follows
 * that of the state, so it overflows only when a copy of all records costs little more.
 * Invariant: a page has all keys that have changed up to its index, except derived ones.
 */
import { ByteReader, ByteWriter } from "@cfs/core";
import { decodeUsage, isDerivedKey, keyAfter, usageKey } from "@cfs/namespace";
import type { KvKey, KvReader, KvWrite, OrderedKv } from "@cfs/namespace";
import type { GroupId } from "./group-log.ts";

/** The entries of a shard behind `afterIndex`, up to and with `index`. */
export interface EntrySpan {
  readonly group: GroupId;
  readonly afterIndex: number;
  readonly index: number;
}

export interface ChangesPage {
  readonly keys: readonly KvKey[];
  /** The next page begins behind this entry. */
  readonly index: number;
}

/** For the shards of a node: about 600,000 keys, and one more for each inode and segment. */
export function changedBytesMax(shards: readonly KvReader[]): number {
  const usages = shards.flatMap((kv) => kv.get(usageKey) ?? []).map((bytes) => decodeUsage(bytes));
  return usages.reduce((sum, { inodes, segments }) => sum + 32 * (inodes + segments), 16 << 20);
}

const keysPerPage = 8_192;
/** The maximum is asked for again after so many bytes. */
const lookBytes = 1 << 20;
/** A maximum that has fallen is reached in steps. */
const droppedBytesMax = 64 << 10;
const overheadBytes = 128;
const batchesPerScan = 32;
const endsKey = "d";

const hex = (value: number, digits: number): string => value.toString(16).padStart(digits, "0");
const batchKey = (group: GroupId, index: number): KvKey => `c${hex(group, 4)}${hex(index, 14)}`;
const ageKey = (position: number): KvKey => `d${hex(position, 14)}`;

export class ChangedKeys {
  readonly #kv: OrderedKv;
  readonly #bytesMax: () => number;
  #limit = { bytes: 0, untilPosition: 0 };
  readonly #writer = new ByteWriter();
  #begin: number;
  #end: number;

  constructor(kv: OrderedKv, bytesMax: () => number = () => changedBytesMax([])) {
    const ends = new ByteReader(kv.get(endsKey) ?? Uint8Array.of(0, 0), "the ends of the changed keys");
    this.#kv = kv;
    this.#bytesMax = bytesMax;
    this.#begin = ends.varint();
    this.#end = ends.varint();
  }

  /** Call it before the batch goes to the store, so that a crash leaves no gap. */
  note({ group, afterIndex, index }: EntrySpan, batch: readonly KvWrite[]): void {
    const writer = this.#writer.begin().varint(afterIndex);
    for (const { key } of batch) if (!isDerivedKey(key)) writer.latin1(key);
    const [key, sizeBytes, value] = [batchKey(group, index), writer.length + overheadBytes, writer.take()];
    if (this.#end >= this.#limit.untilPosition) this.#limit = { bytes: this.#bytesMax(), untilPosition: this.#end + lookBytes };
    const writes = this.#shrinkTo(Math.max(this.#limit.bytes, this.#end - this.#begin - droppedBytesMax) - sizeBytes);
    writes.push({ key, value }, { key: ageKey(this.#end), value: writer.latin1(key).varint(sizeBytes).take() });
    this.#end += sizeBytes;
    this.#kv.write([...writes, { key: endsKey, value: writer.varint(this.#begin).varint(this.#end).take() }]);
  }

  #shrinkTo(sizeBytes: number): KvWrite[] {
    const keys: KvKey[] = [];
    while (this.#end - this.#begin > Math.max(0, sizeBytes)) {
      const bytes = this.#kv.get(ageKey(this.#begin));
      if (bytes === null) {
        // A salvaged store can lack records. That must not stop the shards.
        this.#begin = this.#end;
        break;
      }
      const oldest = new ByteReader(bytes, "the oldest changed keys");
      keys.push(ageKey(this.#begin), oldest.latin1());
      this.#begin += oldest.varint();
    }
    return keys.map((key) => ({ key, value: null }));
  }

  /** The first page of a span that ends where a batch ends. Null for a gap. */
  async of({ group, afterIndex, index }: EntrySpan): Promise<ChangesPage | null> {
    const keys = new Set<KvKey>();
    let [knownIndex, begin] = [afterIndex, batchKey(group, afterIndex + 1)];
    while (knownIndex < index) {
      const page = await this.#kv.scan({ begin, end: batchKey(group, index + 1), limit: batchesPerScan });
      if (page.length === 0) return null;
      for (const { key, value } of page) {
        const reader = new ByteReader(value, "changed keys");
        if (reader.varint() > knownIndex) return null;
        while (reader.remaining > 0) keys.add(reader.latin1());
        [knownIndex, begin] = [Number.parseInt(key.slice(-14), 16), keyAfter(key)];
        if (keys.size >= keysPerPage) return { keys: [...keys], index: knownIndex };
      }
    }
    return knownIndex === index ? { keys: [...keys], index } : null;
  }
}
