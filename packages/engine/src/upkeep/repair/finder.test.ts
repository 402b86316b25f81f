/** What healing reads at two sizes, and what it says when keys and sums are damaged. */
import { derivedKeysOf, listSums } from "@cfs/namespace";
import { seededRandom } from "@cfs/storage";
import { expect, test, vi } from "vitest";
import { HealingBed } from "../../testing/healing-bed.ts";
import { readRecords } from "./segment-lists.ts";

const hosts = (count: number, each = 1) => Array.from({ length: count * each }, (_, at) => ({ node: 1 + (at % count), driveClass: "ssd" }));
const addOn = (bed: HealingBed, drives: number[], m = 2) =>
  bed.add({ k: drives.length - m, m, places: drives.map((one) => bed.placeOn(one)) });

async function filled(drives: object[], count: number, rulesVersion?: number): Promise<HealingBed> {
  const bed = new HealingBed({ drives, rulesVersion });
  for (let at = 0; at < count; at++) bed.add();
  await bed.tick();
  bed.start();
  return bed;
}

test("a start, an absent server and a rebuild cost the same for each segment that they concern", async () => {
  const costs = [];
  for (const count of [600, 1_800]) {
    const bed = await filled(hosts(3, 3), count);
    expect(await bed.tick()).toMatchObject({ segmentCount: count, tolerance: { drives: 2, nodes: 1 }, moveBytes: 0 });
    const start = bed.readCount;
    for (const drive of [0, 3, 6]) bed.setDrive(drive, {}, "away");
    bed.start();
    expect(await bed.tick()).toMatchObject({ tolerance: { drives: 0, nodes: 0 }, doubtfulBytes: 0, moveBytes: 0 });
    const away = bed.readCount;
    for (const drive of [0, 3, 6]) bed.setDrive(drive, {}, drive === 0 ? "lost" : "here");
    bed.start();
    const order: number[] = [];
    let first = 0;
    bed.rebuild = async ({ places }, fragment, to) => {
      first ||= bed.readCount;
      order.push(places[fragment].container * 2 ** 26 + places[fragment].offsetBytes);
      return bed.placeOn(to);
    };
    const { moveBytes, degradedBytes } = await bed.tick();
    costs.push([start, away, first, bed.readCount / order.length]);
    expect([moveBytes, degradedBytes]).toEqual([4096 * order.length, 4 * 4096 * order.length]);
    expect(order).toEqual(order.toSorted((one, other) => one - other));
    expect(await bed.tick()).toMatchObject({ tolerance: { drives: 2, nodes: 1 }, moveBytes: 0 });
    expect(bed.work.healer.isEmpty(0)).toBe(true);
  }
  for (const [at, small] of costs[0].entries()) expect(costs[1][at]).toBeLessThanOrEqual(1.2 * small);
});

test.each([1, 2])("in %i shards, the segments that have lost two fragments go first", async (shardCount) => {
  const bed = new HealingBed({ drives: hosts(1, 9), shardCount });
  for (let at = 0; at < 400; at++) addOn(bed, at < 390 ? [at % 2, 2, 3, 4, 5, 6] : [0, 1, 2, 3, 4, 5]);
  for (const drive of [0, 1]) bed.setDrive(drive, {}, "lost");
  const left: number[] = [];
  bed.rebuild = async (segment, _fragment, to) => {
    left.push(bed.store.planner.tolerance(segment).drives);
    // A disk is much slower than the list.
    for (let turn = 0; turn < 30; turn++) await new Promise(setImmediate);
    return bed.placeOn(to);
  };
  await bed.tick();
  expect(left.join("")).toMatch(/^1{0,16}0{10}1{384,400}$/);
});

test.each([
  ["no drive is free", hosts(1, 6), "lost", 0],
  ["no free drive is as safe", [...hosts(3, 2), { node: 2 }], "here", 1],
])("a list is not read again and again while %s", async (_, drives, presence, passCount) => {
  const bed = new HealingBed({ drives });
  for (let at = 0; at < 400; at++) addOn(bed, [0, 1, 2, 3, 4, 5]);
  if (presence === "here") bed.setDrive(7, { node: 1, isFull: true });
  bed.setDrive(0, { isLeaving: presence === "here" }, presence);
  bed.start();
  const counts = [];
  for (let round = 0; round < 5; round++, bed.readCount = 0)
    counts.push(
      await bed.work.healer
        .current()
        .then(() => bed.tick(0))
        .then(() => bed.readCount),
    );
  expect(counts.filter((count) => count >= 400)).toHaveLength(passCount);
  expect(bed.work.healer.census).toMatchObject({ unplacedFragments: 400, moveBytes: 0 });
  bed.setDrive(bed.store.table.length, { node: 1 });
  await bed.tick(1_000);
  expect((await bed.trueCensus()).loadOf(0).fragments).toBe(0);
});

test("one lost segment among many is in doubt at once, is found, and holds up no other", async () => {
  const bed = new HealingBed({ drives: hosts(1, 9) });
  for (let at = 0; at < 200; at++) addOn(bed, at === 150 ? [0, 1, 2, 3, 4, 5] : [at % 3, 3, 4, 5, 6, 7]);
  for (const drive of [0, 1, 2]) bed.setDrive(drive, {}, "lost");
  expect((await bed.tick()).doubtfulBytes).toBeGreaterThan(0);
  expect(await bed.tick()).toMatchObject({ unreadableBytes: 4 * 4096, doubtfulBytes: 0, degradedBytes: 0 });
});

test("no wrong key or sum hides the one segment that needs a server, or that is left on a drive", async () => {
  const bed = new HealingBed({ drives: [...hosts(6), { node: 1 }, { node: 1 }], shardCount: 1 });
  for (let at = 0; at < 40; at++) addOn(bed, [0, 1, 2, 3, 4, 5]);
  const last = addOn(bed, [0, 6, 7, 1, 2, 3]);
  bed.rebuild = async () => null;
  bed.setDrive(7, { isLeaving: true });
  await bed.tick();
  const { state } = bed.list[0]!;
  const keys = derivedKeysOf(state.segment(last.id)).map((key) => (sign: number) => state.derived.setKey(key, sign > 0));
  const sums = Array.from(await listSums(state), ([key, amounts]) => {
    let mendCount = 0;
    return (sign: number) =>
      state.derived.mend({ kind: "derivedSum", key, difference: { amounts: amounts.map((one) => sign * one), mendCount: mendCount++ } });
  });
  for (const damages of [...[...keys, ...sums].map((one) => [one]), keys, sums, [...keys, ...sums]]) {
    for (const damage of damages) damage(-1);
    const census = await bed.tick();
    expect([census.tolerance?.nodes, census.loadOf(7).fragments, bed.work.healer.isEmpty(7)]).toEqual([0, 1, false]);
    for (const damage of damages) damage(1);
  }
  for (const damage of keys) damage(-1);
  bed.rebuild = async (_segment, _fragment, to) => bed.placeOn(to);
  await bed.tick().then(() => bed.tick());
  expect(bed.work.healer.isEmpty(7)).toBe(true);
});

test("new labels count at once, and cost one pass", async () => {
  const bed = await filled(hosts(8), 200);
  bed.rebuild = async () => null;
  for (let drive = 0; drive < 8; drive++) bed.setDrive(drive, { domain: `rack=${drive % 2}` });
  expect((await bed.tick()).tolerance).toEqual({ drives: 2, nodes: 2, domains: 0 });
  bed.start();
  expect((await bed.work.healer.current()).tolerance).toEqual({ drives: 2, nodes: 2, domains: 0 });
  expect(bed.readCount).toBeLessThan(200);
});

test("narrow segments come through a window, past those that cannot move", async () => {
  const bed = await filled(hosts(1, 6), 20);
  for (let at = 0; at < 600; at++) addOn(bed, [0, 1, 2], 1);
  const [{ narrow }, seen] = [bed.work, new Set()];
  for (let round = 0; round < 6; round++) {
    expect(await bed.tick(1_000)).toMatchObject({ reencodeBytes: 600 * 2 * 4096 });
    const taken = narrow.take(Infinity);
    expect(taken.length).toBeLessThan(300);
    narrow.putBack(taken);
    for (const { id } of taken) seen.add(id);
  }
  expect(seen.size).toBe(600);
});

test("a rebalance fills a new drive, and ends", async () => {
  const bed = await filled(hosts(1, 6), 700);
  bed.setDrive(6, { driveClass: "ssd" });
  bed.work.repairer.isBalancing = true;
  for (let round = 0; round < 4; round++) await bed.tick();
  expect(bed.work.repairer.isBalancing).toBe(false);
  expect(bed.work.healer.census.loadOf(6).fragments).toBeGreaterThan(570);
});

test.each([10, 11])("under rules %i, a drive that returns has all headers read only if one is wrong", async (rules) => {
  const bed = await filled(hosts(1, 6), 1_100, rules);
  const check = vi.spyOn(bed.store, "checkHeader").mockResolvedValue();
  await bed.work.repairer.addWrong(2);
  expect(check.mock.calls.length).toBeLessThan(300);
  bed.rebuild = async (_segment, _fragment, drive) => ({ drive, container: 11, offsetBytes: 0 });
  check.mockImplementation(async ({ places }, at) => expect(places[at].container).not.toBe(10));
  await bed.work.repairer.addWrong(2);
  await bed.work.repairer.drain();
  expect(bed.work.repairer.repaired).toBe(20);
});

test("under rules 10 a rebuild reads the records, and stores nothing new", async () => {
  const bed = await filled(hosts(3, 3), 100, 10);
  bed.setDrive(0, {}, "lost");
  await bed.tick().then(() => bed.tick());
  expect([bed.work.healer.isEmpty(0), bed.list[0].state.topology()]).toEqual([true, null]);
  expect((await Array.fromAsync(readRecords(bed.list))).filter(({ spread }) => spread)).toEqual([]);
});

test("with any drives, places and losses, the sums promise no more than the records", async () => {
  for (let seed = 1; seed <= (process.env["CFS_LONG"] ? 1_000 : 25); seed++) {
    const random = seededRandom(seed);
    const below = (end: number) => Math.floor(random.next() * end);
    const [nodeCount, rackCount] = [1 + below(12), 1 + below(6)];
    const nodes = Array.from({ length: 6 + below(8) }, (_, at) => 1 + (seed % 2 ? at % nodeCount : below(nodeCount)));
    const bed = new HealingBed({ drives: nodes.map((node) => ({ node, domain: rackCount > 1 ? `${node % rackCount}` : undefined })) });
    bed.rebuild = async () => null;
    const shuffled = () =>
      nodes
        .map((_, at) => [random.next(), at])
        .sort(([one], [other]) => one - other)
        .map(([, at]) => at);
    for (let at = 0; at < 40; at++) {
      const { places } = seed % 3 ? bed.add() : addOn(bed, shuffled().slice(0, 6), 3);
      if (below(100) === 0) places[0] = { ...places[0], container: 0 };
    }
    bed.start(1);
    await bed.tick();
    const absent = shuffled().slice(0, below(5));
    for (const drive of absent) bed.setDrive(drive, {}, below(2) ? "lost" : "away");
    const [said, truth] = [await bed.work.healer.current(), await bed.trueCensus()];
    for (const unit of ["drives", "nodes", "domains"] as const)
      expect(said.tolerance[unit], `seed ${seed}`).toBeLessThanOrEqual(truth.tolerance[unit]);
    if (absent.length === 0) expect(said.tolerance).toEqual(truth.tolerance);
    if (truth.unreadableBytes > 0) expect(said.unreadableBytes + said.doubtfulBytes).toBeGreaterThan(0);
    else expect(said.unreadableBytes).toBe(0);
    expect(new Map(said.result.loads)).toEqual(new Map(truth.result.loads));
  }
});

test("a rebuild does not wait for the sums of 256 cold shards with three codes", async () => {
  const bed = new HealingBed({ drives: hosts(1, 9), shardCount: 256 });
  for (const m of [2, 3, 4]) for (let at = 0; at < 256; at++) bed.add({ k: 8 - m, m, hasOwnCode: true });
  bed.setDrive(0, {}, "lost");
  bed.start();
  let first = 0;
  bed.rebuild = async (_segment, _fragment, to) => {
    first ||= bed.readCount;
    return bed.placeOn(to);
  };
  await bed.tick();
  expect(first).toSatisfy((count) => count > 0 && count < 3_000, `${first} records`);
  expect((await bed.trueCensus()).loadOf(0).fragments).toBe(0);
});
