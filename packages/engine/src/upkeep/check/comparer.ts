/**
 * The part of a scrub that compares the replicas of shards (decision 0077). The automatic scrub
 * takes the shards of this node, and a manual one all of them.
 *
 * Invariants: only the node that serves a shard writes its record. The time in it moves on only
 * when all replicas have taken part. While nothing is due, nothing is sent or written.
 */
import type { DifferingReplica } from "@cfs/api";
import { inParallel, isFromTheFuture, scrubDueMs, scrubPeriodMsDefault, Serial, wallMs } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import type { CompareReplicas, Comparison } from "@cfs/namespace";
import type { GroupId, Shard } from "@cfs/replication";
import { RateLimit } from "../repair/rate-limit.ts";
import type { Replicas } from "../../shards/replicas.ts";
import type { Shards } from "../../shards/shards.ts";
import type { Called, CallsOf } from "../../shards/team.ts";
import { HashRound } from "./hash-round.ts";
import { judgeReplicas } from "./replica-verdict.ts";
import type { ReplicaDigest } from "./replica-verdict.ts";

export interface ComparerParts {
  /** The tenured ones. */
  readonly shards: Shards;
  readonly replicas: Pick<Replicas, "driver">;
  readonly others: { isAway(node: number): boolean; isGivenUp(node: number): boolean };
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** Of a manual scrub. A shard with one replica counts nowhere. */
export interface ComparedShards {
  shardsCompared: number;
  /** Some of their replicas have not taken part. */
  shardsIncomplete: number;
  readonly differingReplicas: DifferingReplica[];
}

interface ShardResult {
  readonly isComplete: boolean;
  readonly differing: readonly DifferingReplica[];
}

interface ShardFacts extends Pick<ShardResult, "differing"> {
  readonly members: readonly number[];
  /** A coordinator of 0.3.0 compares nothing without it. */
  readonly knowsRules: true;
}

interface ComparerCalls {
  replicasOf(shard: number): ShardFacts;
  markReplicas(shard: number, mark: number): Promise<void>;
  judgeReplicas(shard: number, digests: readonly ReplicaDigest[]): Promise<ShardResult>;
}

/** Of the automatic scrub: about 12,000 small records. */
const bytesPerSecond = 4 << 20;
/** Each replica keeps a snapshot meanwhile, and with it the space of deleted records. */
const bytesPerSecondMin = 1 << 20;
/** Of a manual scrub. These shards share their flushes and their messages. */
const inParallelMax = 16;
const triesPerPeriod = 8;

export class Comparer {
  readonly #parts: ComparerParts;
  readonly #periodMs: number;
  readonly #callsOf: CallsOf<ComparerCalls>;
  readonly #own: ComparerCalls;
  readonly #limit: RateLimit;
  /** By shard. Each record depends on the one before it. */
  readonly #changes: Map<GroupId, Serial> = new Map();
  /** A replica that always fails must not make the others read all the time. */
  readonly #retryAtMs: Map<GroupId, number> = new Map();

  constructor(parts: ComparerParts, periodMs: number = scrubPeriodMsDefault) {
    const { shards } = parts;
    this.#parts = parts;
    this.#periodMs = periodMs;
    this.#limit = new RateLimit(parts.clock, () => bytesPerSecond);
    this.#own = {
      replicasOf: (shard) => this.#factsOf(shards.at(shard)),
      markReplicas: (shard, mark) => this.#commit(shards.at(shard), { mark }),
      judgeReplicas: (shard, digests) => this.#judge(shards.at(shard), digests),
    };
    // A replica that has missed a mark would take its repetition, which is another entry.
    this.#callsOf = shards.offer(this.#own, ["markReplicas"]);
  }

  get #nowMs(): number {
    return Math.max(0, wallMs(this.#parts.clock));
  }

  /** In the shards of this node. */
  get differing(): DifferingReplica[] {
    return this.#parts.shards.list.flatMap((shard) => this.#differingIn(shard));
  }

  /** The age of the oldest comparison if that is above the period, and otherwise 0. */
  get lateAgeMs(): number {
    if (this.#periodMs === 0) return 0;
    const nowMs = this.#nowMs;
    const ageOf = ({ state }: Shard): number => nowMs - (state.comparison()?.comparedMs ?? nowMs);
    return Math.max(0, ...this.#parts.shards.list.filter((shard) => ageOf(shard) > this.#periodMs && this.#canCompare(shard)).map(ageOf));
  }

  /** This node is the first. */
  #membersOf(shard: Shard): number[] {
    const { id, configuration } = this.#parts.replicas.driver.status(shard.id);
    return [...new Set([id, ...configuration.voters, ...configuration.votersOutgoing, ...configuration.learners])];
  }

  /** Nobody waits for a node that was given up. */
  #expectedIn(shard: Shard): number[] {
    return this.#membersOf(shard).filter((node) => !this.#parts.others.isGivenUp(node));
  }

  #canCompare(shard: Shard): boolean {
    return this.#expectedIn(shard).length > 1;
  }

  #differingIn(shard: Shard): DifferingReplica[] {
    const stored = shard.state.comparison();
    if (stored === null) return [];
    const present = stored.differing.filter((node) => this.#membersOf(shard).includes(node));
    return present.map((node) => ({ shard: shard.id - 1, node, isOutvoted: stored.hasMajority }));
  }

  #factsOf(shard: Shard): ShardFacts {
    return { members: this.#expectedIn(shard), knowsRules: true, differing: this.#differingIn(shard) };
  }

  async #commit(shard: Shard, step: CompareReplicas["step"]): Promise<void> {
    await shard.commit({ type: "compareReplicas", step }, `shard ${shard.id - 1} rejected the comparison of its replicas`);
  }

  /** A shard without a record gets one, and its period begins. */
  #change(shard: Shard, change: (before: Comparison) => Comparison): Promise<void> {
    const changes = this.#changes.get(shard.id) ?? new Serial();
    this.#changes.set(shard.id, changes);
    return changes.run(() =>
      this.#commit(shard, change(shard.state.comparison() ?? { comparedMs: this.#nowMs, differing: [], hasMajority: true })),
    );
  }

  async #judge(shard: Shard, digests: readonly ReplicaDigest[]): Promise<ShardResult> {
    const isComplete = this.#expectedIn(shard).every((member) => digests.some(({ node }) => node === member));
    await this.#change(shard, (before) => ({
      ...judgeReplicas(this.#membersOf(shard), digests, before),
      comparedMs: isComplete ? this.#nowMs : before.comparedMs,
    }));
    const differing = this.#differingIn(shard);
    for (const replica of differing) this.#parts.logger.error("a replica of a shard differs from the others", { ...replica });
    return { isComplete, differing };
  }

  /** Null for a shard with one replica. */
  async #compare(round: HashRound, shard: number, owner: ComparerCalls | Called<ComparerCalls>): Promise<ShardResult | null> {
    const { replicas } = this.#parts;
    const facts = await owner.replicasOf(shard);
    if (facts.members.length < 2 && facts.differing.length === 0) return null;
    const up = facts.members.filter((node) => replicas.driver.ranks.isUp(node));
    const digests = await round.digests(shard, up);
    return digests.length < 2 ? { isComplete: false, differing: facts.differing } : owner.judgeReplicas(shard, digests);
  }

  /** For a manual scrub, on the coordinator. `bytesPerSecondMax` is 0 for no limit. */
  async compareAll(bytesPerSecondMax: number, signal: AbortSignal): Promise<ComparedShards> {
    const { shards, clock } = this.#parts;
    const all: ComparedShards = { shardsCompared: 0, shardsIncomplete: 0, differingReplicas: [] };
    signal.throwIfAborted();
    const limit = new RateLimit(clock, () => Math.max(bytesPerSecondMin, bytesPerSecondMax || Infinity));
    const [{ team }, callsOf] = [shards, this.#callsOf.pinned()];
    const commitMark = (shard: number, mark: number): Promise<void> => callsOf.ofShard(shard).markReplicas(shard, mark);
    const round = new HashRound({ ...this.#parts, team: () => team, isLasting: false, mustLast: () => team.mustLast(), limit, commitMark });
    const stop = (): void => limit.close();
    signal.addEventListener("abort", stop);
    await inParallel(shards.team.owners.keys(), inParallelMax, async (shard) => {
      const result = await this.#compare(round, shard, callsOf.ofShard(shard));
      if (result === null) return;
      all[result.isComplete ? "shardsCompared" : "shardsIncomplete"]++;
      all.differingReplicas.push(...result.differing);
    }).finally(() => signal.removeEventListener("abort", stop));
    all.differingReplicas.sort((one, other) => one.shard - other.shard);
    return all;
  }

  #isDue(shard: Shard): boolean {
    const stored = shard.state.comparison();
    if (stored === null || this.#parts.clock.monotonicMs() < (this.#retryAtMs.get(shard.id) ?? 0)) return false;
    // A node that has left the shard gets a new replica if it returns.
    if (stored.differing.length > this.#differingIn(shard).length || isFromTheFuture(stored.comparedMs, this.#nowMs)) return true;
    return this.#nowMs >= scrubDueMs([{ checkedMs: stored.comparedMs, bytes: 0 }], this.#periodMs, bytesPerSecond);
  }

  /** Of the automatic scrub. */
  async step(): Promise<void | "done"> {
    const { shards, others, clock } = this.#parts;
    if (this.#periodMs === 0) return "done";
    const own = shards.list.filter((shard) => this.#canCompare(shard));
    const fresh = own.filter(({ state }) => state.comparison() === null);
    await Promise.all(fresh.map((shard) => shard.turn(() => this.#change(shard, (first) => first))));
    const round = new HashRound({
      ...this.#parts,
      team: () => shards.team,
      isLasting: true,
      mustLast: (number) => own.find(({ id }) => id === number + 1)?.mustLead(),
      limit: this.#limit,
      commitMark: (number, mark) => this.#own.markReplicas(number, mark),
    });
    for (const shard of own) {
      if (this.#limit.isClosed) return;
      if (!shard.isLed || !this.#isDue(shard) || this.#expectedIn(shard).some((node) => others.isAway(node))) continue;
      await shard.turn(() => this.#compare(round, shard.id - 1, this.#own));
      if (shard.isLed) this.#retryAtMs.set(shard.id, clock.monotonicMs() + this.#periodMs / triesPerPeriod);
    }
  }

  close(): void {
    this.#limit.close();
  }
}
