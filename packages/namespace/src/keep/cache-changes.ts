/**
 * Counts the changes in all cache directories of a shard, so that the coordinator knows when a walk
 * can find work. Only differences have a meaning, and no file is removed on their word.
 *
 *     v|8  | version 1 | names v | resizes v | grownKib v |        v = varint
 *
 * An inode does not know its cache. So a replica that is asked also keeps a trail in memory, which
 * names the directories. Invariant: a trail has no more than the counters have gained in its time.
 */
import type { InodeNumber } from "@cfs/core";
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

/** A name has come from another directory, by a rename or a link. */
interface CacheMove {
  readonly from: InodeNumber;
  readonly to: InodeNumber;
  readonly kib: number;
  readonly hasDirectory: boolean;
}

/** Where the counters have changed. Both lists can lack entries. */
export interface CacheTrail {
  readonly before: CacheChanges;
  readonly after: CacheChanges;
  readonly directories: readonly (readonly [InodeNumber, CacheChanges])[];
  readonly moves: readonly CacheMove[];
  /** Of the moves that the list lacks. They may have gone to any cache. */
  readonly strayKib: number;
}

/** Of each list of a trail. */
const entriesMax = 1_024;
const key: KvKey = "v\x08";
/** So the sum of all shards is a safe integer. */
const wrap = 2 ** 44;
const none: CacheChanges = { names: 0, resizes: 0, grownKib: 0 };
const codec = recordCodec<CacheChanges>(
  "the changes of caches",
  (writer, { names, resizes, grownKib }) => writer.varint(names).varint(resizes).varint(grownKib),
  (reader) => ({ names: reader.varint(), resizes: reader.varint(), grownKib: reader.varint() }),
);

function sum(old: CacheChanges, { names, resizes, grownKib }: CacheChanges): CacheChanges {
  return { names: (old.names + names) % wrap, resizes: (old.resizes + resizes) % wrap, grownKib: (old.grownKib + grownKib) % wrap };
}

export class CacheCounters {
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #record: RecordCache<KvKey, CacheChanges | null>;
  readonly #areKept: () => boolean;
  #trail: { before: CacheChanges; directories: Map<InodeNumber, CacheChanges>; moves: Map<string, CacheMove>; strayKib: number } | null =
    null;

  constructor(kv: Pick<OrderedKv, "get">, areKept: () => boolean) {
    this.#areKept = areKept;
    this.#record = new RecordCache(kv, lenientKind<KvKey, CacheChanges>(String, codec), 4);
    this.caches = [this.#record];
  }

  get changes(): CacheChanges {
    return this.#record.get(key) ?? none;
  }

  /** Since the last call. */
  takeTrail(): CacheTrail {
    const [trail, after] = [this.#trail, this.changes];
    this.#trail = { before: after, directories: new Map(), moves: new Map(), strayKib: 0 };
    return {
      before: trail?.before ?? after,
      after,
      directories: [...(trail?.directories ?? [])],
      moves: [...(trail?.moves.values() ?? [])],
      strayKib: trail?.strayKib ?? 0,
    };
  }

  noteName(directory: Inode | null): void {
    if (directory !== null && isCached(directory)) this.#add(directory.ino, { names: 1, resizes: 0, grownKib: 0 });
  }

  noteResize(inode: Inode, gainedBytes: number): void {
    if (gainedBytes === 0 || !isCached(inode)) return;
    // The names of one file can lie in several caches.
    const directory = inode.nlink === 1 ? inode.home?.parent : undefined;
    this.#add(directory, { names: 0, resizes: 1, grownKib: Math.ceil(Math.max(0, gainedBytes) / 1024) });
  }

  /** Of an inode in a cache. It changes no record. */
  noteMove({ allocatedBytes, entryCount }: Inode, from: InodeNumber | undefined, to: InodeNumber): void {
    if (this.#trail === null || from === undefined || from === to) return;
    const [{ moves }, name] = [this.#trail, `${from} ${to}`];
    const { kib = 0, hasDirectory = false } = moves.get(name) ?? {};
    if (moves.size < entriesMax || moves.has(name))
      moves.set(name, { from, to, kib: kib + Math.ceil(allocatedBytes / 1024), hasDirectory: hasDirectory || entryCount > 0 });
    else this.#trail.strayKib += Math.ceil(allocatedBytes / 1024);
  }

  #add(directory: InodeNumber | undefined, changes: CacheChanges): void {
    if (!this.#areKept()) return;
    this.#record.set(key, sum(this.changes, changes));
    if (this.#trail === null || directory === undefined) return;
    const { directories } = this.#trail;
    if (directories.size < entriesMax || directories.has(directory))
      directories.set(directory, sum(directories.get(directory) ?? none, changes));
  }
}
