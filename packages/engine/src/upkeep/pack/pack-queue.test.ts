/** Whose turn it is when several shards have something in the log. */
import { inodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { PackQueue } from "./pack-queue.ts";

const item = (count: number, slot: number) => ({ ino: inodeNumber(count, slot), offsetBytes: 0, lengthBytes: 10, entryIndex: count });

test("a segment is of one shard, and the shards take turns", () => {
  const queue = new PackQueue(2);
  const [a, b, c, d] = [item(1, 0), item(2, 1), item(3, 2), item(4, 4)] as const;
  for (const one of [a, b, c, d]) queue.add(one);
  expect([queue.length, queue.bytes]).toEqual([4, 40]);
  const first = queue.take(20, 9);
  expect(first).toEqual([a, c]);
  const second = queue.take(20, 9);
  expect(second).toEqual([b]);
  queue.putBack(first);
  expect(queue.take(100, 9)).toEqual([a, c, d]);
  expect([queue.length, queue.bytes, queue.take(100, 9)]).toEqual([0, 0, []]);
});
