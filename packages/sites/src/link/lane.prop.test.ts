/** A lane on streams in memory, with a clock that the test moves. */
import { randomBytes } from "node:crypto";
import { duplexPair } from "node:stream";
import type { Duplex } from "node:stream";
import { systemClock } from "@cfs/core";
import type { Clock } from "@cfs/core";
import fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import { encodeHead } from "./frame-format.ts";
import { Lane } from "./lane.ts";
import { Traffic } from "./traffic.ts";

function laneOn(socket: Duplex, clock: Clock, traffic = new Traffic(clock)): Lane {
  return Object.assign(new Lane({ clock, traffic, answer: async (_, bytes) => bytes }, socket), { isAdmitted: true });
}

function fakeClock(): Clock {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] });
  onTestFinished(() => void vi.useRealTimers());
  const after: Clock["after"] = (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  };
  return { ...systemClock(), monotonicMs: () => Date.now(), after };
}

const frames = fc
  .record({
    kind: fc.constantFrom("beat", "part", "hello", "call", "reply", "failure"),
    isCompressed: fc.boolean(),
    isLast: fc.boolean(),
    id: fc.nat(2),
    bytes: fc.uint8Array(),
  })
  .map(({ bytes, ...head }) => Buffer.concat([encodeHead({ ...head, lengthBytes: bytes.length }), bytes]));

test("no input is a defect, or leaves a call open", () =>
  fc.assert(
    fc.asyncProperty(fc.array(fc.oneof(frames, frames, fc.uint8Array())), async (pieces) => {
      const [own, other] = duplexPair();
      const lane = laneOn(
        own.on("end", () => own.destroy()),
        systemClock(),
      );
      const call = Promise.allSettled([lane.call("call", Uint8Array.of(1))]);
      other.resume().end(Buffer.concat(pieces));
      expect((await lane.ended).text).not.toContain("defect");
      await call;
    }),
  ));

test("a lane ends when the other end is silent, and not when it is idle", async () => {
  const clock = fakeClock();
  const [lonely, [idle]] = [laneOn(duplexPair()[0], clock), duplexPair().map((socket) => laneOn(socket, clock))];
  await vi.advanceTimersByTimeAsync(60_000);
  expect((await lonely.ended).text).toContain("silent");
  expect(await idle?.call("call", Uint8Array.of(7))).toEqual(Buffer.of(7));
});

test("a long message keeps to the limit, and a short one passes it", async () => {
  const clock = fakeClock();
  const [[own, other], traffic, far] = [duplexPair(), Object.assign(new Traffic(clock), { bytesPerSec: 100_000 }), new Traffic(clock)];
  const [lane, content] = [laneOn(own, clock, traffic), randomBytes(1_000_000)];
  laneOn(other, clock, far);
  const long = lane.call("call", content);
  while (traffic.sentBytes === 0) await vi.advanceTimersByTimeAsync(0);
  const short = lane.call("call", Uint8Array.of(7));
  await vi.advanceTimersByTimeAsync(5_000);
  expect(far.receivedBytes / 500_000).toBeCloseTo(1, 1);
  expect(await short).toEqual(Buffer.of(7));
  await vi.advanceTimersByTimeAsync(5_500);
  expect(content.equals(await long)).toBe(true);
});
