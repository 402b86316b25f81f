/**
 * The power of a leader, a follower or all nodes fails between each two steps of a bundle and its
 * batch. Each replica must end with the bytes that a replay of the log gives.
 */
import { rootInode, shardKeyCount, silentLogger } from "@cfs/core";
import type { ClientId, Clock, InodeNumber, Name } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { MemoryKv, rulesVersionMax } from "@cfs/namespace";
import type { Command, Outcome } from "@cfs/namespace";
import { NamespaceMachine, ProposalWindow, Shard } from "@cfs/replication";
import type { AppliedCommand, Committed, MultiRaft, StateMachine } from "@cfs/replication";
import { expect, test } from "vitest";
import { ShardBed, watched } from "./shard-bed.ts";

const clientId = "1".repeat(32) as ClientId;
const change = { time: { sec: 1, nsec: 0 }, caller: { uid: 0, gid: 0, groups: null } };
const all = { begin: "", end: "\xff", limit: 1000 };
const bytesOf = (file: number): Buffer => Buffer.alloc(5_000, file + 1);

/** A crash leaves what it had at its last flush. */
class VolatileKv extends MemoryKv {
  durable = this.scan(all);

  override async flush(): Promise<void> {
    this.durable = this.scan(all);
  }
}

async function recordsOf(machine: NamespaceMachine): Promise<string[]> {
  await using snapshot = await machine.cut().snapshot;
  return (await snapshot.scan(all)).map(({ key, value }) => `${key} ${Buffer.from(value).toString("hex")}`);
}

class Nodes {
  readonly stores = new Map<number, VolatileKv>();
  readonly machines = new Map<number, NamespaceMachine>();
  /** By index, from whichever node has run them. */
  readonly log: AppliedCommand[] = [];
  readonly runners = new Set<number>();

  async open(node: number, clock: Clock, snapshotIndex: number): Promise<StateMachine<string>> {
    const kv = new VolatileKv();
    kv.write((await this.stores.get(node)?.durable) ?? []);
    await kv.flush();
    const machine = await NamespaceMachine.open({ kv, clock, logger: silentLogger, caches: {} }, 1, snapshotIndex);
    const apply = machine.apply.bind(machine);
    machine.apply = (commands, index) => {
      for (const command of commands) this.log[command.index] = command;
      if (commands.length > 0) this.runners.add(node);
      return apply(commands, index);
    };
    this.stores.set(node, kv);
    this.machines.set(node, machine);
    return machine as unknown as StateMachine<string>;
  }

  shardOn(bed: ShardBed, node: number): Shard {
    const driver = bed.node(node).up as unknown as MultiRaft<Outcome>;
    return new Shard(1, {
      driver,
      machine: this.machines.get(node) as NamespaceMachine,
      clock: new ManualClock(),
      window: new ProposalWindow(),
    });
  }
}

function inodeOf({ state }: Shard, file: number): InodeNumber {
  return (((state.session(clientId)?.grants[0]?.begin ?? 0) + file) * shardKeyCount) as InodeNumber;
}

/** One bundle. A repetition has the same sequence numbers, as that of a mount has. */
function createFiles(shard: Shard, files: readonly number[]): Promise<Committed[]> {
  const proposals = files.flatMap((file) => {
    const common = { ...change, ino: inodeOf(shard, file) };
    const kind = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const;
    const flags = { setTimes: true, killSetId: false, spill: false };
    const make: Command = { type: "makeNode", ...common, ...kind, parent: rootInode, name: `f${file}` as Name };
    const write: Command = { type: "write", ...common, ...flags, offsetBytes: 0, lengthBytes: 5_000, source: { kind: "payload" } };
    return [
      { seq: 2 * file + 1, command: make, payload: null },
      { seq: 2 * file + 2, command: write, payload: bytesOf(file) },
    ];
  });
  return Promise.all(proposals.map((one) => shard.propose({ ...one, clientId, seqCount: 1 })));
}

/** Node 1 leads, and the others expect its batches. */
async function start(nodes: Nodes, count = 3): Promise<{ readonly bed: ShardBed; readonly shard: Shard }> {
  const driver = count === 3 ? {} : { appendWaitMs: 120, skipBytes: 32 };
  const bed = await ShardBed.start({ nodes: count, driver: { ...driver, quiesceTicks: 0 }, openMachine: (...what) => nodes.open(...what) });
  await bed.createGroup(1);
  bed.node(1).up.campaign(1);
  await bed.settle();
  const shard = nodes.shardOn(bed, 1);
  const commands: Command[] = [
    { type: "format", clusterId: "c0".repeat(16), shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time: change.time },
    { type: "raiseRules", version: rulesVersionMax },
    { type: "openSession", clientId },
    { type: "grantInodes", clientId, count: 8 },
  ];
  await Promise.all([...commands.map((command) => shard.commit(command, command.type)), bed.ticks(25)]);
  nodes.runners.clear();
  return { bed, shard };
}

async function checkReplicas(bed: ShardBed, nodes: Nodes, leader: Shard): Promise<void> {
  const replay = await NamespaceMachine.open({ kv: new MemoryKv(), clock: new ManualClock(), logger: silentLogger, caches: {} }, 1, 0);
  replay.apply(Object.values(nodes.log), leader.appliedIndex);
  for (const machine of nodes.machines.values()) expect(await recordsOf(machine)).toEqual(await recordsOf(replay));
  leader.fetchPayload = (index, term) => Promise.any(bed.nodes.map(({ up }) => up.readPayload(1, index, term)));
  for (const file of [0, 1, 2, 3]) {
    const source = leader.state.region(inodeOf(leader, file), 0)?.extents[0]?.source;
    if (source?.kind !== "log") expect.unreachable(`file ${file} has no data`);
    const payload = await leader.readPayload(source.entryIndex);
    expect(bytesOf(file).equals(payload.subarray(source.payloadOffsetBytes, source.payloadOffsetBytes + 5_000))).toBe(true);
  }
}

/** Returns false if that was the last step. */
async function crashAfter(stepCount: number, victims: readonly number[]): Promise<boolean> {
  const nodes = new Nodes();
  const { bed, shard } = await start(nodes);
  const first = watched(createFiles(shard, [0, 1]));
  const deliveries = (count: number): (() => unknown)[] => Array.from({ length: count }, () => () => bed.settle(1));
  const steps = [
    ...deliveries(5),
    () => shard.machine.store(),
    () => bed.node(2).up.compact(1),
    () => watched(createFiles(shard, [2, 3])),
    ...deliveries(5),
    () => bed.ticks(2),
    ...[2, 1].flatMap((node) => [() => nodes.stores.get(node)?.flush(), () => bed.node(node).up.compact(1), ...deliveries(1)]),
    () => bed.ticks(2),
  ];
  for (const step of steps.slice(0, stepCount)) await step();
  const wasAnswered = first.value !== null;
  expect([...nodes.runners].filter((node) => node !== 1)).toEqual([]);
  if (stepCount === steps.length) expect(await nodes.machines.get(3)?.checkpoint()).toBe(shard.appliedIndex);
  await crashAndCheck(bed, nodes, victims, wasAnswered);
  return stepCount < steps.length;
}

async function crashAndCheck(bed: ShardBed, nodes: Nodes, victims: readonly number[], wasAnswered: boolean): Promise<void> {
  for (const node of victims) bed.crash(node);
  for (const node of victims) bed.release(node);
  if (victims.length === 1) await bed.elect(1);
  for (const node of victims) await bed.boot(node);
  const leader = nodes.shardOn(bed, await bed.elect(1));
  await bed.ticks(10);
  const again = watched(createFiles(leader, wasAnswered ? [2, 3] : [0, 1, 2, 3]));
  await bed.ticks(25);
  expect(again.value?.filter(({ outcome }) => outcome.errno !== 0)).toEqual([]);
  await checkReplicas(bed, nodes, leader);
  await bed.closeAll();
}

test.each([
  ["the leader", [1]],
  ["a follower", [2]],
  ["the leader and a follower", [1, 2]],
  ["all nodes", [1, 2, 3]],
])("a crash of %s at any step loses nothing, and leaves equal replicas", async (_, victims) => {
  let stepCount = 0;
  while (await crashAfter(stepCount, victims)) stepCount++;
  expect(stepCount).toBeGreaterThan(20);
});

/** Node 1 of five has committed a bundle, which is yet to leave for the spare voters 4 and 5. */
async function beforeSkip() {
  const nodes = new Nodes();
  const { bed, shard } = await start(nodes, 5);
  await Promise.all([createFiles(shard, [0, 1]), bed.settle()]);
  const logOf = (node: number) => bed.node(node).log?.groups.get(1) ?? expect.unreachable();
  return { nodes, bed, shard, logOf, index: shard.appliedIndex, store: nodes.stores.get(4) ?? expect.unreachable() };
}

test.each([[[1]], [[4]], [[1, 2, 3, 4, 5]]])("spare voters skip a committed bundle, and have it after a crash of %j", async (victims) => {
  const { nodes, bed, logOf, index } = await beforeSkip();
  await bed.ticks(2);
  expect([1, 2, 3, 4, 5].filter((node) => logOf(node).at(index) === null)).toEqual([4, 5]);
  expect(logOf(4).lastIndex).toBe(index);
  await crashAndCheck(bed, nodes, victims, true);
});

test("a start completes a skip of which the log knows nothing, with the newest configuration", async () => {
  const { nodes, bed, shard, logOf } = await beforeSkip();
  await Promise.all([
    bed.node(1).up.changeConfiguration(1, { type: "change", steps: [{ type: "addLearner", node: 6 }], transition: "auto" }),
    bed.ticks(15),
  ]);
  await Promise.all([createFiles(shard, [2]), bed.settle()]);
  bed.stall(4);
  await bed.ticks(2);
  expect(logOf(4).lastIndex).toBe(shard.appliedIndex - 1);
  bed.crash(4);
  bed.release(4);
  await bed.boot(4);
  expect(logOf(4).snapshot).toMatchObject({ index: shard.appliedIndex, configuration: { learners: [6] } });
  await crashAndCheck(bed, nodes, [1], true);
});

test.each([1, 5])("a store that hangs for %i ticks of a skip loses nothing, and the log then takes the entries", async (ticks) => {
  const { nodes, bed, logOf, index, store } = await beforeSkip();
  store.flush = () => Promise.withResolvers<void>().promise;
  await bed.ticks(ticks);
  expect(nodes.machines.get(4)?.appliedIndex).toBe(index);
  expect(logOf(4).at(index) !== null).toBe(ticks === 5);
  await crashAndCheck(bed, nodes, [4], true);
});

test("a state that is ahead of its log outside a skip does not open", async () => {
  const { nodes, bed, index, store } = await beforeSkip();
  await bed.ticks(2);
  nodes.machines.get(4)?.apply([], index + 1);
  nodes.machines.get(4)?.store();
  await store.flush();
  bed.crash(4);
  await expect(bed.boot(4)).rejects.toThrow("one of them was lost");
});

test("a large command reaches the spare voters when the others do not answer", async () => {
  const { bed, shard } = await beforeSkip();
  await bed.ticks(2);
  bed.isCut = (_, to) => to === 2 || to === 3;
  const granted = watched(shard.commit({ type: "grantInodes", clientId, count: 8 }, "grant"));
  await bed.settle();
  await bed.ticks(2);
  expect(granted.value).not.toBeNull();
});
