import { expect, test } from "vitest";
import { ShardFences } from "./shard-fences.ts";

function after(...rosters: number[][]): ShardFences {
  const fences = new ShardFences();
  rosters.forEach((owners, at) => fences.follow({ epoch: 10 + at, owners }));
  return fences;
}

test("a leader that keeps its shard passes with an older or a newer roster", () => {
  const fences = after([1, 2], [1, 3], [0, 3]);
  for (const term of [9, 13, 10]) expect(() => fences.admit({ shard: 0, node: 1, term })).not.toThrow();
  expect(() => fences.admit({ shard: 1, node: 2, term: 10 })).toThrow("STALE_HANDLE");
});

test("a change tells of a successor, and a shard that comes back revives no old term", () => {
  const fences = after([1], [2]);
  fences.admit({ shard: 0, node: 1, term: 12 });
  expect(() => fences.admit({ shard: 0, node: 2, term: 11 })).toThrow("STALE_HANDLE");
  expect(() => fences.admit({ shard: 0, node: 1, term: 10 })).toThrow("STALE_HANDLE");
});

test("epochs and terms of shards end each other", () => {
  const fences = after([1]);
  expect(() => fences.admit(9)).toThrow("STALE_HANDLE");
  fences.admit(11);
  expect(() => fences.admit({ shard: 0, node: 1, term: 10 })).toThrow("STALE_HANDLE");
  fences.admit({ shard: 0, node: 1, term: 12 });
  expect(() => fences.admit(11)).toThrow("STALE_HANDLE");
});
