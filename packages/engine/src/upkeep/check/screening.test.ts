/** A screening takes days, and drives and its own worker can fail in that time. */
import { silentLogger, systemClock } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { Worker } from "../../shards/workers/worker.ts";
import { EngineBed } from "../../testing/engine-bed.ts";
import { checkerOptions } from "./checker.ts";
import { fsck } from "./fsck.ts";
import { Screening } from "./screening.ts";
import { ShardScreening } from "./shard-screening.ts";

const never = new AbortController().signal;
const clock = { ...systemClock(), after: (_delayMs: number, callback: () => void) => systemClock().after(1, callback) };
const soon = { timeout: 4_000 };

test.each([
  [[], []],
  [[4], [expect.stringContaining("is missing, with 1 fragment;")]],
])("the drives %j, which go after their headers were read, are findings", async (drives, expected) => {
  await using bed = await EngineBed.start();
  const { engine } = bed;
  const parts = { engine, drives: { members: [] }, clock, logger: silentLogger };
  await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 600_000 });
  await expect.poll(() => engine.allShards.bytesOn(4), soon).toBeTruthy();
  expect(await new Screening(parts).run(true, never)).toMatchObject({ spans: [] });
  for (const drive of drives) engine.segments.removeDrive(drive);
  const [headers, walks] = [vi.spyOn(engine.segments, "checkHeader"), vi.spyOn(engine.allShards, "segments")];
  const reports = await Array.fromAsync(fsck(parts, { repair: false, resume: true }, never));
  expect(reports.flatMap(({ findings }) => findings)).toEqual(expected);
  expect([headers.mock.calls.length, walks.mock.calls.length]).toEqual([drives.length, drives.length]);
});

test("a shard does not stay frozen under a checker that a defect has stopped", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const { checker, shards } = bed.engine;
  using isStopped = vi.spyOn(Worker.prototype, "isStopped", "get");
  isStopped.mockImplementation(function (this: Worker) {
    return this.name === "checker";
  });
  await checker.callsOf.everywhere((calls) => calls.beginScreening(1, 1));
  await expect.poll(() => shards.first.state.frozen.head, soon).toBeNull();
  const { oldBytes } = shards.first.state.frozen;
  await bed.create();
  shards.first.machine.store();
  expect(shards.first.state.frozen.oldBytes).toBe(oldBytes);
});

test("only the call that it belongs to gets the result of a screening that has ended", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const parts = { engine: bed.engine, drives: { members: [] }, clock, logger: silentLogger };
  const screening = new Screening(parts);
  await screening.run(true, never);
  const cursor = { linkPassCount: 0, linkPassesDone: 0, shardsDone: 0, segment: 0, segmentsDone: 0, screening: screening.id };
  const own = (await Array.fromAsync(fsck(parts, { repair: false, cursor }, never))).at(-1);
  expect(own).toMatchObject({ begunMs: expect.any(Number) as number, cursor: { screening: screening.id } });
  await screening.run(true, never);
  await bed.run({ type: "mend", items: [{ kind: "usage", name: "inodes", delta: 1 }] });
  expect((await Array.fromAsync(fsck(parts, { repair: false }, never))).at(-1)).toMatchObject({ problemsFound: 1 });
});

test("old values keep their limit while one step of the pass lasts", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const { checker, shards } = bed.engine;
  const step = Promise.withResolvers<void>();
  using pass = vi.spyOn(ShardScreening.prototype, "readRecords").mockReturnValue(step.promise);
  using _limit = vi.spyOn(checkerOptions, "oldBytesMax", "get").mockReturnValue(10);
  using _end = { [Symbol.dispose]: step.resolve };
  await checker.callsOf.everywhere((calls) => calls.beginScreening(1, 1));
  await expect.poll(() => pass.mock.calls.length, soon).toBe(1);
  await bed.create();
  shards.first.machine.store();
  await expect.poll(() => shards.first.state.frozen.head?.isFrozen, soon).toBe(false);
});
