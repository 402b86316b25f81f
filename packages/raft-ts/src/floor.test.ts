/** A replica that has dropped its log must not let old replicas elect a leader. */
import { expect, test } from "vitest";
import { emptyConfiguration } from "./configuration.ts";
import { Cluster } from "./testing/cluster.ts";

const floor = { index: 5, term: 1 };

test("a replica that has missed everything gets no vote from it", () => {
  const cluster = new Cluster();
  cluster.add(1, { ...emptyConfiguration, voters: [1, 2] });
  cluster.add(2, emptyConfiguration, { floor });
  cluster.tickAll(60);
  expect(cluster.leader()).toBe(0);
  cluster.raft(2).step({ type: "vote", from: 3, to: 2, term: 2, preVote: false, force: true, lastIndex: 5, lastTerm: 1 });
  expect(cluster.raft(2).status().vote).toBe(3);
});

test("it does not elect itself while its log ends at a time when it was the only voter", () => {
  const cluster = new Cluster();
  cluster.add(1, { ...emptyConfiguration, voters: [1] }, { floor });
  cluster.tickAll(60);
  expect(cluster.leader()).toBe(0);
});

test("a replica that has lost entries in another way becomes unsure", () => {
  const { raft } = new Cluster().add(2, emptyConfiguration);
  raft.step({ type: "heartbeat", from: 1, to: 2, term: 1, commit: 3, round: 1, quiesce: false });
  expect(raft.status()).toMatchObject({ isUnsure: true, commit: 0 });
});

test("it ends the term of a leader that counts its dropped entries", () => {
  const { raft } = new Cluster().add(2, emptyConfiguration, { floor });
  raft.step({ type: "heartbeat", from: 1, to: 2, term: 1, commit: 3, round: 1, quiesce: false });
  expect(raft.status()).toMatchObject({ term: 2, commit: 0 });
});

test("a leader does not count a late answer from before the removal of a member", () => {
  const cluster = Cluster.of([1, 2, 3]);
  const leader = cluster.raft(1);
  leader.campaign();
  cluster.stabilize();
  const { term, lastIndex: index } = leader.status();
  cluster.isolate(2);
  for (const type of ["remove", "addVoter"] as const) {
    leader.proposeConfiguration({ type: "change", steps: [{ type, node: 2 }], transition: "auto" });
    cluster.stabilize();
  }
  const match = (): number | undefined => leader.status().progress.find(({ node }) => node === 2)?.match;
  leader.step({ type: "appendReply", from: 2, to: 1, term, index, rejected: false, hintIndex: 0, hintTerm: 0 });
  expect(match()).toBe(0);
  cluster.healAll();
  cluster.tickAll(5);
  expect([match(), leader.status().term]).toEqual([index + 2, term]);
});
