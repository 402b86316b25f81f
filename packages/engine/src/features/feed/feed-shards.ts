/**
 * The feed in the shards of all nodes, as one node reaches it.
 *
 * Nodes of older releases answer none of these calls, so callers first look at the rules version.
 */
import type { InodeNumber } from "@cfs/core";
import { findDirectory } from "@cfs/namespace";
import type { FeedChange, FoundDirectory, FoundLink, PageSource, PlaceSource } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { PathSearch } from "../../shards/views/path-search.ts";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";

interface FeedShardCalls {
  feedCounts(): [shard: number, count: number][];
  feedTurn(isOn: boolean): Promise<void>;
  feedSeal(): Promise<void>;
  /** True when nothing is left before the counts. A shard without a count drops all. */
  feedDrop(counts: readonly number[]): Promise<boolean>;
  feedPage(shard: number, number: number): Uint8Array | null;
  feedDirectory(ino: InodeNumber, number: number): Promise<FoundDirectory>;
}

/** Commands for one shard in one call, so that batches are not kept waiting. */
const dropsMax = 32;
/** Directory entries that the search for an inode without a home may read. */
const searchEntries = 20_000;

export async function changeFeedIn(shard: Shard, change: FeedChange): Promise<void> {
  await shard.commit({ type: "changeFeed", change }, `shard ${shard.id} rejected the step "${change.kind}" of the feed`);
}

async function dropIn(shard: Shard, before: number): Promise<boolean> {
  for (let left = dropsMax; left > 0 && shard.state.feed.hasPageBefore(before); left--)
    await changeFeedIn(shard, { kind: "dropPages", before });
  return !shard.state.feed.hasPageBefore(before);
}

export class FeedShards implements PlaceSource {
  readonly shardCount: number;
  readonly #paths: Pick<PathSearch, "linkOf">;
  readonly #callsOf: CallsOf<FeedShardCalls>;

  constructor(shards: Shards, paths: Pick<PathSearch, "linkOf">) {
    const changeWhere = async (isDue: (shard: Shard) => boolean, change: FeedChange): Promise<void> =>
      void (await Promise.all(shards.list.filter(isDue).map((shard) => changeFeedIn(shard, change))));
    this.shardCount = shards.count;
    this.#paths = paths;
    this.#callsOf = shards.offer<FeedShardCalls>({
      feedCounts: () => shards.list.map(({ id, state }) => [id - 1, state.feed.count]),
      feedTurn: (isOn) => changeWhere(({ id, state }) => id > 1 && state.feed.isOn !== isOn, { kind: isOn ? "on" : "off" }),
      feedSeal: () => changeWhere(({ state }) => state.feed.needsSeal, { kind: "seal" }),
      feedDrop: async (counts) => {
        const drops = shards.list.map((shard) => dropIn(shard, counts[shard.id - 1] ?? Number.MAX_SAFE_INTEGER));
        return (await Promise.all(drops)).every(Boolean);
      },
      feedPage: (shard, number) => shards.at(shard).state.feed.pageWith(number),
      feedDirectory: (ino, number) => findDirectory(shards.ofInode(ino).state, ino, number),
    });
  }

  async counts(): Promise<number[]> {
    const found = new Map((await this.#callsOf.everywhere((calls) => calls.feedCounts())).flat());
    return Array.from({ length: this.shardCount }, (_, shard) => found.get(shard) ?? 0);
  }

  /** All but the first shard. */
  async turn(isOn: boolean): Promise<void> {
    await this.#callsOf.everywhere((calls) => calls.feedTurn(isOn));
  }

  async seal(): Promise<void> {
    await this.#callsOf.everywhere((calls) => calls.feedSeal());
  }

  async drop(counts: readonly number[]): Promise<boolean> {
    return (await this.#callsOf.everywhere((calls) => calls.feedDrop(counts))).every(Boolean);
  }

  readonly page: PageSource = (shard, number) => this.#callsOf.ofShard(shard).feedPage(shard, number);

  directory(ino: InodeNumber, number: number): Promise<FoundDirectory> {
    return this.#callsOf.ofInode(ino).feedDirectory(ino, number);
  }

  findLink(ino: InodeNumber, parent: InodeNumber | 0): Promise<FoundLink | null> {
    return this.#paths.linkOf(ino, parent, { entries: searchEntries });
  }
}
