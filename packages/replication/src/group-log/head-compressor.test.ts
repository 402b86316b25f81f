import { ManualClock } from "@cfs/core/testing";
import { MemoryIo, seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { compressRecords, decodeHead } from "./compressed-head.ts";
import { appended, created, drives, openLog, viewOf } from "../testing/log-bed.ts";
import { HeadCompressor } from "./head-compressor.ts";

test.each([
  [false, 20 << 10],
  [true, 4 << 10],
])("similar entries survive a crash; permitted: %s, frame of %d bytes", async (isPermitted, frameBytes) => {
  const io = new MemoryIo({ random: seededRandom(1) });
  const options = { drives, fileBytes: 256 << 10 };
  const log = await openLog(io, options);
  await log.permitOneCopy(isPermitted);
  await log.append([created(1)]);
  const [update, before] = [appended(1, 1, 1, 300), log.statistics.frameBytes];
  await log.append([{ ...update, entries: update.entries.map((entry) => ({ ...entry, data: Buffer.from(`${entry.index}`.padEnd(56)) })) }]);
  expect(log.statistics.frameBytes - before).toBe(frameBytes);
  const view = viewOf(log);
  io.crash();
  expect(viewOf(await openLog(io, options))).toEqual(view);
});

test("random bytes stay as they are, and use up the budget of one second", () => {
  const clock = new ManualClock();
  const compressor = Object.assign(new HeadCompressor(clock), { isPermitted: true });
  const [noise, zeros] = [seededRandom(1).bytes(new Uint8Array(256 << 10)), new Uint8Array(8192)];
  for (let count = 0; count < 4; count++) expect(compressor.shorten(noise) === noise).toBe(true);
  expect(compressor.shorten(zeros)).toHaveLength(8192);
  clock.advance(1_000);
  expect(compressor.shorten(zeros).length).toBeLessThan(100);
});

test("a compressed head that is cut, changed, nested or too long gives no wrong records", () => {
  const removals = (count) => Buffer.alloc(2 * count, Uint8Array.of(7, 1));
  const whole = compressRecords(removals(100));
  const cut = Array.from(whole.subarray(1), (_, at) => whole.subarray(0, at + 1));
  const changed = whole.with(-5, whole.at(-5) ^ 1);
  for (const head of [...cut, changed, compressRecords(whole), compressRecords(removals(1 << 20))])
    expect(() => decodeHead(head, () => undefined)).toThrow(expect.objectContaining({ code: "CORRUPT" }));
});
