/** Numbers for the inodes that a server makes. A shard gives each count once, so none is old. */
import { CfsError, inodeNumber, Serial, shardKeyCount } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { CallsOf, Shards } from "@cfs/engine";
import { shardOf } from "@cfs/namespace";

interface Counts {
  begin: number;
  readonly end: number;
}

const stockCount = 4_096;

export class InodeStock {
  readonly #shards: Shards;
  readonly #callsOf: CallsOf<{ originCounts(shard: number): Promise<Counts> }>;
  readonly #stocks = new Map<number, { readonly turns: Serial; counts: Counts }>();

  constructor(shards: Shards) {
    this.#shards = shards;
    this.#callsOf = shards.offer({
      originCounts: async (shard: number): Promise<Counts> => {
        const { errno, granted } = await shards.at(shard).run({ type: "changeOrigin", change: { kind: "numbers", count: stockCount } });
        if (granted === undefined) throw CfsError.fromErrno(errno, `shard ${shard + 1} has given no inode numbers`);
        return { ...granted };
      },
    });
  }

  inSlot(slot: number, count: number): Promise<InodeNumber[]> {
    const shard = shardOf(slot as InodeNumber, this.#shards.count);
    const stock = this.#stocks.get(shard) ?? { turns: new Serial(), counts: { begin: 0, end: 0 } };
    this.#stocks.set(shard, stock);
    return stock.turns.run(async () => {
      const inos: InodeNumber[] = [];
      while (inos.length < count) {
        if (stock.counts.begin === stock.counts.end) stock.counts = await this.#callsOf.ofShard(shard).originCounts(shard);
        inos.push(inodeNumber(stock.counts.begin++, slot));
      }
      return inos;
    });
  }

  /** A directory gets a slot of its own, so that a lease on it covers little else. */
  async forDirectory(shard: number, hash: number): Promise<InodeNumber> {
    const { count } = this.#shards;
    // The first slots are those of the root and its files.
    const turn = 2 + (hash % (Math.floor(shardKeyCount / count) - 2));
    return (await this.inSlot(shard + count * turn, 1))[0] as InodeNumber;
  }
}
