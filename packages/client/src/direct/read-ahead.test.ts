/** What the read-ahead fetches, how deep it goes, and that it returns all memory. */
import { setImmediate as turn } from "node:timers/promises";
import { inodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { StoredRange } from "@cfs/storage/reading";
import type { FileVersion } from "@cfs/vfs";
import { expect, test } from "vitest";
import { ReadAhead } from "./read-ahead.ts";
import type { ReadAheadParts } from "./read-ahead.ts";

const mebi = 1 << 20;

interface BedOptions extends Partial<Pick<ReadAheadParts, "lend">> {
  readonly failingMebi?: number;
  readonly budgetMebi?: number;
  readonly sizeBytes?: number;
  /** Resolves when so many bytes have come. */
  readonly carry?: (lengthBytes: number) => Promise<void>;
  readonly clock?: ManualClock;
}

/** Each MiB is filled with its number. */
const blocks = Array.from({ length: 256 }, (_, at) => at).map((at) => new Uint8Array(mebi).fill(at, 0, 16));

function bed({
  failingMebi = -1,
  budgetMebi = 40,
  sizeBytes = Infinity,
  carry,
  lend = () => null,
  clock = new ManualClock(),
}: BedOptions = {}) {
  const version = { ino: inodeNumber(1, 0), seq: 1, inode: { sizeBytes } };
  const [fetched, planned, held] = [[] as number[], [] as number[], { count: 0, countMax: 0 }];
  const fetch: ReadAheadParts["fetch"] = async (_, offsetBytes, lengthBytes) => {
    const first = offsetBytes / mebi;
    fetched.push(first);
    if (first === failingMebi) return null;
    held.countMax = Math.max(held.countMax, ++held.count);
    await carry?.(lengthBytes);
    const parts = Array.from({ length: Math.ceil(lengthBytes / mebi) }, (_part, at) => blocks[(first + at) % 256] as Uint8Array);
    return { parts, release: () => void held.count-- };
  };
  const ahead = new ReadAhead({ plan: (_, offsetBytes) => planned.push(offsetBytes / mebi), fetch, lend, clock }, budgetMebi * mebi);
  const read = async (offsetBytes: number, lengthBytes = mebi): Promise<StoredRange | null> =>
    ahead.read(version, offsetBytes, lengthBytes);
  /** Returns the numbers of the MiB that came from the read-ahead. */
  const readAll = async (begin: number, end: number): Promise<unknown[]> => {
    const found: unknown[] = [];
    for (let at = begin; at < end; at++) {
      const range = await read(at * mebi);
      if (range !== null) found.push(range.parts[0]?.[0]);
      range?.release();
    }
    return found;
  };
  return { clock, version, fetched, planned, held, ahead, read, readAll };
}

const numbers = (begin: number, end: number, step = 1): number[] =>
  Array.from({ length: (end - begin) / step }, (_, at) => begin + at * step);

test("a long sequence gets its bytes from stretches, each fetched once, except one that fails", async () => {
  const { clock, fetched, planned, held, readAll } = bed({ failingMebi: 32 });
  expect(await readAll(4, 90)).toEqual([...numbers(20, 32), ...numbers(36, 90)]);
  expect(fetched).toEqual(numbers(20, 108, 4));
  expect(planned).toEqual(numbers(40, 136, 8));
  clock.advance(5_000);
  await turn();
  expect(held.count).toBe(0);
});

test("a file that is read from its start is fetched to its last byte, and no further", async () => {
  const { fetched, planned, held, read, readAll } = bed({ sizeBytes: 13 * mebi + 5 });
  expect(await readAll(0, 13)).toEqual(numbers(4, 13));
  const last = await read(13 * mebi, 5);
  expect(last?.parts).toEqual([new Uint8Array(5).fill(13)]);
  last?.release();
  await turn();
  expect([fetched, planned, held.count]).toEqual([[4, 8, 12], [], 0]);
});

test("no bytes from before a change are used", async () => {
  const { version, fetched, held, readAll } = bed();
  expect(await readAll(4, 22)).toEqual([20, 21]);
  version.seq++;
  expect(await readAll(22, 34)).toEqual([]);
  await turn();
  expect([fetched, held.count]).toEqual([numbers(20, 40, 4), 0]);
});

test("reads with large gaps fetch nothing", async () => {
  const { fetched, read } = bed();
  for (let at = 0; at < 200; at++) await read(at * mebi, mebi / 4);
  expect(fetched).toEqual([]);
});

test("a read keeps its stretches, and readers that release nothing stop the read-ahead", async () => {
  const { ahead, held, read } = bed();
  const ranges: (StoredRange | null)[] = [];
  for (let at = 0; at < 100; at++) ranges.push(await read(at * mebi + 5));
  expect(ranges[23]?.parts.map((part) => [part[0], part.length])).toEqual([
    [23, mebi - 5],
    [24, 5],
  ]);
  ahead.clear();
  await turn();
  expect(held.count).toBe(10);
  for (const range of ranges) range?.release();
  await turn();
  expect(held.count).toBe(0);
});

test("a lent stretch stays until its loan has ended, and for a read that native code gives back", async () => {
  const ends: (() => void)[] = [];
  const { ahead, version, held, read } = bed({
    sizeBytes: 8 * mebi,
    lend: () => ({ fill: () => ahead.note(version, 7 * mebi, -mebi), end: () => new Promise((resolve) => ends.push(resolve)) }),
  });
  for (let at = 0; at < 8; at++) ahead.note(version, at * mebi, mebi);
  await turn();
  const range = await read(7 * mebi);
  expect(range?.parts[0]?.[0]).toBe(7);
  range?.release();
  await turn();
  expect([ends.length, held.count]).toEqual([1, 1]);
  ends[0]?.();
  await turn();
  expect(held.count).toBe(0);
});

/** Readers without a read-ahead of their own, on a network of 2 MiB per ms. Returns MiB per ms. */
async function rateBehind(roundTripMs: number, readerCount: number, budgetMebi: number): Promise<{ rate: number; heldMebi: number }> {
  const clock = new ManualClock();
  let [freeMs, readMebi, isOver] = [0, 0, false];
  const carry = (lengthBytes: number): Promise<void> => {
    freeMs = Math.max(freeMs, clock.monotonicMs()) + lengthBytes / (2 * mebi);
    return new Promise((resolve) => clock.after(freeMs + roundTripMs - clock.monotonicMs(), resolve));
  };
  const { ahead, held } = bed({ clock, carry, budgetMebi });
  const run = async (version: FileVersion): Promise<void> => {
    for (let at = 0; !isOver; at++, readMebi++) {
      const range = await ahead.read(version, at * mebi, mebi);
      if (range === null) await carry(mebi);
      range?.release();
    }
  };
  const readers = numbers(0, readerCount).map((at) => run({ ino: inodeNumber(1, at), seq: 1 }));
  const advance = async (ms: number): Promise<number> => {
    const beforeMebi = readMebi;
    for (let at = 0; at < ms; at++) await turn(clock.advance(1));
    return (readMebi - beforeMebi) / ms;
  };
  await advance(400);
  const rate = await advance(400);
  isOver = true;
  await Promise.all([advance(200), ...readers]);
  return { rate, heldMebi: 4 * held.countMax };
}

test.each([1, 16])("%i readers fill a network with a round trip of 20 ms, and hold little more than that needs", async (count) => {
  const [near, far] = [await rateBehind(1, count, 256), await rateBehind(20, count, 256)];
  expect(Math.min(near.rate, far.rate)).toBeGreaterThan(1.9);
  expect(near.heldMebi).toBeLessThanOrEqual(32 + 8 * count);
  expect(far.heldMebi).toBeLessThanOrEqual(128 + 8 * count);
  expect((await rateBehind(20, count, 48)).heldMebi).toBeLessThanOrEqual(48);
});
