/** Random commands over several shards give the same tree as the same commands on one. */
/* oxlint-disable vitest/no-standalone-expect, vitest/expect-expect -- what is expected stands in the methods that every test calls */
import { rootInode, shardKeyOf } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { checkState } from "../check/check.ts";
import { shardOfNewDirectory } from "../names/placement.ts";
import type { FileKind } from "../state/records.ts";
import { DrawnCommands } from "../testing/drawn-commands.ts";
import type { Draw, DrawnCommand } from "../testing/drawn-commands.ts";
import { OneState } from "../testing/one-state.ts";
import { runs } from "../testing/runs.ts";
import { ShardedWorld } from "../testing/sharded-world.ts";
import { clientId } from "../testing/world.ts";
import { homeShardOf } from "./transact.ts";

const begin = { sec: 1000, nsec: 0 };

class Game {
  readonly world: ShardedWorld;
  readonly one = new OneState([clientId], begin);
  readonly drawn: DrawnCommands;
  #now = begin.sec;

  constructor(shardCount: number, isTiny: boolean) {
    this.world = new ShardedWorld(shardCount, [clientId], begin, { isTiny });
    this.drawn = new DrawnCommands(
      { time: () => ({ sec: ++this.#now, nsec: 0 }), newInode: (kind, parent, name) => this.#newInode(kind, parent, name) },
      begin,
    );
    this.#run(this.drawn.openRoot());
  }

  #newInode(kind: FileKind, parent: InodeNumber, name: Name | null): InodeNumber {
    const { shards } = this.world;
    const slot = shardKeyOf(parent);
    if (kind !== "directory" || name === null) return this.world.newInode(clientId, slot % shards.length, slot);
    const shard = shardOfNewDirectory({ ino: parent, parent: rootInode }, name, { shardCount: shards.length, isScattered: true });
    return this.world.newInode(clientId, shard, shard + shards.length * (this.#now % 50));
  }

  play(draw: Draw): void {
    const command = this.drawn.draw(draw);
    if (command !== null) this.#run(command);
  }

  #run(command: DrawnCommand): void {
    const shard = homeShardOf(command, this.world.shards.length);
    const work = this.world.begin({ shard, clientId, seq: this.world.nextSeq(clientId, shard), seqCount: 1, command });
    const expected = this.drawn.follow(command);
    expect(work.finish(), JSON.stringify(command)).toMatchObject({ errno: expected });
    expect(this.one.run(command, clientId)).toBe(expected);
  }

  async compare(): Promise<void> {
    const { one, world } = this;
    expect(await world.records()).toEqual(await one.records());
    expect(world.usedInodes()).toBe(one.state.usage().inodes);
    expect(await checkState(world.shards.map(({ kv }) => kv))).toEqual([]);
  }
}

const number = fc.nat(0xffff);
const draws = fc.array(fc.tuple(number, number, number, number, number, number), { minLength: 1, maxLength: 120, size: "max" });

describe("several shards", () => {
  for (const isTiny of [false, true]) {
    test(`end every command as one state does, with the same tree${isTiny ? ", with caches of two records" : ""}`, async () => {
      await fc.assert(
        fc.asyncProperty(draws, fc.integer({ min: 2, max: 5 }), async (moves, shardCount) => {
          const game = new Game(shardCount, isTiny);
          for (const [index, move] of moves.entries()) {
            game.play(move);
            if (index % 32 === 31) {
              await game.compare();
              game.world.restart(index % shardCount);
            }
          }
          await game.compare();
        }),
        { numRuns: runs(40) },
      );
    });
  }
});
