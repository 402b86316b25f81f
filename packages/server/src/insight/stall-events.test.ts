import { LatencyFigures } from "@cfs/core";
import { expect, test } from "vitest";
import { blockEvent, epochEvents, SlowCommits } from "./stall-events.ts";

test("a loss of shards has its reason, and only a long pause is a stall", () => {
  const losses = [
    { node: 2, why: "does not answer", isPlanned: false },
    { node: 3, why: "is in maintenance", isPlanned: true },
  ];
  expect(epochEvents({ losses, pausedMs: 2_000 })).toEqual([
    { kind: "shards-lost", level: "warning", subject: "2", text: "server 2 has lost its shards, because it does not answer" },
    { kind: "shards-lost", level: "note", subject: "3", text: "server 3 has lost its shards, because it is in maintenance" },
  ]);
  expect(epochEvents({ losses: [], pausedMs: 25_000 })).toMatchObject([{ kind: "stall", text: expect.stringContaining("25 s") as string }]);
  expect(epochEvents({ losses: [], pausedMs: 25_000 })[0]?.text).toContain("programs in shards that have moved");
});

test("the CPU time tells a busy server from a starved one", () => {
  expect(blockEvent(1, { forMs: 1_200, cpuMs: 0 })).toBeNull();
  expect(blockEvent(1, { forMs: 8_700, cpuMs: 90 })?.text).toContain("little CPU time");
  expect(blockEvent(1, { forMs: 8_700, cpuMs: 8_000 })?.text).toContain("its own work");
});

test("a slow commit is reported once", () => {
  const commits = new LatencyFigures();
  const slow = new SlowCommits(2, commits);
  commits.observeMs(4_900);
  expect(slow.look()).toBeNull();
  for (const tookMs of [5_100, 25_000]) {
    commits.observeMs(tookMs);
    expect([slow.look()?.subject, slow.look()]).toEqual(["2", null]);
  }
});
