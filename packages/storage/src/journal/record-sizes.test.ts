/** A journal fills its files with zeros only while its records are small. */
import { expect, test, vi } from "vitest";

import { appendOne, bedWith, durable, openOn, quiet, replayAll } from "./testing/journal-bed.ts";

const fileBytes = 4 << 20;
const options = { fileBytes, chunkBytes: 1 << 20, cacheBytes: 2 << 20 };

test.each([
  { driveCount: 1, sizeBytes: fileBytes - 4096 },
  { driveCount: 2, sizeBytes: fileBytes },
])(
  "on $driveCount drives large records get files of $sizeBytes bytes, and small ones soon a full one",
  async ({ driveCount, sizeBytes }) => {
    const bed = await bedWith({ driveCount });
    const journal = await openOn(bed, options);
    const append = async (count: number, payloadBytes: number): Promise<void> => {
      await quiet(200);
      for (let at = 0; at < count; at++) appendOne(journal, payloadBytes);
      await durable(journal, bed, journal.lastIndex);
      bed.clock.advance(100);
    };
    for (let round = 0; round < 26; round++) await append(1, 500_000);
    expect(journal.files().map((file) => file.sizeBytes)).toEqual([expect.any(Number), fileBytes, fileBytes, sizeBytes, sizeBytes]);
    for (let round = 0; round < 3; round++) await append(300, 100);
    expect(journal.files()).toHaveLength(5);
    for (let round = 0; round < 4; round++) await append(300, 100);
    expect(journal.files().at(-1)?.sizeBytes).toBe(fileBytes);
    await journal.close();
    const again = await openOn(bed, options);
    expect(await replayAll(again)).toHaveLength(26 + 2100);
    await again.close();
  },
);

test("several copies get large records without zeros before them", async () => {
  const bed = await bedWith({ driveCount: 2 });
  const journal = await openOn(bed, options);
  const write = vi.spyOn(bed.memory, "write");
  for (let round = 0; round < 40; round++) {
    if (round === 24) write.mockClear();
    await quiet(200);
    appendOne(journal, 500_000);
    await durable(journal, bed, journal.lastIndex);
  }
  const writtenBytes = write.mock.calls.flatMap(([, pieces]) => pieces).reduce((sum, { length }) => sum + length, 0);
  expect(writtenBytes / (16 * 500_000)).toBeCloseTo(2, 1);
  await journal.close();
});
