import { progressOf } from "@cfs/core";
import { expect, test } from "vitest";
import { ReplicaOverview } from "./replica-overview.ts";

test("the progress of a voter keeps the part of a leader that is done, until all are", () => {
  const overview = new ReplicaOverview([1, 2], () => "", {} as ReplicaOverview["dark"]);
  const note = (leader: number, isSending: boolean): void => {
    const catchingUp = isSending ? [{ node: 3, ...progressOf(10, 20, 1_000) }] : [];
    overview.note(leader, { basis: "", shards: [], hasExposedPayloads: false, lagging: isSending ? [3] : [], catchingUp });
  };
  for (const leader of [1, 2]) note(leader, true);
  note(1, false);
  expect(overview.catchingUp).toMatchObject([{ node: 3, doneBytes: 40, totalBytes: 60, remainingMs: 2_000 }]);
  note(2, false);
  note(2, true);
  expect(overview.catchingUp).toMatchObject([{ doneBytes: 10 }]);
});

test("shards and shares are worked out once for each report", () => {
  const overview = new ReplicaOverview([1], () => "", { shards: [], missing: [] });
  for (const voters of [[1], [1, 2]]) {
    const shards = [{ shard: 0, voters, learners: [], fit: voters, isMoving: false, floor: null }];
    overview.note(1, { basis: "", shards, hasExposedPayloads: false });
    const first = { shards: overview.shards, shares: overview.shares };
    expect([first.shards, Object.keys(first.shares).map(Number)]).toEqual([shards, voters]);
    expect(overview.shards).toBe(first.shards);
    expect(overview.shares).toBe(first.shares);
  }
});
