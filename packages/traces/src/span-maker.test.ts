/** Limits of the tracer and of its queue, whatever callers and collector do. */
import { CfsError, silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test, vi } from "vitest";
import { SpanMaker } from "./span-maker.ts";
import { batchMax, queuedMax, SpanQueue } from "./span-queue.ts";
import type { EndedSpan, SpanQueueParts } from "./span-queue.ts";

function traced(spansPerSecondMax: number, answer: () => Promise<string | null> = async () => null, ratio = 1) {
  const [clock, warn, sent] = [new ManualClock(), vi.fn<() => void>(), [] as EndedSpan[]];
  const send: SpanQueueParts["send"] = (spans) => {
    sent.push(...spans);
    return answer();
  };
  const queue = new SpanQueue({ send, clock, logger: { ...silentLogger, warn } });
  return { clock, warn, sent, queue, tracer: new SpanMaker({ clock, queue }, { ratio, spansPerSecondMax }) };
}

const context = new Uint8Array(24).fill(7);

test("contexts of other processes get no more spans than the limit", async () => {
  const { clock, warn, queue, tracer } = traced(10);
  for (let second = 0; second < 3; second++) {
    for (let count = 0; count < 100; count++) tracer.follow(context, "read", {})?.end();
    await clock.run(1_000);
  }
  await queue.close();
  expect(tracer.counts).toEqual({ exported: 30, dropped: { limit: 270, queue: 0, collector: 0 } });
  expect(warn).toHaveBeenCalledTimes(1);
});

test("a collector that hangs gets one batch, the queue stays bounded, and a stop ends", async () => {
  const { clock, warn, sent, queue, tracer } = traced(100_000, () => new Promise(() => undefined));
  for (let count = 0; count < 20_000; count++) tracer.begin("read", {})?.end();
  expect([sent.length, tracer.counts.dropped.queue]).toEqual([batchMax, 20_000 - batchMax - queuedMax]);
  await Promise.all([queue.close(), clock.run(3_000)]);
  expect(tracer.counts.dropped.collector).toBe(batchMax + queuedMax);
  expect(warn).toHaveBeenCalledTimes(2);
});

test("spans flow again when the collector is back", async () => {
  const answers = ["refused", "refused", null];
  const { clock, warn, tracer } = traced(10, async () => answers.shift() ?? null);
  for (let count = 0; count < 3; count++) {
    tracer.begin("read", {})?.end();
    await clock.run(1_500);
  }
  expect(tracer.counts).toEqual({ exported: 1, dropped: { limit: 0, queue: 0, collector: 2 } });
  expect(warn).toHaveBeenCalledTimes(1);
});

test("work that outlives its span belongs to no trace, and an error leaves only its code", async () => {
  const { sent, queue, tracer } = traced(10);
  const span = tracer.begin("lookup", {});
  await tracer.within(span, async () => {
    await Promise.resolve();
    expect(tracer.current).toBe(span);
    span?.end(new CfsError("ACCESS_DENIED", "/home/private"));
    expect(tracer.current).toBeNull();
  });
  await queue.close();
  expect(sent).toMatchObject([{ errorCode: "ACCESS_DENIED" }]);
  expect(JSON.stringify(sent)).not.toContain("private");
});

test("ids of zeros are ignored, a last process passes nothing on, and the ratio 0 samples nothing", () => {
  const { tracer } = traced(10, undefined, 0);
  expect(tracer.follow(new Uint8Array(24), "read", {})).toBeNull();
  expect(tracer.follow(context, "read", {}, true)?.child("remote read", {})?.context).toBeNull();
  expect(tracer.follow(context, "read", {})?.child("remote read", {})?.context?.subarray(0, 16)).toEqual(Buffer.alloc(16, 7));
  expect(tracer.samples()).toBe(false);
});
