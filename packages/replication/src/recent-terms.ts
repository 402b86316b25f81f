/**
 * Remembers the Raft terms of the entries that a replica has applied, also when its log is
 * compacted. A log that has lost entries uses their indexes again. So only index and term together
 * show that a copy of the state belongs to the history of this replica.
 *
 *     | "t" | shard |  →  | first index v | term v | …           oldest first, v = varint
 *
 * Invariant: a term is in the store before the state that its entries have made.
 */
import { ByteReader, ByteWriter } from "@cfs/core";
import type { KvKey, OrderedKv } from "@cfs/namespace";
import type { LogPosition } from "raft-ts";
import type { GroupId } from "./group-log.ts";
import { shardKey } from "./shard-store.ts";

const termsMax = 32;

export class RecentTerms {
  readonly #kv: OrderedKv;
  readonly #key: KvKey;
  #firsts: LogPosition[] = [];

  constructor(kv: OrderedKv, group: GroupId) {
    this.#kv = kv;
    this.#key = shardKey("t", group);
    const reader = new ByteReader(kv.get(this.#key) ?? new Uint8Array(0), `recent terms of shard ${group}`);
    while (reader.remaining > 0) this.#firsts.push({ index: reader.varint(), term: reader.varint() });
  }

  /** The entries from `index` on have this term. 0 means that nobody knows it. */
  note(index: number, term: number): void {
    if (this.of(index) === term) return;
    this.#firsts = [...this.#firsts.filter((first) => first.index < index), { index, term }].slice(-termsMax);
    const writer = new ByteWriter(64);
    for (const first of this.#firsts) writer.varint(first.index).varint(first.term);
    this.#kv.write([{ key: this.#key, value: writer.take() }]);
  }

  /** The term of an applied entry, or 0 when it is not known. */
  of(index: number): number {
    return this.#firsts.findLast((first) => first.index <= index)?.term ?? 0;
  }
}
