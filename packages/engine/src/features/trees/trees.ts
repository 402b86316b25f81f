/**
 * Makes trees, and walks through them (docs/adr/0045-trees-and-quotas.md). All but `treeOf` runs on
 * the coordinator.
 *
 * Invariant: only this class ends walks, one turn after the other. So when a turn finds no walk in
 * any shard, there was none at its start, and every inode has its tree.
 */
import { allEnded, CfsError, discardsInode, rootInode } from "@cfs/core";
import type { Clock, InodeNumber, StorageSetting } from "@cfs/core";
import { live, treeItemsMax, treesMax } from "@cfs/namespace";
import type { ReduceSetting, Sighting, Tree, TreeChange, Amount, TreeUse } from "@cfs/namespace";
import { RosterTurns } from "../../shards/roster-turns.ts";
import type { ServerLeases } from "../keep/server-leases.ts";
import type { Shards } from "../../shards/shards.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";
import type { Views } from "../../shards/views/views.ts";
import type { Pages } from "../../shards/walk/pages.ts";
import { Walk } from "../../shards/walk/walk.ts";
import { NameSearch } from "./name-search.ts";
import { tableOf } from "../../shards/views/tree-table.ts";
import { changeTreesIn, TreeShards } from "./tree-shards.ts";
import type { WalkPage } from "./tree-shards.ts";

export interface TreesParts {
  readonly shards: Shards;
  readonly views: Pick<Views, "inode">;
  readonly snapshots: Pick<Snapshots, "canRestore">;
  readonly leases: Pick<ServerLeases, "during">;
  readonly clock: Pick<Clock, "monotonicMs">;
}

/** Trees in one change of the table. */
const changedMax = 64;
/** Of one step of the worker. */
const turnsMax = 64;

export class Trees {
  readonly #parts: TreesParts;
  readonly #all: TreeShards;
  readonly #search: NameSearch;
  readonly #turns: RosterTurns;
  /** That of the first shard. Null until all shards are known to have it. */
  #table: Map<InodeNumber, Tree> | null = null;
  /** By tree: those directly inside it. */
  readonly #inner = new Map<InodeNumber | 0, Set<InodeNumber>>();
  /** Those that the worker has work with, so that a round does not read the whole table. */
  readonly #uncounted = new Map<InodeNumber, Tree>();
  readonly #unused = new Map<InodeNumber, Tree>();
  /** Hears that the places which mounts have learnt may be wrong now. */
  onChange: () => void = () => undefined;
  #turn = 0;
  /** The trees without a use that the worker has still to look at. */
  #visited: Iterator<Tree> | null = null;
  readonly walk: Walk = new Walk();

  constructor(parts: TreesParts) {
    this.#parts = parts;
    this.#turns = new RosterTurns(parts.shards, () => (this.#table = null));
    this.#all = new TreeShards(parts.shards);
    this.#search = new NameSearch({
      ...parts,
      step: (shard, change) => this.#stepIn(shard, change),
      adopt: (shard, change) => this.#adoptIn(shard, change),
    });
  }

  get wasEverUsed(): boolean {
    return this.#parts.shards.list.some(({ state }) => state.trees.number > 0);
  }

  /** A roster can end when only the first shard has a change, or before a top has its number. */
  async #settled(): Promise<Map<InodeNumber, Tree>> {
    if (this.#table !== null) return this.#table;
    const { state } = this.#parts.shards.first;
    const table = await tableOf(state);
    this.#turns.mustLast();
    if (this.#parts.shards.team.isWhole) {
      if (state.trees.number > 0) await this.#all.settle(state.trees.number);
      for (const { root, isCounted } of table.values()) if (!isCounted) await this.#plant(root);
    }
    for (const index of [this.#inner, this.#uncounted, this.#unused]) index.clear();
    for (const tree of table.values()) this.#index(tree);
    return (this.#table = table);
  }

  #index(tree: Tree): void {
    const { root, outer, isCounted, uses } = tree;
    this.#inner.set(outer, (this.#inner.get(outer) ?? new Set<InodeNumber>()).add(root));
    if (!isCounted) this.#uncounted.set(root, tree);
    if (uses.length === 0) this.#unused.set(root, tree);
  }

  #unindex(root: InodeNumber): void {
    for (const index of [this.#inner.get(this.#table?.get(root)?.outer ?? 0), this.#uncounted, this.#unused]) index?.delete(root);
  }

  /** The tree and all that are nested in it. Only after another call has resolved. */
  nestedIn(root: InodeNumber): InodeNumber[] {
    const found = new Set([root]);
    for (const tree of found) for (const inner of this.#inner.get(tree) ?? []) found.add(inner);
    return [...found];
  }

  #inTurn<Result>(work: (table: ReadonlyMap<InodeNumber, Tree>) => Result | Promise<Result>): Promise<Result> {
    return this.#turns.run(async () => {
      this.#turn++;
      try {
        return await work(await this.#settled());
      } catch (reason) {
        this.#table = null;
        throw reason;
      }
    });
  }

  async #change(trees: readonly Tree[], dropped: readonly InodeNumber[] = []): Promise<void> {
    const { first, team } = this.#turns.shards;
    team.mustBeWhole();
    const change = { number: first.state.trees.number + 1, trees, dropped };
    await changeTreesIn(first, { kind: "table", ...change });
    await this.#all.copy(change);
    for (const root of [...dropped, ...trees.map((tree) => tree.root)]) this.#unindex(root);
    for (const root of dropped) this.#table?.delete(root);
    for (const tree of trees) {
      this.#table?.set(tree.root, tree);
      this.#index(tree);
    }
    this.onChange();
  }

  #stepIn(shard: number, change: TreeChange): Promise<void> {
    this.#turns.mustLast();
    return this.#all.step(this.#turn, shard, change);
  }

  #step(ino: InodeNumber, change: TreeChange): Promise<void> {
    return this.#stepIn(this.#all.shardOf(ino), change);
  }

  /** A directory that has been removed meanwhile has nothing to count. */
  async #plant(directory: InodeNumber): Promise<void> {
    try {
      await this.#step(directory, { kind: "plant", directory });
    } catch (reason) {
      if (((await this.#parts.views.inode(live, directory))?.nlink ?? 0) > 0) throw reason;
    }
  }

  /** All shards know the tree when this resolves. Its walk goes on in the background. */
  make(root: InodeNumber, path: string, use: TreeUse): Promise<void> {
    return this.#make(root, (tree) => ({ ...tree, path, uses: [...new Set([...tree.uses, use])] }));
  }

  /** As `make`. The setting replaces that of the directory, and an empty one removes it. */
  setReduce(root: InodeNumber, path: string, reduce: ReduceSetting): Promise<void> {
    return this.#make(root, ({ reduce: _old, ...tree }) => ({ ...tree, path, ...(Object.keys(reduce).length > 0 && { reduce }) }));
  }

  /** As `setReduce`. */
  setStorage(root: InodeNumber, path: string, storage: StorageSetting): Promise<void> {
    return this.#make(root, ({ storage: _old, ...tree }) => ({ ...tree, path, ...(Object.keys(storage).length > 0 && { storage }) }));
  }

  async #make(root: InodeNumber, changed: (tree: Tree) => Tree): Promise<void> {
    const { shards, views } = this.#parts;
    // A new directory has its name before another shard has carried out its part. This waits.
    await shards.access(this.#all.shardOf(root)).read({ kind: "inode", ino: root, withInline: false });
    const top = await views.inode(live, root);
    if (top === null || top.nlink === 0) throw new CfsError("NOT_FOUND", "the directory has been removed");
    if (top.kind !== "directory") throw new CfsError("NOT_DIRECTORY", "this is not a directory");
    await this.#inTurn(async (table) => {
      const old = table.get(root);
      if (old === undefined && table.size >= treesMax) {
        throw new CfsError("NO_SPACE", `${treesMax} directories have, or have had, a quota or another setting of their own`, {
          details: { next: "remove some of these settings, and their directories" },
        });
      }
      const outer = old?.outer ?? (root === rootInode || top.parent === 0 ? 0 : ((await this.#all.treeOf(top.parent)) ?? 0));
      const tree = changed(old ?? { root, outer, path: "", uses: [], isCounted: false });
      if (JSON.stringify(tree) === JSON.stringify(old)) return;
      await this.#change([tree]);
      if (old !== undefined) return;
      await this.#plant(root);
      this.onChange();
    });
  }

  release(root: InodeNumber, use: TreeUse): Promise<void> {
    return this.#inTurn(async (table) => {
      const old = table.get(root);
      if (old?.uses.includes(use) === true) await this.#change([{ ...old, uses: old.uses.filter((one) => one !== use) }]);
    });
  }

  /** `onProgress` hears what the walk has found so far. */
  async whenCounted(root: InodeNumber, onProgress?: (found: Amount) => void): Promise<void> {
    const { shards } = this.#parts;
    while (await this.#inTurn((table) => table.get(root)?.isCounted === false)) {
      if (this.walk.isClosed) throw new CfsError("AGAIN", "the server stops", { details: { next: "try again" } });
      shards.team.mustLast();
      await this.#takeTurns(1);
      onProgress?.(await this.usageOf(root));
    }
  }

  /** Those that have a use. */
  list(): Promise<Tree[]> {
    return this.#inTurn((table) => [...table.values()].filter(({ uses }) => uses.length > 0));
  }

  /** Also those without a use. */
  listAll(): Promise<Tree[]> {
    return this.#inTurn((table) => [...table.values()]);
  }

  /** With the trees that are nested in it. */
  async usageOf(root: InodeNumber): Promise<Amount> {
    const nested = await this.#inTurn((table) => (table.has(root) ? this.nestedIn(root) : []));
    return nested.length === 0 ? { bytes: 0, inodes: 0 } : await this.#all.usage(nested);
  }

  /** The innermost one, also if it has no use. */
  async treeOf(ino: InodeNumber): Promise<InodeNumber | 0> {
    return this.wasEverUsed ? ((await this.#all.treeOf(ino)) ?? 0) : 0;
  }

  /** A step of the worker. */
  async round(): Promise<void> {
    // Each change reaches the first shard first, so an idle coordinator looks at no other.
    if (this.#parts.shards.first.state.trees.number === 0) return;
    if (await this.#takeTurns(turnsMax)) await this.#inTurn(() => this.#search.step());
    await this.#inTurn((table) => this.#dropIfGone(table));
  }

  #takeTurns(pagesMax: number): Promise<boolean> {
    return this.walk.run({
      pages: this.#openWork(),
      step: ({ pages, counted }) => (pages.length > 0 ? this.#adoptAll(pages) : this.#change(counted)),
      inTurn: (work) => this.#inTurn(work),
      pagesMax,
    });
  }

  /** The next names of the directories that have a walk. Without any, all trees are counted. */
  async *#openWork(): Pages<InodeNumber, { readonly pages: readonly WalkPage[]; readonly counted: readonly Tree[] }> {
    for (;;) {
      const pages = await this.#all.walks();
      const ended = pages.length > 0 ? [] : [...this.#uncounted.values()].slice(0, changedMax);
      if (pages.length + ended.length === 0) return;
      const counted = ended.map((tree) => ({ ...tree, isCounted: true }));
      yield { items: pages.flatMap(({ inos }) => inos), pages, counted };
    }
  }

  async #adoptAll(pages: readonly WalkPage[]): Promise<void> {
    const table = await this.#settled();
    for (const { directory, parent } of pages) {
      const tree = table.get(directory);
      if (tree === undefined || directory === rootInode || parent === 0 || parent === discardsInode) continue;
      const outer = (await this.#all.treeOf(parent)) ?? tree.outer;
      if (outer !== tree.outer) await this.#change([{ ...tree, outer }]);
    }
    // No step may still run when the next turn begins.
    await allEnded(pages.map((page) => this.#adopt(page)));
  }

  async #adopt({ directory, tree, round, inos, cookie }: WalkPage): Promise<void> {
    const steps: Promise<void>[] = [];
    for (const [shard, own] of Map.groupBy(inos, (ino) => this.#all.shardOf(ino)))
      while (own.length > 0) steps.push(this.#adoptIn(shard, { kind: "adopt", directory, tree, inos: own.splice(0, treeItemsMax) }));
    await allEnded(steps);
    await this.#step(directory, { kind: "advance", directory, round, cookie });
  }

  /**
   * An older mount can move a directory across the border of a tenant. What lies in it changes its
   * tenant under leases on whole slots, because only these end the leases of all tenants.
   */
  async #adoptIn(shard: number, change: Sighting): Promise<void> {
    const slots = await this.#all.crossing(shard, change.inos, change.tree);
    await this.#parts.leases.during(slots as InodeNumber[], () => this.#stepIn(shard, change));
  }

  /** Looks at one tree without a use. It goes when its directory and all its inodes are gone. */
  async #dropIfGone(table: ReadonlyMap<InodeNumber, Tree>): Promise<void> {
    const next = (this.#visited ??= [...this.#unused.values()].values()).next();
    if (next.done === true) return void (this.#visited = null);
    const { root } = next.value;
    if (table.get(root)?.uses.length !== 0 || (await this.#all.treeOf(root)) !== null) return;
    // A restore gives the setting to the directory that it makes again.
    if ((table.get(root)?.reduce ?? table.get(root)?.storage) !== undefined && (await this.#parts.snapshots.canRestore(root))) return;
    if ((await this.#all.usage([root])).inodes === 0 && this.nestedIn(root).length === 1) await this.#change([], [root]);
  }
}
