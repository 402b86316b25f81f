/** The wakeful group without work: few messages, and the same leases and elections. */
import { expect, test } from "vitest";
import { ShardBed, text, watched } from "./shard-bed.ts";

async function resting(seed: number): Promise<{ readonly bed: ShardBed; readonly leader: number }> {
  const bed = await ShardBed.start({ seed, nodes: 5, driver: { wakefulGroup: 1, raft: { readMode: "lease" } } });
  await bed.createGroup(1);
  await bed.ticks(15);
  const leader = await bed.elect(1);
  await bed.ticks(30 + seed);
  expect(bed.nodes.every(({ up }) => up.isResting)).toBe(true);
  return { bed, leader };
}

test("a resting group sends a third of the batches, keeps its lease, and wakes for a command", async () => {
  const { bed, leader } = await resting(1);
  const { batchCount } = bed;
  await bed.ticks(90);
  // To four followers and back, at every third tick.
  expect(bed.batchCount - batchCount).toBe(8 * 30);
  for (let count = 1; count <= 3; count++) {
    await bed.ticks(count);
    expect(bed.node(leader).up.holdsLease(1)).toBe(true);
  }
  const answer = watched(bed.node(leader).up.propose(1, text("a=1")));
  await bed.settle();
  expect(answer.value).not.toBeNull();
  expect(bed.nodes.some(({ up }) => up.isResting)).toBe(false);
  await bed.closeAll();
});

test("questions for the lease cost a resting group no heartbeats, and do not prolong the lease", async () => {
  const { bed, leader } = await resting(1);
  const [{ batchCount }, { up }] = [bed, bed.node(leader)];
  for (let count = 0; count < 90; count++) {
    await bed.ticks(1);
    expect(up.holdsLease(1)).toBe(true);
    await bed.settle();
  }
  expect(bed.batchCount - batchCount).toBe(8 * 30);
  bed.isCut = (from, to) => from === leader || to === leader;
  for (let count = 0; count < 9 && up.holdsLease(1); count++) await bed.ticks(1);
  expect(up.holdsLease(1)).toBe(false);
  await bed.closeAll();
});

test.each([1, 2, 3])("resting followers keep their promise for ten ticks, and not longer (seed %i)", async (seed) => {
  const { bed, leader } = await resting(seed);
  const { batchCount } = bed;
  while (bed.batchCount === batchCount) await bed.ticks(1);
  bed.isCut = (from, to) => from === leader || to === leader;
  const heir = bed.node(leader === 1 ? 2 : 1).up;
  const { term } = heir.status(1);
  let tickCount = 0;
  while (heir.status(1).term === term && tickCount < 30) {
    await bed.ticks(1);
    // With the first seed, nothing ends the rest before the timers do.
    if (++tickCount >= 10 || seed > 1) heir.campaign(1);
    await bed.settle();
  }
  expect(tickCount).toBe(10);
  expect(bed.node(leader).up.holdsLease(1)).toBe(false);
  await bed.closeAll();
});

test("a group beside the wakeful one sleeps five ticks after its work", async () => {
  const bed = await ShardBed.start({ driver: { wakefulGroup: 1, raft: { readMode: "lease" } } });
  await bed.createGroup(2);
  const leader = await bed.elect(2);
  await bed.ticks(30);
  const answer = watched(bed.node(leader).up.propose(2, text("a=1")));
  await bed.ticks(3);
  expect(answer.value).not.toBeNull();
  expect(bed.nodes.map(({ up }) => up.awakeCount)).toEqual([1, 1, 1]);
  await bed.ticks(4);
  expect(bed.nodes.map(({ up }) => up.awakeCount)).toEqual([0, 0, 0]);
  await bed.closeAll();
});
