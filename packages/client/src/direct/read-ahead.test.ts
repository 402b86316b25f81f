/** What the read-ahead fetches, and that it returns all memory. */
import { setImmediate as turn } from "node:timers/promises";
import { inodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { StoredRange } from "@cfs/storage/reading";
import { expect, test } from "vitest";
import { PlanCache, windowBytes } from "./plan-cache.ts";
import type { PlanWindow } from "./plan-cache.ts";
import { ReadAhead } from "./read-ahead.ts";

const mebi = 1 << 20;

function bed(failingMebi = -1) {
  const clock = new ManualClock();
  const plans = new PlanCache({ clock, fetchPlan: async () => [] });
  const version = { ino: inodeNumber(1, 0), seq: 1 };
  const [fetched, held] = [[] as number[], new Set<PlanWindow>()];
  /** Each MiB is filled with its number. */
  const fetch = async (window: PlanWindow): Promise<StoredRange | null> => {
    const first = window.beginBytes / mebi;
    fetched.push(first);
    if (first === failingMebi) return null;
    held.add(window);
    const parts = Array.from({ length: windowBytes / mebi }, (_, at) => new Uint8Array(mebi).fill(first + at));
    return { parts, release: () => expect(held.delete(window)).toBe(true) };
  };
  const ahead = new ReadAhead({ plans, fetch, clock });
  const read = async (offsetBytes: number, lengthBytes = mebi): Promise<StoredRange | null> =>
    ahead.read(plans.use(version, offsetBytes, lengthBytes), offsetBytes, lengthBytes);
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
  return { clock, version, fetched, held, ahead, read, readAll };
}

const numbers = (begin: number, end: number): number[] => Array.from({ length: end - begin }, (_, at) => begin + at);

test("a long sequence gets its bytes from windows, each fetched once, except one that fails", async () => {
  const { clock, fetched, held, readAll } = bed(32);
  expect(await readAll(0, 90)).toEqual([...numbers(16, 32), ...numbers(40, 90)]);
  expect(fetched).toEqual(numbers(2, 14).map((index) => 8 * index));
  clock.advance(5_000);
  await turn();
  expect(held.size).toBe(0);
});

test("no bytes from before a change are used", async () => {
  const { version, fetched, readAll } = bed();
  expect(await readAll(0, 18)).toEqual([16, 17]);
  version.seq++;
  expect(await readAll(18, 30)).toEqual([]);
  expect(fetched).toEqual([16, 24]);
});

test("reads with large gaps fetch nothing", async () => {
  const { fetched, read } = bed();
  for (let at = 0; at < 200; at++) await read(at * mebi, mebi / 4);
  expect(fetched).toEqual([]);
});

test("a read keeps its window, and readers that release nothing stop the read-ahead", async () => {
  const { ahead, held, read } = bed();
  const ranges: (StoredRange | null)[] = [];
  for (let at = 0; at < 100; at++) ranges.push(await read(at * mebi + 5));
  expect(ranges[16]?.parts.map((part) => [part[0], part.length])).toEqual([
    [16, mebi - 5],
    [17, 5],
  ]);
  expect(ranges[23]).toBeNull();
  ahead.close();
  await turn();
  expect(held.size).toBe(5);
  for (const range of ranges) range?.release();
  await turn();
  expect(held.size).toBe(0);
});
