/** Who is released after an interrupt, and when. */
import { systemClock } from "@cfs/core";
import { expect, test } from "vitest";
import { Interrupts } from "./interrupts.ts";

interface Waiting {
  readonly threadId: number;
  isAnswered: boolean;
}

function bench() {
  const timers: (() => void)[] = [];
  const clock = {
    ...systemClock(),
    after: (_delayMs: number, callback: () => void) => (timers.push(callback), () => void (timers.length = 0)),
  };
  const dying = new Map<number, boolean | null>();
  const outage = { isOutOfReach: false };
  const released: number[] = [];
  const parts = { clock, isDying: (id: number) => dying.get(id) ?? null, isOutOfReach: () => outage.isOutOfReach };
  const interrupts = new Interrupts<Waiting>(parts, ({ threadId }) => void released.push(threadId));
  return { timers, dying, outage, released, interrupts };
}

test("one whom no signal kills waits on; when a later one does, it is released; an answer ends the looking", () => {
  const { timers, dying, released, interrupts } = bench();
  dying.set(1, true).set(2, false).set(3, false);
  const answered = { threadId: 3, isAnswered: false };
  for (const request of [{ threadId: 1, isAnswered: false }, { threadId: 2, isAnswered: false }, answered]) interrupts.add(request);
  expect([released, timers.length]).toEqual([[1], 1]);
  timers.pop()?.();
  expect([released, timers.length]).toEqual([[1], 1]);
  dying.set(2, true).set(3, true);
  answered.isAnswered = true;
  timers.pop()?.();
  expect([released, timers.length]).toEqual([[1, 2], 0]);
  dying.set(4, false);
  interrupts.add({ threadId: 4, isAnswered: false });
  interrupts.close();
  expect(timers.length).toBe(0);
});

test("one that cannot be seen waits for its answer, and is released only when nothing can give one", () => {
  const { timers, dying, outage, released, interrupts } = bench();
  dying.set(2, false);
  interrupts.add({ threadId: 0, isAnswered: false });
  interrupts.add({ threadId: 2, isAnswered: false });
  timers.pop()?.();
  expect(released).toEqual([]);
  outage.isOutOfReach = true;
  timers.pop()?.();
  expect(released).toEqual([0]);
});
