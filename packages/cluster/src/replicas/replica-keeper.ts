/**
 * Moves the replicas of the shards that this node leads to the nodes that replica-plan.ts chooses.
 *
 * Payloads do not move with a replica. When a voter fails or leaves, the keeper has the packer
 * store all payloads of that time in segments.
 */
import { CfsError, Periodic, starvationOf } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { firstGroup } from "@cfs/engine";
import type { PackItem, Replicas } from "@cfs/engine";
import type { Superblock } from "@cfs/namespace";
import type { GroupId, GroupStatus, LogPosition } from "@cfs/replication";
import { basisOf } from "../epoch-calls.ts";
import type { Beat, ReplicaReport, ShardReport } from "../epoch-calls.ts";
import { assertKeepsQuorum } from "./kept-quorum.ts";
import { LagWatch } from "./lag-watch.ts";
import { usesPayloadsUpTo } from "./old-payloads.ts";
import { areVotersSpread, chooseVoters, metadataNodes, metadataNodesMax, nextSteps, planGroups, votesWithFirst } from "./replica-plan.ts";
import type { GroupGoal } from "./replica-plan.ts";
import { isShardOfSixth } from "./sixth-node.ts";
import { slowNodes } from "./slow-nodes.ts";

export interface ReplicaKeeperParts {
  readonly replicas: Pick<Replicas, "driver" | "handOver" | "inMaintenance" | "machine" | "map" | "self">;
  readonly groups: readonly GroupId[];
  /** Null before the coordinator has sent one. */
  readonly beat: () => Beat | null;
  /** On the coordinator: whether the replicas of any other shard still change. */
  readonly areOthersMoving: () => boolean;
  /** Packs the payloads that wait now, also while programs write. As `Packer.hurry`. */
  readonly packNow: () => (shard: number) => Iterable<PackItem>;
  readonly clock: Clock;
  readonly logger: Logger;
}

const lookMs = 250;
/** One of so many looks reads what scrubs have found in each shard. */
const verdictStride = 4;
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
  readonly #lags: LagWatch;
  #lagging: readonly number[] = [];
  /**
   * The members of each shard and its voters that were up at the last look, and since which entry.
   */
  readonly #holders: Map<GroupId, { readonly text: string; readonly since: LogPosition }> = new Map();
  /** Payloads up to this entry may have too few copies on the present voters. */
  readonly #exposed: Map<GroupId, number> = new Map();
  /** Describes the cluster for which all shards were at their goal. */
  #settledFor = "";
  #verdicts = "";
  #lookCount = 0;
  #report: Omit<ReplicaReport, "hasExposedPayloads"> | null = null;

  constructor(parts: ReplicaKeeperParts) {
    this.#parts = parts;
    this.#lags = new LagWatch(parts);
    this.#looks = new Periodic(parts, { intervalMs: lookMs, failure: "changing the replicas of shards failed" }, () => this.#look());
  }

  start(): void {
    this.#looks.start();
  }

  /** Null before the first look. */
  get report(): ReplicaReport | null {
    if (this.#report === null) return null;
    const found = this.#report.shards;
    const shards =
      this.#exposed.size === 0 ? found : found.map((one) => (this.#exposed.has(one.shard + 1) ? { ...one, floor: null } : one));
    const { catchingUp } = this.#lags;
    return { ...this.#report, shards, lagging: this.#lagging, catchingUp, hasExposedPayloads: this.#exposed.size > 0 };
  }

  readonly #isUp = (node: number): boolean => this.#parts.beat()?.up.includes(node) === true;

  async #look(): Promise<void> {
    const [{ map }, beat] = [this.#parts.replicas, this.#parts.beat()];
    if (map === null || beat === null) return;
    this.#lagging = this.#lags.look(beat.up);
    const basis = basisOf(map.mapEpoch, beat);
    if (this.#lookCount++ % verdictStride === 0) this.#verdicts = this.#parts.groups.map((group) => this.#outvotedIn(group)).join(";");
    const facts = `${basis}/${map.rulesVersion}/${this.#verdicts}/${this.#parts.replicas.driver.standings.restartCount}`;
    if (facts !== this.#settledFor) this.#settledFor = (await this.#move(map, beat, basis)) ? facts : "";
    await this.#packExposed();
  }

  /** Takes one step in each shard. Returns true when nothing is left to do or to report. */
  async #move(map: Superblock, beat: Beat, basis: string): Promise<boolean> {
    const { shardCount, nodes, rulesVersion } = map;
    const { replicas, groups, areOthersMoving } = this.#parts;
    const { driver, self } = replicas;
    const everybody = nodes.filter(({ state }) => state !== "removed").map(({ number }) => number);
    // When hundreds of nodes join at once, they must not all get a copy of each shard.
    const few = everybody.filter((node, at) => at < 8 || this.#isUp(node));
    const { voterCountMax, sixthSeats } = beat;
    const slow = slowNodes(map, voterCountMax);
    const view = { nodes, slow, voterCountMax, leader: self, isUp: this.#isUp, isLost: (node: number) => beat.lost.includes(node) };
    const wanted = metadataNodes(nodes, view.isLost, metadataNodesMax);
    const quick = nodes.filter(({ number }) => !slow.has(number));
    const planned = planGroups(quick, shardCount, metadataNodesMax, voterCountMax);
    const chooseFor = (shard: number, voters: readonly number[]): readonly number[] => {
      if (sixthSeats !== undefined && isShardOfSixth(shard))
        return chooseVoters({ ...view, voters, wanted, group: { id: 0, members: sixthSeats } });
      const isWithFirst = !areVotersSpread(nodes) || votesWithFirst(shard, rulesVersion, beat.voters, wanted);
      return isWithFirst ? beat.voters : chooseVoters({ ...view, voters, wanted, group: planned[shard] }, shard);
    };
    const changes: (readonly [GroupId, GroupGoal])[] = [];
    let isBehind = false;
    const shards = groups.map((group): ShardReport => {
      const since = this.#noteHolders(group);
      const status = driver.status(group);
      const { voters, learners } = status.configuration;
      const isFirst = group === firstGroup;
      const chosen = chooseFor(group - 1, voters);
      // The next leader takes the vote of this node away. The second node is on its way to vote.
      const goal = { voters: [...new Set([...chosen, self])], learners: isFirst ? everybody : chosen.length < 3 ? few : [] };
      const isMoving = !this.#isAt(group, goal);
      // The first shard changes last, so that its voters stand for a cluster that is ready.
      if (isMoving) changes.push([group, isFirst && areOthersMoving() ? { ...goal, voters } : goal]);
      const fit = this.#caughtUp(status).filter((node) => chosen.includes(node) && voters.includes(node));
      isBehind ||= fit.length < chosen.filter(this.#isUp).length;
      const sound = fit.filter((node) => !this.#outvotedIn(group).includes(node));
      return { shard: group - 1, voters: votersOf(status), learners, fit: sound, isMoving, floor: isMoving ? null : since };
    });
    this.#report = { basis, shards };
    const mustLeave = groups[0] === firstGroup && (!this.#isOk(self) || this.#outvotedIn(firstGroup).includes(self));
    if (mustLeave && (await replicas.handOver(this.#heirs(shards[0]?.voters ?? [])))) return false;
    // A slow coordinator first gives the others their votes, and then one of them its office.
    const mustYield = groups[0] === firstGroup && slow.has(self) && !beat.voters.includes(self) && changes.length === 0;
    const heirs = mustYield ? this.#heirs(shards[0]?.fit ?? []).filter((node) => !slow.has(node)) : [];
    if (heirs.length > 0 && (await replicas.handOver(heirs))) return false;
    // They share turns of the event loop, and mounts lose their leases during a long one.
    const countMax = Math.ceil(copiesMax / starvationOf(this.#parts.clock));
    await Promise.all(changes.slice(0, countMax).map(([group, goal]) => this.#change(group, goal)));
    return changes.length === 0 && !isBehind && !mustLeave && !mustYield;
  }

  /** A scrub has found their replicas wrong. Their batches would spread that. */
  #outvotedIn(group: GroupId): readonly number[] {
    const comparison = this.#parts.replicas.machine(group).state.comparison();
    return comparison?.hasMajority === true ? comparison.differing : [];
  }

  /** Any other voter would give the first shard away again. */
  #heirs(voters: readonly number[]): readonly number[] {
    const unfit = [...this.#outvotedIn(firstGroup), ...this.#parts.replicas.inMaintenance];
    return voters.filter((node) => this.#isUp(node) && this.#isOk(node) && !unfit.includes(node));
  }

  #caughtUp({ id, progress, commit }: GroupStatus): readonly number[] {
    const near = progress.filter(
      ({ node, state, match, isUnsure }) =>
        this.#isUp(node) && state === "replicate" && commit - match <= entriesBehindMax && isUnsure !== true,
    );
    return [id, ...near.map(({ node }) => node)];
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
    const { replicas, logger } = this.#parts;
    const status = replicas.driver.status(group);
    const view = { configuration: status.configuration, caughtUp: new Set(this.#caughtUp(status)) };
    const steps = nextSteps(goal, view);
    if (steps.length === 0) return;
    assertKeepsQuorum(steps, view, replicas.self);
    try {
      await replicas.driver.changeConfiguration(group, { type: "change", steps, transition: "auto" });
      const fields = { group, steps: steps.map(({ type, node }) => `${type} ${node}`).join(", ") };
      logger[group === firstGroup ? "info" : "debug"]("the replicas of a shard have changed", fields);
    } catch (reason) {
      // The last change is not over, or another node leads now.
      if (!["AGAIN", "TIMED_OUT"].includes(CfsError.from(reason).code)) throw reason;
    }
  }

  /**
   * More voters promise more copies, so every change exposes the payloads from before it. So does
   * the start of an unsure voter: it gets the entries back that it has lost, but not their
   * payloads.
   */
  #noteHolders(group: GroupId): LogPosition {
    const { driver } = this.#parts.replicas;
    const status = driver.status(group);
    const text = [votersOf(status).filter(this.#isUp), votersOf(status), status.configuration.learners, driver.standings.restartCount].join(
      "/",
    );
    const known = this.#holders.get(group);
    if (known?.text === text) return known.since;
    // The last entry of a leader is of its own term, and the epoch ends with that term.
    const since = { index: status.lastIndex, term: status.term };
    this.#exposed.set(group, since.index);
    this.#holders.set(group, { text, since });
    return since;
  }

  async #packExposed(): Promise<void> {
    const { replicas, packNow } = this.#parts;
    if (this.#exposed.size === 0) return;
    const unpacked = packNow();
    for (const [group, index] of this.#exposed) {
      const { state, appliedIndex } = replicas.machine(group);
      if (appliedIndex >= index && !(await usesPayloadsUpTo(state, index, () => unpacked(group - 1)))) this.#exposed.delete(group);
    }
  }

  close(): Promise<void> {
    return this.#looks.close();
  }
}
