/**
 * Moves the replicas of all shards to the nodes that replica-plan.ts chooses. It runs on the node
 * that serves.
 *
 * Payloads do not move with a replica. When a voter fails or leaves, the keeper has the packer
 * store all payloads of that time in segments.
 */
import { CfsError, Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { listLogRuns, runOf } from "@cfs/namespace";
import type { NodeRecord } from "@cfs/namespace";
import type { GroupId, GroupStatus } from "@cfs/replication";
import { firstGroup } from "../engine/replicas.ts";
import type { Replicas } from "../engine/replicas.ts";
import { chooseVoters, nextSteps } from "./replica-plan.ts";
import type { GroupGoal } from "./replica-plan.ts";

export interface ReplicaKeeperParts {
  readonly replicas: Pick<Replicas, "driver" | "groups" | "handOver" | "machine" | "map" | "self" | "voters">;
  readonly isUp: (node: number) => boolean;
  /** The node has been down for the whole grace time. */
  readonly isLost: (node: number) => boolean;
  /** Packs the payloads that wait now, also while programs write. */
  readonly packNow: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** What the shards still need from a node. */
export interface NodeDuties {
  /** The number of shards in which the node votes. */
  readonly votes: number;
  /** The node may have a copy of a payload that is not packed yet. */
  readonly holdsPayloads: boolean;
}

const lookMs = 250;
/** A learner that lacks no more entries is as good as the others. */
const entriesBehindMax = 1_000;
/** So many shards at most send a snapshot at a time. Each needs some MiB on both nodes. */
const copiesMax = 64;

function votersOf({ configuration }: GroupStatus): readonly number[] {
  return [...new Set([...configuration.voters, ...configuration.votersOutgoing])];
}

export class ReplicaKeeper {
  readonly #parts: ReplicaKeeperParts;
  readonly #looks: Periodic;
  /** The voters of each shard that were up at the last look. */
  readonly #holders: Map<GroupId, readonly number[]> = new Map();
  /** Payloads up to this entry may have too few copies on the present voters. */
  readonly #exposed: Map<GroupId, number> = new Map();
  /** Describes the cluster for which all shards were at their goal. */
  #settledFor = "";

  constructor(parts: ReplicaKeeperParts) {
    this.#parts = parts;
    this.#looks = new Periodic(parts, { intervalMs: lookMs, failure: "changing the replicas of shards failed" }, () => this.#look());
  }

  start(): void {
    this.#looks.start();
  }

  /** The shards do not need a node that has no votes and holds no payloads. */
  dutiesOf(node: number): NodeDuties {
    const { driver, groups } = this.#parts.replicas;
    const votes = groups.filter((group) => votersOf(driver.status(group)).includes(node)).length;
    const wasHolder = groups.some((group) => this.#holders.get(group)?.includes(node) ?? true);
    return { votes, holdsPayloads: votes > 0 || wasHolder || this.#exposed.size > 0 };
  }

  /** Some payloads may have too few copies on the present voters. */
  get hasExposedPayloads(): boolean {
    return this.#holders.size === 0 || this.#exposed.size > 0;
  }

  async #look(): Promise<void> {
    const { replicas, isUp, isLost, logger } = this.#parts;
    const nodes = replicas.map?.nodes ?? [];
    // A node that is alone has nothing to change.
    if (nodes.length < 2) return;
    const cluster = JSON.stringify(nodes.map((node) => [node, isUp(node.number), isLost(node.number)]));
    if (cluster !== this.#settledFor) {
      const isSettled = await this.#move(nodes);
      this.#settledFor = isSettled ? cluster : "";
      const up = nodes.map(({ number }) => number).filter(isUp);
      if (isSettled) logger.info("all shards have their replicas", { voters: replicas.voters.join(), up: up.join() });
    }
    await this.#packExposed();
  }

  /** Takes one step in each shard. Returns true when all shards are at their goal. */
  async #move(nodes: readonly NodeRecord[]): Promise<boolean> {
    const { replicas, isUp, isLost } = this.#parts;
    const { driver, groups, self } = replicas;
    for (const group of groups) this.#noteHolders(group);
    const first = driver.status(firstGroup);
    const { voters } = first.configuration;
    const chosen = chooseVoters({ nodes, voters, leader: self, isUp, isLost });
    if (!this.#isOk(self)) {
      const heirs = voters.filter((node) => isUp(node) && this.#isOk(node));
      if (await replicas.handOver(heirs)) return false;
    }
    // The next leader takes the vote of this node away.
    const wanted = [...new Set([...chosen, self])];
    const everybody = nodes.filter(({ state }) => state !== "removed").map(({ number }) => number);
    // The second node of a cluster is on its way to vote.
    const goal = { voters: [...new Set([...wanted, ...votersOf(first)])], learners: wanted.length < 3 ? everybody : [] };
    const others = groups.filter((group) => group !== firstGroup);
    const areReady = others.every((group) => this.#hasVoters(group, wanted));
    const firstGoal = { voters: areReady ? wanted : voters, learners: everybody };
    const open = others.filter((group) => !this.#isAt(group, goal));
    if (open.length === 0 && areReady && this.#isAt(firstGroup, firstGoal)) return chosen.includes(self) && this.#isOk(self);
    // A change of the first shard that is not committed may still be undone.
    const moving = first.isConfigurationCommitted ? open.slice(0, copiesMax) : [];
    await Promise.all([this.#change(firstGroup, firstGoal), ...moving.map((group) => this.#change(group, goal))]);
    return false;
  }

  #isOk(node: number): boolean {
    return this.#parts.replicas.map?.nodes.some(({ number, state }) => number === node && state === "ok") === true;
  }

  #hasVoters(group: GroupId, wanted: readonly number[]): boolean {
    const { configuration, isConfigurationCommitted } = this.#parts.replicas.driver.status(group);
    return (
      isConfigurationCommitted && configuration.votersOutgoing.length === 0 && wanted.every((node) => configuration.voters.includes(node))
    );
  }

  #isAt(group: GroupId, goal: GroupGoal): boolean {
    const { voters, learners } = this.#parts.replicas.driver.status(group).configuration;
    const wanted = new Set(goal.learners.filter((node) => !goal.voters.includes(node)));
    const hasLearners = learners.length === wanted.size && learners.every((node) => wanted.has(node));
    return hasLearners && voters.length === goal.voters.length && this.#hasVoters(group, goal.voters);
  }

  async #change(group: GroupId, goal: GroupGoal): Promise<void> {
    const { replicas, isUp, logger } = this.#parts;
    const { configuration, progress, commit } = replicas.driver.status(group);
    const near = progress.filter(({ node, state, match }) => isUp(node) && state === "replicate" && commit - match <= entriesBehindMax);
    const steps = nextSteps(goal, { configuration, caughtUp: new Set([replicas.self, ...near.map(({ node }) => node)]) });
    if (steps.length === 0) return;
    try {
      await replicas.driver.changeConfiguration(group, { type: "change", steps, transition: "auto" });
      const fields = { group, steps: steps.map(({ type, node }) => `${type} ${node}`).join(", ") };
      logger[group === firstGroup ? "info" : "debug"]("the replicas of a shard have changed", fields);
    } catch (reason) {
      // The last change is not over, or another node leads now.
      if (!["AGAIN", "TIMED_OUT"].includes(CfsError.from(reason).code)) throw reason;
    }
  }

  /** More voters promise more copies, so every change exposes the payloads from before it. */
  #noteHolders(group: GroupId): void {
    const status = this.#parts.replicas.driver.status(group);
    const holders = votersOf(status).filter(this.#parts.isUp);
    if (this.#holders.get(group)?.join() !== holders.join()) this.#exposed.set(group, status.lastIndex);
    this.#holders.set(group, holders);
  }

  async #packExposed(): Promise<void> {
    const { replicas, packNow } = this.#parts;
    for (const [group, index] of this.#exposed) {
      const { state, appliedIndex } = replicas.machine(group);
      const [oldest] = state.usage().journalLiveBytes === 0 ? [] : await listLogRuns(state, -1, 1);
      if (appliedIndex >= index && (oldest === undefined || oldest.run > runOf(index))) this.#exposed.delete(group);
    }
    if (this.#exposed.size > 0) packNow();
  }

  close(): Promise<void> {
    return this.#looks.close();
  }
}
