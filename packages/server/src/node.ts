/**
 * What every node runs, whether it serves or not: the log and the replicas over it, streams to the
 * other nodes, and the service that comes and goes with the leadership.
 */
import { adminService, maintenanceService } from "@cfs/api";
import type { AdminService, Client, Reason } from "@cfs/api";
import { withCheckedCallers } from "@cfs/catalog";
import { callsOfNode, directProbe, enterBy, lostMajority, Members, Neighbours, Serving } from "@cfs/cluster";
import type { MembersParts, NodeCard, NodeService, PeerLinks, Seeds, ServingCallsParts } from "@cfs/cluster";
import { CfsError, stopStep } from "@cfs/core";
import type { WaitingWork } from "@cfs/core";
import type { DrivePresence, OwnDrives } from "@cfs/drives";
import { BlockService, payloadPool } from "@cfs/drives";
import { firstGroup } from "@cfs/engine";
import type { NodeLog, Replicas, Shards } from "@cfs/engine";
import { rulesVersionMin } from "@cfs/namespace";
import { addressOf, limits, Relay, serveUnary } from "@cfs/rpc";
import type { Address, Connection, Handlers, Route, StreamService, Transport } from "@cfs/rpc";
import { decodeSettings } from "@cfs/tier";
import type { StartTier } from "@cfs/tier";
import type { Health } from "./admin/health.ts";
import { firstShardObstacle } from "./admin/obstacle-health.ts";
import { nodesOf, ownCalls } from "./admin/own-calls.ts";
import { ownHealth, withOwnVerdict } from "./admin/own-health.ts";
import type { OwnFacts } from "./admin/own-health.ts";
import { ScrubRuns } from "./admin/scrub-runs.ts";
import { withVisibleWaits } from "./admin/waits.ts";
import { RestoreHost } from "./files/restore-host.ts";
import { NodeMetrics } from "./http/node-metrics.ts";
import { NodeInsight } from "./insight/node-insight.ts";
import { reportRisks } from "./insight/risk-events.ts";
import type { MemberView } from "./member-check.ts";
import { openNodeBase } from "./node-base.ts";
import type { NodeBase, NodeHooks } from "./node-base.ts";
import type { NodeOptions, NodeParts } from "./node-parts.ts";
import { nodeQueues } from "./node-queues.ts";
import { openNodeService } from "./node-service.ts";
import type { NodeNotices } from "./notices/node-notices.ts";
import { openNotices } from "./notices/open-notices.ts";
import type { Service, ServiceParts } from "./service.ts";
import { SiteHost } from "./sites/site-host.ts";
import type { SiteHostParts } from "./sites/site-host.ts";
import { auditedCalls } from "./trust/audited-calls.ts";
import { withPagedReplies } from "./lists/paged-replies.ts";
import { Changers } from "./stores/changers.ts";
import { managedCalls } from "./trust/managed-calls.ts";
import type { TrustLog } from "./trust/cluster-trust.ts";
import { gossipSecrets } from "./trust/gossip-secrets.ts";
import { trustLogOf } from "./trust/trust-log.ts";
import type { Upkeep } from "./upkeep.ts";

/** A node that hangs must not hold up a fail-over. */
const connectTimeoutMs = 1_000;

export class Node {
  readonly #parts: NodeParts;
  readonly #options: NodeOptions;
  readonly #log: NodeLog;
  readonly #own: OwnDrives;
  readonly #blocks: BlockService;
  readonly #relay: Relay;
  readonly #transport: Transport;
  readonly #links: PeerLinks;
  readonly #replicas: Replicas;
  readonly #serving: Serving<Service>;
  readonly #neighbours: Neighbours;
  readonly #upkeep: Upkeep;
  readonly #insight: NodeInsight;
  readonly #sites: SiteHost;
  readonly #restores: RestoreHost;
  readonly #changers: Changers;
  readonly #scrubs: ScrubRuns;
  readonly metrics: NodeMetrics;
  readonly notices: NodeNotices;
  /** HOST:PORT, where others reach this node; empty before it listens. */
  #address = "";
  /** Admin calls that this node works on. */
  #callCount = 0;
  #listen: Address = { host: "", port: 0 };
  /** Why the node cannot go on; null while it can. */
  fatal: string | null = null;

  private constructor(
    parts: NodeParts,
    options: NodeOptions,
    { log, own, upkeep, transport, links, replicas }: NodeBase,
    onFailed: (reason: CfsError) => void,
  ) {
    const { clock, logger } = parts;
    this.#parts = parts;
    this.#options = options;
    this.#log = log;
    this.#own = own;
    this.#upkeep = upkeep;
    // The socket of a tunnel takes a descriptor from those that are kept for local connections.
    const tunnelsMax = Math.min(limits.tunnelsMax, (options.connectionsMax ?? limits.connectionsMax) / 2);
    this.#relay = new Relay({ clock, pool: payloadPool(parts.io.pool), nodeAt: (address) => this.#nodeAt(address) }, { tunnelsMax });
    this.metrics = this.#openMetrics(parts, upkeep);
    this.#transport = transport;
    this.#links = links;
    this.#replicas = replicas;
    this.#insight = this.#openInsight();
    reportRisks(replicas, parts, (event) => this.#insight.chronicle.record(event));
    this.notices = this.#openNotices();
    this.#sites = new SiteHost(this.#hostParts);
    this.#restores = new RestoreHost(this.#hostParts, () => this.#listen);
    this.#scrubs = new ScrubRuns(clock);
    this.#changers = this.#openChangers();
    own.containers.classOf = (driveId) => replicas.map?.drives.find(({ id }) => id === driveId)?.driveClass;
    const blockParts = { containers: own.containers, inbox: own.inbox, tickets: parts.tickets, meter: this.#insight.blockMeter };
    this.#blocks = new BlockService({ ...blockParts, threads: parts.blockThreads, pool: parts.io.pool, logger });
    this.#serving = new Serving({
      ...this.#view,
      replicas,
      clock,
      logger,
      onFailed,
      onRoster: (roster) => own.containers.fences.follow(roster),
      onEpoch: (change) => this.#insight.onEpoch(change),
      drivesProgress: () => own.containers.progress ?? (upkeep.driveSet.silentMs === null ? null : 0),
      isReachable: (node) => this.#neighbours.isReachable(node),
      onExcluded: (node, why) => this.#neighbours.note(node, "checkup", why === null),
      failed: () => this.#neighbours.failed,
      hasFailed: () => this.fatal !== null,
      random: parts.random,
      time: parts.time,
      clusterId: parts.drives.clusterId,
      isScattered: options.isScattered ?? false,
      connect: (node, signal) => this.#connect(node, signal, "Shards"),
      rulesVersionOf: (node) => links.rulesVersionOf(node),
      mayHoldUpgrade: (nodes) => links.mayHoldUpgrade(nodes),
      open: (shards) => this.#openService(shards),
    });
    links.onOutdated = (refusal) => {
      // Until the rules have risen, this node is the one that can go back.
      if ((replicas.map?.rulesVersion ?? 0) < rulesVersionMin) onFailed(refusal);
      else logger.warn("ignoring a server until it is upgraded", { reason: refusal.text });
    };
    this.#neighbours = new Neighbours({
      replicas,
      links,
      clock,
      logger,
      card: () => this.#card,
      enter: (card) => enterBy(this.#callsParts, card, links),
      openMembers: (seeds, onMember) => this.#openMembers(seeds, onMember),
      onDown: (node, why) => this.#serving.nodeDown(node, why),
      onAddresses: (addresses) => this.#serving.setServers(addresses),
    });
  }

  #openMetrics(parts: NodeParts, upkeep: Upkeep): NodeMetrics {
    return new NodeMetrics({
      ...parts,
      identity: parts.drives,
      isAvailable: () => this.health.fatal === null,
      isCoordinating: () => (this.#serving.current?.admin ?? null) !== null,
      secrets: () => parts.trust()?.cluster.secrets ?? null,
      isServing: () => this.isServing,
      kerberosRefusals: () => parts.trust()?.tickets.refusals ?? {},
      logins: () => parts.trust()?.logins.results ?? {},
      rejections: () => parts.trust()?.check.rejections ?? {},
      relay: this.#relay,
      upkeep,
      catchUp: () => ({ ...this.#replicas.driver.sent, keptBytes: this.#log.log.backlogs.files.sizeBytes }),
      notifier: () => this.notices.notifier,
      index: () => parts.catalog.state,
      clusterText: async () => this.#serving.current?.metrics.text() ?? "",
    });
  }

  /** `onFailed`: the node cannot go on. */
  static async open(parts: NodeParts, options: NodeOptions, onFailed: (reason: CfsError) => void): Promise<Node> {
    await using stack = new AsyncDisposableStack();
    let isBuilt = false;
    const hooks: NodeHooks = {
      ownAddress: () => (isBuilt ? node.#address : ""),
      relayed: () => (isBuilt ? node.#relay.reports : []),
      addressOf: (other) => node.#addressOf(other),
      connectDrives: (other, signal) => node.#connect(other, signal, "Drives"),
      onFailed,
    };
    const base = await openNodeBase(parts, options, hooks, stack);
    const node: Node = new Node(parts, options, base, onFailed);
    isBuilt = true;
    base.reportFailures();
    stack.defer(() => node.#insight.close());
    // Who needs nobody else serves before anybody can ask.
    if (base.replicas.isOnlyVoter) await node.#serving.begin();
    stack.move();
    return node;
  }

  /** The other nodes as this one sees them. */
  get #view(): Pick<ServiceParts, "addressOf" | "isUp" | "downMs" | "shares" | "releaseOf"> {
    return {
      addressOf: (node) => this.#addressOf(node),
      isUp: (node) => this.#neighbours.isUp(node),
      downMs: (node) => this.#neighbours.downMs(node),
      shares: () => this.#serving.shares,
      releaseOf: (node) => this.#links.releaseOf(node),
    };
  }

  get #hostParts(): SiteHostParts {
    return { ...this.#parts, replicas: this.#replicas, record: (event) => this.#insight.chronicle.record(event) };
  }

  #openInsight(): NodeInsight {
    return new NodeInsight({
      ...this.#parts,
      ...this.#callsParts,
      replicas: this.#replicas,
      figures: this.#log.figures,
      drives: () => this.#parts.drives.list,
      lostMajority: () => this.#lostMajority,
      coordinator: () => this.#serving.current?.admin?.status ?? null,
      sessions: () => this.#serving.current?.engine.sessions ?? null,
    });
  }

  #openChangers(): Changers {
    return new Changers({
      clock: this.#parts.clock,
      random: this.#parts.random,
      entrance: () => this.#restores.entrance,
      endSession: async (session) => this.#serving.current?.engine.sessions.evict(session, "its process has ended", { isNews: false }),
    });
  }

  #openNotices(): NodeNotices {
    const parts = { ...this.#parts, ...this.#callsParts, replicas: this.#replicas, disks: () => this.#upkeep.disks.registry };
    return openNotices(
      { ...parts, facts: () => this.#ownFacts, coordinator: () => this.#serving.current?.admin?.status ?? null },
      this.#options,
    );
  }

  #openService(shards: Shards): Promise<NodeService<Service>> {
    const connectDrives = (node: number, signal: AbortSignal): Promise<Connection> => this.#connect(node, signal, "Drives");
    const parts = {
      ...this.#parts,
      log: this.#log,
      own: this.#own,
      upkeep: this.#upkeep,
      insight: this.#insight,
      notices: this.notices,
      sites: this.#sites,
      restores: this.#restores,
      changers: this.#changers,
      scrubs: this.#scrubs,
      ...this.#view,
      shards,
      directReads: { tickets: this.#parts.tickets, addressOf: (node: number) => this.#addressOf(node) },
      replicas: this.#replicas,
      connectDrives,
      links: this.#links,
      findings: () => this.#serving.checkups.findings,
      hasCalls: () => this.#callCount > 0,
      fatal: () => this.fatal,
    };
    return openNodeService(parts, this.#options);
  }

  async #connect(node: number, signal: AbortSignal, service: StreamService): Promise<Connection> {
    if (service === "Drives") this.#serving.checkups.mustNotBeExcluded(node);
    const address = this.#addressOf(node);
    if (address === null) return Promise.reject(new CfsError("UNREACHABLE", `the address of node ${node} is not known`));
    if (this.#links.isDisplaced(node)) return Promise.reject(new CfsError("UNREACHABLE", `another node has the address of node ${node}`));
    return this.#transport.connect(addressOf(address), { timeoutMs: connectTimeoutMs, signal, service });
  }

  /** A copy of the state could not go on. */
  stateFailed(directory: string): void {
    this.#upkeep.driveSet.stateFailed(directory);
  }

  get #card(): NodeCard {
    const { nodeId: id, list } = this.#parts.drives;
    return { id, address: this.#address, labels: this.#options.labels, driveIds: list.map(({ driveId }) => driveId) };
  }

  /** HOST:PORT at which others reach it. */
  get address(): string {
    return this.#address;
  }

  #addressOf(node: number): string | null {
    return this.#links.addressOf(node) ?? this.#replicas.map?.nodes.find(({ number }) => number === node)?.address ?? null;
  }

  /** The other node that has this address in the table of nodes. */
  #nodeAt(address: string): number | null {
    const { map, self } = this.#replicas;
    const isThere = (node: number): boolean => node !== self && this.#addressOf(node) === address && !this.#links.isDisplaced(node);
    return map?.nodes.find(({ number, state }) => state !== "removed" && isThere(number))?.number ?? null;
  }

  get #callsParts(): ServingCallsParts {
    return {
      replicas: this.#replicas,
      clock: this.#parts.clock,
      security: () => this.#parts.trust()?.security ?? null,
      addressOf: (node) => this.#addressOf(node),
      isUp: (node) => this.#neighbours.isUp(node),
      problem: () => this.#serving.coordinator.problem,
      obstacle: () => this.#obstacle,
      onBusy: (change) => void (this.#callCount += change),
      serving: () => this.#serving.current?.admin?.calls ?? null,
    };
  }

  #calls(onShutdown: () => void): Handlers<AdminService> {
    const { clock, logger } = this.#parts;
    const own = ownCalls({
      ...this.#view,
      replicas: this.#replicas,
      clock,
      logger,
      onShutdown,
      failed: this.#neighbours.failed,
      heardAt: (node) => this.#links.heardAt(node),
    });
    return withOwnVerdict(callsOfNode(this.#callsParts, { ...own, ...this.#insight.ownCalls }), () => this.#ownFacts);
  }

  /**
   * The service Admin, for callers whose access is checked. `onShutdown`: one asks the node to
   * stop.
   */
  adminCalls(onShutdown: () => void): Handlers<AdminService> {
    const [calls, trust] = [withCheckedCallers(withVisibleWaits(this.#calls(onShutdown))), this.#parts.trust()];
    return auditedCalls(withPagedReplies(managedCalls(calls, trust?.check)), {
      audit: trust?.audit ?? null,
      onAction: (action) => this.#insight.onAction(action),
    });
  }

  /** The services Admin and Maintenance. */
  routes(admin: Handlers<AdminService>): readonly Route[] {
    return [
      ...serveUnary(this.#parts, adminService, admin),
      ...serveUnary(this.#parts, maintenanceService, {
        ...this.#upkeep.handlers,
        ...this.#insight.maintenance,
        notices: (book) => this.notices.exchange(book),
      }),
    ];
  }

  /** Who belongs to the cluster, as this node knows it; changes go to the coordinator. */
  get trustLog(): TrustLog {
    const calls = this.#calls(() => undefined);
    return trustLogOf(this.#replicas, calls);
  }

  /** Gives the file system this tier, unless it has it already. Returns whether it is new. */
  async startTier({ key, ...wish }: StartTier): Promise<boolean> {
    const known = decodeSettings(this.#replicas.machine(firstGroup).state.tierSettings());
    const calls = this.#serving.current?.admin?.calls;
    if (known?.url === wish.url) return false;
    if (calls === undefined) {
      this.#parts.logger.warn("--s3 has no effect on a cluster of several servers; use: cfs admin tier set");
      return false;
    }
    const context = { signal: new AbortController().signal, peer: "this node", isForwarded: false, identity: null };
    await calls.tierSet({ ...wish, key: known === null ? await key() : undefined }, context);
    return true;
  }

  /** The mounts that have a session with this node. */
  get clients(): readonly Client[] {
    return this.#serving.current?.admin?.status.clients ?? [];
  }

  /** A connection was opened to this node. */
  accept(connection: Connection, service: StreamService): void {
    if (service === "Session") return this.#serving.accept(connection);
    if (service === "Blocks") return this.#blocks.accept(connection);
    if (service === "Relay") return this.#relay.accept(connection);
    // A node that is alone has nobody who could come.
    const hasOthers = this.#replicas.self !== 1 || (this.#replicas.map?.nodes.length ?? 0) > 1;
    if (hasOthers && service === "Shards") return this.#serving.streams.accept(connection);
    if (hasOthers) return service === "Raft" ? this.#links.accept(connection) : this.#own.accept(connection);
    connection.close().catch((reason: unknown) => {
      this.#parts.logger.warn("closing a connection failed", { peer: connection.peer, reason: CfsError.from(reason).message });
    });
  }

  #openMembers(seeds: Seeds, onMember: MembersParts["onMember"]): Promise<Members> {
    const { clusterId, nodeId } = this.#parts.drives;
    return Members.open(
      { ...this.#parts, onMember, probe: directProbe({ ...this.#callsParts, replicas: this.#replicas, links: this.#links }) },
      { clusterId, nodeId, listen: this.#listen, address: this.#address, seeds, keys: gossipSecrets(this.#parts, this.trustLog) },
    );
  }

  get memberView(): MemberView {
    return {
      ...this.#callsParts,
      replicas: this.#replicas,
      logger: this.#parts.logger,
      links: this.#links,
    };
  }

  /** Others reach the node now: it takes part, and serves whenever it leads. */
  start(listen: Address, address: string): void {
    this.#listen = listen;
    this.#address = address;
    this.#neighbours.start();
    this.#serving.start();
    this.#insight.chronicle.start();
    this.notices.start();
    this.#sites.start(listen, address);
    const shards = (): Shards | null => this.#serving.current?.engine.shards ?? null;
    const { clock, catalog } = this.#parts;
    const refusedWrites = (): WaitingWork[] => this.#serving.current?.engine.work.admission.refused ?? [];
    for (const plan of nodeQueues({ log: this.#log.log, replicas: this.#replicas, shards, refusedWrites, catalog, sites: this.#sites }))
      clock.watches?.add(plan);
  }

  get #lostMajority(): string | null {
    return lostMajority(this.#replicas.voters, (node) => this.#neighbours.isUp(node)) ?? this.#obstacle?.text ?? this.#serving.lostMajority;
  }

  get #obstacle(): Reason | null {
    return firstShardObstacle(this.#replicas, this.#neighbours);
  }

  get #ownFacts(): OwnFacts {
    const [replicas, { fatal }] = [this.#replicas, this];
    const drives = this.#upkeep.driveSet.list().map((drive) => ({ ...drive, disks: this.#upkeep.disks.registry.disksOf(drive) }));
    const own = {
      drives,
      stoppedWorkers: [...this.#parts.guard.stopped.keys()],
      waits: () => this.#parts.clock.watches?.waits ?? [],
      fatal,
    };
    const nodes: OwnFacts["nodes"] = () => nodesOf({ ...this.#view, replicas });
    return {
      ...own,
      hasCoordinator: replicas.leader !== 0,
      self: replicas.self,
      lostMajority: this.#lostMajority,
      obstacle: this.#obstacle,
      nodes,
    };
  }

  /** `fatal`: why no program can work through this node now; null while one can. */
  get health(): Health & { readonly fatal: string | null } {
    const [lost, admin] = [this.#lostMajority, this.#serving.current?.admin ?? null];
    return { ...(admin !== null && lost === null ? admin.status.health() : ownHealth(this.#ownFacts)), fatal: this.fatal ?? lost };
  }

  get isServing(): boolean {
    return this.#serving.current !== null;
  }

  /** Which drives are there. */
  get drives(): DrivePresence {
    return this.#upkeep.driveSet.presence;
  }

  /** Clients send what they have. Then another node takes over, where one can. */
  async farewell(): Promise<void> {
    await this.notices.close();
    await this.#sites.close();
    await this.#restores.close();
    await this.#changers.close();
    await this.#serving.current?.engine.sessions.farewell();
    if (this.#replicas.isOnlyVoter) return;
    await this.#serving.retire();
    await this.#serving.close();
    await this.#replicas.handOver(this.#replicas.voters.filter((node) => this.#neighbours.isUp(node)));
  }

  async close(): Promise<void> {
    const steps: readonly (readonly [what: string, step: () => Promise<void>])[] = [
      ["the notices", () => this.notices.close()],
      ["the replicator", () => this.#sites.close()],
      ["the restores", () => this.#restores.close()],
      ["changes of volumes and buckets", () => this.#changers.close()],
      ["the service", () => this.#serving.close()],
      ["the time", async () => this.#parts.time.save()],
      ["the history", () => this.#insight.close()],
      ["the table of nodes", () => this.#neighbours.close()],
      ["streams to other nodes", () => this.#links.close()],
      ["work on drives", () => this.#upkeep.close()],
      ["the drives", () => this.#own.close()],
      ["the replicas", () => this.#replicas.close()],
      ["the log", () => this.#log.log.close()],
    ];
    const failures: unknown[] = [];
    for (const [what, step] of steps) await stopStep(this.#parts, what, step()).catch((reason: unknown) => failures.push(reason));
    if (failures.length > 0) throw new AggregateError(failures, "this node did not close cleanly");
  }
}
