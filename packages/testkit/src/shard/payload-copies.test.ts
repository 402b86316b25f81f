/** Payloads survive the failures that their group survives. */
import { expect, test } from "vitest";
import { ShardBed, text, watched } from "./shard-bed.ts";
import type { BedOptions } from "./shard-bed.ts";

const payload = Buffer.alloc(500, 9);

async function ledByFirst(options: BedOptions, groups: readonly number[] = [1]): Promise<ShardBed> {
  const bed = await ShardBed.start(options);
  for (const group of groups) {
    await bed.createGroup(group);
    bed.node(1).up.campaign(group);
  }
  await bed.settle();
  return bed;
}

function holdersOf(bed: ShardBed, index: number): number[] {
  return bed.nodes.filter(({ log }) => log?.groups.get(1)?.hasPayload(index) === true).map(({ number }) => number);
}

test("three of five voters have a payload, and the group goes on without two of them", async () => {
  const bed = await ledByFirst({ nodes: 5 });
  // The entry passes the gate and reaches node 4 without its payload. Node 5 does not get it.
  const { lastIndex } = bed.node(1).up.status(1);
  bed.isCut = (from, to) => from === 1 && (to === 5 || bed.node(to).up.status(1).lastIndex > lastIndex);
  const first = watched(bed.node(1).up.propose(1, text("a=1"), payload));
  await bed.settle();
  expect(holdersOf(bed, first.value?.index ?? 0)).toEqual([1, 2, 3]);
  bed.isCut = () => false;
  bed.crash(1);
  bed.crash(2);
  bed.node(4).up.steer(1, (raft) => raft.nominate(4));
  await bed.settle();
  const second = watched(bed.node(4).up.propose(1, text("a=2"), payload));
  await bed.ticks(20);
  expect(second.value?.result).toBe("1");
  await bed.closeAll();
});

test("a command wakes three of five voters, and all of them after one was late", async () => {
  const bed = await ledByFirst({ nodes: 5, driver: { appendWaitMs: 120, quiesceTicks: 0 } });
  const holders = (index = Infinity): number[] => bed.nodes.filter(({ up }) => up.status(1).lastIndex >= index).map(({ number }) => number);
  const propose = async () => {
    const answer = watched(bed.node(1).up.propose(1, text("a=1")));
    await bed.settle();
    return answer;
  };
  await bed.ticks(25);
  const first = await propose();
  expect(holders(first.value?.index)).toEqual([1, 2, 3]);
  await bed.ticks(2);
  expect(holders(first.value?.index)).toEqual([1, 2, 3, 4, 5]);
  bed.isCut = (_, to) => to === 2;
  const delayed = await propose();
  await bed.ticks(2);
  expect(holders(delayed.value?.index)).toEqual([1, 3, 4, 5]);
  expect(holders((await propose()).value?.index)).toEqual([1, 3, 4, 5]);
  await bed.closeAll();
});

test("one group finds a slow node, and the other groups avoid it", async () => {
  const bed = await ledByFirst({}, [1, 2]);
  bed.stall(2);
  const first = watched(bed.node(1).up.propose(1, text("a=1"), payload));
  await bed.ticks(7);
  const second = watched(bed.node(1).up.propose(2, text("a=1"), payload));
  await bed.settle();
  expect([first.value?.result, second.value?.result]).toEqual(["", ""]);
  bed.release(2);
  await bed.closeAll();
});

test("a snapshot keeps the payloads of a node, and a payload that was never committed is not read", async () => {
  let snapshots = 0;
  const bed = await ledByFirst({ driver: { compactEntries: 10 }, listener: { onSnapshotInstalled: () => snapshots++ } });
  const { term, lastIndex } = bed.node(1).up.status(1);
  watched(bed.node(1).up.propose(1, text("a=1"), payload));
  await bed.settle();
  bed.isCut = (from) => from === 1;
  watched(bed.node(1).up.propose(1, text("a=lost"), payload));
  await bed.settle();
  bed.crash(1);
  bed.isCut = () => false;
  const leader = bed.node(await bed.elect(1)).up;
  for (let count = 0; count < 80; count++) {
    watched(leader.propose(1, text(`b=${count}`)));
    await bed.ticks(1);
  }
  for (let start = 0; start < 2; start++) {
    await bed.boot(1);
    await bed.ticks(10);
    expect(snapshots).toBe(1);
    const { up } = bed.node(1);
    expect(await up.readPayload(1, lastIndex + 1, term)).toEqual(payload);
    await expect(up.readPayload(1, lastIndex + 2, leader.status(1).term)).rejects.toMatchObject({ code: "NOT_FOUND" });
    const lending = up.readPayloads(1, [lastIndex + 2], [leader.status(1).term], () => undefined);
    await expect(lending).rejects.toMatchObject({ code: "NOT_FOUND" });
    bed.crash(1);
  }
  await bed.closeAll();
});
