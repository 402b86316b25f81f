import { CfsError } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { MemoryIo, seededRandom } from "@cfs/storage";
import { expect, test, vi } from "vitest";
import { appended, created, drives, openLog, settle, snapshotOf, surgery, viewOf } from "../testing/log-bed.ts";

test("a file keeps its standbys until a start can do without it", async () => {
  const io = new MemoryIo({ random: seededRandom(1) });
  const options = { drives, fileBytes: 256 << 10, standbyBytesMax: 1 << 20, busyFramesMin: 2 };
  const log = await openLog(io, options);
  await settle();
  await log.permitOneCopy(true);
  await log.append([created(1)]);
  const asked: number[] = [];
  for (let index = 1; index <= 40; index++) {
    await log.append([appended(1, 1, index, 1, { payloadBytes: 4096 })]);
    await log.reclaim(() => true);
    if (log.asksForCompaction()) asked.push(index);
  }
  expect(asked).toHaveLength(2);
  expect(log.statistics.journal.standbyBytes).toBeGreaterThan(256 << 10);
  await log.compact(1, snapshotOf("compacted", 38, 1).meta);
  await log.reclaim(() => true);
  expect(log.statistics.journal.standbyBytes).toBeLessThan(128 << 10);

  const driveIds = log.files()[0]?.driveIds ?? [];
  expect(driveIds).toHaveLength(1);
  const { hardState, entries } = viewOf(log).get(1) ?? expect.unreachable();
  io.crash();
  const again = await openLog(io, { ...options, drives: drives.filter(({ driveId }) => !driveIds.includes(driveId)) });
  expect(viewOf(again).get(1)).toMatchObject({ hardState, entries });
  expect(await again.readPayload(1, 40)).toHaveLength(4096);
  await expect(again.readPayload(1, 10)).rejects.toMatchObject({ code: "NOT_FOUND" });
});

/** It writes one copy of a reused file, and has spares. */
async function busyLog() {
  const [io, clock] = [new MemoryIo({ random: seededRandom(1) }), new ManualClock()];
  const options = { drives, fileBytes: 256 << 10, standbyBytesMax: 1 << 20, busyFramesMin: 8 };
  const log = await openLog(io, options, clock);
  await log.permitOneCopy(true);
  await log.append([created(1)]);
  let index = 0;
  const tick = async () => {
    if (log.asksForCompaction()) await log.compact(1, snapshotOf("compacted", index, 1).meta);
    await log.reclaim(() => false);
  };
  while (index < 150 || log.files().at(-1).usedBytes >> 16 !== 2)
    await log.append([appended(1, 1, ++index, 1, { payloadBytes: 4096 })]).then(tick);
  return { io, clock, log, options, index, tick };
}

test.each([true, false])("the end of a load fills the standbys only if the log still needs the file: %s", async (isNeeded) => {
  const { io, clock, log, tick } = await busyLog();
  const writes = vi.spyOn(io, "write");
  for (let second = 0; second < 16; second++) {
    clock.advance(1_000);
    await settle();
    if (!isNeeded) await tick();
  }
  expect(log.statistics.journal.standbyBytes).toBe(0);
  expect(writes.mock.calls.reduce((sum, [, [view]]) => sum + view.length, 0) > 64 << 10).toBe(isNeeded);
});

test.each([
  [1, 2],
  [2, "CORRUPT"],
])("no vote is forgotten with the last %d frames of the written copy", async (frameCount, outcome) => {
  const { io, log, options, index } = await busyLog();
  await Promise.all([log.append([appended(1, 1, index + 1, 1)]), log.append([appended(1, 2, index + 2, 1)])]);
  const { fileId, driveIds, usedBytes } = log.files().at(-1) ?? expect.unreachable();
  expect(driveIds).toHaveLength(1);
  io.crash();
  const path = `/d${driveIds[0][0]}/journal/${String(fileId).padStart(10, "0")}.log`;
  await surgery(io, path, (bytes) => bytes.fill(7, usedBytes - frameCount * 4096, usedBytes));
  const term = openLog(io, options).then(({ groups }) => groups.get(1).hardState.term);
  expect(await term.catch((reason: unknown) => CfsError.from(reason).code)).toBe(outcome);
});
