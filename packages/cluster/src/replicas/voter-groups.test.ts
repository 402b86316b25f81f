/** What the loss of several nodes costs, and how many replicas move when nodes come and go. */
import type { NodeRecord } from "@cfs/namespace";
import { expect, test } from "vitest";
import { chooseVoters, metadataNodes, metadataNodesMax, planGroups } from "./replica-plan.ts";

type Plan = readonly (readonly number[])[];

interface Cluster {
  readonly rackOf?: ((node: number) => number) | undefined;
  readonly removed?: readonly number[];
  readonly lost?: readonly number[];
  readonly hasGroups?: boolean;
  readonly nodesMax?: number;
}

const shardCount = 256;
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

function planOf(count: number, { rackOf, removed = [], lost = [], hasGroups = true, nodesMax = metadataNodesMax }: Cluster = {}): Plan {
  const nodes = upTo(count).map((number): NodeRecord => {
    const labels = rackOf === undefined ? [] : [`rack=${rackOf(number)}`];
    return { number, id: "", address: "", labels, state: removed.includes(number) ? "removed" : "ok" };
  });
  const isLost = (node: number): boolean => lost.includes(node);
  const view = { nodes, voters: [1], leader: 1, isUp: () => true, isLost, wanted: metadataNodes(nodes, isLost, nodesMax) };
  return planGroups(nodes, shardCount, nodesMax).map((group, shard) =>
    chooseVoters(hasGroups && shard > 0 ? { ...view, group } : view, shard),
  );
}

/**
 * Of all losses of 3 of 30 nodes: the percentage that takes the majority of one of these shards.
 */
function fatalPercent(plan: Plan): number {
  const triplesOf = (nodes: readonly number[]): string[] =>
    nodes.flatMap((a) => nodes.flatMap((b) => nodes.filter((c) => a < b && b < c).map((c) => [a, b, c].join())));
  expect(plan.every(({ length }) => length === 5)).toBe(true);
  return (100 * new Set(plan.flatMap(triplesOf)).size) / triplesOf(upTo(30)).length;
}

const copiesBetween = (old: Plan, next: Plan): number =>
  next.flatMap((voters, at) => voters.filter((node) => !old[at]?.includes(node))).length;
const votesOf = (plan: Plan, node: number): number => plan.filter((voters) => voters.includes(node)).length;

const layouts = [
  { racks: "no", rackOf: undefined, perRack: 1 },
  { racks: "3", rackOf: (node: number) => Math.ceil(node / 10), perRack: 2 },
  { racks: "5", rackOf: (node: number) => node % 5, perRack: 1 },
  { racks: "6", rackOf: (node: number) => Math.ceil(node / 5), perRack: 1 },
];

test.each(layouts)("with $racks racks, under 1 % of the losses of 3 of 30 nodes stop everything", ({ rackOf, perRack }) => {
  const plan = planOf(30, { rackOf });
  // Only the first shard stops the others.
  expect(fatalPercent(plan.slice(0, 1))).toBeCloseTo(0.25, 1);
  expect(fatalPercent(plan)).toBeLessThan(1.75);
  expect(fatalPercent(planOf(30, { rackOf, hasGroups: false }))).toBeGreaterThan(30);
  for (const voters of plan)
    for (const { length } of Map.groupBy(voters, rackOf ?? Number).values()) expect(length).toBeLessThanOrEqual(perRack);
  for (const node of upTo(30)) expect(Math.abs(votesOf(plan, node) - (5 * shardCount) / 30)).toBeLessThan(4);
});

test.each(layouts)("with $racks racks, only the votes of a lost or removed node move", ({ rackOf }) => {
  const plan = planOf(30, { rackOf });
  for (const change of [{ lost: [17] }, { removed: [17] }])
    expect(copiesBetween(plan, planOf(30, { rackOf, ...change }))).toBe(votesOf(plan, 17));
});

test("a replacement takes the empty seat", () => {
  const plan = planOf(31, { removed: [17] });
  expect(copiesBetween(planOf(30), plan)).toBe(votesOf(plan, 31));
});

test("a cluster that grows gives votes to each node, and moves at most the share of two groups", () => {
  let old = planOf(14);
  for (let count = 15; count <= 32; count++) {
    const plan = planOf(count);
    expect(new Set(plan.flat()).size).toBe(count);
    expect(copiesBetween(old, plan)).toBeLessThan(((count % 5 === 0 ? 10 : 4) * 5 * shardCount) / count);
    old = plan;
  }
  expect(planOf(40, { nodesMax: 32 })).toEqual(old);
});

test.each([50, 100, 200])("each of %i nodes gets votes, and none more than its share", (count) => {
  const plan = planOf(count, { rackOf: (node) => node % 10 });
  expect(new Set(plan.flat()).size).toBe(count);
  // The first shard has voters of its own.
  for (const node of upTo(count)) expect(votesOf(plan.slice(1), node)).toBeLessThanOrEqual(Math.ceil((5 * shardCount) / count));
});

test("up to nine nodes are one group", () => {
  expect(planOf(9)).toEqual(planOf(9, { hasGroups: false }));
});
