/** When a direct write waits for the kernel to drop pages, and when it must not. */
import { expect, test } from "vitest";
import type { InodeNumber } from "@cfs/core";
import { DirectWrites } from "./direct-writes.ts";
import { turn } from "./testing/started.ts";

const ino = 65_537 as InodeNumber;
const mib = 1 << 20;

function start(waitingMax = 10): { writes: DirectWrites; drops: { range: number[]; done: () => void }[]; closeFile: () => void } {
  const drops: { range: number[]; done: () => void }[] = [];
  let isOpen = true;
  const dropPages = (_ino: InodeNumber, ...range: number[]): Promise<void> => new Promise((done) => drops.push({ range, done }));
  const writes = new DirectWrites({ vfs: { isOpenForWriting: () => isOpen }, dropPages }, { waitingMax });
  return { writes, drops, closeFile: () => (isOpen = false) };
}

test("is answered at once where nobody has read through the page cache", () => {
  const { writes, drops } = start();
  writes.cached(ino, 3 * mib, 4096);
  expect(writes.answer(ino, () => 0, 4096)).toBe(4096);
  expect(writes.answer(ino, () => 4 * mib, 4096)).toBe(4096);
  expect(drops).toEqual([]);
});

test("waits until the pages are dropped; the next one does not, until somebody reads again", async () => {
  const { writes, drops } = start();
  writes.cached(ino, 0, 4 * mib);
  const answered = writes.answer(ino, () => 2 * mib - 1, 2);
  const neighbour = writes.answer(ino, () => 2 * mib, 4096);
  expect(drops.map(({ range }) => range)).toEqual([
    [mib, 2 * mib],
    [2 * mib, mib],
  ]);
  expect(await Promise.race([answered, neighbour, turn()])).toBe(undefined);
  writes.cached(ino, mib, 4096);
  for (const { done } of drops) done();
  expect(await Promise.all([answered, neighbour])).toEqual([2, 4096]);
  expect(writes.answer(ino, () => 2 * mib, 4096)).toBe(4096);
  expect(writes.answer(ino, () => mib, 4096)).toBeInstanceOf(Promise);
});

test("a read while the write was under way counts", async () => {
  const { writes, drops } = start();
  let write = (_count: number): void => undefined;
  const answered = writes.answer(ino, () => 0, new Promise((resolve) => (write = resolve)));
  writes.cached(ino, 0, 4096);
  write(4096);
  await turn();
  drops[0]?.done();
  expect(await answered).toBe(4096);
});

test("no more answers wait than allowed: the kernel may need one of them to read the page that it waits for", () => {
  const { writes, drops } = start(2);
  writes.cached(ino, 0, mib);
  expect([1, 2, 3].map((count) => writes.answer(ino, () => 0, count) instanceof Promise)).toEqual([true, true, false]);
  expect(drops.length).toBe(3);
});

test("what was read of a file that nobody has open for writing does not matter", () => {
  const { writes, closeFile } = start();
  writes.cached(ino, 0, 4096);
  closeFile();
  writes.released(ino);
  writes.cached(ino, 0, 4096);
  expect(writes.answer(ino, () => 0, 4096)).toBe(4096);
});

test("a file of which very much was read counts as cached everywhere", () => {
  const { writes } = start();
  writes.cached(ino, 0, 65_536 * mib);
  expect(writes.answer(ino, () => 100_000 * mib, 4096)).toBeInstanceOf(Promise);
});
