import { expect, test } from "vitest";
import { Cluster } from "./testing/cluster.ts";
import { text } from "./testing/host.ts";

function afterCommits(count: number, ticks?: number) {
  const cluster = Cluster.of([1, 2, 3, 4, 5]);
  cluster.raft(1).campaign();
  cluster.stabilize();
  cluster.raft(1).favour([2, 3], ticks);
  for (let done = 0; done < count; done++) {
    cluster.raft(1).propose(text("a"));
    cluster.stabilize();
  }
  const lags = () => [1, 2, 3, 4, 5].map((id) => cluster.raft(1).status().lastIndex - cluster.at(id).appliedIndex);
  return { cluster, lags };
}

test("the favoured followers commit each entry, and the others get 32 at once", () => {
  expect(afterCommits(31).lags()).toEqual([0, 1, 1, 31, 31]);
  expect(afterCommits(32).lags()).toEqual([0, 1, 1, 1, 1]);
});

test.each<[string, (cluster: Cluster) => unknown]>([
  ["a tick", (cluster) => cluster.raft(1).tick()],
  ["a follower's read", (cluster) => cluster.raft(5).readIndex(1)],
  ["a transfer", (cluster) => cluster.raft(1).transferLeadership(5)],
])("all followers catch up after %s", (_name, act) => {
  const { cluster, lags } = afterCommits(5);
  act(cluster);
  cluster.stabilize();
  expect(lags()).toEqual([0, 0, 0, 0, 0]);
});

test("a long favour outlasts heartbeats, and the next one cannot prolong it", () => {
  const { cluster, lags } = afterCommits(40, 3);
  const spareLags = [1, 2, 3].map(() => {
    cluster.raft(1).tick();
    cluster.raft(1).favour([2, 3], 3);
    cluster.stabilize();
    return lags()[4];
  });
  expect(spareLags).toEqual([40, 40, 0]);
});

test("an answer that commits nothing makes no Ready", () => {
  const raft = afterCommits(1).cluster.raft(1);
  raft.propose(text("b"));
  raft.ready();
  const { term, lastIndex: index } = raft.status();
  raft.step({ type: "appendReply", from: 2, to: 1, term, index, rejected: false, hintIndex: 0, hintTerm: 0 });
  expect(raft.hasReady).toBe(false);
});
