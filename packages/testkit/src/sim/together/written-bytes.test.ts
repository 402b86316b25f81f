import { expect, test } from "vitest";
import { WrittenBytes } from "./written-bytes.ts";

test("six servers write at most 32 KiB for a synced 4 KiB, at 200 writes in a second", { timeout: 900_000 }, async () => {
  const kib = await (await WrittenBytes.open()).measure(5_000, 200);
  const account = JSON.stringify(kib);
  console.log(`KiB for each write: ${account}`);
  expect(kib.journals + kib.zeros + kib.fragments + kib.states, account).toBeLessThanOrEqual(32);
  // All was counted: three journals have each write, and it was packed with its parity.
  expect([kib.journals >= 24, kib.fragments >= 6, kib.states > 0], account).toEqual([true, true, true]);
});
