import { expect, test } from "vitest";
import { WrittenBytes } from "./written-bytes.ts";

test("six servers write a synced 4 KiB to nine journal copies, at 200 writes in a second", { timeout: 900_000 }, async () => {
  const kib = await (await WrittenBytes.open()).measure(5_000, 200);
  const account = JSON.stringify(kib);
  console.log(`KiB for each write: ${account}`);
  // A frame has 8 KiB. The spare voters add little.
  expect(kib.journals, account).toBeGreaterThanOrEqual(72);
  expect(kib.journals, account).toBeLessThanOrEqual(78);
  // It was packed once, with its parity.
  expect([kib.fragments >= 6, kib.fragments < 7, kib.states > 0], account).toEqual([true, true, true]);
});
