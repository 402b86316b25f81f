/** What a cluster believes of its clocks, and for how long it doubts a jump. */
import { CfsError, silentLogger } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { ClusterTime } from "./cluster-time.ts";
import { decodeTime, encodeTime } from "./time-format.ts";

const [minuteMs, hourMs, dayMs, startMs] = [60_000, 3_600_000, 86_400_000, 1.8e12];

/** A lone server. */
class Server {
  ranMs = 0;
  aheadMs = 0;
  #stored: Uint8Array | null = null;
  time = this.#start();

  #start(decides = true): ClusterTime {
    const wallTime = () => ({ sec: (startMs + this.ranMs + this.aheadMs) / 1000, nsec: 0 });
    const time = new ClusterTime({ wallTime, monotonicMs: () => this.ranMs, after: () => () => undefined }, silentLogger);
    time.open({ get: () => this.#stored, write: ([one]) => void (this.#stored = one?.value ?? null), flush: async () => undefined });
    if (decides) time.decide(1, [1]);
    return time;
  }

  restart(decides = true): void {
    this.time = this.#start(decides);
  }

  /** Returns the jump that is in doubt. */
  run(ms: number, aheadMs = this.aheadMs): number {
    this.ranMs += ms;
    this.aheadMs = aheadMs;
    this.time.decide(1, [1]);
    return this.time.report.jumpMs;
  }
}

test.each([
  [2 * hourMs, 2 * hourMs],
  [14 * dayMs, 3 * dayMs],
  [-14 * dayMs, 3 * dayMs],
  [3650 * dayMs, 365 * dayMs],
])("a jump of %i ms is believed after %i ms, also with a restart", (jumpMs, waitMs) => {
  const server = new Server();
  server.run(0, jumpMs);
  expect(server.time.report.holdLeftMs).toBe(waitMs);
  server.run(waitMs / 2);
  server.restart();
  expect([server.run(waitMs / 2 - 1000), server.run(1000)]).toEqual([jumpMs, 0]);
});

test("a second jump does not share the wait of the first", () => {
  const server = new Server();
  server.run(0, hourMs);
  server.run(59 * minuteMs, hourMs + 90 * dayMs);
  expect(server.run(minuteMs)).toBe(90 * dayMs);
});

test("a clock that has jumped before a start is unchecked until any coordinator speaks", () => {
  const server = new Server();
  server.restart(false);
  expect(server.time.isUnchecked).toBe(false);
  server.aheadMs = 90 * dayMs;
  for (const decision of [undefined, server.time.encoded]) {
    server.restart(false);
    expect(server.time.isUnchecked).toBe(true);
    server.time.follow(decision);
    expect(server.time.isUnchecked).toBe(false);
  }
});

test("small steps add up", () => {
  const server = new Server();
  expect([10, 20, 30].map((minutes) => server.run(1000, minutes * minuteMs) / minuteMs)).toEqual([0, 10, 20]);
});

test("a coordinator that hears too few clocks does not follow its own", () => {
  const server = new Server();
  server.aheadMs = dayMs;
  server.time.decide(1, [1, 2, 3]);
  expect(server.time.report).toMatchObject({ nowMs: startMs, jumpMs: 0, wrongClocks: [{ node: 1, aheadMs: dayMs }] });
});

test.each([
  [dayMs, 0],
  [-dayMs, 0],
  [0, dayMs],
  [0, -dayMs],
])("of two clocks that are %i and %i ms ahead, the steady one wins", (ownMs, otherMs) => {
  const server = new Server();
  server.aheadMs = ownMs;
  server.time.note(2, { clockMs: startMs + otherMs }, 0);
  server.time.decide(1, [1, 2]);
  expect(server.time.report).toMatchObject({ nowMs: startMs, jumpMs: 0 });
});

test("a new coordinator learns of a confirmation that it has missed", () => {
  const [old, next] = [new Server(), new Server()];
  for (const server of [old, next]) server.run(0, dayMs);
  old.time.confirm();
  next.time.decide(1, [1], [{ time: old.time.encoded }]);
  expect(next.time.report.jumpMs).toBe(0);
});

test("under a coordinator of an older release, a node doubts its own jump", () => {
  const server = new Server();
  server.time.follow(undefined);
  server.aheadMs = dayMs;
  expect(server.time.bounds()).toEqual({ earliestMs: startMs, latestMs: startMs + dayMs });
});

test("the bounds hold the true time through jumps and restarts, and a clock that is back ends the doubt", () => {
  const steps = fc.array(fc.tuple(fc.integer({ min: -9_000, max: 9_000 }), fc.boolean()), { maxLength: 20 });
  const holds = fc.property(steps, (all) => {
    const server = new Server();
    for (const [days, restarts] of all) {
      server.aheadMs = days * dayMs;
      if (restarts) server.restart();
      server.run(hourMs);
      expect(Object.values(server.time.bounds())).toContain(startMs + server.ranMs);
    }
    expect(server.run(0, 0)).toBe(0);
  });
  fc.assert(holds, { seed: 1 });
});

test("any bytes are a time that can be stored again, or an error", () => {
  const isSound = (bytes: Uint8Array): boolean => {
    try {
      const state = decodeTime(Uint8Array.of(1, ...bytes));
      return JSON.stringify(decodeTime(encodeTime(state))) === JSON.stringify(state);
    } catch (reason) {
      return reason instanceof CfsError;
    }
  };
  expect(fc.sample(fc.uint8Array({ maxLength: 60, size: "max" }), { seed: 1, numRuns: 500 }).filter((one) => !isSound(one))).toEqual([]);
});
