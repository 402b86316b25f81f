/**
 * Counts the changes in all cache directories of a shard, so that the coordinator knows when a walk
 * can find work. Only differences have a meaning, and no file is removed on their word.
 *
 *     v|8  | version 1 | names v | resizes v | grownKib v |        v = varint
 */
import { recordCodec } from "../format/record-codec.ts";
import type { KvKey, OrderedKv } from "../kv/ordered-kv.ts";
import { lenientKind } from "../references/reference-format.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { Inode } from "../state/records.ts";
import { isCached } from "./cache-marks.ts";

export interface CacheChanges {
  /** That have come or gone. */
  readonly names: number;
  readonly resizes: number;
  readonly grownKib: number;
}

const key: KvKey = "v\x08";
/** So the sum of all shards is a safe integer. */
const wrap = 2 ** 44;
const none: CacheChanges = { names: 0, resizes: 0, grownKib: 0 };
const codec = recordCodec<CacheChanges>(
  "the changes of caches",
  (writer, { names, resizes, grownKib }) => writer.varint(names).varint(resizes).varint(grownKib),
  (reader) => ({ names: reader.varint(), resizes: reader.varint(), grownKib: reader.varint() }),
);

export class CacheCounters {
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #record: RecordCache<KvKey, CacheChanges | null>;
  readonly #areKept: () => boolean;

  constructor(kv: Pick<OrderedKv, "get">, areKept: () => boolean) {
    this.#areKept = areKept;
    this.#record = new RecordCache(kv, lenientKind<KvKey, CacheChanges>(String, codec), 4);
    this.caches = [this.#record];
  }

  get changes(): CacheChanges {
    return this.#record.get(key) ?? none;
  }

  noteName(directory: Inode | null): void {
    if (directory !== null && isCached(directory)) this.#add(1, 0, 0);
  }

  noteResize(inode: Inode, gainedBytes: number): void {
    if (gainedBytes !== 0 && isCached(inode)) this.#add(0, 1, Math.ceil(Math.max(0, gainedBytes) / 1024));
  }

  #add(names: number, resizes: number, grownKib: number): void {
    if (!this.#areKept()) return;
    const old = this.changes;
    this.#record.set(key, {
      names: (old.names + names) % wrap,
      resizes: (old.resizes + resizes) % wrap,
      grownKib: (old.grownKib + grownKib) % wrap,
    });
  }
}
