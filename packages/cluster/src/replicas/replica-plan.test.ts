/** Who votes while nodes come and go, and which steps a group takes. */
import { expect, test } from "vitest";
import { chooseVoters, metadataNodes, nextSteps, votesWithFirst } from "./replica-plan.ts";

interface Troubles {
  readonly removed?: readonly number[];
  readonly down?: readonly number[];
  readonly lost?: readonly number[];
}

/** Each letter is the rack of one node; "-" is a node without a label. */
function choose(racks: string, voters: readonly number[], { removed = [], lost = [], down = lost }: Troubles = {}): readonly number[] {
  const nodes = racks.split("").map((rack, index) => {
    const number = index + 1;
    const state = removed.includes(number) ? ("removed" as const) : ("ok" as const);
    return { number, id: `n${number}`, address: `n${number}:1`, labels: rack === "-" ? [] : [`rack=${rack}`], state };
  });
  return chooseVoters({ nodes, voters, leader: 1, isUp: (node) => !down.includes(node), isLost: (node) => lost.includes(node) });
}

test("one, three or five nodes vote", () => {
  expect([1, 2, 3, 4, 5, 6, 20].map((count) => choose("-".repeat(count), [1]).length)).toEqual([1, 1, 3, 3, 5, 5, 5]);
  expect(choose("---", [1], { down: [3] })).toEqual([1]);
  expect(choose("------", [1, 3, 4, 5, 6])).toEqual([1, 3, 4, 5, 6]);
});

test("voters are spread over racks", () => {
  expect(choose("aabc", [1, 2, 3])).toEqual([1, 3, 4]);
  expect(choose("aaabbbccc", [1, 2, 3, 4, 5])).toEqual([1, 2, 4, 5, 7]);
  expect(choose("aaabbbccc", [1, 2, 4, 5, 7])).toEqual([1, 2, 4, 5, 7]);
});

test("a voter is replaced when it is removed or lost, and only if another node can vote", () => {
  expect(choose("----", [1, 2, 3], { down: [2] })).toEqual([1, 2, 3]);
  expect(choose("----", [1, 2, 3], { lost: [2] })).toEqual([1, 3, 4]);
  expect(choose("----", [1, 2, 3], { removed: [2] })).toEqual([1, 3, 4]);
  expect(choose("----", [1, 2, 3], { removed: [2], down: [4] })).toEqual([1, 2, 3]);
  expect(choose("-----", [1, 2, 3, 4, 5], { removed: [2], down: [3] })).toEqual([1, 4, 5]);
});

test("a node learns before it votes, and no change leaves a group without a quorum", () => {
  const steps = (voters: number[], learners: number[], caughtUp: number[]): string => {
    const configuration = { voters, votersOutgoing: [], learners, learnersNext: [], autoLeave: false };
    const found = nextSteps({ voters: [1, 2, 3], learners: [] }, { configuration, caughtUp: new Set(caughtUp) });
    return found.map(({ type, node }) => `${type} ${node}`).join(", ");
  };
  expect(steps([1], [2, 7], [1])).toBe("addLearner 3, remove 7");
  expect(steps([1], [2, 3], [1, 2])).toBe("");
  expect(steps([1], [2, 3], [1, 2, 3])).toBe("addVoter 2, addVoter 3");
  expect(steps([1, 2, 3, 4, 5], [], [1, 4, 5])).toBe("");
  expect(steps([1, 2, 3, 4, 5], [], [1, 2, 5])).toBe("remove 4, remove 5");
});

test("under rules 7, 32 of 200 nodes have the shards, evenly over the racks, and one replaces a lost one", () => {
  const rackOf = (node: number): number => Math.ceil(node / 50);
  const nodes = Array.from({ length: 200 }, (_, at) => at + 1).map((number) => ({
    number,
    id: "",
    address: "",
    labels: [`rack=${rackOf(number)}`],
    state: "ok" as const,
  }));
  const wanted = metadataNodes(nodes, () => false, 32);
  expect([...Map.groupBy(wanted, rackOf).values()].map(({ length }) => length)).toEqual([8, 8, 8, 8]);
  expect([...metadataNodes(nodes, (node) => node === 52, 32)].filter((node) => !wanted.has(node))).toEqual([59]);
  const view = { nodes, voters: [1, 2, 20], leader: 20, isUp: () => true, isLost: () => false, wanted };
  expect(new Set(Array.from({ length: 255 }, (_, at) => chooseVoters(view, at + 1)).flat())).toEqual(wanted);
});

test("the second shard has the voters of the first one from rules 11 on, unless one only stores data", () => {
  const shardsOf = (rules: number, wanted: number[]) =>
    [0, 1, 2].filter((shard) => votesWithFirst(shard, rules, [1, 2, 3], new Set(wanted)));
  expect([shardsOf(11, [1, 2, 3, 4]), shardsOf(10, [1, 2, 3, 4]), shardsOf(11, [1, 2, 4])]).toEqual([[0, 1], [0], [0]]);
});
