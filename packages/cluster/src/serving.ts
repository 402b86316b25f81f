/**
 * A node goes from roster to roster, as the coordinator tells it, and is the coordinator itself
 * while it leads the first shard.
 *
 * Mounts that come at a wrong moment are sent to the coordinator. What the coordinator says to
 * mounts is held back while another node could be in its place (confirmed-connection.ts).
 */
import { CfsError, patient, pause, stretchOf } from "@cfs/core";
import { firstGroup, Front, isPassing, Team, Tenures } from "@cfs/engine";
import type { Legacy, Roster, Shards, Stamp } from "@cfs/engine";
import { StateHashes } from "@cfs/replication";
import type { HashCalls } from "@cfs/replication";
import type { Connection } from "@cfs/rpc";
import { encodeServerMessage } from "@cfs/session";
import { Coordinator } from "./coordinator.ts";
import type { CoordinatorParts } from "./coordinator.ts";
import { Duty } from "./duty.ts";
import type { DutyParts, Holders, Served } from "./duty.ts";
import { EarlierServers } from "./earlier-servers.ts";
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
import type { ReplicaOverview } from "./replicas/replica-overview.ts";
import { SpareReplicas } from "./replicas/spare-replicas.ts";
import { Rest } from "./rest.ts";

export interface ServingParts<Service extends Served>
  extends
    Omit<DutyParts<Service>, "team" | "tenures" | "areOthersMoving" | "onSlow" | "open">,
    Pick<CoordinatorParts, "onEpoch" | "time">,
    Pick<CheckupsParts, "drivesProgress" | "isReachable" | "onExcluded">,
    Pick<CallStreamsParts, "clusterId" | "connect"> {
  /** `overview` is null unless this node coordinates. */
  readonly open: (shards: Shards, holders: Holders, overview: ReplicaOverview | null) => Promise<Service>;
  readonly isUp: (node: number) => boolean;
  readonly downMs: (node: number) => number;
  /** HOST:PORT of a node; null where it is not known. */
  readonly addressOf: (node: number) => string | null;
  /** For the drives of this node. */
  readonly onRoster?: (roster: Roster) => void;
  /** The node cannot go on. */
  readonly onFailed: (reason: CfsError) => void;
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
  /** Null while this node has no shard. */
  #tenures: Tenures | null = null;
  readonly #lastTerms = new Map<number, number>();
  readonly #earlier: EarlierServers;
  /** Until a roster succeeds. One that gives the shard back to this node voids its entry. */
  #legacies: readonly Legacy[] = [];
  readonly #changes: EpochChanges;
  readonly #hashes: StateHashes;
  readonly #calls: EpochCalls & HashCalls;
  /** Engines of earlier epochs close beside the new one. They can change nothing any more. */
  readonly #closing = new Set<Promise<void>>();
  readonly streams: CallStreams;
  readonly coordinator: Coordinator;
  readonly checkups: Checkups;
  #epoch = 0;
  /** The nodes of its shards. */
  #owners: readonly number[] = [];
  /** The newest of this epoch. */
  #lastBeat: Beat | null = null;
  #reportText = "";
  /** The coordinator repeats it with each attempt, and says nothing when one succeeds. */
  #lost = { text: "", untilMs: 0 };
  #duty: Duty<Service> | null = null;
  /** No proposal of an earlier epoch is under way after this. */
  #settled: Promise<unknown> = Promise.resolve();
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
        this.#tenures?.licence.renew(licence);
        return this.#serve({ clientIds, legacies: legacies ?? [] }, mapEpoch);
      },
      beat: (beat, releases, delayMs = 0, licence?, time?) => {
        parts.time.follow(time);
        this.#tenures?.licence.renew(licence, this.current?.engine.shards.team.isCoordinator === false ? this.#epoch : null);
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
    const duty = this.#duty;
    return duty === null || duty.team.isOver || (duty.team.isCoordinator && !this.coordinator.isServing) ? null : duty.service;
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
    Front.serving(this.#tenures)?.table.others.doubt(node);
  }

  #excluded(node: number, why: string | null): void {
    const isSelf = node === this.#parts.replicas.self;
    if (why !== null && isSelf) {
      this.#leave();
      this.#closeTenures();
    } else if (why !== null) {
      this.#changes.noteFault(node, why);
      Front.serving(this.#tenures)?.table.others.drop(node, why);
    }
    if (!isSelf) this.#parts.onExcluded(node, why);
  }

  async #answer(epoch: number, name: string, args: readonly unknown[]): Promise<unknown> {
    if (name === "checkup") return this.checkups.answer(args[0] as Checkup);
    const calls = epoch === noEpoch ? this.#tenures?.calls : null;
    if (calls) return calls.answer(name, args);
    if (this.#isClosed || epoch < this.#epoch) throw new CfsError("AGAIN", `server ${this.#parts.replicas.self} has left epoch ${epoch}`);
    if (epoch > this.#epoch) {
      this.#leave();
      this.#lastBeat = null;
    }
    this.#epoch = epoch;
    if (Object.hasOwn(this.#calls, name))
      return await (this.#calls[name as keyof (EpochCalls & HashCalls)] as (...all: readonly unknown[]) => unknown)(...args);
    return this.#present.team.answer(name, args);
  }

  /** A coordinator in maintenance gives its role away first, so that one new epoch does for all. */
  get #isResting(): boolean {
    const { inMaintenance, leader, self } = this.#parts.replicas;
    return this.#rest.isOn || this.#earlier.standsAside(this.#epoch) || (leader !== self && inMaintenance.includes(self));
  }

  get #present(): Duty<Service> {
    if (this.#duty === null) throw new CfsError("AGAIN", `server ${this.#parts.replicas.self} has no part in epoch ${this.#epoch}`);
    return this.#duty;
  }

  get #standing(): Standing {
    const hungMs = this.checkups.hangs.look();
    return { ...(hungMs > 0 && { hungMs }), stamp: this.#tenures?.licence.stamp, needsEpochs: false };
  }

  /** Each shard has got a record of the sessions that an earlier release or a restore has left. */
  #recordHolders(): void {
    const shards = this.#duty?.service?.engine.shards;
    if (shards?.team.isWhole !== true || shards.map?.areHoldersRecorded === true) return;
    // The next roster tries again.
    shards.first.run({ type: "recordHolders", areRecorded: true }).catch(() => undefined);
  }

  #openTenures(team: Team): Tenures {
    return new Tenures(this.#parts, team, {
      send: (node, name, args) => this.streams.call(node, noEpoch, name, args),
      licensedUntilMs: (except) => this.coordinator.licensedUntilMs(except),
      lastTerms: this.#lastTerms,
      admitEarlierMount: () => this.#earlier.admitMount(this.#owners),
    });
  }

  #closeTenures(): void {
    const tenures = this.#tenures;
    if (tenures === null) return;
    this.#tenures = null;
    this.#settled = Promise.all([this.#settled, tenures.close()]);
    this.#closeBeside(tenures.listener?.close() ?? Promise.resolve());
  }

  #offer(lostMajority = "", licence?: Stamp): Offer {
    this.#tenures?.licence.renew(licence);
    this.#lost = { text: lostMajority, untilMs: this.#parts.clock.monotonicMs() + forsakenMs };
    const { groups, driver } = this.#parts.replicas;
    const replicas = groups.map((group) => {
      const { configuration, lastTerm, stableIndex, role } = driver.status(group);
      if (stableIndex === 0 && configuration.voters.length === 0) return null;
      return {
        voters: [...new Set([...configuration.voters, ...configuration.votersOutgoing])],
        ...(configuration.votersOutgoing.length > 0 && { quorums: [configuration.voters, configuration.votersOutgoing] }),
        lastTerm,
        lastIndex: stableIndex,
        isLeader: role === "leader",
      };
    });
    const { clockMs, encoded: time } = this.#parts.time;
    return { ...this.#standing, clockMs, time, replicas, isResting: this.#isResting, isSlow: this.#rest.isOn && !this.#isRetiring };
  }

  async #lead(owners: readonly number[], isEpoch: boolean, givers: readonly number[]): Promise<Leading> {
    if (owners.includes(0)) this.#lost = { text: "", untilMs: 0 };
    const { replicas, clock, open } = this.#parts;
    const epoch = this.#epoch;
    if (isEpoch) {
      this.#closeTenures();
      this.#legacies = [];
    } else this.#parts.onRoster?.({ epoch, owners });
    this.#earlier.follow({ epoch, owners }, isEpoch);
    for (const node of new Set(this.#owners)) if (!owners.includes(node)) Front.serving(this.#tenures)?.table.others.doubt(node);
    this.#owners = owners;
    const team = new Team({ clock, send: (node, name, args) => this.streams.call(node, epoch, name, args) }, replicas.self, {
      epoch,
      owners,
      givers,
    });
    const legacies = [...this.#legacies, ...(this.#tenures?.follow(team) ?? [])].filter(({ shard }) => !team.isOwn(shard));
    this.#legacies = legacies;
    if (owners.includes(replicas.self)) this.#tenures ??= this.#openTenures(team);
    else this.#closeTenures();
    const overview = team.isCoordinator ? this.coordinator.overview : null;
    const duty = new Duty(
      {
        ...this.#parts,
        team,
        tenures: this.#tenures ?? this.#openTenures(team),
        open: (shards, holders) => open(shards, holders, overview),
        areOthersMoving: () => overview?.areOthersMoving !== false,
        onSlow: async (faster) => {
          this.#rest.begin();
          if (team.isCoordinator) await replicas.handOver(faster);
        },
      },
      this.#settled,
    );
    this.#duty = duty;
    const leave = (): void => {
      // At the first start, the caller of `begin` gets the cause instead.
      if (this.#isStarted) this.coordinator.left(epoch);
      if (this.#duty === duty) this.#leave();
    };
    team.over.then(leave, leave);
    await duty.lead();
    return { ...this.#standing, legacies };
  }

  async #serve(holders: Holders, mapEpoch: number): Promise<void> {
    const duty = this.#present;
    try {
      await duty.serve(holders, mapEpoch);
    } catch (reason) {
      // The coordinator goes on without a node that fails, but not without itself.
      const error = CfsError.from(reason);
      const isOwnFault = error.code === "CORRUPT" || (duty.team.isCoordinator && !isPassing(error));
      if (this.#isStarted && !this.#isClosed && duty.team.epoch === this.#epoch && isOwnFault) this.#parts.onFailed(error);
      throw reason;
    }
    this.setServers(this.#servers);
    const { self, epoch } = duty.team;
    this.#parts.logger.info("this node serves", { node: self, epoch, shards: duty.service?.engine.shards.list.length ?? 0 });
  }

  #beat(news: Beat | null, releases: readonly Release[]): Pulse {
    const beat = (this.#lastBeat = news ?? this.#lastBeat);
    const { clock, downMs, replicas } = this.#parts;
    const duty = this.#duty;
    this.#cancelForsaken();
    if (duty !== null) duty.beat = beat;
    if (beat !== null) this.#legacies = [];
    // The roster serves without this node, which has missed its beginning.
    if (beat !== null && this.#tenures?.team.epoch !== this.#epoch) this.#closeTenures();
    if (duty !== null && beat !== null) this.#changes.noteServing(this.#epoch, this.#owners);
    if (duty?.team.isCoordinator === false) this.#cancelForsaken = patient(clock).after(forsakenMs, () => duty.team.end());
    if (news !== null && Object.keys(news.shares).length > 0) this.shares = news.shares;
    // An engine that closes may still read its shards.
    if (this.#closing.size === 0) this.#spares.release(releases);
    const held = this.#spares.question(beat?.shares[replicas.self]?.replicas ?? Number.POSITIVE_INFINITY);
    const unreached = beat?.up.filter((node) => downMs(node) > unreachedMs * stretchOf(clock)) ?? [];
    return {
      ...this.#standing,
      clockMs: this.#parts.time.clockMs,
      hasLeft: duty === null,
      isResting: this.#isResting,
      unreached,
      held,
      replicas: this.#newReport(news !== null),
    };
  }

  /** A report has kilobytes and rarely changes. After a lost answer the next beat has news. */
  #newReport(isNeeded: boolean): Pulse["replicas"] {
    const report = this.#duty?.report ?? null;
    const [before, text] = [this.#reportText, JSON.stringify(report)];
    this.#reportText = text;
    return isNeeded || text !== before ? report : null;
  }

  #leave(): void {
    this.#hashes.endAll();
    const duty = this.#duty;
    if (duty === null) return;
    this.#duty = null;
    this.#cancelForsaken();
    duty.team.end();
    this.#settled = duty.settled();
    this.#closeBeside(duty.close());
  }

  #closeBeside(work: Promise<void>): void {
    const closing: Promise<void> = work
      .catch((reason: unknown) => this.#parts.onFailed(CfsError.from(reason)))
      .finally(() => this.#closing.delete(closing));
    this.#closing.add(closing);
  }

  /** A client wants a session. */
  accept(connection: Connection): void {
    this.#lobby.enter(connection);
  }

  get #knowsWhoServes(): boolean {
    const { replicas, isUp } = this.#parts;
    const { leader, self } = replicas;
    if (Front.serving(this.#tenures) !== null) return true;
    // It is about to serve.
    if (this.#tenures !== null) return false;
    return this.#isClosed || (leader === self ? this.current !== null : leader !== 0 && isUp(leader));
  }

  #admit(connection: Connection): void {
    const { replicas, addressOf, logger } = this.#parts;
    const front = Front.serving(this.#tenures);
    // The coordinator of its last roster may be gone, or be this node itself.
    if (front?.isCoordinator === false) front.sessions.setServers(this.#servers, addressOf(replicas.leader) ?? "");
    if (front !== null) return front.sessions.accept(new ConfirmedConnection(connection, this.#certaintyOf(front)));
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
  #certaintyOf(front: Pick<Front, "isCoordinator">): Certainty {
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
    this.#duty?.service?.engine.sessions.setServers(addresses, this.#parts.addressOf(this.#duty.team.coordinator) ?? "");
  }

  /** The node is about to stop. Its shards go to others with their leases, if those are quick. */
  async retire(): Promise<void> {
    const { replicas, clock, isUp } = this.#parts;
    const heirs = (): number[] => replicas.voters.filter((node) => node !== replicas.self && isUp(node));
    const hasWork = (): boolean => this.#tenures !== null && 2 * heirs().length > replicas.voters.length;
    if (!hasWork()) return;
    this.#isRetiring = true;
    this.#rest.begin();
    if (replicas.leader === replicas.self) await replicas.handOver(heirs());
    else this.#duty?.team.end();
    const leads = (): boolean => replicas.groups.some((group) => replicas.driver.status(group).role === "leader");
    const untilMs = clock.monotonicMs() + retireMs;
    while ((hasWork() || (this.#tenures === null && leads())) && clock.monotonicMs() < untilMs) await pause(clock, retireLookMs);
  }

  async close(): Promise<void> {
    const { current } = this;
    this.#isClosed = true;
    const coordinating = Promise.all([this.coordinator.close(), this.checkups.close()]);
    try {
      // A node that needs nobody else completes its work first.
      if (current !== null && this.#parts.replicas.isOnlyVoter) {
        // Before the tier: a mount repeats a read without an answer, but not one that has failed.
        await Front.serving(this.#tenures)?.closeSessions();
        await current.close();
      }
    } finally {
      this.#leave();
      this.#closeTenures();
      this.streams.close();
      await Promise.all([coordinating, this.#settled, this.#hashes.close(), ...this.#closing]);
    }
  }
}
