/** Who closes read-only files without FLUSH. */
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { ReaderCloses } from "./reader-closes.ts";

function start() {
  const clock = new ManualClock({ startMs: 1_000 });
  const closes = new ReaderCloses(clock);
  let handle = 0;
  const flushedOf = (threadId: number, length: number) => Array.from({ length }).filter(() => !closes.opened(threadId, ++handle)).length;
  return { clock, closes, flushedOf };
}

test("only a thread that reads in bulk does, and only while it lasts", () => {
  const { clock, flushedOf } = start();
  expect([flushedOf(1, 1_000), flushedOf(2, 1)]).toEqual([64, 1]);
  clock.advance(500);
  expect(flushedOf(1, 1_000)).toBe(1);
});

test("no thread that uses locks does, and none at all after a lock on such a file", () => {
  const { closes, flushedOf } = start();
  flushedOf(1, 200);
  closes.locks(1, 1);
  expect([flushedOf(1, 200), flushedOf(2, 200)]).toEqual([200, 64]);
  closes.locks(3, 200);
  expect(flushedOf(2, 200)).toBe(200);
});
