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
