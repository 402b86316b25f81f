/**
 * Trees in the shards of all nodes, as one node reaches them.
 *
 * Nodes of older releases answer none of these calls, so callers first see that a tree was made.
 * Invariant: a node drops a step of a walk when it has seen a later turn, so a call that was
 * repeated cannot undo newer work.
 */
import { Serial, slotOfKey } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { listDirectory, shardOf, treeItemsMax } from "@cfs/namespace";
import type { KvState, TableChange, Tree, TreeChange, Amount } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import { pageTrees, tableOf, wholeTable } from "../../shards/views/tree-table.ts";

/** The next entries of a directory that has a walk. */
export interface WalkPage {
  readonly directory: InodeNumber;
  readonly parent: InodeNumber | 0;
  readonly tree: InodeNumber | 0;
  readonly round: number;
  readonly inos: readonly InodeNumber[];
  /** 0 after the last page. */
  readonly cookie: number;
}

interface TreeCalls {
  treesPage(after: InodeNumber | 0): Promise<Tree[]>;
  treesCopy(change: TableChange, isWhole: boolean): Promise<void>;
  treesStep(turn: number, shard: number, change: TreeChange): Promise<void>;
  treesCrossing(inos: readonly InodeNumber[], tree: InodeNumber | 0): number[];
  treesWalks(): Promise<WalkPage[]>;
  treesUsage(trees: readonly InodeNumber[]): Amount;
  treeOf(ino: InodeNumber): InodeNumber | 0 | null;
}

/** Directories of one node in one turn. */
const walksMax = 64;

export async function changeTreesIn(shard: Shard, change: TreeChange): Promise<void> {
  await shard.commit({ type: "changeTrees", change }, `shard ${shard.id} rejected the step "${change.kind}" of a tree`);
}

async function walkPage(state: KvState, directory: InodeNumber): Promise<WalkPage[]> {
  const walk = state.trees.walk(directory);
  if (walk === null) return [];
  const { parent = 0, tree = 0 } = state.inode(directory) ?? {};
  const entries = await listDirectory(state, directory, walk.cookie, treeItemsMax);
  const cookie = entries.length < treeItemsMax ? 0 : (entries.at(-1)?.cookie ?? 0);
  return [{ directory, parent, tree, round: walk.round, inos: entries.map(({ ino }) => ino), cookie }];
}

/** A tenant has no machines before its first walk has ended. */
function tenantOf({ trees }: KvState, tree: InodeNumber | 0 | undefined): InodeNumber | undefined {
  return trees.chainOf(tree).find(({ uses, isCounted }) => isCounted && uses.includes("tenant"))?.root;
}

function changesTenant(state: KvState, ino: InodeNumber, tree: InodeNumber | 0): boolean {
  const inode = state.inode(ino);
  return inode !== null && inode.tree !== ino && tenantOf(state, inode.tree) !== tenantOf(state, tree);
}

export function sumOfUsages(usages: readonly Amount[]): Amount {
  return usages.reduce((sum, { bytes, inodes }) => ({ bytes: sum.bytes + bytes, inodes: sum.inodes + inodes }), { bytes: 0, inodes: 0 });
}

export class TreeShards {
  readonly #shards: Shards;
  readonly #callsOf: CallsOf<TreeCalls>;
  readonly #copies = new Serial();
  #latestTurn = 0;

  constructor(shards: Shards) {
    this.#shards = shards;
    // The numbers of another coordinator begin anew.
    shards.onRoster(() => (this.#latestTurn = 0));
    this.#callsOf = shards.offer<TreeCalls>({
      treesPage: (after) => shards.first.state.trees.list(after, pageTrees),
      treesCopy: (change, isWhole) => this.#copies.run(this.#copy.bind(this, shards.list, change, isWhole)),
      treesStep: async (turn, shard, change) => {
        if (turn < this.#latestTurn) return;
        this.#latestTurn = turn;
        await changeTreesIn(shards.at(shard), change);
      },
      treesCrossing: (inos, tree) => inos.filter((ino) => changesTenant(shards.ofInode(ino).state, ino, tree)).map(slotOfKey),
      treesWalks: async () => {
        const pages: WalkPage[] = [];
        for (const { state } of shards.list)
          if (pages.length < walksMax)
            for (const directory of await state.trees.listWalks(walksMax - pages.length)) pages.push(...(await walkPage(state, directory)));
        return pages;
      },
      treesUsage: (trees) =>
        sumOfUsages(shards.list.flatMap(({ state }) => trees.map((tree) => state.quotas.usage({ kind: "directory", id: tree })))),
      treeOf: (ino) => {
        const inode = shards.ofInode(ino).state.inode(ino);
        return inode === null ? null : (inode.tree ?? 0);
      },
    });
  }

  async #copy(list: readonly Shard[], change: TableChange, isWhole: boolean): Promise<void> {
    const isNext = ({ state }: Shard): boolean => !isWhole && state.trees.number === change.number - 1;
    await Promise.all(list.filter(isNext).map((shard) => changeTreesIn(shard, { kind: "table", ...change })));
    const behind = list.filter(({ state }) => state.trees.number < change.number);
    if (behind.length === 0) return;
    const original = await wholeTable((after) => this.#callsOf.ofShard(0).treesPage(after));
    await Promise.all(behind.map((shard) => this.#catchUp(shard, original, change.number)));
  }

  /** The number rises last, so an interrupted copy is made again. */
  async #catchUp(shard: Shard, original: ReadonlyMap<InodeNumber, Tree>, number: number): Promise<void> {
    const own = await tableOf(shard.state);
    const trees = [...original.values()].filter((tree) => JSON.stringify(tree) !== JSON.stringify(own.get(tree.root)));
    const dropped = [...own.keys()].filter((root) => !original.has(root));
    while (trees.length + dropped.length > 0) {
      const page = { trees: trees.splice(0, pageTrees), dropped: dropped.splice(0, pageTrees) };
      await changeTreesIn(shard, { kind: "table", number: shard.state.trees.number, ...page });
    }
    await changeTreesIn(shard, { kind: "table", number, trees: [], dropped: [] });
  }

  shardOf(ino: InodeNumber): number {
    return shardOf(ino, this.#shards.count);
  }

  /** The first shard has made this change. */
  async copy(change: TableChange): Promise<void> {
    await this.#callsOf.everywhere((calls) => calls.treesCopy(change, false));
  }

  /** Shards whose table is older get that of the first shard. */
  async settle(number: number): Promise<void> {
    await this.#callsOf.everywhere((calls) => calls.treesCopy({ number, trees: [], dropped: [] }, true));
  }

  step(turn: number, shard: number, change: TreeChange): Promise<void> {
    return this.#callsOf.ofShard(shard).treesStep(turn, shard, change);
  }

  /** The slots of those inodes that would have another tenant in `tree`. All are of this shard. */
  async crossing(shard: number, inos: readonly InodeNumber[], tree: InodeNumber | 0): Promise<number[]> {
    return this.#shards.first.state.trust().tenants.size === 0 ? [] : this.#callsOf.ofShard(shard).treesCrossing(inos, tree);
  }

  async walks(): Promise<WalkPage[]> {
    return (await this.#callsOf.everywhere((calls) => calls.treesWalks())).flat();
  }

  async usage(trees: readonly InodeNumber[]): Promise<Amount> {
    return sumOfUsages(await this.#callsOf.everywhere((calls) => calls.treesUsage(trees)));
  }

  /** Null: there is no such inode. */
  treeOf(ino: InodeNumber): Promise<InodeNumber | 0 | null> {
    return this.#callsOf.ofInode(ino).treeOf(ino);
  }
}
