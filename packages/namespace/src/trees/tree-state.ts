/** The part of a shard's state that trees add: the table and the walks. */
import type { InodeNumber, StorageSetting } from "@cfs/core";
import * as keys from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import type { CacheCapacity } from "../state/generations.ts";
import { scanCache } from "../state/kv-scan.ts";
import type { StoreParts } from "../state/kv-scan.ts";
import { RecordCache } from "../state/record-cache.ts";
import { nameSearchCodec, treeCodec, treesHeadCodec, treeWalkCodec } from "./tree-format.ts";
import { reduceDefaults } from "./tree-records.ts";
import type { NameSearchState, ReduceSetting, Reduction, TableChange, Tree, TreeWalk } from "./tree-records.ts";

/** While a moved top waits for its walk, the table can show a circle. */
const nestingMax = 256;

export class TreeState {
  readonly #parts: StoreParts;
  readonly #head: RecordCache<KvKey, number>;
  readonly #table: RecordCache<InodeNumber, Tree>;
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #walks: RecordCache<InodeNumber, TreeWalk>;
  readonly #search: RecordCache<KvKey, NameSearchState>;

  constructor(parts: StoreParts, capacity: CacheCapacity) {
    this.#parts = parts;
    this.#walks = new RecordCache(parts.kv, { keyOf: keys.treeWalkKey, ...treeWalkCodec }, capacity);
    this.#head = new RecordCache(parts.kv, { keyOf: (key: KvKey) => key, ...treesHeadCodec }, 2);
    this.#table = new RecordCache(parts.kv, { keyOf: keys.treeKey, ...treeCodec }, capacity);
    this.#search = new RecordCache(parts.kv, { keyOf: (key: KvKey) => key, ...nameSearchCodec }, 2);
    this.caches = [this.#head, this.#table, this.#walks, this.#search];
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

  storageOf(tree: InodeNumber | 0 | undefined): StorageSetting {
    let setting: StorageSetting = {};
    for (let at = this.get(tree), depth = 0; at !== null && depth < nestingMax; at = this.get(at.outer), depth++)
      if (at.storage !== undefined) setting = { ...at.storage, ...setting };
    return setting;
  }

  /** By number; fewer than `limit` only at the end. */
  async list(after: InodeNumber | 0, limit: number): Promise<Tree[]> {
    const found = await scanCache(this.#parts, this.#table, { ...keys.treeRange, begin: keys.treeKey((after + 1) as InodeNumber), limit });
    return found.map(({ value }) => treeCodec.decode(value));
  }

  /** Null: this shard neither waits for a search nor takes part in one. */
  get search(): NameSearchState | null {
    return this.#search.get(keys.nameSearchKey);
  }

  changeSearch(change: Partial<NameSearchState>): void {
    const next: NameSearchState = { isAsked: false, first: "over", cursor: null, ...this.search, ...change };
    this.#search.set(keys.nameSearchKey, next.isAsked || next.first !== "over" || next.cursor !== null ? next : null);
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
    const found = await scanCache(this.#parts, this.#walks, { ...keys.treeWalkRange, limit });
    if (found.length === 0) emptiness.emptyAt = setCount;
    return found.map(({ key }) => keys.parseNumberKey(key.slice(1)) as InodeNumber);
  }
}
