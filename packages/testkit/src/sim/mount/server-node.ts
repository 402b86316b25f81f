/**
 * A simulated server. Everything between its connections and its disk is what ships, joined as Node
 * joins it: replicas, epochs and the whole engine. It has no admin calls and no certificates, and
 * the simulation stands in for membership.
 *
 * Each start is a new incarnation over the same disk and store.
 */
import { ClusterTime, JournalMarks, keepMaintenance, Neighbours, NodeBook, PeerLinks, searchAddresses, Serving } from "@cfs/cluster";
import type { NodeCard, NodeService, Served } from "@cfs/cluster";
import { CfsError, formatAddress, Periodic, smallBudget, SteadyClock, stretchOf } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { BlockService, OwnDrives, Tickets } from "@cfs/drives";
import { openEngine, OperationFigures, Rebuilder, Replicas, segmentWorkOf } from "@cfs/engine";
import type { OpenEngine } from "@cfs/engine/testing";
import type { EngineParts, Holders, NodeEngine, Shards } from "@cfs/engine";
import { rulesVersionMax } from "@cfs/namespace";
import type { Entry, Outcome } from "@cfs/namespace";
import { crc32c, packSegmentSync, surveyChunksSync } from "@cfs/native";
import { decodeEntries, FileGroupLog, outcomesOf } from "@cfs/replication";
import type { NamespaceMachine } from "@cfs/replication";
import { addressOf as parseAddress } from "@cfs/rpc";
import type { Address, Connection } from "@cfs/rpc";
import { Sharing } from "@cfs/session/server";
import { NativePacker } from "@cfs/storage";
import type { Io } from "@cfs/storage";

import { drawBacklogBytes } from "../backlog-size.ts";
import { SimClock } from "../engine/sim-clock.ts";
import { SimDisk } from "../engine/sim-disk.ts";
import { SimProcess } from "../engine/sim-process.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import { DriveBays } from "./drive-bays.ts";
import type { MountPlan } from "./mount-plan.ts";
import type { MountRules } from "./mount-rules.ts";
import type { SimWires } from "./sim-connection.ts";
import { endlessDriveBytes, openSimDrive, withMoreDrives } from "./sim-drive.ts";
import type { SimDrive } from "./sim-drive.ts";
import { SimStore } from "./sim-store.ts";

export const clusterId: string = "c0".repeat(16);
const caches = { inodes: 50, dirents: 100, regions: 50, segments: 10, xattrs: 10, others: 100 };
const membershipMs = 2_000;
/** The shortest one of SWIM. */
const suspicionMs = 1_800;
const callTimeoutUs = 3e6;

export interface ServerNodeParts {
  readonly sim: Simulation;
  readonly wires: SimWires;
  readonly random: SimRandom;
  readonly plan: MountPlan;
  readonly rules: MountRules;
  /** All servers, by number from 1. */
  readonly servers: readonly ServerNode[];
  /** A replica has applied a committed entry. `place` is the same on all replicas. */
  readonly onApplied?: (shard: number, entry: Entry, outcome: Outcome, place: string) => void;
  /** The node is about to serve these shards. */
  readonly observe: (shards: Shards, sharing: Sharing) => void;
  /** Starts the S3 tier of an engine. Default: there is none. */
  readonly openTier?: (engine: OpenEngine, parts: EngineParts, process: SimProcess) => { start(): Promise<void>; close(): Promise<void> };
  /** Stands between each incarnation and its disk, as encryption does. */
  readonly filterIo?: (io: Io, driveId: string) => Io;
  readonly logger: (who: number) => Logger;
}

export interface SimService extends Served {
  readonly engine: OpenEngine;
  /** Null unless the node coordinates. */
  readonly book: NodeBook | null;
}

type NodeParts = Omit<EngineParts, "shards" | "downMs">;

const addressOf = (node: number): string => `server:${node}`;

export class ServerNode {
  readonly process: SimProcess;
  readonly disk: SimDisk;
  /** With any drive in them, only those take fragments. */
  readonly bays: DriveBays;
  /** As `--seed`, from its next start on. */
  seeds: readonly string[] = [];
  serving: Serving<SimService> | null = null;
  replicas: Replicas | null = null;
  neighbours: Neighbours | null = null;
  time: ClusterTime | null = null;
  /** What its drive reports, unless the plan gives it a size. */
  freeBytes: number = endlessDriveBytes;
  /** It takes so much longer to serve under each roster. */
  openDelayUs = 0;
  onFailedStart: (reason: unknown) => void = (reason) => this.#parts.sim.fail(reason);
  /** It runs, and cannot go on. */
  onFailed: (reason: CfsError) => void = (reason) => this.#parts.sim.fail(reason.cause ?? reason);
  #own: OwnDrives | null = null;
  #links: PeerLinks | null = null;
  #rebuilder: Rebuilder | null = null;
  readonly #parts: ServerNodeParts;
  readonly store: SimStore;
  #card: NodeCard;
  readonly #planted = new WeakSet<object>();
  readonly #entries = new WeakMap<NodeBook, Promise<unknown>>();

  constructor(parts: ServerNodeParts, number: number) {
    const { sim, random } = parts;
    const { rackCount, driveCount = 1 } = parts.plan;
    const id = String(number).padStart(32, "0");
    const driveIds = Array.from({ length: driveCount }, (_, at) => String(at).padStart(4, "0") + id.slice(4));
    this.#parts = parts;
    this.#card = { id, address: addressOf(number), labels: rackCount === undefined ? [] : [`rack=${number % rackCount}`], driveIds };
    this.process = new SimProcess(number, sim.queue, random.fork("pauses"));
    this.disk = new SimDisk({ queue: sim.queue, random: random.fork("disk") }, { poolBytes: 48 << 20 });
    this.bays = new DriveBays(this.disk, number);
    this.store = new SimStore(random.fork("store"));
  }

  /** Null while it does not serve. */
  get service(): SimService | null {
    return this.serving?.current ?? null;
  }

  /** What its fragments take of the drive, with the record of the term. */
  get fragmentBytes(): number {
    return this.disk.usedBytesIn("/drive/segments") - (this.#own?.containers.get(this.#card.id)?.unusedBytes ?? 0);
  }

  get address(): string {
    return this.#card.address;
  }

  /** Only the streams of Raft miss a server that has moved. The others go by its number. */
  move(network: number): void {
    this.#card = { ...this.#card, address: `network${network}:${this.process.id}` };
  }

  start(): void {
    if (this.bays.list.length > 0) this.#card = { ...this.#card, driveIds: this.bays.list.map(({ driveId }) => driveId) };
    this.process.start();
    this.#awaitDisk();
  }

  crash(kind: "kill" | "power"): void {
    this.process.crash();
    this.serving = null;
    this.#rebuilder = null;
    this.#parts.wires.died(this.process);
    this.store.crash();
    if (kind === "power") this.disk.losePower();
  }

  /** What the process before began is over first, as when a kernel ends a process. */
  #awaitDisk(): void {
    this.process.after(5_000, () => {
      if (!this.disk.isIdle) return this.#awaitDisk();
      this.#boot().catch((reason: unknown) => this.onFailedStart(reason));
    });
  }

  async #boot(): Promise<void> {
    const { sim, plan, rules, wires } = this.#parts;
    const { process } = this;
    const { id, address } = this.#card;
    const [self, random, logger] = [process.id, this.#parts.random.fork(`life ${process.life}`), this.#parts.logger(process.id)];
    const machineClock = new SimClock(process, sim.queue);
    const time = (this.time = new ClusterTime(machineClock, logger));
    const clock = new SteadyClock(time, { isPatient: true });
    wires.clocks.set(self, clock);
    const diskIo = this.disk.mount(process);
    const io = this.#parts.filterIo?.(diskIo, id) ?? diskIo;
    const first = await openSimDrive(io, id, plan.driveBytes, () => this.freeBytes);
    const { drives, measure } = await this.#dataDrives(io, first);
    const fileBytes = plan.logFileBytes;
    const sizes = { fileBytes, chunkBytes: plan.logChunkBytes ?? 64 << 10, cacheBytes: 1 << 20, reclaimBytes: 4 * fileBytes };
    const copies = { drives: plan.isLogMirrored === true ? drives : first.drives, clusterId, nodeId: id };
    const groupLog = await FileGroupLog.open(
      { io, crc32c, clock, random, logger },
      { ...copies, ...sizes, backlogBytesMax: drawBacklogBytes(this.#parts.random) },
    );
    const log = { log: groupLog, fileBytes, figures: new OperationFigures() };
    const transport = { connect: (to: Address) => wires.connect(process, this.#numberAt(formatAddress(to)), "Raft") };
    const store = this.store.open(process);
    time.open(store);
    const onFailed = (reason: CfsError): void => this.onFailed(reason);
    const marks = await JournalMarks.open({ log: groupLog, store, clock, random: random.fork("marks"), logger, onFailed }, { nodeId: id });
    const links = new PeerLinks({ transport, pool: { release: () => undefined }, marks, clock, logger }, () => ({
      clusterId,
      number: self,
      address,
      rulesVersion: rulesVersionMax,
    }));
    const own = await OwnDrives.open({ io, log, drives, measure, clock, logger }, clusterId, (_drive, reason) => sim.fail(reason));
    if (this.bays.list.length > 0) this.bays.countNothingAhead(own);
    const driving = {
      schedule: (run: () => void) => process.after(0, run),
      makeRaft: rules.makeRaft,
      ...(rules.driver === null ? {} : { rules: rules.driver }),
    };
    const onMachine = (group: number, machine: NamespaceMachine): void => this.#watch(machine, group - 1);
    const replicas = await Replicas.open(
      { log: groupLog, kv: store, clock: machineClock, patience: clock.patience, random, logger, peers: links, onMachine, ...driving },
      { self, shardCount: plan.placement.shardCount, caches: { ...caches, runsMax: plan.runsMax }, compactBytes: plan.compactBytes },
      onFailed,
    );
    if (rules.doubt !== undefined) await rules.doubt(replicas, groupLog.copiesAtStart, marks);
    [this.replicas, this.#own] = [replicas, own];
    const parts: NodeParts = {
      budget: smallBudget,
      ...{ io, log, replicas, drives, own, clock, random, logger },
      stampRandom: plan.hasStamps === true ? random.fork("stamps") : null,
      packer: new NativePacker(
        io.pool,
        clusterId,
        async (...what) => packSegmentSync(...what),
        async (...what) => surveyChunksSync(...what),
      ),
      directReads: { tickets: new Tickets({ clock, secret: () => null }), addressOf },
      connectDrives: (node, signal) => this.#connectDrives(node, signal),
      rebuildAt: (node, request) => this.#call(node, (other) => other.#rebuilder?.rebuild(request)),
    };
    this.#rebuilder = new Rebuilder({
      ...parts,
      clusterId,
      self,
      sumAt: (node, request) => this.#call(node, (other) => other.#rebuilder?.sum(request)),
    });
    this.#listen(parts, own, links, await this.#takePart(parts, links, time));
  }

  #listen(parts: NodeParts, own: OwnDrives, links: PeerLinks, serving: Serving<SimService>): void {
    const { io, clock, logger } = parts;
    this.#findOthers(parts, links);
    const blocks = new BlockService({
      containers: own.containers,
      inbox: own.inbox,
      tickets: new Tickets({ clock, secret: () => null }),
      pool: io.pool,
      logger,
    });
    const services = { Session: serving, Raft: links, Drives: own, Shards: serving.streams, Blocks: blocks, Relay: null };
    this.#parts.wires.listen(this.process, (connection, service) => services[service]?.accept(connection));
  }

  async #connectDrives(node: number, signal: AbortSignal): Promise<Connection> {
    this.serving?.checkups.mustNotBeExcluded(node);
    return this.#parts.wires.connect(this.process, node, "Drives", signal);
  }

  #dataDrives(io: Io, first: SimDrive): SimDrive | Promise<SimDrive> {
    const more = this.#card.driveIds.slice(1);
    return this.bays.list.length > 0 ? this.bays.open(io) : more.length === 0 ? first : withMoreDrives(io, first, more);
  }

  #findOthers(parts: NodeParts, links: PeerLinks): void {
    this.#links = links;
    if (this.seeds.length === 0) return;
    const { servers } = this.#parts;
    const listAt: Parameters<typeof searchAddresses>[0]["listAt"] = (address) =>
      this.#call(this.#numberAt(address), async (other) => ({
        nodes: servers.map((one) => ({ number: one.process.id, nodeId: one.#card.id, role: "ROLE_VOTES" as const, isSelf: one === other })),
        heardAddresses: servers.map(({ process }) => other.#links?.heardAt(process.id) ?? ""),
      }));
    searchAddresses({ ...parts, links, security: () => null, listAt }, this.seeds.map(parseAddress));
  }

  /** 0 if no server is there. */
  #numberAt(address: string): number {
    return this.#parts.servers.findIndex((one) => one.address === address) + 1;
  }

  #watch(machine: NamespaceMachine, shard: number): void {
    this.#parts.rules.machine(machine);
    // These copies run all commands. So equal copies show that a replay gives what leaders send.
    if (this.process.id === 3 && shard % 2 === 1) machine.users.add(this);
    const { onApplied } = this.#parts;
    if (onApplied === undefined) return;
    const apply = machine.apply.bind(machine);
    machine.apply = (commands, index) => {
      const outcomes = apply(commands, index);
      const each = outcomes.flatMap(outcomesOf);
      commands
        .flatMap((one) => decodeEntries(one.command).map((entry, at) => ({ entry, place: `${shard} ${one.index} ${at}` })))
        .forEach(({ entry, place }, at) => {
          const outcome = each[at] as Outcome;
          if (entry.command.type !== "group") return onApplied(shard, entry, outcome, place);
          for (const [rank, errno] of (outcome.errnos ?? []).entries())
            onApplied(shard, { ...entry, ...entry.command.members[rank] }, { errno }, `${place} ${rank}`);
        });
      return outcomes;
    };
  }

  async #takePart(parts: NodeParts, links: PeerLinks, time: ClusterTime): Promise<Serving<SimService>> {
    const { sim, plan, wires } = this.#parts;
    const neighbours = new Neighbours({
      ...parts,
      links,
      card: () => this.#card,
      enter: () => this.#enter(),
      openMembers: async (_seeds, onMember) => this.#members(parts, onMember),
      onDown: (node) => serving.nodeDown(node),
      onAddresses: (addresses) => serving.setServers(addresses),
    });
    this.neighbours = neighbours;
    this.#parts.rules.neighbours?.(neighbours);
    const downMs = (node: number): number => neighbours.downMs(node);
    const serving: Serving<SimService> = new Serving({
      ...parts,
      clusterId,
      time,
      addressOf: (node) => (node === 0 ? null : addressOf(node)),
      downMs,
      isScattered: plan.placement.isScattered,
      onRoster: (roster) => parts.own.containers.fences.follow(roster),
      isUp: (node) => neighbours.isUp(node),
      failed: () => neighbours.failed,
      isReachable: (node) => neighbours.isReachable(node),
      onExcluded: (node, why) => neighbours.note(node, "checkup", why === null),
      drivesProgress: () => parts.own.containers.progress,
      connect: (node, signal) => wires.connect(this.process, node, "Shards", signal),
      rulesVersionOf: (node) => links.rulesVersionOf(node),
      mayHoldUpgrade: () => false,
      open: (shards) => this.#open({ ...parts, shards, downMs }),
      onFailed: (reason) => sim.fail(reason.cause ?? reason),
    });
    if (parts.replicas.isOnlyVoter) await serving.begin();
    this.serving = serving;
    neighbours.start();
    serving.start();
    return serving;
  }

  async #open(parts: EngineParts): Promise<NodeService<SimService>> {
    const { rules, plan } = this.#parts;
    const sharing = new Sharing();
    rules.sharing(sharing);
    // The files of a run are tiny, and are never left alone for long.
    const defragmenter = plan.defragments ? { quietMs: 0, stretchBytesMin: 1, changesMin: 1 } : undefined;
    const times = { nodeGraceMs: plan.graceMs, sessionKeepMs: plan.sessionKeepMs };
    const engine = await openEngine({ ...parts, sharing }, { clusterId, rootUid: 0, rootGid: 0, ...times, defragmenter });
    const tier = this.#parts.openTier?.(engine, parts, this.process);
    return {
      engine,
      serve: async (shards, holders) => {
        const pinned = await this.#serve(engine, shards, holders);
        await tier?.start();
        const book = shards.team.isCoordinator ? new NodeBook(shards.first) : null;
        const maintenance = book && keepMaintenance({ ...parts, book });
        return { engine: pinned, book, isBusy: false, close: async () => maintenance?.close() };
      },
      close: async () => {
        await tier?.close();
        await engine.close();
      },
    };
  }

  async #serve(engine: NodeEngine, shards: Shards, holders: Holders): Promise<OpenEngine> {
    const { rules, plan, observe } = this.#parts;
    const { sharing } = engine;
    for (const shard of [...shards.list, ...shards.tenures.list.map((tenure) => tenure.shard)]) {
      if (!this.#planted.has(shard)) rules.shard(shard);
      this.#planted.add(shard);
    }
    if (plan.snapshots !== undefined) this.#delayCuts(shards, plan.snapshots.stepMeanUs);
    rules.shards(shards, sharing);
    observe(shards, sharing);
    if (this.openDelayUs > 0) await new Promise<void>((resolve) => this.process.after(this.openDelayUs, resolve));
    const pinned = await engine.serve(shards, rules.holders(holders, shards));
    rules.engine(pinned, segmentWorkOf(engine));
    return pinned;
  }

  /** A cut takes a few round trips. With slow nodes, work and faults get in between its steps. */
  #delayCuts({ team }: Shards, meanUs: number): void {
    const random = this.#parts.random.fork(`cuts of epoch ${team.epoch}`);
    const answer = team.answer.bind(team);
    team.answer = async (name, args) => {
      if (name === "holdProposals" || name === "keepCut")
        await new Promise<void>((resolve) => this.process.after(random.exponential(meanUs), resolve));
      return answer(name, args);
    };
  }

  /** Nodes join in the order of their numbers. */
  async #enter(): Promise<void> {
    const { servers } = this.#parts;
    const coordinator = servers.find(({ service }) => service?.book);
    await this.#call(coordinator?.process.id ?? 1, ({ service }) =>
      Promise.all(servers.slice(0, this.process.id).map((one) => one.#enterIn(service?.book ?? null))),
    );
  }

  /** All later nodes ask for this too. */
  async #enterIn(book: NodeBook | null): Promise<void> {
    if (book === null) return;
    const entering = this.#entries.get(book) ?? book.enter(this.#card).finally(() => this.#entries.delete(book));
    this.#entries.set(book, entering);
    await entering;
  }

  /** Stands for a unary call. */
  #call<Result>(node: number, work: (other: ServerNode) => Promise<Result> | undefined): Promise<Result> {
    const { wires, servers } = this.#parts;
    const { process } = this;
    const { life } = process;
    const other = servers[node - 1] as ServerNode;
    return new Promise((resolve, reject) => {
      process.after(callTimeoutUs, () => reject(new CfsError("UNREACHABLE", `server ${node} does not answer`)));
      if (wires.areApart(process.id, node)) return;
      other.process.after(wires.delayUs(), () => {
        work(other)?.then(
          (result) => process.arriveIn(life, () => resolve(result)),
          (reason: unknown) => process.arriveIn(life, () => reject(reason)),
        );
      });
    });
  }

  #members(parts: NodeParts, onMember: (nodeId: string, isAlive: boolean) => void): Periodic {
    const { servers, wires } = this.#parts;
    const known = new Map<ServerNode, boolean>();
    const looks = new Periodic(parts, { intervalMs: membershipMs, failure: "membership failed" }, () => {
      for (const other of servers.slice(0, parts.replicas.map?.nodes.length)) {
        const isHeard = other.process.state !== "down" && other.process.pausedMs < suspicionMs * stretchOf(parts.clock);
        const isAlive = isHeard && !wires.areApart(this.process.id, other.process.id);
        if (known.get(other) !== isAlive) onMember(other.#card.id, isAlive);
        known.set(other, isAlive);
      }
    });
    looks.start();
    return looks;
  }
}
