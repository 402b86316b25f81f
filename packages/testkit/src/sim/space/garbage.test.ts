/** Garbage does not keep writers from their space, and slow logs take little of it. */
import { segmentWorkOf } from "@cfs/engine";
import { expect, test } from "vitest";
import { GarbageBed } from "./garbage-bed.ts";

const mebi = 1 << 20;
const timeout = 300_000;
const isLong = process.env["CFS_LONG"] === "1";

function smallDrives(serverCount: number): Promise<GarbageBed> {
  return GarbageBed.open({ serverCount, driveBytes: 160 * mebi, packedRecordsMin: 1 }, 3, (serverCount === 1 ? 72 : 48) * mebi);
}

/** One program in each directory adds files until one of them gets ENOSPC. */
async function fill(bed: GarbageBed, sizeBytes: number, churnRate = 0): Promise<number> {
  const random = bed.sim.random.fork("churn");
  const act = async (place: GarbageBed["places"][number]): Promise<boolean> => {
    const own = bed.files.filter(({ directory }) => directory === place.directory);
    if (own.length === 0 || !random.chance(churnRate)) return bed.write(await bed.create(place), 0, bed.noise(sizeBytes));
    if (random.chance(0.25)) return bed.remove(random.pick(own)).then(() => true);
    return bed.write(random.pick(own), random.below(sizeBytes / 2), bed.noise(1 + random.below(sizeBytes / 2)));
  };
  let liveBytes = 0;
  const work = async (place: GarbageBed["places"][number]): Promise<void> => {
    for (let count = 0; count < 20; count++) if (liveBytes === 0 && !(await act(place))) liveBytes ||= bed.liveBytes;
  };
  for (;;) {
    await bed.finish("writes", Promise.all(bed.places.map(work)));
    if (liveBytes > 0) return liveBytes;
  }
}

test.each([
  { serverCount: 1, sizeBytes: 200 << 10 },
  { serverCount: 3, sizeBytes: 700 << 10 },
])("overwrites and deletes leave nine tenths of the space usable (%o)", { timeout }, async ({ serverCount, sizeBytes }) => {
  const freshBytes = await fill(await smallDrives(serverCount), sizeBytes);
  const bed = await smallDrives(serverCount);
  const liveBytes = await fill(bed, sizeBytes, 0.6);
  expect(liveBytes / freshBytes).toBeGreaterThanOrEqual(0.9);
  expect(bed.movedBytes / bed.engine.figures.bytesWritten).toBeLessThan(5);
  await bed.check();
});

test.each([1, 3])("the space of every tenth file comes back, and then copying ends (%i servers)", { timeout }, async (serverCount) => {
  const bed = await smallDrives(serverCount);
  await fill(bed, 100 << 10);
  await bed.pass(5);
  const [rawBytes, gone] = [bed.engine.overview.usage.fragmentBytes, bed.files.filter((_, at) => at % 10 === 0)];
  await bed.finish("deletes", Promise.all(gone.map((file) => bed.remove(file))));
  await bed.pass(60);
  expect(bed.engine.overview.usage.fragmentBytes / rawBytes).toBeLessThan(0.93);
  const { movedBytes } = bed;
  await bed.pass(40);
  expect(bed.movedBytes).toBe(movedBytes);
  await bed.check();
});

test.each([
  { logCount: 10, pauseSec: 2, minutes: isLong ? 60 : 5 },
  { logCount: 40, pauseSec: 45, minutes: isLong ? 60 : 8 },
])("slow logs with synced lines take at most twice their space, plus 1 MiB (%o)", { timeout }, async ({ logCount, pauseSec, minutes }) => {
  const bed = await GarbageBed.open({ driveCount: 6 }, logCount);
  const logs = await bed.finish("creates", Promise.all(bed.places.map((place) => bed.create(place))));
  const line = (): string => `${bed.noise(4).toString("hex").padStart(99, "request served ")}\n`;
  const append = (length: number) =>
    Promise.all(logs.map((log) => bed.write(log, log.bytes.length, Buffer.from(Array.from({ length }, line).join("")))));
  await bed.finish("first lines", append(50));
  while (bed.sim.nowUs < minutes * 60e6) {
    await bed.finish("lines", append(1));
    await bed.pass(pauseSec);
  }
  // The last pause can end in the grace time of a join, when sources and copies both take space.
  if (segmentWorkOf(bed.engine).reclaimer.deadSegments > 0) await bed.pass(4);
  const atOnce = await GarbageBed.open({ driveCount: 6 }, logCount);
  await atOnce.finish(
    "copies",
    Promise.all(atOnce.places.map(async (place, at) => atOnce.write(await atOnce.create(place), 0, logs[at].bytes))),
  );
  await atOnce.pass(5);
  const [slow, fast] = [bed, atOnce].map(({ engine }) => engine.overview.usage);
  expect(slow.fragmentBytes).toBeLessThanOrEqual(2 * fast.fragmentBytes + mebi);
  // Lines that stay apart would not compress.
  expect(slow.segmentLiveBytes).toBeLessThan(1.3 * fast.segmentLiveBytes);
  await bed.check();
});
