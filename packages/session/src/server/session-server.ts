/**
 * The sessions of all mounts with this server: their connections, and who may have a session.
 *
 * A client that lost its connection keeps its leases for the lease time. When it comes back with
 * the same id it goes on where the log has it; what it sends again is recognised by its sequence
 * number. If it stays silent, its session is suspended: others go on, and its work waits for it.
 * The coordinator admits, suspends and ends sessions for all servers.
 * Invariant: of one client, commands of one connection at a time are on their way to the log.
 */
import { CfsError, waitAtMost } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { rulesWithSharedWork } from "@cfs/namespace";
import type { Connection } from "@cfs/rpc";
import { EarlierMounts, isEarlierMount } from "../earlier/earlier-mounts.ts";
import { mustKnowVersion, sessionVersionMin } from "../format/session-format.ts";
import type { Hello } from "../format/session-format.ts";
import { impliedVersion, mustFit, mustHaveRoom } from "./active-session.ts";
import { Departures } from "./departures.ts";
import type { SessionEnds } from "./departures.ts";
import { whileFlushed } from "./flushes.ts";
import type { NamedMount } from "./flushes.ts";
import type { WatchedMount } from "./link-load.ts";
import type { Admission, Notice, Rejected, SessionLinkParts } from "./link-owner.ts";
import { RequestHandler } from "./request-handler.ts";
import type { AnswerPorts } from "./request-handler.ts";
import type { ConflictReport, Eviction, SessionInfo } from "./session-info.ts";
import { SessionLink } from "./session-link.ts";
import { SessionTable } from "./session-table.ts";
import { logAt, openSessionIn, rulesVersionOf } from "./shard-logs.ts";
import { Summons } from "./summons.ts";
import { UnlinkedFiles } from "./unlinked-files.ts";

/** Clients have this long to send what they have before the server stops. */
const farewellMs = 5_000;
/** Rejections kept for a client that does not acknowledge. */
const rejectionsMax = 4_096;
/** Reasons that the log has already. */
const reportedMax = 100;
/** After a goodbye, the coordinator has the other servers close their connections. */
const goneText = "its mount has gone";

export interface SessionServerParts extends Omit<SessionLinkParts, "handler" | "unlinked" | "earlierMounts">, AnswerPorts, SessionEnds {
  /** Puts the connection under the rate limits. */
  readonly pace?: (connection: Connection) => Connection;
  readonly onConflict?: ((report: ConflictReport) => void) | undefined;
}

export class SessionServer {
  readonly #parts: SessionServerParts;
  readonly #linkParts: SessionLinkParts;
  readonly #links: Set<SessionLink> = new Set();
  readonly #table: SessionTable;
  readonly departures: Departures;
  readonly summons: Summons;
  readonly earlierMounts: EarlierMounts;
  /** The last hello of each client. */
  readonly #admissions = new Map<string, Promise<unknown>>();
  /**
   * Why connections were closed since the last client was admitted. A mount whose place is taken
   * tries again five times a second, and the log has each reason once.
   */
  readonly #reported = new Set<string>();
  /** Of the cluster: clients find another one when this one is lost. */
  #servers: readonly string[] = [];
  #coordinator = "";
  /** The coordinator of the last map. */
  #followed: string | undefined;
  #isClosed = false;
  onEvicted: (eviction: Eviction) => void = () => undefined;

  constructor(parts: SessionServerParts) {
    this.#parts = parts;
    this.earlierMounts = new EarlierMounts(parts.others.earlierMounts, (clientId) => this.#table.get(clientId)?.link?.adapter ?? null);
    this.#linkParts = {
      ...parts,
      earlierMounts: this.earlierMounts,
      handler: new RequestHandler(parts),
      unlinked: new UnlinkedFiles(parts),
    };
    this.#table = new SessionTable(parts);
    this.departures = new Departures({ ...parts, links: this.#links, onEvicted: (eviction) => this.onEvicted(eviction) }, this.#table);
    parts.sharing.leases.nowMs = () => parts.clock.monotonicMs();
    parts.sharing.leases.knowsInodes = (clientId) => this.#table.get(clientId)?.hello.version !== sessionVersionMin;
    parts.sharing.leases.sharesWork = (clientId) =>
      this.#table.get(clientId)?.hello.sharesWork === true && rulesVersionOf(parts.shards) >= rulesWithSharedWork;
    this.summons = new Summons(parts, this.#table, this.departures);
    parts.sharing.recallBy((clientId, lease) => this.#linkFor(clientId, lease.key)?.recall({ type: "recall", lease }));
    parts.sharing.delegations.onRecall = (clientId, file) => this.#linkFor(clientId, file.ino)?.recall({ type: "recallDelegation", file });
    parts.sharing.shardCount = parts.shards.list.length;
    parts.sharing.hears = (clientId, key) => {
      const link = this.#table.get(clientId)?.link;
      return link?.isEnded === false && link.shards.claimed.has(parts.sharing.shardOf(key));
    };
  }

  /** Null if the client has to claim the shard first. The table asks it again then. */
  #linkFor(clientId: ClientId, key: number): SessionLink | null {
    if (this.#parts.sharing.hears(clientId, key)) return this.#table.get(clientId)?.link ?? null;
    this.summons.soon();
    return null;
  }

  /** A new map counts. `taken`: the sessions of each shard that is new on this node. */
  follow(taken: ReadonlyMap<number, readonly ClientId[]>): void {
    const all = taken.get(0);
    this.#parts.sharing.onStandby.clear();
    if (all !== undefined) this.#table.coordinate(all, this.#followed === undefined);
    // Each mount hears the coordinator, so others need not hurry unless they have more to say.
    const { isCoordinator, coordinator } = this.#parts.others;
    const isUrgent = isCoordinator || taken.size > 0 || coordinator !== this.#followed;
    this.#followed = coordinator;
    for (const link of this.#links) {
      if (isUrgent) link.tellRoutes();
      else link.owesRoutes = true;
      if (all === undefined) link.tellQuotas();
      else link.greetAsCoordinator();
    }
    this.summons.restart(new Set([...[...taken.values()].flat(), ...this.#table.all.map(({ clientId }) => clientId)]));
    this.departures.watch();
    if (this.#parts.others.isCoordinator) this.departures.skipSuspended();
  }

  /** The node serves these shards no more. */
  lose(shards: readonly number[]): void {
    if (shards.includes(0)) this.#table.resign();
    for (const link of this.#links) {
      if (link.isEnded) continue;
      if (shards.some((shard) => shard === 0 || link.shards.used.has(shard))) link.end();
      else link.tellRoutes();
    }
  }

  /** Any session may have been suspended or evicted without this node. */
  distrust(): void {
    for (const { clientId } of this.#table.all) this.#table.fence(clientId, true);
    for (const link of this.#links) link.end();
  }

  /** The mounts of earlier releases, which pause whenever a shard moves. */
  get adaptedMounts(): (NamedMount & { readonly isAlone: boolean })[] {
    const found = this.#table.present.filter(({ hello }) => isEarlierMount(hello));
    return found.map(({ clientId, hello: { host, mountpoint, isAlone } }) => ({ clientId, host, mountpoint, isAlone }));
  }

  /** A mount with a write-back cache has greeted this node. */
  get hasLoneMount(): boolean {
    return this.#table.hasLoneMount;
  }

  /** With those that are expected back. */
  get count(): number {
    return this.#table.size;
  }

  get sessions(): readonly SessionInfo[] {
    return this.#table.sessions;
  }

  /** The mounts that are connected. */
  get watched(): WatchedMount[] {
    return this.#table.all.flatMap(({ clientId, hello: { host, mountpoint }, link }) =>
      link === null ? [] : [{ clientId, host, mountpoint, load: link.load }],
    );
  }

  /** Only on the coordinator. Returns the mounts that may have had unsent changes at the cut. */
  whileFlushed(cut: () => Promise<void>, signal: AbortSignal): Promise<NamedMount[]> {
    const { clock, others } = this.#parts;
    return whileFlushed({ clock, signal, isSpread: others.map.others.length > 0 }, () => this.#table.flushable(), cut);
  }

  /** Clients hear from the coordinator where the servers of the cluster are now. */
  setServers(addresses: readonly string[], coordinator: string): void {
    if (coordinator === this.#coordinator && addresses.join() === this.#servers.join()) return;
    this.#coordinator = coordinator;
    this.#servers = addresses;
    if (this.#parts.others.isCoordinator) for (const { link } of this.#table.all) link?.tellServers(addresses, coordinator);
  }

  tellQuotas(): void {
    for (const link of this.#links) link.tellQuotas();
  }

  accept(connection: Connection): void {
    const link = new SessionLink(this.#linkParts, this.#parts.pace?.(connection) ?? connection, {
      admit: (hello) => this.#admitInTurn(link, hello),
      onEnded: (isGoodbye) => this.#ended(link, isGoodbye),
      onClosed: () => this.#links.delete(link),
      onRejected: (rejected) => this.#noteRejection(link, rejected),
      onDropped: (reason) => this.#reportDropped(link, reason),
      resume: (clientId) => this.departures.suspensions.resume(clientId),
      onConflict: (conflict) => this.#reportConflict(link, conflict),
      onNotice: (notice) => this.#takeNotice(link, notice),
    });
    this.#links.add(link);
    link.listen();
  }

  /**
   * The report of a death only ends the longer wait for a restart, so a wrong one breaks no lease.
   */
  #takeNotice(link: SessionLink, notice: Notice): void {
    const active = notice.type === "died" ? (this.#table.get(notice.clientId) ?? null) : this.#table.ofLink(link);
    if (active === null || active.tenantId !== link.tenantId) return;
    if (notice.type === "died") active.hasSupervisor = false;
    else if (notice.type === "stuck") this.departures.giveUp(active.clientId, "this client did not reach all servers in time");
    else active.version = notice.version;
  }

  #reportConflict(link: SessionLink, { path, result }: Pick<ConflictReport, "path" | "result">): void {
    const active = this.#table.ofLink(link);
    if (active === null) return;
    const report = { clientId: active.clientId, host: active.hello.host, certificate: link.certificate, path, result };
    this.#parts.logger.warn("a late change of a client conflicts with the work of another one", report);
    this.#parts.onConflict?.(report);
  }

  #reportDropped({ peer }: SessionLink, reason: string): void {
    if (this.#reported.has(reason) || reason.endsWith(goneText)) return;
    if (this.#reported.size >= reportedMax) this.#reported.clear();
    this.#reported.add(reason);
    this.#parts.logger.warn("closing a client connection", { peer, reason });
  }

  #noteRejection(link: SessionLink, rejected: Rejected): void {
    const active = this.#table.ofLink(link);
    if (active === null) return;
    if (active.rejections.length >= rejectionsMax) active.rejections.shift();
    active.rejections.push(rejected);
  }

  #admitInTurn(link: SessionLink, hello: Hello): Promise<Admission> {
    const key = hello.clientId;
    // It only gets the way to the coordinator. An earlier hello may wait for that one without end.
    if (hello.epoch === 0 && hello.isJoining !== true && !this.#parts.others.isCoordinator) return this.#admit(link, hello);
    const admission = Promise.resolve(this.#admissions.get(key))
      .then(() => this.#admit(link, hello))
      .finally(() => this.#table.entering.delete(hello.clientId));
    const turn: Promise<unknown> = Promise.allSettled([admission]).then(
      () => this.#admissions.get(key) === turn && this.#admissions.delete(key),
    );
    this.#admissions.set(key, turn);
    return admission;
  }

  /** On the coordinator: whether another node may welcome the client. */
  admits(clientId: ClientId, isJoining: boolean): boolean {
    if (!isJoining) return this.has(clientId);
    const session = logAt(this.#parts.shards, 0).state.session(clientId);
    return session !== null && session.suspension === undefined && !this.departures.isLeaving(clientId);
  }

  /** A node with a licence has heard of each fence, so it can do without the coordinator. */
  async #mustMayJoin(clientId: ClientId): Promise<void> {
    const { others } = this.#parts;
    const isKnown = !others.isCoordinator && others.isLicensed && this.has(clientId);
    if (!isKnown && !(others.isCoordinator ? this.admits(clientId, true) : await others.hasSession(clientId, true)))
      throw new CfsError("NOT_FOUND", "the session of this client is suspended, or has ended");
  }

  /**
   * On the coordinator. Only a hello says whether a mount must be alone. So a new client waits for
   * the sessions of an earlier coordinator, until one of them is back that need not be alone.
   */
  #mustFit(link: SessionLink, hello: Hello): void {
    const { clientId, isAlone } = hello;
    const isNew = !this.has(clientId) && !this.#table.returning.has(clientId);
    this.departures.suspensions.mustNotNeedAllShards(hello);
    if (isNew && (isAlone || this.#table.neighbourOf(clientId)?.hello.isAlone !== false)) this.departures.suspendAbsent();
    mustFit(hello, this.#table.neighbourOf(clientId));
    if (!hello.isReturning) mustHaveRoom(this.#table.size);
    this.#table.entering.set(clientId, { hello, link });
    if (!isEarlierMount(hello) || this.#parts.others.earlierMounts.admit()) return;
    this.departures.suspensions.putOff(clientId);
    throw new CfsError(
      "AGAIN",
      "servers of 0.3.0 still have shards, and cannot serve this mount now; upgrade them, or cfs on this machine",
    );
  }

  /** Decides whether a client may have a session, and where it goes on. Throws BUSY. */
  async #admit(link: SessionLink, hello: Hello): Promise<Admission> {
    const { clock, others, sharing } = this.#parts;
    const { clientId } = hello;
    if (this.#isClosed) throw new CfsError("UNREACHABLE", "the server is stopping");
    mustKnowVersion(hello.version);
    if (link.tenantId !== "" && this.has(clientId) && this.#table.get(clientId)?.tenantId !== link.tenantId)
      throw new CfsError("NOT_PERMITTED", `client ${clientId} does not belong to the tenant of this machine`);
    const isJoining = hello.isJoining === true;
    if (!isJoining && hello.epoch !== (others.isCoordinator ? 0 : others.map.epoch)) {
      link.tellServers(this.#servers, this.#coordinator);
      throw new CfsError("AGAIN", "the client does not have the present shard map");
    }
    this.departures.mustNotBeSuspending(clientId);
    // The mount begins with this map, and may have claimed under a later one.
    if (hello.isReturning && hello.epoch === 0 && others.isMapOld) {
      this.departures.suspensions.putOff(clientId);
      throw new CfsError("AGAIN", "some shards are moving to other servers");
    }
    if (isJoining) await this.#mustMayJoin(clientId);
    if (others.isCoordinator) this.#mustFit(link, hello);
    else if (!isJoining && !(await others.hasSession(clientId, false)))
      throw new CfsError("AGAIN", "the coordinator does not know this client");
    if (hello.isReplay === true && others.isCoordinator && logAt(this.#parts.shards, 0).state.session(clientId) !== null)
      await sharing.reservations.noteReplay(clientId);
    const before = this.#table.get(clientId);
    // What it still had under way has been applied when its old connection has ended: only then the
    // last command is known.
    await before?.link?.fenced(new CfsError("BUSY", "the client came back on another connection"));
    const first = others.isCoordinator ? logAt(this.#parts.shards, 0) : null;
    if (first !== null && !hello.isReturning && this.departures.endOf(clientId) === undefined) await openSessionIn(first, clientId);
    const isSuspended = first !== null && this.departures.suspensions.of(clientId) !== null;
    if (isSuspended && hello.version === sessionVersionMin) this.departures.evict(clientId, "this client cannot check its late changes");
    if (this.departures.endOf(clientId) !== undefined || first?.state.session(clientId) === null)
      throw new CfsError("STALE_HANDLE", `the server no longer knows client ${clientId}: it was evicted, or away for too long`);
    this.departures.mustNotBeSuspending(clientId);
    if (link.isEnded) throw new CfsError("UNREACHABLE", "the client closed the connection");
    // A client that was never welcomed has nothing, so nobody must wait for its claim.
    if (this.#table.stopExpecting(clientId) && !hello.isReturning) sharing.drop(clientId);
    this.#reported.clear();
    const rejections = (before?.rejections ?? []).filter(({ seq }) => seq > hello.durableSeq);
    const sinceMs = before?.sinceMs ?? clock.monotonicMs();
    const named = { clientId, hello, tenantId: link.tenantId, version: impliedVersion(hello), hasSupervisor: hello.isSupervised === true };
    this.#table.put({ ...named, isSuspended: false, sinceMs, rejections, link, heardMs: link.heardMs, lastLink: null });
    this.departures.watch();
    return { rejections, isSuspended, servers: this.#servers, coordinator: this.#coordinator };
  }

  has(clientId: ClientId): boolean {
    return this.#table.has(clientId);
  }

  #ended(link: SessionLink, isGoodbye: boolean): void {
    const active = this.#table.ofLink(link);
    if (active === null) return;
    active.link = null;
    active.heardMs = link.heardMs;
    this.summons.soon();
    if (this.#parts.sharing.onStandby.has(active.clientId))
      this.departures.giveUp(active.clientId, "a change of this client waits for a shard that lacks a majority");
    const { isConnecting, hasTimedOut } = link;
    if (!isGoodbye) active.lastLink = { isConnecting, hasTimedOut, endedMs: this.#parts.clock.monotonicMs() };
    else if (this.#parts.others.isCoordinator) this.departures.end(active.clientId, goneText);
  }

  /** Ends a session at once: its locks and leases are free. Only on the coordinator. */
  async evict(clientId: ClientId, why: string, { isNews = true }: { readonly isNews?: boolean } = {}): Promise<void> {
    if (isNews) this.departures.evict(clientId, why);
    else this.departures.end(clientId, why);
    await this.departures.endOf(clientId);
  }

  /**
   * The server is about to stop: clients send what they have. What has come by then is made durable
   * by `close`.
   */
  async farewell(): Promise<void> {
    await waitAtMost(this.#parts.clock, farewellMs, Promise.all([...this.#links].map((link) => link.farewell())));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([this.departures.stop(), this.summons.close()]);
    await Promise.all([...this.#links].map((link) => link.close()));
    await this.departures.settled();
  }
}
