/** A program that is faster than its servers. */
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { Durability } from "./durability.ts";
import { Pacer } from "./pacer.ts";
import { SendWindow } from "./send-window.ts";

const fileBytes = 100_000;

/** The servers take 200 files in a second, commit each 100 ms, and stand still in `stallMs`. */
async function store(stallMs: readonly [number, number], threadCount = 1, timedFromMs = 5_000) {
  const clock = new ManualClock();
  const pacer = new Pacer(clock);
  const durability = new Durability({ memoryBytesMax: 64 << 20, window: new SendWindow(clock), pacer });
  const [beginMs, isBusy] = [clock.monotonicMs(), Array.from({ length: threadCount }, () => false)];
  const found = { longestMs: 0, backlogMax: 0, idleCommits: 0 };
  const call = async (thread: number, atMs: number): Promise<void> => {
    isBusy[thread] = true;
    durability.submit(fileBytes, fileBytes, false, "payload");
    if (!durability.isFree && durability.hasRoom) await pacer.whenPaid();
    while (!durability.hasRoom) await durability.whenRoom();
    if (atMs > timedFromMs) found.longestMs = Math.max(found.longestMs, clock.monotonicMs() - beginMs - atMs);
    isBusy[thread] = false;
  };
  const calls: Promise<void>[] = [];
  for (let atMs = 1; atMs <= 15_000; atMs++) {
    clock.advance(1);
    const backlog = durability.lastSeq - durability.durableSeq;
    if (atMs > 5_000) found.backlogMax = Math.max(found.backlogMax, backlog);
    if (atMs % 100 === 0 && (atMs < stallMs[0] || atMs >= stallMs[1])) {
      if (atMs > 5_000 && backlog < 20) found.idleCommits++;
      durability.progress({ durableSeq: durability.durableSeq + Math.min(backlog, 20), availableBytes: 2 ** 40 });
    }
    for (let turn = 0; turn < 4; turn++) await Promise.resolve();
    for (const [thread, isSo] of isBusy.entries()) if (!isSo) calls.push(call(thread, atMs));
  }
  return found;
}

test("each call waits a little, the servers always have work, and the backlog stays under a second", async () => {
  const { longestMs, backlogMax, idleCommits } = await store([0, 0]);
  expect([longestMs < 20, backlogMax < 200, idleCommits]).toEqual([true, true, 0]);
});

test("no call waits for a stall of 800 ms", async () => {
  const { longestMs, idleCommits } = await store([8_000, 8_800]);
  expect([longestMs < 50, idleCommits]).toEqual([true, 0]);
});

test("nor for a first commit that comes so late", async () => {
  expect((await store([0, 800], 1, 0)).longestMs).toBeLessThan(300);
});

test("many threads build no larger backlog than one", async () => {
  expect((await store([0, 0], 16)).backlogMax).toBeLessThan(220);
});

test("the backlog has a limit while the servers stand still", async () => {
  expect((await store([6_000, Infinity])).backlogMax).toBeLessThan(440);
});
