/** The part of a shard's state that trees add: the table and the walks. */
import type { InodeNumber } from "@cfs/core";
import * as keys from "../format/keys.ts";
import type { KvEntry, KvKey, KvWrite, OrderedKv } from "../kv/ordered-kv.ts";
import type { CacheCapacity } from "../state/generations.ts";
import { scanMerged } from "../state/kv-scan.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { KvState } from "../state/kv-state.ts";
import { treeCodec, treesHeadCodec, treeWalkCodec } from "./tree-format.ts";
import { reduceDefaults } from "./tree-records.ts";
import type { ReduceSetting, Reduction, TableChange, Tree, TreeWalk } from "./tree-records.ts";

export interface TreeStateParts {
  readonly kv: Pick<OrderedKv, "get" | "scan">;
  readonly state: Pick<KvState, "windows">;
}

/** While a moved top waits for its walk, the table can show a circle. */
const nestingMax = 256;

export class TreeState {
  readonly #parts: TreeStateParts;
  readonly #head: RecordCache<KvKey, number>;
  readonly #table: RecordCache<InodeNumber, Tree>;
  readonly #caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #walks: RecordCache<InodeNumber, TreeWalk>;

  constructor(parts: TreeStateParts, capacity: CacheCapacity) {
    this.#parts = parts;
    this.#walks = new RecordCache(parts.kv, { keyOf: keys.treeWalkKey, ...treeWalkCodec }, capacity);
    this.#head = new RecordCache(parts.kv, { keyOf: (key: KvKey) => key, ...treesHeadCodec }, 2);
    this.#table = new RecordCache(parts.kv, { keyOf: keys.treeKey, ...treeCodec }, capacity);
    this.#caches = [this.#head, this.#table, this.#walks];
  }

  get dirtyCount(): number {
    return this.#caches.reduce((sum, cache) => sum + cache.dirtyCount, 0);
  }

  get cleanCount(): number {
    return this.#caches.reduce((sum, cache) => sum + cache.cleanCount, 0);
  }

  drain(batch: KvWrite[]): void {
    for (const cache of this.#caches) cache.drain(batch);
  }

  /** Rises with each change of the table. 0: there has never been a tree. */
  get number(): number {
    return this.#head.get(keys.treesHeadKey) ?? 0;
  }

  changeTable({ number, trees, dropped }: TableChange): void {
    if (number < this.number) return;
    this.#head.set(keys.treesHeadKey, number);
    for (const tree of trees) this.#table.set(tree.root, tree);
    for (const root of dropped) this.#table.set(root, null);
  }

  get(root: InodeNumber | 0 | undefined): Tree | null {
    return root === undefined || root === 0 ? null : this.#table.get(root);
  }

  /** Whether `tree` is `outer`, or is nested in it. */
  isWithin(tree: InodeNumber | 0 | undefined, outer: InodeNumber): boolean {
    let at = tree ?? 0;
    for (let depth = 0; at !== 0 && at !== outer && depth < nestingMax; depth++) at = this.get(at)?.outer ?? 0;
    return at === outer;
  }

  /** The tree and those around it, as far as they have a use. The innermost is the first. */
  chainOf(tree: InodeNumber | 0 | undefined): Tree[] {
    const chain: Tree[] = [];
    for (let at = this.get(tree), depth = 0; at !== null && depth < nestingMax; at = this.get(at.outer), depth++)
      if (at.uses.length > 0 && !chain.includes(at)) chain.push(at);
    return chain;
  }

  /** A tenant shares nothing with the files around it, so it is a home of its own. */
  reductionOf(tree: InodeNumber | 0 | undefined): Reduction {
    let setting: ReduceSetting = {};
    let [home, tenant]: [InodeNumber | 0, InodeNumber | 0] = [0, 0];
    for (let at = this.get(tree), depth = 0; at !== null && depth < nestingMax; at = this.get(at.outer), depth++) {
      setting = { ...at.reduce, ...setting };
      if (tenant === 0 && at.uses.includes("tenant")) tenant = at.root;
      if (home === 0 && (tenant !== 0 || setting.dedupe !== undefined)) home = at.root;
    }
    const { dedupe, compress, afterSec } = { ...reduceDefaults, ...setting };
    return { isDeduped: dedupe, compress, afterSec, home: dedupe ? home : 0, tenant };
  }

  /** By number; fewer than `limit` only at the end. */
  async list(after: InodeNumber | 0, limit: number): Promise<Tree[]> {
    const found = await this.#scan(this.#table, keys.treeKey((after + 1) as InodeNumber), keys.treeRange.end, limit);
    return found.map(({ value }) => treeCodec.decode(value));
  }

  #scan(cache: Pick<RecordCache<unknown, unknown>, "dirtyBetween">, begin: KvKey, end: KvKey, limit: number): Promise<KvEntry[]> {
    const { kv, state } = this.#parts;
    return scanMerged({ kv, windows: state.windows, dirtyBetween: (first, last) => cache.dirtyBetween(first, last) }, begin, end, limit);
  }

  walk(directory: InodeNumber): TreeWalk | null {
    return this.#walks.get(directory);
  }

  setWalk(directory: InodeNumber, walk: TreeWalk | null): void {
    this.#walks.set(directory, walk);
  }

  /** The first directories that have a walk. */
  async listWalks(limit: number): Promise<InodeNumber[]> {
    const { emptiness } = this.#walks;
    const { setCount } = emptiness;
    if (emptiness.emptyAt === setCount) return [];
    const found = await this.#scan(this.#walks, keys.treeWalkRange.begin, keys.treeWalkRange.end, limit);
    if (found.length === 0) emptiness.emptyAt = setCount;
    return found.map(({ key }) => keys.parseNumberKey(key.slice(1)) as InodeNumber);
  }
}
