import { describe, expect, it } from "vitest";
import type { Clock } from "./ports.ts";
import { SteadyClock } from "./steady-clock.ts";
import { SteadyTime } from "./steady-time.ts";
import { ManualClock } from "./testing/manual-clock.ts";

function timerOf(clock: Clock, delayMs: number): { isDone: boolean } {
  const timer = { isDone: false };
  clock.after(delayMs, () => (timer.isDone = true));
  return timer;
}

describe("a steady clock", () => {
  it("goes as the machine does while the process runs, and passes the wall time on", async () => {
    const machine = new ManualClock();
    using clock = new SteadyClock(machine);
    const timer = timerOf(clock, 8_000);
    await machine.run(7_950);
    expect([clock.monotonicMs(), clock.lostMs, timer.isDone]).toEqual([7_950, 0, false]);
    await machine.run(50);
    expect([timer.isDone, clock.wallTime()]).toEqual([true, { sec: 1_700_000_008, nsec: 0 }]);
  });

  it("reports a gap once, at its next beat", async () => {
    const machine = new ManualClock();
    using clock = new SteadyClock(machine);
    let gapCount = 0;
    clock.onGap = () => gapCount++;
    await machine.run(2_000);
    expect(gapCount).toBe(0);
    machine.advance(60_000);
    await machine.run(2_000);
    expect(gapCount).toBe(1);
  });

  it("counts no more than a step of the time in which the process stood still", async () => {
    const machine = new ManualClock();
    using clock = new SteadyClock(machine);
    const timer = timerOf(clock, 8_000);
    await machine.run(2_000);
    machine.advance(60_000);
    expect([clock.monotonicMs(), clock.lostMs, timer.isDone]).toEqual([2_500, 59_500, false]);
    await machine.run(5_450);
    expect(timer.isDone).toBe(false);
    await machine.run(50);
    expect(timer.isDone).toBe(true);
  });

  it("gives answers that wait a step to be heard, when a deadline would pass with the gap", async () => {
    const machine = new ManualClock();
    using clock = new SteadyClock(machine);
    const timer = timerOf(clock, 8_000);
    await machine.run(7_900);
    machine.advance(12_000);
    expect(timer.isDone).toBe(false);
    await machine.run(450);
    expect(timer.isDone).toBe(false);
    await machine.run(50);
    expect(timer.isDone).toBe(true);
  });

  it("has timers that come, though late, on a machine that is always late", async () => {
    const machine = new ManualClock();
    using clock = new SteadyClock(machine);
    const timer = timerOf(clock, 3_000);
    for (let turn = 0; turn < 5; turn++) machine.advance(1_000);
    expect(timer.isDone).toBe(false);
    for (let turn = 0; turn < 5; turn++) machine.advance(1_000);
    expect(timer.isDone).toBe(true);
  });

  it("stands still between stop and go, for timers too", async () => {
    const machine = new ManualClock();
    using clock = new SteadyClock(machine);
    const timer = timerOf(clock, 3_000);
    await machine.run(1_000);
    clock.stop();
    await machine.run(20_000);
    expect([clock.monotonicMs(), clock.lostMs, clock.isStopped, timer.isDone]).toEqual([1_000, 20_000, true, false]);
    clock.go();
    await machine.run(1_950);
    expect(timer.isDone).toBe(false);
    await machine.run(1_000);
    expect(timer.isDone).toBe(true);
  });

  it("never calls a timer that was cancelled, also after a gap", async () => {
    const machine = new ManualClock();
    using clock = new SteadyClock(machine);
    let isDone = false;
    const cancel = clock.after(1_000, () => (isDone = true));
    machine.advance(5_000);
    cancel();
    await machine.run(5_000);
    expect(isDone).toBe(false);
  });
});

it("steady time counts no more than a step, and never goes back", () => {
  const time = new SteadyTime(200);
  const lost = [5_000, 5_100, 9_100, 1_000, 1_100].map((clockMs) => time.advance(clockMs));
  expect(lost).toEqual([0, 0, 3_800, -8_100, 0]);
  expect(time.nowMs).toBe(400);
});
