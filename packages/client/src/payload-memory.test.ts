/** The memory of a deep read-ahead stays while it is used, and goes afterwards. */
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { PayloadMemory } from "./payload-memory.ts";

test("buffers beyond 48 MiB are freed when nobody has needed them", () => {
  const clock = new ManualClock();
  const memory = new PayloadMemory(clock, 200 << 20);
  const use = (count: number): Uint8Array[] => {
    const buffers = Array.from({ length: count }, () => memory.allocate(4 << 20));
    for (const buffer of buffers) memory.release(buffer);
    return buffers;
  };
  const all = use(40);
  const keptCount = (): number => all.filter(({ length }) => length > 0).length;
  clock.advance(2_000);
  use(20);
  clock.advance(2_000);
  expect(keptCount()).toBe(20);
  clock.advance(2_000);
  expect(keptCount()).toBe(11);
});
