import { expect, test } from "vitest";
import { Cluster } from "./testing/cluster.ts";
import { text } from "./testing/host.ts";

function settled(): Cluster {
  const cluster = Cluster.of([1, 2, 3], { raft: { settledTicks: 5 } });
  cluster.raft(1).campaign();
  cluster.stabilize();
  return cluster;
}

/** The ticks, from 1 on, at which replica 2 is sent a heartbeat. */
function beats(cluster: Cluster, tickCount: number, between: () => unknown = () => undefined): number[] {
  const found: number[] = [];
  for (let tick = 1; tick <= tickCount; tick++) {
    for (const id of [1, 2, 3]) cluster.raft(id).tick();
    cluster.process();
    if (cluster.network.some(({ type, to }) => type === "heartbeat" && to === 2)) found.push(tick);
    between();
    cluster.stabilize();
  }
  return found;
}

test("a follower without work gets each fifth heartbeat, and keeps its leader", () => {
  const cluster = settled();
  expect(beats(cluster, 40)).toEqual([5, 10, 15, 20, 25, 30, 35, 40]);
  expect(cluster.raft(1).isLeader).toBe(true);
});

test("a follower that answers appends gets a heartbeat only after each check of the quorum", () => {
  const cluster = settled();
  expect(beats(cluster, 30, () => cluster.raft(1).propose(text("a")))).toEqual([10, 20, 30]);
});

test("a follower that does not answer gets each heartbeat", () => {
  const cluster = settled();
  cluster.cut(2, 1);
  expect(beats(cluster, 8)).toEqual([5, 6, 7, 8]);
});

test.each<[string, (cluster: Cluster) => unknown, number]>([
  ["append", (cluster) => cluster.raft(1).propose(text("a")), 2],
  ["round of a read", (cluster) => cluster.raft(1).readIndex(1), 1],
])("a lost %s does not wait for the fifth tick", (_name, act, tickCount) => {
  const cluster = settled();
  cluster.isolate(1);
  act(cluster);
  cluster.stabilize();
  cluster.healAll();
  expect(beats(cluster, tickCount)).toEqual([tickCount]);
  expect(cluster.at(2).appliedIndex).toBe(cluster.raft(1).status().lastIndex);
});
