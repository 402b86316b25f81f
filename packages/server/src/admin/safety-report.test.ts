/** Safety against space on a real engine: the limit, what people hear, and a lasting rebalance. */
import { SpreadingKeeper } from "@cfs/cluster";
import { silentLogger, systemClock } from "@cfs/core";
import { segmentWorkOf } from "@cfs/engine";
import { EngineBed } from "@cfs/engine/testing";
import { rulesVersionMax } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { lineOf } from "./reasons.ts";
import { spaceFacts, storageReasons } from "./storage-report.ts";

const gib = 2 ** 30;
const patiently = { timeout: 60_000 };

async function start(sizes: number[], judgedDriveCount: number) {
  const bed = await EngineBed.start({ driveCount: sizes.length, driveSizes: sizes.map((size) => size * gib) });
  const { engine } = bed;
  await bed.run({ type: "raiseRules", version: rulesVersionMax });
  const store = (change: object) =>
    bed.run({ type: "setSpreading", spreading: { safetyLimit: null, isChosen: false, isBalancing: false, judgedDriveCount, ...change } });
  await store({});
  const keeper = new SpreadingKeeper({ engine, clock: systemClock(), logger: silentLogger });
  await keeper.whileAdding(async () => undefined);
  const put = async () => bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 600_000 });
  const live = async () => (await bed.segments()).filter(({ liveBytes }) => liveBytes > 0);
  return { bed, engine, keeper, store, put, live, [Symbol.asyncDispose]: () => keeper.close().then(() => bed[Symbol.asyncDispose]()) };
}

test("small further drives keep the space and the safety, and the status offers the second parity", async () => {
  await using t = await start([5, 5, 5, 0.25, 0.25, 0.25], 3);
  expect(t.engine.segments.layout).toEqual({ k: 2, m: 1 });
  expect(t.engine.cost.availableBytes).toBeGreaterThan(9 * gib);
  expect(spaceFacts(t.engine).isCodeChosen).toBe(true);
  expect(storageReasons(t.engine).map(lineOf).join()).toMatch(
    /9\.45 GiB that survive 1 drive; .* 5\.1\d GiB that survive 2 drives; .*admin safety auto$/,
  );
  await t.keeper.choose("auto");
  expect(t.engine.segments.layout).toEqual({ k: 4, m: 2 });
  await expect(t.keeper.choose("none")).rejects.toThrow("is no degree of safety");
});

test("an upgrade keeps two parity fragments, and a choice re-encodes stored data", async () => {
  await using t = await start([5, 5, 5, 0.25, 0.25, 0.25], 0);
  expect(storageReasons(t.engine).map(lineOf).join()).toMatch(/cfs admin safety one-loss$/);
  await t.keeper.choose("one-loss");
  await t.put();
  expect(t.engine.segments.planner.mustReencode({ k: 1, m: 2 })).toBe(true);
  expect(await t.live()).toMatchObject([{ k: 2, m: 1 }]);
  // Parity comes back on nearly full drives too.
  vi.spyOn(t.engine.capacity, "availableBytes", "get").mockReturnValue(0.15 * gib);
  await t.keeper.choose("auto");
  await expect.poll(t.live, patiently).toMatchObject([{ k: 4, m: 2 }]);
  expect(t.engine.segments.planner.mustReencode({ k: 1, m: 2 })).toBe(false);
}, 90_000);

test("the status offers no lower safety while a drive is lost", async () => {
  await using t = await start([1, 1, 1, 1, 1, 1, 100], 0);
  const codes = () => storageReasons(t.engine).map(({ code }) => code);
  expect(codes()).toContain("safety-or-space");
  t.engine.segments.removeDrive(6);
  expect(codes()).not.toContain("safety-or-space");
});

test("the status says why writers wait, until they have stopped", async () => {
  await using t = await start([1, 1, 1], 3);
  const codes = () => storageReasons(t.engine).map(({ code }) => code);
  segmentWorkOf(t.engine).collector.hurry();
  expect(codes()).toEqual(["writers-wait"]);
  await expect.poll(codes, patiently).toEqual([]);
});

test("a coordinator ends the rebalance that another one has begun", async () => {
  await using t = await start([1, 1, 1, 1], 4);
  const setLast = (state: "ok" | "draining") =>
    t.bed.run({ type: "setDrive", drive: { ...t.engine.table.records[3], state } }).then(() => t.engine.table.follow());
  await setLast("draining");
  for (let count = 0; count < 8; count++) await t.put();
  await setLast("ok");
  await t.store({ isBalancing: true });
  await expect.poll(() => t.engine.shards.map.spreading.isBalancing, patiently).toBe(false);
  const drives = (await t.live()).flatMap(({ places }) => places.map(({ drive }) => drive));
  expect([0, 1, 2, 3].map((index) => drives.filter((drive) => drive === index).length)).toEqual([6, 6, 6, 6]);
  expect(await t.bed.check()).toEqual([]);
}, 90_000);
