import { expect, test } from "vitest";
import { allottedWritesMax } from "../format/allotment-format.ts";
import type { NumberedWrite } from "../format/allotment-format.ts";
import { WriteGroup } from "./write-group.ts";

const write = {} as NumberedWrite;

test("a group takes the writes of its shard that fit, until it is sealed", () => {
  const group = new WriteGroup(1, 50, 100);
  group.add(write, 49);
  expect([group.takes(1, 51), group.takes(1, 52), group.takes(2, 1), group.skipsLog]).toEqual([true, false, false, false]);
  group.add(write, 1);
  group.seal();
  expect([group.takes(1, 1), group.isFull, group.skipsLog]).toEqual([false, false, true]);
});

test("a group has no more writes than one message can name", () => {
  const group = new WriteGroup(1, 50, 1_000);
  while (group.takes(1, 1)) group.add(write, 1);
  expect(group.writes.length).toBe(allottedWritesMax);
});
