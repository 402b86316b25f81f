/**
 * The sessions of all mounts with this server: who may have one, and how it ends.
 *
 * A client that lost its connection keeps its leases for the lease time. When it comes back with
 * the same id it goes on where the log has it; what it sends again is recognised by its sequence
 * number. If it stays silent, its session is suspended: others go on, and its work waits for it.
 * The coordinator admits, suspends and ends sessions for all servers.
 * Invariant: of one client, commands of one connection at a time are on their way to the log.
 */
import { CfsError, Periodic, Serial, waitAtMost } from "@cfs/core";
import type { ClientId, InodeNumber, Random } from "@cfs/core";
import { rulesWithSuspension } from "@cfs/namespace";
import type { Connection } from "@cfs/rpc";
import { mustKnowVersion, sessionVersion, sessionVersionMin, sessionVersionWithSnapshots } from "../format/session-format.ts";
import { impliedVersion, keptUntilMs, leaseMs, mustFit, patienceOf, returnMs } from "./active-session.ts";
import type { ActiveSession } from "./active-session.ts";
import { notBackYet, whileFlushed } from "./flushes.ts";
import type { Flushable, NamedMount } from "./flushes.ts";
import type { WatchedMount } from "./link-load.ts";
import type { Admission, Hello, Notice, Rejected, SessionLinkParts } from "./link-owner.ts";
import type { FilePlanner, FileReader, FindPath, FindSnapshots, FindStep } from "./ports.ts";
import { RequestHandler } from "./request-handler.ts";
import type { ConflictReport, Eviction, SessionInfo } from "./session-info.ts";
import { SessionLink } from "./session-link.ts";
import { logAt, openSessionIn, rulesVersionOf } from "./shard-logs.ts";
import { keepMsDefault, Suspensions } from "./suspensions.ts";
import { UnlinkedFiles } from "./unlinked-files.ts";

/** How often silent clients are looked for while there are several. */
const watchMs = 500;
/** Clients have this long to send what they have before the server stops. */
const farewellMs = 5_000;
/** Rejections kept for a client that does not acknowledge. */
const rejectionsMax = 4_096;
/** Reasons that the log has already. */
const reportedMax = 100;

export interface SessionServerParts extends Omit<SessionLinkParts, "handler" | "unlinked"> {
  readonly random: Random;
  readonly reader: FileReader;
  /** Without it plans are empty, and mounts send all reads here. */
  readonly planner?: FilePlanner;
  readonly findPath?: FindPath;
  readonly onCacheUse?: (ino: InodeNumber) => void;
  readonly findSnapshots?: FindSnapshots;
  readonly findStep?: FindStep;
  /** Puts the connection under the rate limits. */
  readonly pace?: (connection: Connection) => Connection;
  /** Reaps what a session has left in the shards of this node, and ends it there. */
  readonly endSession: (clientId: ClientId) => Promise<void>;
  /** For so long a suspended session waits for its mount. Default: 24 hours. */
  readonly sessionKeepMs?: number | undefined;
  readonly onConflict?: ((report: ConflictReport) => void) | undefined;
}

export class SessionServer {
  readonly #parts: SessionServerParts;
  readonly #linkParts: SessionLinkParts;
  readonly #links: Set<SessionLink> = new Set();
  readonly #active: Map<ClientId, ActiveSession> = new Map();
  /**
   * Sessions from before the start whose clients have not come back yet, and until when others wait
   * for them. One that names this epoch has passed the coordinator, and a fence removes it here.
   */
  readonly #returning: Map<ClientId, number> = new Map();
  /** Sessions that are about to end: their clients must not come back to them. */
  readonly #ending: Map<ClientId, Promise<unknown>> = new Map();
  /** Sessions that are about to be suspended: their clients must wait until all servers know. */
  readonly #suspending: Map<ClientId, Promise<unknown>> = new Map();
  readonly suspensions: Suspensions;
  /** One client is admitted after the other. */
  readonly #admissions: Serial = new Serial();
  /** Goes on while there are several clients. */
  readonly #watches: Periodic;
  /**
   * Why connections were closed since the last client was admitted. A mount whose place is taken
   * tries again five times a second, and the log has each reason once.
   */
  readonly #reported = new Set<string>();
  /** Of the cluster: clients find another one when this one is lost. */
  #servers: readonly string[] = [];
  #coordinator = "";
  #hasAdmitted = false;
  #isClosed = false;
  onEvicted: (eviction: Eviction) => void = () => undefined;

  constructor(parts: SessionServerParts) {
    this.#parts = parts;
    const options = { intervalMs: watchMs, failure: "looking for silent clients failed" };
    this.#watches = new Periodic(parts, options, () => this.#watch());
    this.#linkParts = { ...parts, handler: new RequestHandler(parts), unlinked: new UnlinkedFiles(parts) };
    this.suspensions = new Suspensions({
      ...parts,
      keepMs: parts.sessionKeepMs ?? keepMsDefault,
      away: () => [...this.#active.values()].filter(({ isSuspended }) => isSuspended),
      end: (clientId, why) => this.#evict(clientId, why),
    });
    parts.sharing.suspendedLocks.record = (clientIds, file, recorded) => {
      parts.others.noteTaken(clientIds, file).then(recorded, (reason: unknown) => this.#postpone("a lock changes hands", reason));
    };
    parts.sharing.leases.nowMs = () => parts.clock.monotonicMs();
    parts.sharing.leases.knowsInodes = (clientId) => this.#active.get(clientId)?.hello.version !== sessionVersionMin;
    parts.sharing.leases.onRecall = (clientId, lease) => this.#active.get(clientId)?.link?.recall({ type: "recall", lease });
    parts.sharing.delegations.onRecall = (clientId, file) => this.#active.get(clientId)?.link?.recall({ type: "recallDelegation", file });
  }

  get sessions(): readonly SessionInfo[] {
    return [...this.#active.values()].map(({ clientId, hello, tenantId, sinceMs, link, isSuspended, version }) => ({
      clientId,
      tenantId,
      host: hello.host,
      mountpoint: hello.mountpoint,
      version,
      peer: link?.peer ?? "",
      certificate: link?.certificate ?? "",
      isConnected: link !== null,
      isSuspended,
      sinceMs,
      leases: this.#parts.sharing.leases.countOf(clientId),
    }));
  }

  /** The mounts that are connected. */
  get watched(): WatchedMount[] {
    return [...this.#active.values()].flatMap(({ clientId, hello: { host, mountpoint }, link }) =>
      link === null ? [] : [{ clientId, host, mountpoint, load: link.load }],
    );
  }

  /** Only on the coordinator. Returns the mounts that may have had unsent changes at the cut. */
  whileFlushed(cut: () => Promise<void>): Promise<NamedMount[]> {
    const { clock, others } = this.#parts;
    return whileFlushed({ clock, isSpread: others.map.others.length > 0 }, () => this.#flushable(), cut);
  }

  #flushable(): Flushable[] {
    const nowMs = this.#parts.clock.monotonicMs();
    const known = this.sessions.map((mount) => {
      const active = this.#active.get(mount.clientId) as ActiveSession;
      const { hello, link, isSuspended } = active;
      const flushes = hello.version < sessionVersionWithSnapshots ? null : (link?.flushes ?? null);
      return { mount, flushes, isComing: !isSuspended && (link?.isConnecting ?? nowMs < keptUntilMs(active)) };
    });
    return [...known, ...[...this.#returning].map(([clientId, untilMs]) => notBackYet(clientId, nowMs < untilMs))];
  }

  /** Clients hear from the coordinator where the servers of the cluster are now. */
  setServers(addresses: readonly string[], coordinator: string): void {
    this.#coordinator = coordinator;
    this.#servers = addresses;
    if (this.#parts.others.isCoordinator) for (const { link } of this.#active.values()) link?.tellServers(addresses, coordinator);
  }

  tellQuotas(): void {
    for (const link of this.#links) link.tellQuotas();
  }

  accept(connection: Connection): void {
    const link = new SessionLink(this.#linkParts, this.#parts.pace?.(connection) ?? connection, {
      admit: (hello) => this.#admissions.run(() => this.#admit(link, hello)),
      onEnded: (isGoodbye) => this.#ended(link, isGoodbye),
      onClosed: () => this.#links.delete(link),
      onRejected: (rejected) => this.#noteRejection(link, rejected),
      onDropped: (reason) => this.#reportDropped(link, reason),
      resume: (clientId) => this.suspensions.resume(clientId),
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
    const active = notice.type === "died" ? (this.#active.get(notice.clientId) ?? null) : this.#activeOf(link);
    if (active === null || active.tenantId !== link.tenantId) return;
    if (notice.type === "died") active.hasSupervisor = false;
    else active.version = notice.version;
  }

  #reportConflict(link: SessionLink, { path, result }: Pick<ConflictReport, "path" | "result">): void {
    const active = this.#activeOf(link);
    if (active === null) return;
    const report = { clientId: active.clientId, host: active.hello.host, certificate: link.certificate, path, result };
    this.#parts.logger.warn("a late change of a client conflicts with the work of another one", report);
    this.#parts.onConflict?.(report);
  }

  #reportDropped({ peer }: SessionLink, reason: string): void {
    if (this.#reported.has(reason)) return;
    if (this.#reported.size >= reportedMax) this.#reported.clear();
    this.#reported.add(reason);
    this.#parts.logger.warn("closing a client connection", { peer, reason });
  }

  #noteRejection(link: SessionLink, rejected: Rejected): void {
    const active = this.#activeOf(link);
    if (active === null) return;
    if (active.rejections.length >= rejectionsMax) active.rejections.shift();
    active.rejections.push(rejected);
  }

  #activeOf(link: SessionLink): ActiveSession | null {
    const active = link.clientId === null ? undefined : this.#active.get(link.clientId);
    return active?.link === link ? active : null;
  }

  /** Decides whether a client may have a session, and where it goes on. Throws BUSY. */
  async #admit(link: SessionLink, hello: Hello): Promise<Admission> {
    const { clock, others, sharing } = this.#parts;
    const { clientId } = hello;
    if (this.#isClosed) throw new CfsError("UNREACHABLE", "the server is stopping");
    mustKnowVersion(hello.version);
    if (link.tenantId !== "" && this.has(clientId) && this.#active.get(clientId)?.tenantId !== link.tenantId)
      throw new CfsError("NOT_PERMITTED", `client ${clientId} does not belong to the tenant of this machine`);
    if (hello.epoch !== (others.isCoordinator ? 0 : others.map.epoch)) {
      link.tellServers(this.#servers, this.#coordinator);
      throw new CfsError("AGAIN", "the client does not have the present shard map");
    }
    this.#mustNotBeSuspending(clientId);
    if (others.isCoordinator) {
      this.suspensions.mustNotNeedAllShards(hello);
      if (!this.has(clientId) && !this.#returning.has(clientId)) this.#suspendAbsent();
      mustFit(hello, this.#present);
    } else if (!this.#returning.has(clientId) && !(await others.hasSession(clientId)))
      throw new CfsError("AGAIN", "the coordinator does not know this client");
    const before = this.#active.get(clientId);
    // What it still had under way has been applied when its old connection has ended: only then the
    // last command is known.
    await before?.link?.fenced(new CfsError("BUSY", "the client came back on another connection"));
    const first = others.isCoordinator ? logAt(this.#parts.shards, 0) : null;
    if (first !== null && !hello.isReturning && !this.#ending.has(clientId)) await openSessionIn(first, clientId);
    const isSuspended = first !== null && this.suspensions.of(clientId) !== null;
    if (isSuspended && hello.version === sessionVersionMin) this.#evict(clientId, "this client cannot check its late changes");
    if (this.#ending.has(clientId) || first?.state.session(clientId) === null)
      throw new CfsError("STALE_HANDLE", `the server no longer knows client ${clientId}: it was evicted, or away for too long`);
    this.#mustNotBeSuspending(clientId);
    if (link.isEnded) throw new CfsError("UNREACHABLE", "the client closed the connection");
    // No mount can reach this node before the coordinator takes mounts.
    if (!others.isCoordinator && !this.#hasAdmitted) this.expectReturn([...this.#returning.keys()]);
    this.#hasAdmitted = true;
    // A client that was never welcomed has nothing, so nobody must wait for its claim.
    if (this.#returning.delete(clientId) && !hello.isReturning) sharing.drop(clientId);
    this.#reported.clear();
    const rejections = (before?.rejections ?? []).filter(({ seq }) => seq > hello.durableSeq);
    const sinceMs = before?.sinceMs ?? clock.monotonicMs();
    const seq = this.#lastSeq(hello, before?.durableSeq ?? 0);
    const named = { clientId, hello, tenantId: link.tenantId, version: impliedVersion(hello), hasSupervisor: hello.isSupervised === true };
    this.#active.set(clientId, { ...named, isSuspended: false, sinceMs, rejections, link, durableSeq: seq, lastLink: null });
    this.#watches.start();
    return { seq, rejections, isSuspended, servers: this.#servers, coordinator: this.#coordinator };
  }

  #mustNotBeSuspending(clientId: ClientId): void {
    if (this.#suspending.has(clientId)) throw new CfsError("AGAIN", "the session of this client is being suspended");
  }

  /** Whether the client was admitted, and has not been fenced since. */
  has(clientId: ClientId): boolean {
    return this.#active.get(clientId)?.isSuspended === false;
  }

  get #present(): ActiveSession[] {
    return [...this.#active.values()].filter(({ isSuspended }) => !isSuspended);
  }

  /**
   * Returns the last command of the client that is applied together with all before it. One shard
   * can lack a command while another has a later one, so the highest number of the shards proves
   * nothing. The client sends the rest again, and each shard skips what it has.
   */
  #lastSeq({ clientId, durableSeq }: Hello, appliedSeq: number): number {
    const { list } = this.#parts.shards;
    return list.length > 1 ? Math.max(durableSeq, appliedSeq) : (list[0]?.state.session(clientId)?.seq ?? 0);
  }

  #ended(link: SessionLink, isGoodbye: boolean): void {
    const active = this.#activeOf(link);
    if (active === null) return;
    active.link = null;
    active.durableSeq = Math.max(active.durableSeq, link.durableSeq);
    const { isConnecting, hasTimedOut } = link;
    if (!isGoodbye) active.lastLink = { isConnecting, hasTimedOut, endedMs: this.#parts.clock.monotonicMs() };
    else if (this.#parts.others.isCoordinator) this.#end(active.clientId, "its mount has gone");
  }

  /** Only on the coordinator. */
  #end(clientId: ClientId, why: string): void {
    if (this.#ending.has(clientId)) return;
    const ending = this.#finish(clientId, why).then(
      () => this.#ending.delete(clientId),
      (reason: unknown) => this.#postpone(`the session of client ${clientId} ends`, reason),
    );
    this.#ending.set(clientId, ending);
  }

  /** Calls to the log and to other servers fail only at the end of an epoch. */
  #postpone(what: string, reason: unknown): void {
    this.#parts.logger.warn(`${what} in the next epoch`, { reason: CfsError.from(reason).message });
  }

  /**
   * Others get what the session had when no server works for it any more, and its end is in the
   * log. Else the client could come back after a crash, with changes that they have not seen.
   */
  async #finish(clientId: ClientId, why: string): Promise<void> {
    const { others, shards } = this.#parts;
    await Promise.all([this.fence(clientId, why, false), this.#suspending.get(clientId), others.fence(clientId, why, false)]);
    const first = logAt(shards, 0);
    await first.whenRoom(0);
    await first.run({ type: "closeSession", clientId });
    await Promise.all([this.forget(clientId), others.forget(clientId)]);
  }

  /**
   * Resolves when no command of the client is under way on this node, and none can come before its
   * next hello.
   */
  async fence(clientId: ClientId, why: string, isSuspended: boolean): Promise<void> {
    const active = this.#active.get(clientId);
    if (!isSuspended) this.#active.delete(clientId);
    else if (active !== undefined) active.isSuspended = true;
    this.#returning.delete(clientId);
    const error = new CfsError(isSuspended ? "AGAIN" : "STALE_HANDLE", why);
    await Promise.all([...this.#links].filter((link) => link.clientId === clientId).map((link) => link.fenced(error)));
  }

  /** The first shard has ended the session: frees what it had on this node. */
  forget(clientId: ClientId): Promise<void> {
    this.#parts.sharing.drop(clientId);
    return this.#parts.endSession(clientId);
  }

  /** Others go on without a client that has been silent for longer than its lease. */
  #watch(): void | "done" {
    const nowMs = this.#parts.clock.monotonicMs();
    const all = this.#present;
    if (all.length + this.#returning.size < 2) return "done";
    // Who came back waits for these: nobody gets anything new before.
    if (all.length > 0) this.#suspendLate();
    for (const active of all) {
      const { clientId, link } = active;
      const isSilent =
        link === null ? keptUntilMs(active) <= nowMs : link.heardMs + patienceOf(link) <= nowMs && this.#isInTheWay(clientId);
      if (isSilent) this.#suspend(clientId, `this client was silent for ${leaseMs / 1000} s or more`);
    }
  }

  /** A lock call that does not wait must get the lock of a silent client too. */
  #isInTheWay(clientId: ClientId): boolean {
    const { sharing } = this.#parts;
    return sharing.isWaitedFor(clientId) || (this.#maySuspend(clientId) && sharing.locks.hasAny(clientId));
  }

  #maySuspend(clientId: ClientId): boolean {
    return rulesVersionOf(this.#parts.shards) >= rulesWithSuspension && this.#active.get(clientId)?.hello.version !== sessionVersionMin;
  }

  /**
   * Frees the leases of a silent client. Its session ends if it, or a server, is too old for that.
   */
  async suspend(clientId: ClientId, why: string): Promise<void> {
    this.#suspend(clientId, why);
    await Promise.all([this.#suspending.get(clientId), this.#ending.get(clientId)]);
  }

  #suspend(clientId: ClientId, why: string): void {
    if (this.#ending.has(clientId) || this.#suspending.has(clientId) || this.suspensions.isSpared(clientId)) return;
    const { others } = this.#parts;
    if (others.isCoordinator && !this.#maySuspend(clientId)) return this.#evict(clientId, why);
    const fenced = this.fence(clientId, why, true);
    const everywhere = others.isCoordinator ? this.#suspendEverywhere(clientId, why, fenced) : others.suspendSession(clientId, why);
    const suspending = Promise.all([fenced, everywhere]).then(
      () => this.#suspending.delete(clientId),
      (reason: unknown) => this.#postpone(`the session of client ${clientId} is suspended`, reason),
    );
    this.#suspending.set(clientId, suspending);
  }

  /** As at the end of a session, the log must know before others get anything. */
  async #suspendEverywhere(clientId: ClientId, why: string, fenced: Promise<void>): Promise<void> {
    const { others, sharing, logger, clock } = this.#parts;
    await Promise.all([fenced, others.fence(clientId, why, true)]);
    const isNew = this.suspensions.of(clientId) === null;
    await this.suspensions.suspend(clientId, this.#active.get(clientId)?.hello ?? { host: "", mountpoint: "" });
    const suspension = this.suspensions.of(clientId);
    if (suspension === null || this.#ending.has(clientId)) return;
    const { host, mountpoint, takenLocks } = suspension;
    if (isNew) logger.warn("the session of a client is suspended until it comes back", { clientId, host, mountpoint, why });
    if (!this.#active.has(clientId)) {
      const hello = { host, mountpoint, isAlone: false, version: sessionVersion };
      const away = { tenantId: "", version: "", hasSupervisor: false, rejections: [], link: null, durableSeq: 0, lastLink: null };
      this.#active.set(clientId, { clientId, hello, isSuspended: true, sinceMs: clock.monotonicMs(), ...away });
    }
    sharing.suspend(clientId, takenLocks);
    await others.suspended(clientId, takenLocks);
  }

  /** Ends a session at once: its locks and leases are free. Only on the coordinator. */
  async evict(clientId: ClientId, why: string, { isNews = true }: { readonly isNews?: boolean } = {}): Promise<void> {
    if (isNews) this.#evict(clientId, why);
    else this.#end(clientId, why);
    await this.#ending.get(clientId);
  }

  #evict(clientId: ClientId, why: string): void {
    const { host, mountpoint = "" } = this.#active.get(clientId)?.hello ?? {};
    if (host !== undefined) this.#parts.logger.warn("the session of a client was ended", { clientId, host, mountpoint, why });
    if (host !== undefined && !this.#ending.has(clientId)) this.onEvicted({ clientId, host, mountpoint, why });
    this.#end(clientId, why);
  }

  /**
   * Sessions in the log that nobody has since the server started: their clients get time to come
   * back.
   */
  expectReturn(clientIds: readonly ClientId[]): void {
    this.#parts.sharing.expect(clientIds);
    const untilMs = this.#parts.clock.monotonicMs() + returnMs;
    for (const clientId of clientIds) this.#returning.set(clientId, untilMs);
  }

  /** All nodes serve. The coordinator tells them for which sessions they need not wait. */
  async skipSuspended(): Promise<void> {
    const suspended = [...this.#returning.keys()].filter((clientId) => this.suspensions.of(clientId) !== null);
    await Promise.all(suspended.map((clientId) => this.suspend(clientId, "this client was away when the epoch began")));
  }

  /** Another client wants a session: those whose clients stayed away for long enough make room. */
  #suspendAbsent(): void {
    const nowMs = this.#parts.clock.monotonicMs();
    for (const active of this.#present)
      if (active.link === null && nowMs >= keptUntilMs(active)) this.#suspend(active.clientId, "its mount has gone");
    this.#suspendLate();
    if (this.#returning.size > 0) {
      throw new CfsError(
        "AGAIN",
        "a client from before the restart may still come back to its mount; it keeps its session for a few seconds",
      );
    }
  }

  /** Clients from before the start that did not come back in time hold nobody up any more. */
  #suspendLate(): void {
    const nowMs = this.#parts.clock.monotonicMs();
    for (const [clientId, untilMs] of [...this.#returning]) {
      if (nowMs >= untilMs) this.#suspend(clientId, "this client did not reach all servers in time");
    }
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
    await Promise.all([this.#watches.close(), this.suspensions.close()]);
    await Promise.all([...this.#links].map((link) => link.close()));
    await Promise.all([...this.#ending.values(), ...this.#suspending.values()]);
  }
}
