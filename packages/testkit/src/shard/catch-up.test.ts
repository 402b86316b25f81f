/** A member that was away is sent what it has missed, and a whole copy only when that is gone. */
import { openPlain } from "@cfs/storage";
import { afterEach, expect, test } from "vitest";
import { ShardBed, text, watched } from "./shard-bed.ts";
import type { BedOptions } from "./shard-bed.ts";
import { MachineDisk, TestMachine } from "./test-machine.ts";

const commandBytes = 500;
const perTick = 20;
const tickBytes = perTick * commandBytes;
const folder = "/drive/journal";
let bed: ShardBed;
let groups: number[];
let count = 0;

afterEach(() => bed.closeAll());

async function start(
  driver: BedOptions["driver"] = {},
  { groupCount = 1, backlogBytesMax = 4 << 20, bedOptions = {} } = {},
): Promise<void> {
  bed = await ShardBed.start({ driver: { compactEntries: 10, ...driver }, log: { backlogBytesMax }, ...bedOptions });
  groups = Array.from({ length: groupCount }, (_, at) => at + 1);
  for (const group of groups) {
    await bed.createGroup(group);
    bed.node(1).up.campaign(group);
  }
  await bed.ticks(2);
}

async function write(tickCount: number): Promise<void> {
  for (let tick = 0; tick < tickCount; tick++) {
    for (const group of groups) {
      const { up } = bed.node(await bed.elect(group));
      for (let left = perTick; left > 0; left--) watched(up.propose(group, text(`${count++}=`.padEnd(commandBytes, "x"))));
    }
    await bed.ticks(1);
  }
}

async function miss(tickCount: number): Promise<void> {
  bed.crash(3);
  await write(tickCount);
  await bed.ticks(25);
}

const filesOf = async (node: number): Promise<string[]> =>
  (await bed.node(node).io.list(folder)).filter((name) => /^(backlog|filling)/.test(name));
const sent = (kind: "backlogBytes" | "copyBytes"): number => bed.nodes.reduce((sum, { driver }) => sum + (driver?.sent[kind] ?? 0), 0);

/** Node 3 must catch up while the writes go on. */
async function comeBack(): Promise<void> {
  const hashes = (node: number): string => groups.map((group) => bed.node(node).machines.get(group)?.hash).join();
  await bed.boot(3);
  for (let tick = 0; tick < 100 && hashes(3) !== hashes(2); tick++) await write(1);
  expect(hashes(3)).toBe(hashes(2));
  await bed.ticks(2);
  expect([await filesOf(1), await filesOf(2)]).toEqual([[], []]);
}

async function restart(node: number): Promise<void> {
  await bed.node(node).up.close();
  await bed.node(node).log?.close();
  await bed.boot(node);
}

test.each([10, 100])("who misses 10 parts of a state of %d is sent at most 20", async (tickCount) => {
  await start();
  await write(tickCount);
  expect(bed.nodes.flatMap(({ log }) => log?.backlogs.files.driveIds)).toEqual([]);
  await miss(10);
  const { up } = bed.node(1);
  expect(up.lackingBytes(1, up.status(1).progress[1]) / (10 * tickBytes)).toBeCloseTo(1, 0);
  await comeBack();
  expect(sent("copyBytes")).toBe(0);
  expect(sent("backlogBytes") / (10 * tickBytes)).toBeCloseTo(1, 0);
});

test("the backlog outlasts restarts, and another leader has it too", async () => {
  await start();
  await miss(10);
  for (const node of [1, 2]) await restart(node);
  await write(10);
  const leader = await bed.elect(1);
  bed.node(leader).up.transferLeadership(1, 3 - leader);
  await bed.ticks(2);
  await write(10);
  await comeBack();
  expect([bed.leaderOf(1), sent("copyBytes")]).toEqual([3 - leader, 0]);
});

test("a former leader replaces its uncommitted entries from the backlog", async () => {
  await start();
  bed.node(1).up.transferLeadership(1, 3);
  await bed.ticks(2);
  bed.isCut = (from) => from === 3;
  await write(1);
  bed.isCut = () => false;
  await miss(10);
  await comeBack();
  expect(sent("copyBytes")).toBe(0);
});

test("a spare voter keeps the entries that it skips", async () => {
  let skipCount = 0;
  const deferred = { defer: () => false, take: () => undefined, coveredIndex: (index: number) => index, onFailed: () => undefined };
  const openMachine: BedOptions["openMachine"] = async (node) => {
    const machine = new TestMachine(
      new MachineDisk(),
      0,
      () => true,
      async () => undefined,
    );
    bed.node(node).machines.set(1, machine);
    return node === 5 ? Object.assign(machine, { deferred, beginSkip: () => void skipCount++ }) : machine;
  };
  await start({ skipBytes: 1024, quiesceTicks: 0 }, { bedOptions: { nodes: 5, openMachine } });
  bed.node(1).up.setPeerUp(3, false);
  await bed.ticks(25);
  await miss(10);
  bed.node(1).up.transferLeadership(1, 5);
  await bed.ticks(2);
  await comeBack();
  expect([skipCount > 5, bed.leaderOf(1), sent("copyBytes")]).toEqual([true, 5, 0]);
});

test("many groups take turns, also when messages are lost", async () => {
  await start({}, { groupCount: 5 });
  await miss(10);
  bed.isCut = (_, to) => to === 3 && bed.random.next() < 0.2 && sent("backlogBytes") < 40 * tickBytes;
  await comeBack();
  expect(sent("copyBytes")).toBe(0);
});

test("a backlog ends at its bound, but not during a slow copy", async () => {
  await start({ backlogBytesMin: tickBytes, snapshotBytesPerSecond: 8 * tickBytes, raft: { snapshotChunkBytes: 4096 } });
  await miss(50);
  expect([await filesOf(1), await filesOf(2)]).toEqual([[], []]);
  await comeBack();
  expect(sent("copyBytes") / (50 * tickBytes)).toBeCloseTo(1, 0);
  expect(sent("backlogBytes")).toBeGreaterThan(30 * tickBytes);
});

test("all backlogs of a node have one bound", async () => {
  await start({}, { backlogBytesMax: 5 * tickBytes });
  await miss(10);
  expect(await filesOf(1)).toEqual([]);
  await comeBack();
});

test("a backlog counts as free space, and goes when the drive needs that", async () => {
  await start();
  await miss(10);
  const [{ log }, driveId] = [bed.node(1), "d".repeat(32)];
  const spareBytes = log?.spareBytes(driveId);
  expect(spareBytes).toBeGreaterThan(8 * tickBytes);
  expect([await log?.giveBackSpares(driveId), await filesOf(1)]).toEqual([spareBytes, []]);
  await comeBack();
});

test("under older rules a start finds no backlog", async () => {
  await start();
  for (const { log } of bed.nodes) if (log !== null) log.backlogs.files.mayLast = () => false;
  await miss(10);
  expect(await filesOf(1)).not.toEqual([]);
  await restart(1);
  expect(await filesOf(1)).toEqual([]);
});

test.each(["changed", "cut", "deleted", "exchanged"])("a file that is %s costs a whole copy", async (how) => {
  await start();
  await miss(12);
  const { io } = bed.node(1);
  const [path, other] = (await filesOf(1)).map((name) => `${folder}/${name}`);
  const file = await io.open(path, openPlain);
  if (how === "changed") await io.write(file, [text("y")], 300);
  if (how === "cut") await io.truncate(file, 4096);
  await io.close(file);
  if (how === "deleted") await io.unlink(path);
  if (how === "exchanged") await io.rename(other, path);
  await comeBack();
  expect(sent("copyBytes")).toBeGreaterThan(0);
});
