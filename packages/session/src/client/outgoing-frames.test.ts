import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { Connection } from "@cfs/rpc";
import { expect, test } from "vitest";
import { OutgoingFrames } from "./outgoing-frames.ts";

test.each([
  ["one write leaves before its sync", [1, 1, 1, 1], [0, 1, 1, 1]],
  ["the writes of SQLite leave together", [3, 1, 2, 3, 1, 2], [0, 0, 0, 0, 0, 0]],
  ["a program can change its habit", [1, 4, 1, 1, 1], [0, 1, 0, 0, 1]],
])("%s", (_name, writeCounts, earlyCounts) => {
  let sentCount = 0;
  const connection = { queuedBytes: 0, send: () => sentCount++ } as unknown as Connection;
  const frames = new OutgoingFrames({ clock: new ManualClock({ startMs: 0 }), logger: silentLogger }, connection);
  for (const [at, count] of writeCounts.entries()) {
    sentCount = 0;
    for (let done = 0; done < count; done++) frames.sendLazily({ head: new Uint8Array(1), payload: [new Uint8Array(4096)] });
    expect(sentCount).toBe(earlyCounts[at]);
    frames.hurry();
    expect(sentCount).toBe(count);
  }
});

test("a stream of commands leaves in larger batches until somebody waits", () => {
  const clock = new ManualClock({ startMs: 0 });
  const sentMs = new Set<number>();
  const connection = { queuedBytes: 0, send: () => sentMs.add(clock.monotonicMs()) } as unknown as Connection;
  const frames = new OutgoingFrames({ clock, logger: silentLogger }, connection);
  const stream = (count: number, gapMs: number): number[] => {
    const beganMs = clock.monotonicMs();
    sentMs.clear();
    for (let done = 0; done < count; done++) {
      frames.sendLazily({ head: new Uint8Array(1), payload: [] });
      for (let ms = 0; ms < gapMs; ms++) clock.advance(1);
    }
    return [...sentMs].map((atMs) => atMs - beganMs);
  };
  expect(stream(3, 20)).toEqual([15, 35, 55]);
  expect(stream(250, 1)).toEqual([15, 115, 215]);
  frames.hurry();
  expect(stream(20, 1)).toEqual([15]);
  frames.send({ head: new Uint8Array(1), payload: [] });
  expect(stream(1, 20)).toEqual([15]);
  clock.advance(1_000);
  expect(stream(25, 10), "no short batch has four frames").toEqual([15, 35, 140, 240]);
});
