import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { Durability } from "./durability.ts";
import { SendWindow } from "./send-window.ts";

/** Keeps the window full for some round trips on a link of this rate, and returns it in seconds. */
function backlogOn(window: SendWindow, clock: ManualClock, bytesPerSecond: number, rounds: number): number {
  for (let seq = 1; seq <= rounds; seq++) {
    const aheadBytes = Math.min(window.amount, 64 << 20);
    window.submitted(seq, aheadBytes);
    clock.advance(2 + (1000 * aheadBytes) / bytesPerSecond);
    window.progress(seq);
  }
  return window.amount / bytesPerSecond;
}

test.each([500e3, 1.25e6, 12e6, 50e6])("the backlog settles at one second on a link of %i bytes per second", (rate) => {
  const clock = new ManualClock();
  expect(backlogOn(new SendWindow(clock), clock, rate, 4)).toBeCloseTo(1, 1);
});

test("a fast link is open after three round trips, and one that has become slow after one", () => {
  const clock = new ManualClock();
  const window = new SendWindow(clock);
  backlogOn(window, clock, 1e9, 3);
  expect(window.amount).toBeGreaterThanOrEqual(64 << 20);
  expect(backlogOn(window, clock, 2e6, 1)).toBeCloseTo(1, 1);
});

/**
 * Fills the window with writes under range leases, which become durable together. Returns a word
 * per round.
 */
async function rangedRounds(fileCount: number, ...roundsMs: number[]): Promise<string[]> {
  const [clock, rounds] = [new ManualClock(), [] as string[]];
  const durability = new Durability({ memoryBytesMax: 64 << 20, window: new SendWindow(clock) });
  for (const roundMs of roundsMs) {
    while (durability.hasRoom) durability.submit(64 << 10, 47_008, false, "payload", 1 + (durability.lastSeq % fileCount));
    let round = `${durability.memoryBytes >> 20} MiB`;
    durability.onWait = () => void (round += ", hurried");
    const room = durability.whenRoom();
    clock.advance(roundMs);
    durability.progress({ durableSeq: durability.lastSeq, availableBytes: 2 ** 40 });
    await room;
    rounds.push(round);
  }
  return rounds;
}

test("writes under range leases open the window, and always have room for a segment", async () => {
  expect(await rangedRounds(1, 50, 20_000, 50)).toEqual(["2 MiB, hurried", "8 MiB", "1 MiB, hurried"]);
  // Each file may have a group that is not full.
  expect(await rangedRounds(8, 50, 50)).toEqual(["2 MiB, hurried", "8 MiB, hurried"]);
});

test("a quick small command proves no fast link, and a pause forgets one", () => {
  const clock = new ManualClock();
  const window = new SendWindow(clock);
  const bytes = window.amount;
  window.submitted(1, 60_000);
  window.progress(1);
  expect(window.amount).toBe(bytes);
  backlogOn(window, clock, 1e9, 3);
  clock.advance(6_000);
  window.submitted(9, 1_000);
  expect(window.amount).toBe(bytes);
});
