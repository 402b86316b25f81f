import { randomBytes } from "node:crypto";
import { MemoryIo, seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { writeDirectFile } from "./direct-file.ts";

test("a direct file has its views and then zeros, also after a power cut", async () => {
  const io = new MemoryIo({ random: seededRandom(1) });
  const views = [1, 1 << 20, 0, 1_500_000, 77].map((lengthBytes) => randomBytes(lengthBytes));
  expect(await writeDirectFile(io, "/pack", views)).toBe(true);
  expect(io.pool.statistics.takenCount).toBe(0);
  io.crash();
  const file = await io.open("/pack", { direct: false, dataSync: false, create: false, exclusive: false, readOnly: true });
  const bytes = Buffer.alloc(3 << 20);
  const expected = Buffer.concat(views, 623 * 4096);
  expect(bytes.subarray(0, await io.read(file, bytes, 0)).equals(expected)).toBe(true);
});
