/**
 * A node goes from roster to roster, as the coordinator tells it, and is the coordinator itself
 * while it leads the first shard.
 *
 * Mounts that come at a wrong moment are sent to the coordinator. What the coordinator says to
 * mounts is held back while another node could be in its place (confirmed-connection.ts).
 */
import { isDeepStrictEqual } from "node:util";
import { CfsError, patient, pause, stretchOf } from "@cfs/core";
import { firstGroup, isPassing, Team } from "@cfs/engine";
import type { Holders, Legacy, Roster, Stamp } from "@cfs/engine";
import { StateHashes } from "@cfs/replication";
import type { HashCalls } from "@cfs/replication";
import type { Connection } from "@cfs/rpc";
import { encodeServerMessage } from "@cfs/session";
import { Coordinator } from "./coordinator.ts";
import type { CoordinatorParts } from "./coordinator.ts";
import { EarlierServers } from "./earlier-servers.ts";
import { EngineHost } from "./engine-host.ts";
import type { EngineHostParts, Served } from "./engine-host.ts";
import { noEpoch } from "./epoch-calls.ts";
import type { Beat, EpochCalls, Leading, Offer, Pulse, Release, Standing } from "./epoch-calls.ts";
import { EpochChanges } from "./epoch-changes.ts";
import { Checkups } from "./half-dead/checkups.ts";
import type { Checkup, CheckupsParts } from "./half-dead/checkups.ts";
import { LeadChecks } from "./lead-checks.ts";
import { Lobby } from "./lobby.ts";
import { CallStreams } from "./peers/call-streams.ts";
import type { CallStreamsParts } from "./peers/call-streams.ts";
import { ConfirmedConnection } from "./peers/confirmed-connection.ts";
import type { Certainty } from "./peers/confirmed-connection.ts";
import { SpareReplicas } from "./replicas/spare-replicas.ts";
import { Rest } from "./rest.ts";

export interface ServingParts<Service extends Served>
  extends
    Omit<EngineHostParts<Service>, "cluster" | "beat" | "onSlow">,
    Pick<CoordinatorParts, "onEpoch" | "time" | "failed">,
    Pick<CheckupsParts, "drivesProgress" | "isReachable" | "onExcluded">,
    Pick<CallStreamsParts, "clusterId" | "connect"> {
  readonly isUp: (node: number) => boolean;
  readonly downMs: (node: number) => number;
  /** HOST:PORT of a node; null where it is not known. */
  readonly addressOf: (node: number) => string | null;
  /** For the drives of this node. */
  readonly onRoster?: (roster: Roster) => void;
  /** It is about to end. Its errors would reach programs, which can wait for the next server. */
  readonly hasFailed?: () => boolean;
}

/** A node leaves an epoch whose coordinator has been silent for so long. */
const forsakenMs = 5_000;
const unreachedMs = 2_000;
const slowRestMs = 30_000;
const [retireMs, retireLookMs] = [3_000, 20];

export class Serving<Service extends Served> {
  readonly #parts: ServingParts<Service>;
  readonly #rest: Rest;
  readonly #leadChecks: LeadChecks;
  readonly #lobby: Lobby;
  readonly #spares: SpareReplicas;
  readonly #host: EngineHost<Service>;
  readonly #earlier: EarlierServers;
  /** Until a roster succeeds. One that gives the shard back to this node voids its entry. */
  #legacies: readonly Legacy[] = [];
  readonly #changes: EpochChanges;
  readonly #hashes: StateHashes;
  readonly #calls: EpochCalls & HashCalls;
  readonly streams: CallStreams;
  readonly coordinator: Coordinator;
  readonly checkups: Checkups;
  #epoch = 0;
  /** The nodes of its shards. */
  #owners: readonly number[] = [];
  /** The newest of this epoch. */
  #lastBeat: Beat | null = null;
  #lastReport: Pulse["replicas"] = null;
  /** The coordinator repeats it with each attempt, and says nothing when one succeeds. */
  #lost = { text: "", untilMs: 0 };
  #servers: readonly string[] = [];
  #cancelForsaken: () => void = () => undefined;
  #isStarted = false;
  #isRetiring = false;
  #isClosed = false;
  /** As the coordinator has reported them last. */
  shares: Beat["shares"] = {};

  constructor(parts: ServingParts<Service>) {
    this.#parts = parts;
    this.#rest = new Rest(parts.clock, slowRestMs);
    this.#lobby = new Lobby({ ...parts, hasAnswer: () => this.#knowsWhoServes, answer: (connection) => this.#admit(connection) });
    this.#host = this.#openHost();
    this.#earlier = new EarlierServers(parts);
    this.#leadChecks = new LeadChecks(parts.replicas.driver);
    this.#spares = new SpareReplicas(parts);
    this.#changes = new EpochChanges(parts.clock);
    this.#hashes = new StateHashes(parts);
    this.#calls = {
      ...this.#hashes.calls,
      offer: (lostMajority, licence) => this.#offer(lostMajority, licence),
      lead: (owners, keepsTenures, givers = []) => this.#lead(owners, keepsTenures !== true, givers),
      serve: (clientIds, mapEpoch, legacies, licence, time) => {
        parts.time.follow(time);
        this.#host.tenures?.licence.renew(licence);
        return this.#serve({ clientIds, legacies: legacies ?? [] }, mapEpoch);
      },
      beat: (beat, releases, delayMs = 0, licence?, time?) => {
        parts.time.follow(time);
        this.#host.tenures?.licence.renew(licence, this.current?.engine.shards.team.isCoordinator === false ? this.#epoch : null);
        parts.clock.patience?.noteRoundTrip(delayMs);
        return this.#beat(beat, releases);
      },
    };
    const calling: CallStreamsParts = { ...parts, self: parts.replicas.self, answer: (...call) => this.#answer(...call) };
    this.streams = new CallStreams(calling);
    const ways = { streams: this.streams, largeStreams: new CallStreams(calling) };
    this.checkups = new Checkups({ ...parts, ...ways, onExcluded: (node, why) => this.#excluded(node, why) });
    this.coordinator = new Coordinator({
      ...parts,
      streams: this.streams,
      changes: this.#changes,
      checkups: this.checkups,
      isUnfit: (node) => this.#earlier.isUnfit(node),
      onServing: () => this.#recordHolders(),
      isLost: (number) => this.current?.engine.others.isGivenUp(number) === true,
      isBusy: () => this.current?.isBusy === true,
    });
  }

  /** Null while this node does not serve. */
  get current(): Service | null {
    const { team, service } = this.#host;
    return team === null || team.isOver || (team.isCoordinator && !this.coordinator.isServing) ? null : service;
  }

  /** Names a shard without a majority, while no epoch has begun without it. Otherwise null. */
  get lostMajority(): string | null {
    const { text, untilMs } = this.#lost;
    return text !== "" && this.current === null && this.#parts.clock.monotonicMs() < untilMs ? text : null;
  }

  /** For a node that needs nobody else: resolves when it serves, or throws why it cannot. */
  async begin(): Promise<void> {
    try {
      await this.#parts.replicas.elect();
      await this.coordinator.begin();
    } catch (reason) {
      await this.close();
      throw reason;
    }
  }

  start(): void {
    this.#isStarted = true;
    this.coordinator.start();
  }

  /** A stream to the node broke, or membership has declared it dead. */
  nodeDown(node: number, why = "is down"): void {
    this.coordinator.nodeDown(node, why);
    this.streams.reset(node);
    this.#host.engine?.others.doubt(node);
  }

  #excluded(node: number, why: string | null): void {
    const isSelf = node === this.#parts.replicas.self;
    if (why !== null && isSelf) {
      this.#leave();
      this.#host.closeEngine();
    } else if (why !== null) {
      this.#changes.noteFault(node, why);
      this.#host.engine?.others.drop(node, why);
    }
    if (!isSelf) this.#parts.onExcluded(node, why);
  }

  async #answer(epoch: number, name: string, args: readonly unknown[]): Promise<unknown> {
    if (name === "checkup") return this.checkups.answer(args[0] as Checkup);
    const calls = epoch === noEpoch ? this.#host.tenures?.calls : null;
    if (calls) return calls.answer(name, args);
    if (this.#isClosed || epoch < this.#epoch) throw new CfsError("AGAIN", `server ${this.#parts.replicas.self} has left epoch ${epoch}`);
    if (epoch > this.#epoch) {
      this.#leave();
      this.#lastBeat = null;
    }
    this.#epoch = epoch;
    if (Object.hasOwn(this.#calls, name))
      return await (this.#calls[name as keyof (EpochCalls & HashCalls)] as (...all: readonly unknown[]) => unknown)(...args);
    return this.#team.answer(name, args);
  }

  /** A coordinator in maintenance gives its role away first, so that one new epoch does for all. */
  get #isResting(): boolean {
    const { inMaintenance, leader, self } = this.#parts.replicas;
    return this.#rest.isOn || this.#earlier.standsAside(this.#epoch) || (leader !== self && inMaintenance.includes(self));
  }

  get #team(): Team {
    const { team } = this.#host;
    if (team === null) throw new CfsError("AGAIN", `server ${this.#parts.replicas.self} has no part in epoch ${this.#epoch}`);
    return team;
  }

  get #standing(): Standing {
    const hungMs = this.checkups.hangs.look();
    const needsEpochs = this.#host.engine?.sessions.hasLoneMount === true;
    return { ...(hungMs > 0 && { hungMs }), stamp: this.#host.tenures?.licence.stamp, needsEpochs };
  }

  /** Each shard has got a record of the sessions that an earlier release or a restore has left. */
  #recordHolders(): void {
    const shards = this.#host.service?.engine.shards;
    if (shards?.team.isWhole !== true || shards.map?.areHoldersRecorded === true) return;
    // The next roster tries again.
    shards.first.run({ type: "recordHolders", areRecorded: true }).catch(() => undefined);
  }

  #openHost(): EngineHost<Service> {
    const cluster: EngineHostParts<Service>["cluster"] = {
      send: (node, name, args) => this.streams.call(node, noEpoch, name, args),
      licensedUntilMs: (except) => this.coordinator.licensedUntilMs(except),
      lastTerms: new Map(),
      admitEarlierMount: () => this.#earlier.admitMount(this.#owners),
    };
    const onSlow = async (faster: readonly number[]): Promise<void> => {
      this.#rest.begin();
      if (this.#host.team?.isCoordinator === true) await this.#parts.replicas.handOver(faster);
    };
    return new EngineHost({ ...this.#parts, cluster, onSlow, beat: () => this.#lastBeat });
  }

  #offer(lostMajority = "", licence?: Stamp): Offer {
    this.#host.tenures?.licence.renew(licence);
    this.#lost = { text: lostMajority, untilMs: this.#parts.clock.monotonicMs() + forsakenMs };
    const { groups, driver } = this.#parts.replicas;
    const replicas = groups.map((group) => {
      const { configuration, lastTerm, stableIndex, role, isUnsure, contradiction } = driver.status(group);
      if (stableIndex === 0 && configuration.voters.length === 0) return null;
      return {
        voters: [...new Set([...configuration.voters, ...configuration.votersOutgoing])],
        ...(configuration.votersOutgoing.length > 0 && { quorums: [configuration.voters, configuration.votersOutgoing] }),
        lastTerm,
        lastIndex: stableIndex,
        isLeader: role === "leader",
        ...(isUnsure === true && { isUnsure }),
        ...(contradiction && { contradiction }),
      };
    });
    const { clockMs, encoded: time } = this.#parts.time;
    return { ...this.#standing, clockMs, time, replicas, isResting: this.#isResting, isSlow: this.#rest.isOn && !this.#isRetiring };
  }

  async #lead(owners: readonly number[], isEpoch: boolean, givers: readonly number[]): Promise<Leading> {
    if (owners.includes(0)) this.#lost = { text: "", untilMs: 0 };
    const { replicas, clock } = this.#parts;
    const epoch = this.#epoch;
    if (isEpoch) {
      this.#host.closeEngine();
      this.#legacies = [];
    } else this.#parts.onRoster?.({ epoch, owners });
    this.#earlier.follow({ epoch, owners }, isEpoch);
    for (const node of new Set(this.#owners)) if (!owners.includes(node)) this.#host.engine?.others.doubt(node);
    this.#owners = owners;
    const team = new Team({ clock, send: (node, name, args) => this.streams.call(node, epoch, name, args) }, replicas.self, {
      epoch,
      owners,
      givers,
    });
    const legacies = [...this.#legacies, ...this.#host.follow(team)].filter(({ shard }) => !team.isOwn(shard));
    this.#legacies = legacies;
    const leave = (): void => {
      // At the first start, the caller of `begin` gets the cause instead.
      if (this.#isStarted) this.coordinator.left(epoch);
      if (this.#host.team === team) this.#leave();
    };
    team.over.then(leave, leave);
    await this.#host.lead();
    return { ...this.#standing, legacies };
  }

  async #serve(holders: Holders, mapEpoch: number): Promise<void> {
    const team = this.#team;
    try {
      const { overview } = this.coordinator;
      if (team.isCoordinator && overview === null) throw new CfsError("AGAIN", "the roster has ended");
      await this.#host.serve(holders, mapEpoch, team.isCoordinator ? overview : null);
    } catch (reason) {
      // The coordinator goes on without a node that fails, but not without itself.
      const error = CfsError.from(reason);
      const isOwnFault = error.code === "CORRUPT" || (team.isCoordinator && !isPassing(error));
      if (this.#isStarted && !this.#isClosed && team.epoch === this.#epoch && isOwnFault) this.#parts.onFailed(error);
      throw reason;
    }
    this.setServers(this.#servers);
    const { self, epoch } = team;
    this.#parts.logger.info("this node serves", { node: self, epoch, shards: team.shardCountOf(self) });
  }

  #beat(news: Beat | null, releases: readonly Release[]): Pulse {
    const beat = (this.#lastBeat = news ?? this.#lastBeat);
    const { clock, downMs, replicas } = this.#parts;
    const { team } = this.#host;
    this.#cancelForsaken();
    if (beat !== null) this.#legacies = [];
    // The roster serves without this node, which has missed its beginning.
    if (beat !== null && this.#host.tenures?.team.epoch !== this.#epoch) this.#host.closeEngine();
    if (team !== null && beat !== null) this.#changes.noteServing(this.#epoch, this.#owners);
    if (team?.isCoordinator === false) this.#cancelForsaken = patient(clock).after(forsakenMs, () => team.end());
    if (news !== null && Object.keys(news.shares).length > 0) this.shares = news.shares;
    if (!this.#host.hasLateWork) this.#spares.release(releases);
    const held = this.#spares.question(beat?.shares[replicas.self]?.replicas ?? Number.POSITIVE_INFINITY);
    const unreached = beat?.up.filter((node) => downMs(node) > unreachedMs * stretchOf(clock)) ?? [];
    const loads = this.current?.engine.figures.shardLoads.lasting(clock.monotonicMs()) ?? [];
    return {
      ...this.#standing,
      ...(loads.length > 0 && { loads }),
      clockMs: this.#parts.time.clockMs,
      hasLeft: team === null,
      isResting: this.#isResting,
      unreached,
      held,
      replicas: this.#newReport(news !== null),
    };
  }

  /** A report has kilobytes and rarely changes. After a lost answer the next beat has news. */
  #newReport(isNeeded: boolean): Pulse["replicas"] {
    const report = this.#host.report;
    // The list of shards mostly is the same object, which makes this quick.
    const isNews = !isDeepStrictEqual(report, this.#lastReport);
    this.#lastReport = report;
    return isNeeded || isNews ? report : null;
  }

  #leave(): void {
    this.#hashes.endEpoch();
    this.#cancelForsaken();
    this.#host.leave();
  }

  /** A client wants a session. */
  accept(connection: Connection): void {
    this.#lobby.enter(connection);
  }

  get #knowsWhoServes(): boolean {
    const { replicas, isUp } = this.#parts;
    const { leader, self } = replicas;
    if (this.#host.engine !== null) return true;
    // It is about to serve.
    if (this.#host.tenures !== null) return false;
    return this.#isClosed || (leader === self ? this.current !== null : leader !== 0 && isUp(leader));
  }

  #admit(connection: Connection): void {
    const { replicas, addressOf, logger } = this.#parts;
    const engine = this.#host.engine;
    // The coordinator of its last roster may be gone, or be this node itself.
    if (engine?.front.isCoordinator === false) engine.sessions.setServers(this.#servers, addressOf(replicas.leader) ?? "");
    if (engine !== null) return engine.sessions.accept(new ConfirmedConnection(connection, this.#certaintyOf(engine.front)));
    connection.onFrames = () => undefined;
    connection.onClosed = () => undefined;
    connection.send({
      head: encodeServerMessage({ type: "servers", serving: addressOf(replicas.leader) ?? "", all: this.#servers }),
      payload: [],
    });
    connection.close().catch((reason: unknown) => {
      logger.warn("closing a client connection failed", { reason: CfsError.from(reason).message });
    });
  }

  /** Only the coordinator needs a Raft lease (docs/internals/fail-over.md#nothing-old-counts). */
  #certaintyOf(front: Pick<Team, "isCoordinator">): Certainty {
    const { replicas, hasFailed = () => false } = this.#parts;
    const [{ driver }, checks] = [replicas, this.#leadChecks];
    return {
      get isCertain() {
        return !hasFailed() && (!front.isCoordinator || driver.holdsLease(firstGroup));
      },
      async confirm() {
        if (hasFailed()) throw new CfsError("UNREACHABLE", "the server cannot continue");
        await checks.confirm();
      },
    };
  }

  /** Where the nodes are: clients find another one when this one is lost. */
  setServers(addresses: readonly string[]): void {
    this.#servers = addresses;
    this.#host.service?.engine.sessions.setServers(addresses, this.#parts.addressOf(this.#team.coordinator) ?? "");
  }

  /** The node is about to stop. Its shards go to others with their leases, if those are quick. */
  async retire(): Promise<void> {
    const { replicas, clock, isUp } = this.#parts;
    const heirs = (): number[] => replicas.voters.filter((node) => node !== replicas.self && isUp(node));
    const hasWork = (): boolean => this.#host.tenures !== null && 2 * heirs().length > replicas.voters.length;
    if (!hasWork()) return;
    this.#isRetiring = true;
    this.#rest.begin();
    if (replicas.leader === replicas.self) await replicas.handOver(heirs());
    else this.#host.team?.end();
    const leads = (): boolean => replicas.groups.some((group) => replicas.driver.status(group).role === "leader");
    const untilMs = clock.monotonicMs() + retireMs;
    while ((hasWork() || (this.#host.tenures === null && leads())) && clock.monotonicMs() < untilMs) await pause(clock, retireLookMs);
  }

  async close(): Promise<void> {
    const { current } = this;
    this.#isClosed = true;
    const coordinating = Promise.all([this.coordinator.close(), this.checkups.close()]);
    try {
      if (current !== null && this.#parts.replicas.isOnlyVoter) await this.#host.finish();
    } finally {
      this.#leave();
      const closing = this.#host.close();
      this.streams.close();
      await Promise.all([coordinating, closing, this.#hashes.close()]);
    }
  }
}
