/** Random commands, walks and restarts on several shards leave right trees and exact sums. */
import { rootInode, shardKeyOf } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import type { Command } from "../commands.ts";
import { shardOf } from "../names/placement.ts";
import { rulesVersionMax } from "../rules-version.ts";
import type { Inode } from "../state/records.ts";
import { listDirectory } from "../state/state-scans.ts";
import { root } from "../testing/callers.ts";
import { DrawnCommands } from "../testing/drawn-commands.ts";
import type { Draw, DrawnCommand } from "../testing/drawn-commands.ts";
import { runs } from "../testing/runs.ts";
import { ShardedWorld } from "../testing/sharded-world.ts";
import { clientId } from "../testing/world.ts";
import { homeShardOf } from "../transaction/transact.ts";
import { linksOf, treesOfLinks } from "./link-trees.ts";
import type { TreeChange } from "./tree-records.ts";

const [time, shardCount] = [{ sec: 1000, nsec: 0 }, 3];

class Game {
  readonly world = new ShardedWorld(shardCount, [clientId], time, { isTiny: true });
  readonly drawn: DrawnCommands = new DrawnCommands(
    {
      time: () => time,
      newInode: (kind, parent) => {
        const slot = kind === "directory" ? this.drawn.used.length : shardKeyOf(parent);
        return this.world.newInode(clientId, slot % shardCount, slot);
      },
    },
    time,
  );
  /** Of a listing that was made some commands ago. */
  #steps: [InodeNumber, TreeChange][] = [];

  constructor() {
    for (const shard of this.world.shards.keys())
      this.#run((shardCount + shard) as InodeNumber, { type: "raiseRules", version: rulesVersionMax });
  }

  get inodes(): Inode[] {
    return this.drawn.used.flatMap((ino) => this.world.shardOf(ino).state.inode(ino) ?? []);
  }

  #run(ino: InodeNumber, command: Command): void {
    this.world.answer({ kind: "propose", shard: shardOf(ino, shardCount), entry: { clientId: null, seq: 0, seqCount: 0, command } });
  }

  async play(draw: Draw): Promise<void> {
    const [what, , a, b] = draw;
    const { ino } = this.inodes[a % this.inodes.length] as Inode;
    const range = { offsetBytes: a, lengthBytes: b + 1, keepSize: false, caller: root, time };
    if (what % 13 === 0) this.#run(ino, { type: "changeTrees", change: { kind: "plant", directory: ino } });
    if (what % 3 === 0) this.#run(ino, { type: "allocate", ino, action: b % 3 === 0 ? "punch" : "reserve", ...range });
    if (what % 7 === 0) await this.walk();
    if (what % 17 === 0) this.world.restart(a % shardCount);
    const command = this.drawn.draw(draw);
    if (command !== null) this.#send(command);
    this.#toggleLink(draw);
  }

  /** Few drawn commands give a file a second name, or take one away. */
  #toggleLink([, , , , c, d]: Draw): void {
    const { directories = [], files = [] } = Object.groupBy(this.inodes, ({ kind }) => (kind === "directory" ? "directories" : "files"));
    const [ino, parent, name] = [files[c % 2]?.ino, directories[(d % 8) % directories.length]?.ino, `link${c % 4}` as Name];
    if (ino === undefined || parent === undefined) return;
    const at = { parent, name, caller: root, time };
    const isFree = this.world.shardOf(parent).state.dirent(parent, name) === null;
    this.#send(isFree ? { type: "link", ino, ...at } : { type: "unlink", directory: false, ...at });
  }

  #send(command: DrawnCommand): void {
    const shard = homeShardOf(command, shardCount);
    this.world.begin({ shard, clientId, seq: this.world.nextSeq(clientId, shard), seqCount: 1, command }).finish();
    this.drawn.follow(command);
  }

  /** False when no walk is left. */
  async walk(): Promise<boolean> {
    for (const [ino, change] of this.#steps.splice(0)) this.#run(ino, { type: "changeTrees", change });
    for (const { state } of this.world.shards) {
      for (const directory of await state.trees.listWalks(1)) {
        const { round, cookie } = state.trees.walk(directory) ?? expect.unreachable();
        const tree = state.inode(directory)?.tree ?? 0;
        const entries = await listDirectory(state, directory, cookie, 2);
        for (const { ino } of entries) this.#steps.push([ino, { kind: "adopt", directory, tree, inos: [ino] }]);
        this.#steps.push([directory, { kind: "advance", directory, round, cookie: entries.at(-1)?.cookie ?? 0 }]);
        return true;
      }
    }
    return false;
  }
}

const number = fc.nat(0xffff);
const draws = fc.array(fc.tuple(number, number, number, number, number, number), { minLength: 60, maxLength: 200, size: "max" });

test("after the walks each inode knows the trees of its directories, and the sums equal a recount", async () => {
  let countedBytes = 0;
  const property = fc.asyncProperty(draws, async (moves) => {
    const game = new Game();
    for (const move of moves) await game.play(move);
    while (await game.walk());
    const { inodes, world } = game;
    const named = new Map<InodeNumber, Set<number>>();
    for (const { ino: directory, tree = 0 } of inodes)
      for (const { ino } of await listDirectory(world.shardOf(directory).state, directory, 0, 1_000))
        named.set(ino, (named.get(ino) ?? new Set<number>()).add(tree));
    for (const inode of inodes.filter(({ ino, tree, nlink }) => nlink > 0 && tree !== ino && ino !== rootInode)) {
      expect(named.get(inode.ino)).toContain(inode.tree ?? 0);
      expect(new Set(treesOfLinks(linksOf(inode, inode.nlink), inode.nlink))).toEqual(named.get(inode.ino));
    }
    for (const shard of world.shards.keys()) world.restart(shard);
    for (const tree of game.drawn.used) {
      const own = inodes.filter((inode) => inode.tree === tree);
      for (const inode of own) countedBytes += inode.allocatedBytes;
      const usages = world.shards.map(({ state }) => state.quotas.usage({ kind: "directory", id: tree }));
      expect(usages.reduce((sum, usage) => sum + usage.inodes, 0)).toBe(own.length);
      expect(usages.reduce((sum, { bytes }) => sum + bytes, 0)).toBe(own.reduce((sum, inode) => sum + inode.allocatedBytes, 0));
    }
  });
  await fc.assert(property, { numRuns: runs(30), endOnFailure: true });
  expect(countedBytes).toBeGreaterThan(0);
});
