import { MemoryIo, seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { appended, created, drives, openLog, settle, snapshotOf, viewOf } from "../testing/log-bed.ts";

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
