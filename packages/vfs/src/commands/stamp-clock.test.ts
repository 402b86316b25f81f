/** New stamps follow those of the kernel, and a clock that is set. */
import { expect, test } from "vitest";
import { StampClock } from "./stamp-clock.ts";

function start(): { clock: StampClock; set: (sec: number, nsec?: number) => void } {
  let time = { sec: 1000, nsec: 0 };
  return { clock: new StampClock({ wallTime: () => time }), set: (sec, nsec = 0) => void (time = { sec, nsec }) };
}

test("a stamp is not before one of the kernel that is a tick ahead", () => {
  const { clock, set } = start();
  clock.seen({ sec: 1000, nsec: 4_000_001 });
  expect(clock.now()).toEqual({ sec: 1000, nsec: 4_000_001 });
  clock.seen({ sec: 999, nsec: 999_999_999 });
  expect(clock.now()).toEqual({ sec: 1000, nsec: 4_000_001 });
  set(1000, 8_000_000);
  expect(clock.now()).toEqual({ sec: 1000, nsec: 8_000_000 });
});

test("after the clock was set back its time counts, and what the kernel stamps then", () => {
  const { clock, set } = start();
  clock.seen({ sec: 1000, nsec: 1 });
  set(900);
  expect(clock.now()).toEqual({ sec: 900, nsec: 0 });
  clock.seen({ sec: 900, nsec: 5 });
  expect(clock.now()).toEqual({ sec: 900, nsec: 5 });
});
