import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { describe, expect, test } from "vitest";
import { WriteMemory } from "./write-memory.ts";

const poolParts = { clock: new ManualClock(), logger: silentLogger };
const bytes = (length: number, value = 1): Uint8Array => new Uint8Array(length).fill(value);

describe("WriteMemory", () => {
  test("copies, so that the caller's bytes may change", () => {
    const pool = new WriteMemory(poolParts, { bytesMax: 1 << 20 });
    const data = bytes(1000, 3);
    const { parts } = pool.copy(data);
    data.fill(0);
    expect(parts).toEqual([Buffer.alloc(1000, 3)]);
  });

  test("uses a buffer again after its release, and never before", () => {
    const pool = new WriteMemory(poolParts, { bytesMax: 1 << 20 });
    const first = pool.copy(bytes(4096));
    const second = pool.copy(bytes(4096, 2));
    expect(first.parts[0]?.[0]).toBe(1);
    second.release();
    const third = pool.copy(bytes(4096, 3));
    expect(third.parts[0]?.byteOffset).toBe(second.parts[0]?.byteOffset);
    expect(pool.buffersInUse).toBe(2);
  });

  test.each([1, 256, 257, 4096, 4097, 65_537, 1 << 20])("counts at least the %i bytes it holds", (length) => {
    const pool = new WriteMemory(poolParts, { bytesMax: 8 << 20 });
    const payload = pool.copy(bytes(length));
    expect(payload.parts.reduce((sum, part) => sum + part.length, 0)).toBe(length);
    expect(payload.memoryBytes).toBeGreaterThanOrEqual(length);
    expect(payload.memoryBytes).toBeLessThan(Math.max(512, length * 2));
  });

  test("cuts large payloads into pieces of 1 MiB", () => {
    const pool = new WriteMemory(poolParts, { bytesMax: 8 << 20 });
    const payload = pool.copy(bytes((2 << 20) + 5));
    expect(payload.parts.map((part) => part.length)).toEqual([1 << 20, 1 << 20, 5]);
    payload.release();
    expect(pool.buffersInUse).toBe(0);
  });

  test("stays inside its bound: past it, memory is not pooled", () => {
    const pool = new WriteMemory(poolParts, { bytesMax: 1 << 20 });
    const held = [1, 2, 3].map(() => pool.copy(bytes(1 << 20)));
    expect(pool.slabBytes).toBe(1 << 20);
    expect(pool.buffersInUse).toBe(1);
    for (const payload of held) payload.release();
    expect(pool.buffersInUse).toBe(0);
  });

  test("writes of another size use the same slabs again, and no two of them share bytes", () => {
    const pool = new WriteMemory(poolParts, { bytesMax: 64 << 20 });
    for (const length of [1 << 20, 64 << 10, 256 << 10, 1 << 20]) {
      const held = Array.from({ length: (8 << 20) / length }, (_, at) => pool.copy(bytes(length, at)));
      for (const [at, { parts }] of held.entries()) expect(Buffer.alloc(length, at).equals(parts[0] as Uint8Array)).toBe(true);
      for (const payload of held) payload.release();
    }
    expect(pool.slabBytes).toBe(10 << 20);
  });

  test("frees idle slabs, but none that holds a payload", async () => {
    const [clock, freed] = [new ManualClock(), new Set<Uint8Array>()];
    const slabs = { allocate: () => null, free: (slab: Uint8Array) => void freed.add(slab.fill(0)) };
    const pool = new WriteMemory({ ...poolParts, clock, slabs }, { bytesMax: 64 << 20 });
    const [held, ...others] = Array.from({ length: 20 }, () => pool.copy(bytes(1 << 20, 7)));
    for (const payload of others) payload.release();
    await clock.run(10_000);
    expect([pool.slabBytes, freed.size, held?.parts[0]?.[0]]).toEqual([8 << 20, 12, 7]);
    for (let count = 0; count < 20; count++) pool.copy(bytes(1 << 20, 9));
    for (const slab of freed) expect(slab[0]).toBe(0);
  });

  test("a second release is a bug", () => {
    const payload = new WriteMemory(poolParts, { bytesMax: 1 << 20 }).copy(bytes(10));
    payload.release();
    expect(() => payload.release()).toThrow("released once");
  });
});
