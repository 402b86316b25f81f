import { MemoryIo, seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { appended, created, openLog, snapshotOf } from "../testing/log-bed.ts";

test.each([6_000, 18_000])("a log with %d payloads in use asks about few of them in each run", async (count) => {
  await using log = await openLog(new MemoryIo({ random: seededRandom(1) }));
  await log.append([created(1)]);
  for (let first = 1; first < count; first += 100) await log.append([appended(1, 1, first, 100, { dataBytes: 1, payloadBytes: 16 })]);
  await log.compact(1, snapshotOf("compacted", count, 1).meta);
  let askedCount = 0;
  const isInUse = (): boolean => ++askedCount > 0;
  await log.reclaim(isInUse);
  askedCount = 0;
  for (let run = 1; run <= 8; run++) {
    await log.append([appended(1, 1, count + run, 1)]);
    await log.reclaim(isInUse);
  }
  expect(askedCount / 8).toBeLessThan(3_000);
});
