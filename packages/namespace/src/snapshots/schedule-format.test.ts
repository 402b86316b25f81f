import { rootInode } from "@cfs/core";
import { expect, test } from "vitest";
import { scheduleCodec } from "./snapshot-format.ts";

test("a schedule keeps the moment at which it resumes, and has the form of 0.3.0 without one", () => {
  const schedule = { root: rootInode, path: "/", everyMs: 9, keepCount: 3, keepDailyCount: 2 };
  expect([...scheduleCodec.encode({ ...schedule, resumesMs: 0 }).subarray(-4)]).toEqual([0x2f, 9, 3, 2]);
  expect(scheduleCodec.decode(scheduleCodec.encode({ ...schedule, resumesMs: 7 }))).toEqual({ ...schedule, resumesMs: 7 });
});
