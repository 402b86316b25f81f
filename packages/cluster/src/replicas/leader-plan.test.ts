/** Replicas and leaders are spread evenly, and little moves when a node joins. */
import { expect, test } from "vitest";
import { nextLeaders, spreadLeaders } from "./leader-plan.ts";
import { chooseVoters } from "./replica-plan.ts";

function votersOf(nodeCount: number): (readonly number[])[] {
  const nodes = Array.from({ length: nodeCount }, (_, at) => ({
    number: at + 1,
    id: `${at}`,
    address: "",
    labels: [],
    state: "ok" as const,
  }));
  return Array.from({ length: 256 }, (_, shard) =>
    chooseVoters({ nodes, voters: [1], leader: 1, isUp: () => true, isLost: () => false }, shard),
  );
}

const countsOf = (nodes: readonly number[]): number[] => [...Map.groupBy(nodes, (node) => node).values()].map(({ length }) => length);

test.each([7, 20, 64])("%i nodes", (nodeCount) => {
  const voters = votersOf(nodeCount);
  expect(Math.max(...countsOf(voters.flat()))).toBeLessThan((1.7 * 256 * 5) / nodeCount);
  const owners = spreadLeaders(voters.map((fit) => ({ leader: 1, fit })));
  const counts = countsOf(owners);
  expect(counts).toHaveLength(nodeCount);
  expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(2);
  // Otherwise the coordinator would begin one epoch after the other.
  expect(spreadLeaders(voters.map((fit, shard) => ({ leader: owners[shard] ?? 0, fit })))).toEqual(owners);
  const added = votersOf(nodeCount + 1).flatMap((now, shard) => now.filter((node) => !voters[shard]?.includes(node)));
  expect(new Set(added)).toEqual(new Set([nodeCount + 1]));
});

test("a node that comes back gets its share, and nothing else moves", () => {
  const shards = Array.from({ length: 100 }, (_, shard) => ({ leader: 1 + Math.floor(shard / 25), fit: [1, 2, 3, 4, 5] }));
  expect(spreadLeaders(shards).filter((node, shard) => node !== shards[shard]?.leader)).toEqual(Array(20).fill(5));
});

test("a roster moves all shards without a node, and only a few of the others", () => {
  const wanted = Array.from({ length: 100 }, (_, shard) => (shard === 99 ? 0 : 2));
  const owners = nextLeaders(wanted, (shard) => (shard % 2 === 0 ? undefined : 1));
  expect([0, 1, 2].map((node) => owners.filter((owner) => owner === node).length)).toEqual([1, 33, 66]);
  expect(owners.filter((_, shard) => shard % 2 === 0)).not.toContain(1);
});
