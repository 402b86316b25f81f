import { Journal, MemoryIo, seededRandom } from "@cfs/storage";
import { expect, test, vi } from "vitest";
import { appended, created, openLog, viewOf } from "../testing/log-bed.ts";
import { compressRecords } from "../testing/compress-records.ts";
import { decodeHead } from "./compressed-head.ts";

test("a log with the compressed heads of release 0.4.0 opens whole", async () => {
  const io = new MemoryIo({ random: seededRandom(1) });
  const log = await openLog(io);
  const appends = vi.spyOn(Journal.prototype, "append").mockImplementation(function (this: Journal, head, payload) {
    appends.mockRestore();
    return this.append(compressRecords(head), payload);
  });
  await log.append([created(1), appended(1, 1, 1, 300)]);
  expect(log.statistics.frameBytes).toBe(4096);
  io.crash();
  expect(viewOf(await openLog(io))).toEqual(viewOf(log));
});

test("a compressed head that is cut, changed, nested or too long gives no wrong records", () => {
  const removals = (count) => Buffer.alloc(2 * count, Uint8Array.of(7, 1));
  const whole = compressRecords(removals(100));
  const cut = Array.from(whole.subarray(1), (_, at) => whole.subarray(0, at + 1));
  const changed = whole.with(-5, whole.at(-5) ^ 1);
  for (const head of [...cut, changed, compressRecords(whole), compressRecords(removals(1 << 20))])
    expect(() => decodeHead(head, () => undefined)).toThrow(expect.objectContaining({ code: "CORRUPT" }));
});
