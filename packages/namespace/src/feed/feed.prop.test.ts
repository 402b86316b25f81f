/** The feed against the tree: its events lead to it, and tell nobody more than the tree has. */
import { rootInode, shownInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { mayAccess, mayExecute, mayRead } from "../access/permission.ts";
import { applyCommand } from "../apply.ts";
import type { Caller, Command } from "../commands.ts";
import { rulesVersionMax } from "../rules-version.ts";
import type { KvState } from "../state/kv-state.ts";
import { listDirectory } from "../state/state-scans.ts";
import { bob, root } from "../testing/callers.ts";
import { ReplayedTree } from "../testing/replayed-tree.ts";
import { runShardedChaos } from "../testing/sharded-chaos.ts";
import type { ShardedWorld } from "../testing/sharded-world.ts";
import { BatchReader } from "./batch-reader.ts";
import { EventPlaces, findDirectory } from "./event-places.ts";
import type { FeedChange } from "./feed-records.ts";
import { watchEventOf } from "./watch-events.ts";
import type { WatchEvent } from "./watch-events.ts";

const run = (state: KvState, command: Command) => applyCommand(state, command, { clientId: null, payloadIndex: null });
const change = (world: ShardedWorld, what: FeedChange) =>
  world.shards.forEach(({ state }) => run(state, { type: "changeFeed", change: what }));
const countsOf = (world: ShardedWorld) => world.shards.map(({ state }) => state.feed.count);
const isQuiet = (world: ShardedWorld) => world.shards.every(({ state }) => state.transactions().prepared.length === 0);

function turnOn(world: ShardedWorld): void {
  for (const { state } of world.shards) run(state, { type: "raiseRules", version: rulesVersionMax });
  change(world, { kind: "on" });
}

async function eventsOf(world: ShardedWorld, batches: readonly number[][], caller: Caller): Promise<WatchEvent[]> {
  const places = new EventPlaces({
    shardCount: world.shards.length,
    directory: (ino, number) => findDirectory(world.shardOf(ino).state, ino, number),
    findLink: async () => null,
  });
  const page = async (shard: number, number: number) => world.shards[shard]?.state.feed.pageWith(number) ?? null;
  const found: WatchEvent[] = [];
  for (const [at, end] of batches.slice(1).entries()) {
    const reader = new BatchReader(page, batches[at] ?? [], end);
    for (let event; (event = await reader.next()) !== null;) {
      places.pass(event);
      const shown = await watchEventOf({ reader, places }, event, { caller, path: "" });
      if (shown !== null) found.push(shown);
    }
  }
  return found;
}

async function treeOf(world: ShardedWorld, ino: InodeNumber = rootInode, path = ""): Promise<[string, number][]> {
  const entries = await listDirectory(world.shardOf(ino).state, ino, 0, 1000);
  const below = await Promise.all(entries.map((one) => treeOf(world, one.ino, `${path}/${one.name}`)));
  return [[path, shownInode(ino)], ...below.flat()];
}

function writeSomething(world: ShardedWorld, draw: number): void {
  const made = world.committed.flatMap(({ command }) => (command.type === "makeNode" && command.kind === "file" ? [command] : []));
  const { ino, time } = made[draw % made.length] ?? {};
  if (ino === undefined || time === undefined) return;
  const range = { offsetBytes: 0, lengthBytes: 1, source: { kind: "inline", bytes: new Uint8Array(1) } } as const;
  run(world.shardOf(ino).state, { type: "write", ino, ...range, setTimes: false, killSetId: false, spill: false, caller: root, time });
}

test("the events of all shards lead to the tree, each with the path of its moment", async () => {
  const kinds = new Set<string>();
  for (let seed = 1; seed <= 40; seed++) {
    const batches: number[][] = [];
    let stepCount = 0;
    const step = (world: ShardedWorld) => {
      if (stepCount++ === 0) turnOn(world);
      if (stepCount % 2 === 0) writeSomething(world, stepCount);
      if (stepCount % (5 * seed) !== 1 || !isQuiet(world)) return;
      batches.push(countsOf(world));
      change(world, { kind: "seal" });
    };
    const judge = async (world: ShardedWorld) => {
      const events = await eventsOf(world, [...batches, countsOf(world)], root);
      for (const { kind } of events) kinds.add(kind);
      const tree = new ReplayedTree();
      expect(
        events.find((event) => !tree.follow(event)),
        `seed ${seed}`,
      ).toBeUndefined();
      expect(tree.inodes, `seed ${seed}`).toEqual(new Map(await treeOf(world)));
      change(world, { kind: "off" });
      change(world, { kind: "dropPages", before: Number.MAX_SAFE_INTEGER });
      await world.records();
      for (const { kv } of world.shards) expect(await kv.scan({ begin: "W\x01", end: "X", limit: 1 })).toEqual([]);
      return null;
    };
    expect(await runShardedChaos(seed, { commandCount: 300, troubles: 10, observer: { step, judge } })).toBeNull();
  }
  expect([...kinds].sort()).toEqual(["attributes", "created", "deleted", "exchanged", "linked", "renamed", "written"]);
});

function couldList(world: ShardedWorld, directory: InodeNumber): boolean {
  for (let at = directory; ;) {
    const { state } = world.shardOf(at);
    const inode = state.inode(at) ?? expect.unreachable();
    if (!mayAccess(state, inode, bob, mayExecute) || (at === directory && !mayAccess(state, inode, bob, mayRead))) return false;
    if (at === rootInode) return true;
    at = inode.parent as InodeNumber;
  }
}

test("a user is told of a new name only if it could list the directory then", async () => {
  const told = { yes: 0, no: 0 };
  for (let seed = 1; seed <= 30; seed++) {
    const batches: number[][] = [];
    const truth = new Map<number, boolean>();
    let seenCount = 0;
    const step = (world: ShardedWorld) => {
      if (batches.length === 0) turnOn(world);
      if (batches.length > 0 && (!isQuiet(world) || seenCount === world.committed.length)) return;
      // The order of two commands in one batch is open.
      const [{ command } = { command: null }, second] = world.committed.slice(seenCount);
      if (command?.type === "makeNode" && command.name !== null && second === undefined)
        truth.set(command.ino, couldList(world, command.parent));
      seenCount = world.committed.length;
      batches.push(countsOf(world));
    };
    const judge = async (world: ShardedWorld) => {
      const events = await eventsOf(world, batches, bob);
      const times = new Set(events.filter(({ kind }) => kind === "created").map(({ timeMs }) => timeMs));
      for (const { command } of world.committed) {
        const isTold = command.type === "makeNode" ? truth.get(command.ino) : undefined;
        if (isTold === undefined || command.type !== "makeNode") continue;
        expect(times.has(command.time.sec * 1000), `seed ${seed}`).toBe(isTold);
        told[isTold ? "yes" : "no"]++;
      }
      expect(events.filter(({ uid, path }) => uid !== 0xffff_ffff || path === "")).toEqual([]);
      return null;
    };
    await runShardedChaos(seed, { commandCount: 300, troubles: 0, observer: { step, judge } });
  }
  expect(Math.min(told.yes, told.no)).toBeGreaterThan(50);
});

test("a write is told again after each seal, also by a replica that has restarted", async () => {
  const judge = async (world: ShardedWorld) => {
    const countOfWrites = (restarts: boolean) => {
      const before = countsOf(world);
      for (let round = 0; round < 2; round++) {
        change(world, { kind: "seal" });
        for (let draw = 0; draw < 200; draw++) {
          if (restarts) world.restart(draw % world.shards.length);
          writeSomething(world, draw);
        }
      }
      return countsOf(world).reduce((sum, count, shard) => sum + count - (before[shard] ?? 0), 0);
    };
    turnOn(world);
    const named = new Set((await treeOf(world)).map(([, ino]) => ino));
    const files = world.committed.filter(
      ({ command }) => command.type === "makeNode" && command.kind === "file" && named.has(shownInode(command.ino)),
    );
    expect(files.length).toBeGreaterThan(1);
    expect([countOfWrites(false), countOfWrites(true)]).toEqual([2 * files.length, 2 * files.length]);
    return null;
  };
  await runShardedChaos(3, { commandCount: 400, troubles: 0, observer: { step: () => undefined, judge } });
});
