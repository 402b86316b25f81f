/**
 * The settings for dedupe and compression, and the work that waits, for the whole cluster. It runs
 * on the coordinator. The settings are lines of the table of trees, so each shard has them.
 *
 * Nodes of older releases answer none of these calls, so nobody is asked before the first setting.
 */
import type { InodeNumber } from "@cfs/core";
import { live, shardOf } from "@cfs/namespace";
import type { ReduceSetting, Reduction } from "@cfs/namespace";
import type { Shards } from "../../shards/shards.ts";
import type { Called } from "../../shards/team.ts";
import type { Views } from "../../shards/views/views.ts";
import type { Trees } from "../trees/trees.ts";

export interface ReduceSettingsParts {
  readonly shards: Shards;
  readonly trees: Trees;
  readonly views: Pick<Views, "inode">;
}

export interface ReducedDirectory {
  readonly root: InodeNumber;
  /** Of the time when it got the setting, one char for each byte. */
  readonly path: string;
  readonly setting: ReduceSetting;
  /** All that it held then has the setting by now. */
  readonly isCounted: boolean;
  /** Of files below it that lie outside the shard of their home, and so meet fewer copies. */
  readonly strayBytes: number;
}

export interface PendingDedupe {
  readonly files: number;
  readonly bytes: number;
  /** Older files are still joining the queue. */
  readonly isSearching: boolean;
}

interface DedupeCalls {
  dedupePending(): Promise<PendingDedupe>;
  dedupeStrayBytes(trees: readonly InodeNumber[]): number;
}

function sumOf(all: readonly PendingDedupe[]): PendingDedupe {
  return {
    files: all.reduce((sum, { files }) => sum + files, 0),
    bytes: Math.min(
      Number.MAX_SAFE_INTEGER,
      all.reduce((sum, { bytes }) => sum + bytes, 0),
    ),
    isSearching: all.some(({ isSearching }) => isSearching),
  };
}

async function pendingIn(shards: Shards): Promise<PendingDedupe> {
  const all: PendingDedupe[] = [];
  for (const { state } of shards.list) {
    const hasWalk = (await state.trees.listWalks(1)).length > 0;
    const { waitingFiles, waitingBytes, searchedTo } = state.dedupe.head;
    all.push({ files: waitingFiles, bytes: waitingBytes, isSearching: hasWalk || searchedTo !== null });
  }
  return sumOf(all);
}

function strayBytesIn(shards: Shards, tree: InodeNumber): number {
  const home = shards.list[0]?.state.trees.reductionOf(tree).home ?? 0;
  const others = home === 0 ? [] : shards.list.filter(({ state }) => state.superblock()?.shard !== shardOf(home, shards.count));
  return others.reduce((sum, { state }) => sum + state.quotas.usage({ kind: "directory", id: tree }).bytes, 0);
}

export class ReduceSettings {
  readonly #parts: ReduceSettingsParts;
  readonly #callsOf: (node: number) => Called<DedupeCalls>;

  constructor(parts: ReduceSettingsParts) {
    const { shards } = (this.#parts = parts);
    this.#callsOf = shards.offer<DedupeCalls>({
      dedupePending: () => pendingIn(shards),
      dedupeStrayBytes: (trees) => trees.reduce((sum: number, tree) => sum + strayBytesIn(shards, tree), 0),
    });
  }

  #everywhere<Result>(call: (calls: Called<DedupeCalls>) => Promise<Result>): Promise<Result[]> {
    const { team, first } = this.#parts.shards;
    return Promise.all(first.state.dedupe.wasEverSet ? team.nodes.map((node) => call(this.#callsOf(node))) : []);
  }

  /** Replaces the directory's own setting. What it holds follows in the background. */
  set(root: InodeNumber, path: string, setting: ReduceSetting): Promise<void> {
    return this.#parts.trees.setReduce(root, path, setting);
  }

  async list(): Promise<ReducedDirectory[]> {
    const { trees, views } = this.#parts;
    const found: ReducedDirectory[] = [];
    for (const { root, path, reduce, isCounted } of await trees.listAll()) {
      if (reduce === undefined || ((await views.inode(live, root))?.nlink ?? 0) === 0) continue;
      const strays = await this.#everywhere((calls) => calls.dedupeStrayBytes(trees.nestedIn(root)));
      found.push({ root, path, setting: reduce, isCounted, strayBytes: strays.reduce((sum, bytes) => sum + bytes, 0) });
    }
    return found;
  }

  async of(ino: InodeNumber): Promise<Reduction> {
    const { shards, trees } = this.#parts;
    return shards.first.state.trees.reductionOf(await trees.treeOf(ino));
  }

  async pending(): Promise<PendingDedupe> {
    const { shards, trees } = this.#parts;
    // A walk can pass from one shard to another between the looks at both.
    const isSearching = shards.first.state.dedupe.wasEverSet && (await trees.listAll()).some(({ isCounted }) => !isCounted);
    return sumOf([{ files: 0, bytes: 0, isSearching }, ...(await this.#everywhere((calls) => calls.dedupePending()))]);
  }
}
