/**
 * The leader of the first shard decides which node serves which shard, one roster after the other.
 *
 *   offer   all nodes leave the last roster, and report their replicas
 *   lead    each node takes over its new shards
 *   serve   when all of them have: each node serves them
 *   beat    until a node fails, or other leaders would be better
 *
 * Invariant: nobody serves a new shard before all its earlier leaders have lost it. A roster leaves
 * out the shards that lack a majority. Nothing is stored, and no timeout decides about safety.
 */
import { assert, CfsError, patient, pause, Periodic, starvationOf, waitAtMost } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { clientsOf, epochsPerTerm, firstGroup, servingNodes, smallClusterNodesMax } from "@cfs/engine";
import type { Legacy, Replicas } from "@cfs/engine";
import { basisOf } from "./epoch-calls.ts";
import type { Beat, EpochCalls, Offer, ReplicaView, Standing } from "./epoch-calls.ts";
import type { EpochChange, EpochChanges } from "./epoch-changes.ts";
import type { Checkups } from "./half-dead/checkups.ts";
import type { CallStreams } from "./peers/call-streams.ts";
import { DarkWatch, newestReplica } from "./replicas/dark-watch.ts";
import type { Darkness, DarkWatchParts } from "./replicas/dark-watch.ts";
import { nextLeaders, prefer, replaceLeaders } from "./replicas/leader-plan.ts";
import type { ShardChoice } from "./replicas/leader-plan.ts";
import { obstacleText } from "./replicas/obstacles.ts";
import { ReplicaOverview } from "./replicas/replica-overview.ts";
import { chooseVoters } from "./replicas/replica-plan.ts";
import { seatsWithSixth } from "./replicas/sixth-node.ts";
import { slowNodes } from "./replicas/slow-nodes.ts";
import { VoterCount } from "./replicas/voter-count.ts";
import { Rest } from "./rest.ts";
import { reviewRoster } from "./roster-review.ts";
import type { Round } from "./roster-review.ts";
import { lostMajority } from "./serving-calls.ts";
import { Licences } from "./licences.ts";
import type { ClusterTime } from "./time/cluster-time.ts";

export interface CoordinatorParts extends Pick<DarkWatchParts, "failed"> {
  readonly replicas: Replicas;
  readonly streams: Pick<CallStreams, "call" | "reset">;
  readonly isUp: (node: number) => boolean;
  /** The node has been down for the whole grace time. */
  readonly isLost: (node: number) => boolean;
  /** Its release cannot serve one of the mounts. */
  readonly isUnfit: (node: number) => boolean;
  /** A new roster would interrupt a command of an operator. */
  readonly isBusy: () => boolean;
  readonly changes: EpochChanges;
  readonly checkups: Pick<Checkups, "note">;
  /** All nodes serve. */
  readonly onServing: () => void;
  /** This node has begun an epoch that follows another one. */
  readonly onEpoch?: (change: EpochChange) => void;
  /** Stands still while this process does. */
  readonly clock: Clock;
  readonly time: ClusterTime;
  readonly logger: Logger;
}

const beatMs = 250;
/** In a large cluster, a node that has only the first shard gets one in so many beats. */
const storageBeatStride = 2;
/** A node that does not answer a beat in this time loses its shards. */
const silenceMs = 1_500;
/** The offers of the last nodes may come so much later than those of most. */
const stragglerMs = 250;
/** For the first attempt to take the shards over. Later ones get more. */
const leadMs = 4_000;
const restMs = 2_000;
const retryMs = 100;
const stepMsMax = 200;
/** A node that does not coordinate waits for a change of the leader. */
const followMs = 10_000;

const nobody: ShardChoice = { leader: 0, fit: [0] };

export class Coordinator {
  readonly #parts: CoordinatorParts;
  readonly #rests = new Map<number, Rest>();
  readonly #darkWatch: DarkWatch;
  readonly #voterCount: VoterCount;
  readonly #runs: Periodic;
  readonly #beats: Periodic;
  #round: Round | null = null;
  #epoch = 0;
  #licences: Licences | null = null;
  /** The leaders that the next epoch should have. */
  #wanted: readonly number[] = [];
  #failureCount = 0;
  #beatCount = 0;
  #isBeatLeftOut = false;
  /** Names a shard that had no majority at the last attempt. Only the offers tell its voters. */
  #lostMajority = "";
  #isClosed = false;
  /** Why the last epoch did not begin; empty when it did. */
  problem = "";

  constructor(parts: CoordinatorParts) {
    this.#parts = parts;
    this.#darkWatch = new DarkWatch(parts);
    this.#voterCount = new VoterCount(parts);
    this.#runs = new Periodic(parts, { intervalMs: 0, failure: "coordinating the nodes failed", stuckBy: "failures" }, () => this.#run());
    this.#beats = new Periodic(parts, { intervalMs: beatMs, failure: "asking the nodes failed" }, () => this.#beat());
  }

  /** Null between two epochs, and on other nodes. */
  get overview(): ReplicaOverview | null {
    return this.#round?.overview ?? null;
  }

  /** Of each shard, if the cluster has the nodes for them. */
  get voterCountMax(): number {
    return this.#voterCount.current();
  }

  /** All nodes of the epoch take mounts. */
  get isServing(): boolean {
    return this.#round?.isServing === true;
  }

  /** Coordinates whenever this node leads the first shard. */
  start(): void {
    this.#runs.start();
  }

  async #run(): Promise<void> {
    const { replicas, clock, logger } = this.#parts;
    if (this.#round === null && replicas.leader !== replicas.self) {
      this.problem = "";
      this.#lostMajority = "";
      this.#darkWatch.forget();
      return replicas.changed(followMs);
    }
    try {
      const round = this.#round ?? (await this.begin());
      const reason = await round.ended.promise;
      if (!this.#isClosed) logger.info("the epoch ends", { epoch: round.epoch, reason });
      this.#round = null;
    } catch (reason) {
      this.#round = null;
      const { text } = CfsError.from(reason);
      if (text !== this.problem && !this.#isClosed) logger.warn("the nodes do not serve yet", { reason: text });
      this.problem = text;
      await pause(clock, retryMs);
    }
  }

  /** Resolves when all nodes serve. */
  async begin(): Promise<Round> {
    const { replicas, clock, logger } = this.#parts;
    const beganMs = clock.monotonicMs();
    const epoch = this.#nextEpoch();
    if (this.#licences?.term !== replicas.term) this.#licences = new Licences(replicas, clock);
    // Otherwise the first beat of a new coordinator could begin a move that the second takes back.
    this.#voterCount.refresh();
    const [offers] = await Promise.all([this.#offers(epoch), this.#voterCount.settle()]);
    this.#parts.time.decide(replicas.self, this.#up, offers.values());
    if (this.#isClosed) throw new CfsError("AGAIN", "this node stops");
    this.#lostMajority = "";
    const [dark, failed] = [this.#darkness(offers), this.#parts.failed?.().all];
    const wanted = replaceLeaders(
      replicas.groups.map((_, shard) => (dark.shards.includes(shard) ? nobody : this.#choiceFor(shard, offers))),
    );
    const owners = nextLeaders(wanted, (shard) => this.#keeperOf(shard, offers));
    assert(owners[0] === replicas.self, "the coordinator has the first shard");
    const isStep = owners.some((node, shard) => node !== wanted[shard]);
    const overview = new ReplicaOverview(owners, () => basisOf(replicas.map?.mapEpoch ?? 0, this.#view()), dark, isStep);
    const found = { text: "", sinceMs: 0, isLogged: false };
    const round: Round = {
      epoch,
      owners,
      beganMs,
      overview,
      found,
      known: this.#up.filter((node) => offers.has(node)),
      failed,
      pulses: new Map(),
      asking: new Set(),
      told: new Map(),
      ended: Promise.withResolvers(),
      isServing: false,
    };
    this.#round = round;
    this.#wanted = [];
    this.#beats.start();
    const reason = await Promise.race([round.ended.promise, this.#open(round, offers)]);
    if (reason !== undefined) throw new CfsError("AGAIN", reason);
    round.isServing = true;
    this.#lostMajority = "";
    this.#failureCount = 0;
    this.problem = "";
    logger.info("this node coordinates", {
      node: replicas.self,
      epoch,
      serving: servingNodes(owners).join(),
    });
    if (dark.shards.length > 0) logger.error("some shards lack a majority", { shards: dark.shards.join(), missing: dark.missing.join() });
    this.#reportChange(owners, offers);
    this.#parts.onServing();
    if (!isStep) this.#beat();
    else {
      this.#wanted = wanted;
      // Mounts need about as long to follow. Otherwise one program would wait for two rosters.
      clock.after(Math.min(clock.monotonicMs() - beganMs, stepMsMax * starvationOf(clock)), () =>
        round.ended.resolve("more shards get other leaders"),
      );
    }
    return round;
  }

  #keeperOf(shard: number, offers: ReadonlyMap<number, Offer>): number | undefined {
    if (shard === 0) return this.#parts.replicas.self;
    const leading = [...offers].filter(([, { replicas }]) => replicas[shard]?.isLeader === true);
    const [node, offer] = leading[0] ?? [];
    if (offer?.isSlow === true || (node !== undefined && this.#parts.isUnfit(node))) return undefined;
    return leading.length === 1 && node !== undefined && offer?.stamp !== undefined && !this.#restOf(node).isOn ? node : undefined;
  }

  #reportChange(owners: readonly number[], offers: ReadonlyMap<number, Offer>): void {
    const { changes, onEpoch, replicas, isUp } = this.#parts;
    const change = changes.changeTo(owners, (node) => ({
      isUp: isUp(node),
      hasOffered: offers.has(node),
      isResting: offers.get(node)?.isResting === true,
      isInMaintenance: replicas.inMaintenance.includes(node),
      isLeaving: replicas.map?.nodes[node - 1]?.state !== "ok",
    }));
    if (change !== null) onEpoch?.(change);
  }

  /** Until when any node but these may renew the leases of mounts. */
  licensedUntilMs(except: readonly number[]): number {
    return this.#licences?.untilMs(except) ?? Number.POSITIVE_INFINITY;
  }

  #nextEpoch(): number {
    const { term, driver } = this.#parts.replicas;
    const epoch = Math.max(this.#epoch + 1, term * epochsPerTerm);
    if (epoch < (term + 1) * epochsPerTerm) return (this.#epoch = epoch);
    driver.steer(firstGroup, (raft) => raft.resign());
    throw new CfsError("AGAIN", `term ${term} has no more epochs`);
  }

  #call<Name extends keyof EpochCalls>(
    node: number,
    epoch: number,
    name: Name,
    ...args: Parameters<EpochCalls[Name]>
  ): Promise<Awaited<ReturnType<EpochCalls[Name]>>> {
    const [licences, sentMs] = [this.#licences, this.#parts.time.monotonicMs()];
    return this.#parts.streams.call(node, epoch, name, args).then((answer) => {
      this.#parts.time.note(node, answer ?? {}, sentMs);
      const stamp = (answer as Standing | undefined)?.stamp;
      // A late answer without a stamp could void a licence that was given since.
      if (name !== "serve" && epoch === this.#epoch) licences?.note(node, stamp);
      if (name === "offer" || name === "beat") this.#parts.checkups.note(node, (answer as Standing).hungMs ?? 0);
      return answer as Awaited<ReturnType<EpochCalls[Name]>>;
    });
  }

  get #up(): readonly number[] {
    const { replicas, isUp } = this.#parts;
    const members = (replicas.map?.nodes ?? []).filter(({ state }) => state !== "removed").map(({ number }) => number);
    return [...new Set([...members.filter(isUp), replicas.self])];
  }

  #restOf(node: number): Rest {
    const rest = this.#rests.get(node) ?? new Rest(this.#parts.clock, restMs);
    this.#rests.set(node, rest);
    return rest;
  }

  async #offers(epoch: number): Promise<ReadonlyMap<number, Offer>> {
    const { clock, replicas, streams } = this.#parts;
    const offers = new Map<number, Offer>();
    const most = Promise.withResolvers<void>();
    const asked = this.#up;
    const ask = async (node: number): Promise<void> => {
      const offer = await this.#call(node, epoch, "offer", this.#lostMajority, this.#licences?.give(node));
      if (offer.needsEpochs !== undefined) offers.set(node, offer);
      if (2 * offers.size > asked.length) most.resolve();
    };
    const all = Promise.allSettled(asked.map(ask));
    await waitAtMost(patient(clock), silenceMs, Promise.race([all, most.promise]));
    await waitAtMost(patient(clock), this.problem === "" && this.#wanted.length === 0 ? stragglerMs : silenceMs, all);
    for (const node of asked) if (!offers.has(node)) streams.reset(node);
    if (replicas.leader !== replicas.self) throw new CfsError("AGAIN", "this node does not lead the first shard any more");
    // A node may have been excluded since its offer.
    return new Map([...offers].filter(([node]) => this.#parts.isUp(node)));
  }

  #darkness(offers: ReadonlyMap<number, Offer>): Darkness {
    const { map } = this.#parts.replicas;
    if (map === null) return { shards: [], missing: [] };
    const members = map.nodes.filter(({ state }) => state !== "removed").map(({ number }) => number);
    return this.#darkWatch.judge(map.shardCount, members, offers);
  }

  #choiceFor(shard: number, offers: ReadonlyMap<number, Offer>): ShardChoice {
    const { replicas, isUp } = this.#parts;
    if (shard === 0) return { leader: replicas.self, fit: [replicas.self] };
    const viewOf = (node: number): ReplicaView | undefined => offers.get(node)?.replicas[shard] ?? undefined;
    const best = newestReplica(shard, offers);
    if (best === undefined) {
      this.#lostMajority = `no server that has shard ${shard} can be reached`;
      throw new CfsError("UNREACHABLE", this.#lostMajority);
    }
    const { voters } = best;
    const lost = lostMajority(voters, isUp);
    if (lost !== null) this.#lostMajority = `shard ${shard} cannot work: ${lost}`;
    const obstacle = this.#darkWatch.obstacleOf(shard, offers);
    if (obstacle !== null) throw new CfsError("UNREACHABLE", `shard ${shard} cannot work: ${obstacleText(obstacle)}`);
    const able = voters.filter((node) => viewOf(node)?.voters.includes(node) === true);
    if (able.length === 0 || 2 * voters.filter(isUp).length < voters.length) {
      const missing = voters.filter((node) => !offers.has(node)).join(", ");
      throw new CfsError(
        "UNREACHABLE",
        `shard ${shard} needs a majority of the servers ${voters.join(", ")}, and ${missing} cannot be reached`,
      );
    }
    const fit = prefer(
      able,
      (node) => !this.#parts.isUnfit(node),
      (node) => offers.get(node)?.isResting === false && !this.#restOf(node).isOn,
      (node) => node === this.#wanted[shard],
      (node) => viewOf(node)?.lastTerm === best.lastTerm,
      (node) => viewOf(node)?.isLeader === true,
      (node) => viewOf(node)?.lastIndex === best.lastIndex,
      (node) => replicas.map?.nodes[node - 1]?.state === "ok",
    );
    return { leader: fit.length === 1 ? (fit[0] as number) : 0, fit };
  }

  async #open(round: Round, offers: ReadonlyMap<number, Offer>): Promise<void> {
    const { replicas, clock, time } = this.#parts;
    const { epoch, owners } = round;
    const nodes = servingNodes(owners);
    const late = new Set(nodes);
    const legacies: Legacy[] = [];
    const canGive = ({ stamp, hungMs = 0 }: Standing = {}): boolean => stamp !== undefined && hungMs < silenceMs / 2;
    const givers = this.#up.filter((node) => !late.has(node) && canGive(offers.get(node)));
    const lead = async (node: number): Promise<void> => {
      const answer = await this.#call(node, epoch, "lead", owners, true, givers);
      legacies.push(...(answer?.legacies ?? []));
      late.delete(node);
    };
    // A node without shards may still lead some, and has to give them away.
    const giving = this.#up
      .filter((node) => !late.has(node))
      .flatMap((node) => {
        const given = lead(node).catch(() => undefined);
        return givers.includes(node) ? given : [];
      });
    const leading = Promise.all([this.#each(round, lead), waitAtMost(patient(clock), stragglerMs, Promise.all(giving))]);
    await (replicas.isOnlyVoter ? leading : waitAtMost(patient(clock), leadMs * Math.min(++this.#failureCount, 8), leading));
    for (const node of late) this.#blame(round, node, "has not got its shards in time");
    if (late.size > 0) throw new CfsError("AGAIN", "some shards have no leader");
    // No later coordinator has begun before all nodes led, so its epoch will take their shards.
    await replicas.driver.readIndex(firstGroup);
    if (replicas.term !== Math.floor(epoch / epochsPerTerm)) throw new CfsError("AGAIN", "the first shard has another leader");
    // An earlier release, or a restore, has granted leases in shards without a record there.
    const clientIds = replicas.map?.areHoldersRecorded === true ? [] : await clientsOf(replicas.machine(firstGroup).state);
    if (this.#round !== round) throw new CfsError("AGAIN", "the epoch has ended");
    const heirs = Map.groupBy(legacies, ({ shard }) => owners[shard]);
    await this.#each(round, (node) =>
      this.#call(node, epoch, "serve", clientIds, replicas.map?.mapEpoch ?? 0, heirs.get(node), this.#licences?.give(node), time.encoded),
    );
  }

  async #each(round: Round, call: (node: number) => Promise<unknown>): Promise<void> {
    const tryAt = (node: number): Promise<unknown> =>
      call(node).catch((reason: unknown) => {
        if (node !== this.#parts.replicas.self) this.#blame(round, node, `cannot serve: ${CfsError.from(reason).text}`);
        throw reason;
      });
    await Promise.all(servingNodes(round.owners).map(tryAt));
  }

  #blame(round: Round, node: number, what: string): void {
    round.pulses.delete(node);
    round.told.delete(node);
    if (round !== this.#round || !round.owners.includes(node)) return;
    if (node !== this.#parts.replicas.self) this.#restOf(node).begin();
    this.#parts.changes.noteFault(node, what);
    round.ended.resolve(`server ${node} ${what}`);
  }

  /** A stream to the node broke, or membership has declared it dead. */
  nodeDown(node: number, why: string): void {
    if (this.#round !== null) this.#blame(this.#round, node, why);
  }

  /** This node has left the epoch. */
  left(epoch: number): void {
    if (this.#round?.epoch === epoch) this.#round.ended.resolve("this node has lost a shard");
  }

  #view(): Omit<Beat, "shares"> {
    const { replicas, isUp, isLost } = this.#parts;
    const { nodes = [] } = replicas.map ?? {};
    const { voterCountMax } = this;
    const slow = replicas.map === null ? undefined : slowNodes(replicas.map, voterCountMax);
    const voters = chooseVoters({ nodes, slow, voters: replicas.voters, leader: replicas.self, isUp, isLost, voterCountMax });
    // Data that survives three of six nodes needs a half that has the majority in all shards.
    const sixthSeats = replicas.map === null || this.#voterCount.hasThreeParities ? undefined : seatsWithSixth(replicas.map, voters, slow);
    const lost = nodes.map(({ number }) => number).filter(isLost);
    return { up: this.#up, lost, voters, ...(voterCountMax > 5 && { voterCountMax }), ...(sixthSeats && { sixthSeats }) };
  }

  #beat(): void | "done" {
    const round = this.#round;
    if (round === null) return "done";
    this.#parts.time.decide(this.#parts.replicas.self, this.#up);
    // A node that is alone has nothing to change.
    if ((this.#parts.replicas.map?.nodes.length ?? 0) < 2) return;
    const nodes = new Set([...this.#up, ...servingNodes(round.owners)]);
    const isLarge = nodes.size > smallClusterNodesMax;
    // A large cluster gets every second beat, and so does a settled one without commands.
    this.#isBeatLeftOut = !this.#isBeatLeftOut && (isLarge || (round.found.isLogged && this.#parts.replicas.driver.isResting));
    if (this.#isBeatLeftOut) return;
    const beat = round.isServing ? { ...this.#view(), shares: round.overview.shares } : null;
    const text = JSON.stringify(beat);
    this.#beatCount++;
    for (const node of nodes) {
      const onlyStores = isLarge && (beat?.shares[node]?.replicas ?? 0) <= 1 && !round.owners.includes(node);
      if (round.asking.has(node) || (onlyStores && (this.#beatCount + node) % storageBeatStride !== 0)) continue;
      this.#ask(round, node, beat, text).catch(() => this.#blame(round, node, "does not answer"));
    }
    const verdict = beat && reviewRoster({ ...this.#parts, isResting: (node) => this.#restOf(node).isOn }, round, beat);
    if (verdict === null) return;
    this.#wanted = verdict.wanted;
    round.ended.resolve(verdict.reason);
  }

  async #ask(round: Round, node: number, beat: Beat | null, text: string): Promise<void> {
    const { clock, streams, time } = this.#parts;
    const cancel = patient(clock).after(silenceMs * Math.max(1, this.#failureCount), () => {
      if (round === this.#round) streams.reset(node);
    });
    round.asking.add(node);
    try {
      const releases = round.overview.releasesOf(node, round.pulses.get(node)?.held ?? []);
      const [sentMs, delayMs] = [clock.monotonicMs(), Math.round(clock.patience?.delayMs ?? 0)];
      const licence = round.owners.includes(node) ? this.#licences?.give(node) : undefined;
      const news = round.told.get(node) === text ? null : beat;
      const pulse = await this.#call(node, round.epoch, "beat", news, releases, delayMs, licence, time.encoded);
      if (round.owners.includes(node)) clock.patience?.noteRoundTrip(clock.monotonicMs() - sentMs);
      round.told.set(node, text);
      round.pulses.set(node, pulse);
      if (pulse.replicas !== null) round.overview.note(node, pulse.replicas);
      if (pulse.hasLeft && round.owners.includes(node)) round.ended.resolve(`server ${node} has left`);
    } finally {
      round.asking.delete(node);
      cancel();
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#round?.ended.resolve("this node stops");
    this.#parts.replicas.endWaits();
    await Promise.all([this.#beats.close(), this.#runs.close(), this.#voterCount.settle()]);
  }
}
