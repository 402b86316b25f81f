/**
 * Disks that lose synced writes: a story for each rule, and each story fails with that rule wrong.
 */
import { describe, expect, test } from "vitest";
import type { Message } from "./message.ts";
import { isQuorum } from "./quorum.ts";
import { type RaftRules, standardRules } from "./rules.ts";
import { Cluster } from "./testing/cluster.ts";
import { text } from "./testing/host.ts";
import { plantedUnsureBugs, rulesWithBug } from "./testing/planted.ts";
import { storm } from "./testing/storm.ts";

function elect(cluster: Cluster, id: number) {
  cluster.raft(id).nominate(id);
  cluster.stabilize();
  expect(cluster.leader()).toBe(id);
}

function commit(cluster: Cluster, id: number, word: string) {
  cluster.raft(id).propose(text(word));
  cluster.stabilize();
}

/** All have started together, and have become sure under replica 1. */
function started(rules = standardRules, ids = [1, 2, 3]) {
  const cluster = Cluster.of(ids, { rules, raft: { isUnsure: true, messageBytesMax: 1 } });
  elect(cluster, 1);
  expect(ids.filter((id) => cluster.raft(id).isUnsure)).toEqual([]);
  return cluster;
}

function goBack(cluster: Cluster, id: number, count: number) {
  cluster.at(id).forget(count);
  cluster.at(id).restart();
}

const words = (cluster: Cluster, id: number) => cluster.at(id).applied.map((command) => command.text);

/** Replica 1 leads without 3, and commits these with 2. */
function withoutThird(rules: RaftRules, ...all: string[]) {
  const cluster = started(rules);
  cluster.isolate(3);
  for (const word of all) commit(cluster, 1, word);
  expect(words(cluster, 1)).toEqual(all);
  return cluster;
}

/** The network loses what `isLost` names. */
function tickLosing(cluster: Cluster, count: number, isLost: (message: Message) => boolean) {
  for (let tick = 0; tick < count; tick++) {
    cluster.tick(1, 1);
    for (let round = 0; round < 20; round++) {
      cluster.process();
      cluster.deliver((message) => !isLost(message));
      cluster.network = [];
    }
  }
}

const stories: Record<string, (rules: RaftRules) => void> = {
  anyMajorityIsAQuorum(rules) {
    const cluster = withoutThird(rules, "a");
    cluster.crash(1);
    goBack(cluster, 2, 1);
    cluster.healAll();
    cluster.tickAll(100);
    expect(cluster.leader()).toBe(0);
    cluster.at(1).restart();
    cluster.tickAll(100);
    for (const id of [1, 2, 3]) expect([words(cluster, id), cluster.raft(id).isUnsure]).toEqual([["a"], false]);
  },

  anyMajorityAfterAFailure(rules) {
    const cluster = started(rules, [1, 2, 3, 4, 5]);
    for (const id of [4, 5]) cluster.isolate(id);
    commit(cluster, 1, "a");
    cluster.crash(1);
    goBack(cluster, 2, 1);
    cluster.healAll();
    cluster.isolate(3);
    for (const id of [2, 3, 4, 5]) cluster.raft(id).setFailed(new Set([1]));
    cluster.tickAll(100);
    expect(cluster.leader()).toBe(0);
    const waived: number[] = [];
    cluster.onReady = (_id, ready) => waived.push(...(ready.waived ?? []));
    cluster.healAll();
    cluster.tickAll(100);
    expect([words(cluster, 5), waived]).toEqual([["a"], []]);
  },

  sureWhenTheLogMatches(rules) {
    const cluster = started(rules);
    cluster.isolate(1);
    elect(cluster, 3);
    commit(cluster, 3, "a");
    goBack(cluster, 2, 3);
    expect(cluster.raft(2).status().term).toBe(1);
    cluster.healAll();
    cluster.isolate(3);
    tickLosing(cluster, 3, () => false);
    commit(cluster, 1, "b");
    expect([words(cluster, 1), cluster.raft(2).isUnsure]).toEqual([[], true]);
  },

  sureBeforeItHasTheEntry(rules) {
    const cluster = started(rules);
    commit(cluster, 1, "a");
    goBack(cluster, 2, 1);
    tickLosing(cluster, 3, ({ type, to }) => type === "append" && to === 2);
    expect(cluster.raft(2).isUnsure).toBe(true);
    cluster.tickAll(3);
    expect([words(cluster, 2), cluster.raft(2).isUnsure]).toEqual([["a"], false]);
  },

  keepTheMatchOfWhoForgot(rules) {
    const cluster = started(rules);
    for (const word of ["a", "b", "c"]) commit(cluster, 1, word);
    goBack(cluster, 2, 3);
    cluster.tickAll(5);
    expect([words(cluster, 2), cluster.raft(1).status().term]).toEqual([["a", "b", "c"], 1]);
  },

  repeatAGrant(rules) {
    const cluster = started(rules);
    cluster.raft(2).nominate(2);
    for (let round = 0; round < 2; round++) {
      cluster.process();
      cluster.deliver();
    }
    expect(cluster.raft(2).isLeader).toBe(true);
    goBack(cluster, 2, 1);
    cluster.raft(2).nominate(2);
    cluster.stabilize();
    expect(cluster.raft(2).status()).toMatchObject({ term: 2, role: "follower" });
  },

  countAVoteForAnEarlierStart(rules) {
    const cluster = started(rules);
    cluster.raft(2).nominate(2);
    cluster.process();
    cluster.deliver();
    cluster.process();
    goBack(cluster, 2, 1);
    cluster.raft(2).nominate(2);
    cluster.stabilize();
    expect(cluster.raft(2).status()).toMatchObject({ term: 2, role: "follower" });
  },

  commitByHeartbeatWhileUnsure(rules) {
    const cluster = started(rules);
    cluster.isolate(1);
    commit(cluster, 1, "never committed");
    elect(cluster, 2);
    cluster.healAll();
    cluster.tickAll(2);
    goBack(cluster, 1, 2);
    expect(cluster.at(1).log.term(cluster.at(1).log.lastIndex)).toBe(1);
    cluster.tickAll(5);
    expect([words(cluster, 1), cluster.raft(1).isUnsure]).toEqual([[], false]);
  },
};

describe.each(Object.keys(plantedUnsureBugs))("the story against %s", (bug) => {
  test("ends well", () => expect(() => stories[bug]!(standardRules)).not.toThrow());
  test("notices that bug", () => expect(() => stories[bug]!(rulesWithBug(bug))).toThrow(/./));
});

test("a quorum is a majority plus one for each unsure member, and at most all that have not failed", () => {
  for (const count of [1, 2, 3, 4, 5]) {
    const voters = Array.from({ length: count }, (_, at) => at + 1);
    const subsets = Array.from({ length: 2 ** count }, (_, bits) => voters.filter((node) => (bits >> (node - 1)) & 1));
    const majority = Math.floor(count / 2) + 1;
    const cases = subsets.flatMap((agreed) => subsets.flatMap((unsure) => subsets.map((failed) => ({ agreed, unsure, failed }))));
    const wrong = cases.filter(({ agreed, unsure, failed }) => {
      const isLarge = agreed.length >= majority + agreed.filter((node) => unsure.includes(node)).length;
      const isAll = agreed.length >= majority && voters.every((node) => agreed.includes(node) || failed.includes(node));
      return isQuorum(voters, (node) => agreed.includes(node), { unsure: new Set(unsure), failed: new Set(failed) }) !== (isLarge || isAll);
    });
    expect(wrong).toEqual([]);
  }
});

test("a group goes on without a failed voter, and names it if no majority was sure", () => {
  const cluster = withoutThird(standardRules, "a");
  const waived = new Set();
  cluster.onReady = (_id, ready) => ready.waived?.forEach((node) => waived.add(node));
  cluster.at(2).restart();
  cluster.tickAll(100);
  expect(cluster.leader()).toBe(0);
  for (const id of [1, 2]) cluster.raft(id).setFailed(new Set([3]));
  cluster.tickAll(100);
  commit(cluster, cluster.leader(), "b");
  expect([words(cluster, 2), cluster.raft(2).isUnsure, [...waived]]).toEqual([["a", "b"], false, [3]]);
});

test("a quiet group wakes for a voter that has started, and sleeps again when that is sure", () => {
  const cluster = started();
  cluster.at(2).restart();
  expect(cluster.raft(1).quiesce()).toBe(true);
  cluster.stabilize();
  cluster.tickAll(2);
  expect([cluster.raft(2).isUnsure, cluster.raft(1).quiesce()]).toEqual([false, true]);
});

test("logs that contradict each other halt the group, and nobody changes a committed entry", () => {
  const cluster = Cluster.of([1, 2, 3]);
  cluster.check = () => undefined;
  cluster.at(2).mayForget = true;
  elect(cluster, 1);
  cluster.isolate(3);
  for (const word of ["a", "b", "c"]) commit(cluster, 1, word);
  cluster.healAll();
  cluster.isolate(1);
  goBack(cluster, 2, 3);
  elect(cluster, 3);
  cluster.healAll();
  cluster.tickAll(100);
  expect([1, 2, 3].map((id) => cluster.raft(id).status().contradiction)).toEqual([1, 2, 3].map(() => ({ witness: 1, leader: 3 })));
  expect([cluster.leader(), words(cluster, 1)]).toEqual([0, ["a", "b", "c"]]);
});

test.each(["quorum", "lease"] as const)("storms in which disks go back lose no entry, with reads by %s", (readMode) => {
  let committed = 0;
  for (let seed = 1; seed <= 100; seed++) committed += storm({ seed, steps: 4000, raft: { isUnsure: true, readMode } }).committed;
  expect(committed).toBeGreaterThan(1000);
});
