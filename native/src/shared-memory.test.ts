/** Needs /dev/shm. */
import { randomBytes } from "node:crypto";
import { rmSync, statSync } from "node:fs";
import { afterEach, expect, test } from "vitest";
import { SharedMemory } from "./shared-memory.ts";

const path = `/dev/shm/cfs-test-${randomBytes(6).toString("hex")}`;
afterEach(() => rmSync(path, { force: true }));

test("what one maps and writes the next one reads, once the lock is free", () => {
  const first = SharedMemory.create(path, 1 << 20);
  expect(first.reserve(0, 8192)).toBe(true);
  new Uint8Array(first.memory)[5000] = 7;
  expect(SharedMemory.takeOver(path)).toBeNull();
  first.unlock();
  const second = SharedMemory.takeOver(path);
  expect(new Uint8Array(second?.memory ?? new ArrayBuffer(0))[5000]).toBe(7);
  expect(second?.memory.byteLength).toBe(1 << 20);
});

test("released pages take no memory", () => {
  const shared = SharedMemory.create(path, 4 << 20);
  shared.reserve(0, 3 << 20);
  shared.release(1 << 20, 1 << 20);
  expect(statSync(path).blocks * 512).toBe(2 << 20);
});

test("failures are errors with the path", () => {
  expect(() => SharedMemory.takeOver(path)).toThrow(`NOT_FOUND: ${path} cannot be mapped`);
  SharedMemory.create(path, 4096);
  expect(() => SharedMemory.create(path, 4096)).toThrow("EXISTS");
});
