import { ManualClock } from "@cfs/core/testing";
import { packOutputBytes } from "@cfs/native";
import { expect, test } from "vitest";
import { PackMemory } from "./pack-memory.ts";

const pieces = Array.from({ length: 32 }, () => ({ views: [new Uint8Array(64 << 10)], phase: 0, origin: new Uint8Array(16) }));
const largestBytes = packOutputBytes(pieces, 3, 2);

test("three batches of the largest segments share one memory without overlap, and more get their own", () => {
  const memory = new PackMemory(new ManualClock());
  const buffers = Array.from({ length: 25 }, () => memory.allocate(largestBytes));
  expect(new Set(buffers.map(({ buffer }) => buffer)).size).toBe(2);
  expect(buffers.every(({ length }) => length === largestBytes)).toBe(true);
  const offsets = buffers.slice(0, 24).map(({ byteOffset }) => byteOffset);
  expect(offsets.every((offset, at) => at === 0 || offset >= (offsets[at - 1] as number) + largestBytes)).toBe(true);
  for (const at of [7, 24]) memory.release(buffers[at] as Uint8Array);
  expect(memory.allocate(100).byteOffset).toBe(offsets[7]);
  expect(memory.allocate(100).buffer.byteLength).toBe(100);
});

test("a large segment takes free slots in a row, and gives all of them back", () => {
  const memory = new PackMemory(new ManualClock());
  const [first, second] = [memory.allocate(100), memory.allocate(100)];
  memory.release(first);
  const [large, small, next] = [memory.allocate(11e6), memory.allocate(100), memory.allocate(100)];
  expect(large.buffer).toBe(second.buffer);
  expect(large.byteOffset).toBeGreaterThan(second.byteOffset);
  expect(small.byteOffset).toBe(first.byteOffset);
  expect(next.byteOffset).toBeGreaterThanOrEqual(large.byteOffset + large.length);
  memory.release(large);
  expect(memory.allocate(11e6).byteOffset).toBe(large.byteOffset);
  expect(memory.allocate(100).byteOffset).toBeGreaterThan(next.byteOffset);
});

test("the memory is freed after a rest, but not while a slot is in use", () => {
  const clock = new ManualClock();
  const memory = new PackMemory(clock);
  for (const lengthBytes of [100, 200]) {
    const used = memory.allocate(lengthBytes);
    clock.advance(60_000);
    expect(used.length).toBe(lengthBytes);
    memory.release(used);
    clock.advance(30_000);
    expect(used.buffer.byteLength).toBe(0);
  }
});
