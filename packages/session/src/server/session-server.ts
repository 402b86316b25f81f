/**
 * The sessions of all mounts with this server: who may have one, and how it ends.
 *
 * A client that lost its connection keeps its session, with leases, locks and open files, for the
 * lease time. When it comes back with the same id it goes on where the log has it; what it sends
 * again is recognised by its sequence number.
 * The coordinator admits and ends sessions for all servers.
 * Invariant: of one client, commands of one connection at a time are on their way to the log.
 */
import { CfsError, Periodic, Serial } from "@cfs/core";
import type { ClientId, Random } from "@cfs/core";
import type { Connection } from "@cfs/rpc";
import { sessionVersion } from "../format/session-format.ts";
import type { ServerMessage } from "../format/server-format.ts";
import type { ClientMessage } from "../format/session-format.ts";
import type { FilePlanner, FileReader } from "./ports.ts";
import { RequestHandler } from "./request-handler.ts";
import { SessionLink } from "./session-link.ts";
import type { Admission, SessionLinkParts } from "./session-link.ts";
import { logAt, openSessionIn } from "./shard-logs.ts";
import { UnlinkedFiles } from "./unlinked-files.ts";

/**
 * A client that lost its connection keeps its session for this long, and longer while there is no
 * other: until then nothing can have changed. One that is connected and says nothing keeps it until
 * somebody waits for what it has.
 */
export const leaseMs = 3_000;
/** The same for a client that connects again. One slow server holds it up on all the others. */
const returnMs = 3 * leaseMs;
/** How often silent clients are looked for while there are several. */
const watchMs = 500;
/** Clients have this long to send what they have before the server stops. */
const farewellMs = 5_000;
/** Rejections kept for a client that does not acknowledge. */
const rejectionsMax = 4_096;
/** Reasons that the log has already. */
const reportedMax = 100;
/** Each costs some MiB while it works. */
export const sessionsMax = 1_024;

export interface SessionServerParts extends Omit<SessionLinkParts, "handler" | "unlinked"> {
  readonly random: Random;
  readonly reader: FileReader;
  /** Without it plans are empty, and mounts send all reads here. */
  readonly planner?: FilePlanner;
  /** Reaps what a session has left in the shards of this node, and ends it there. */
  readonly endSession: (clientId: ClientId) => Promise<void>;
}

export interface SessionInfo {
  readonly clientId: ClientId;
  readonly host: string;
  readonly mountpoint: string;
  readonly peer: string;
  /** The id of its certificate; empty without one, or while it is away. */
  readonly certificate: string;
  readonly isConnected: boolean;
  readonly sinceMs: number;
  /** Slots that it may use. */
  readonly leases: number;
}

type Hello = ClientMessage & { readonly type: "hello" };
type Rejected = ServerMessage & { readonly type: "rejected" };

interface ActiveSession {
  readonly clientId: ClientId;
  readonly hello: Hello;
  readonly sinceMs: number;
  /** Sent to the client, which has not yet said that it got them: sent again when it comes back. */
  rejections: Rejected[];
  link: SessionLink | null;
  /** All commands up to this one were applied when its last connection ended. */
  durableSeq: number;
  /** Until when it keeps its session without a connection. */
  keptUntilMs: number;
}

function patienceOf({ isConnecting }: SessionLink): number {
  return isConnecting ? returnMs : leaseMs;
}

export class SessionServer {
  readonly #parts: SessionServerParts;
  readonly #linkParts: SessionLinkParts;
  readonly #links: Set<SessionLink> = new Set();
  readonly #active: Map<ClientId, ActiveSession> = new Map();
  /**
   * Sessions from before the start whose clients have not come back yet, and until when others wait
   * for them.
   */
  readonly #returning: Map<ClientId, number> = new Map();
  /** Sessions that are about to end: their clients must not come back to them. */
  readonly #ending: Map<ClientId, Promise<unknown>> = new Map();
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

  constructor(parts: SessionServerParts) {
    this.#parts = parts;
    const options = { intervalMs: watchMs, failure: "looking for silent clients failed" };
    this.#watches = new Periodic(parts, options, () => this.#watch());
    this.#linkParts = { ...parts, handler: new RequestHandler(parts), unlinked: new UnlinkedFiles(parts) };
    parts.sharing.leases.onRecall = (clientId, lease) => this.#active.get(clientId)?.link?.recall({ type: "recall", lease });
    parts.sharing.delegations.onRecall = (clientId, file) => this.#active.get(clientId)?.link?.recall({ type: "recallDelegation", file });
  }

  get sessions(): readonly SessionInfo[] {
    return [...this.#active.values()].map(({ clientId, hello, sinceMs, link }) => ({
      clientId,
      host: hello.host,
      mountpoint: hello.mountpoint,
      peer: link?.peer ?? "",
      certificate: link?.certificate ?? "",
      isConnected: link !== null,
      sinceMs,
      leases: this.#parts.sharing.leases.countOf(clientId),
    }));
  }

  /** Clients hear at once where the servers of the cluster are now. */
  setServers(addresses: readonly string[], coordinator: string): void {
    this.#coordinator = coordinator;
    this.#servers = addresses;
    for (const { link } of this.#active.values()) link?.tellServers(addresses, coordinator);
  }

  accept(connection: Connection): void {
    const link = new SessionLink(this.#linkParts, connection, {
      admit: (hello) => this.#admissions.run(() => this.#admit(link, hello)),
      onEnded: (isGoodbye) => this.#ended(link, isGoodbye),
      onRejected: (rejected) => this.#noteRejection(link, rejected),
      onDropped: (reason) => this.#reportDropped(link, reason),
    });
    this.#links.add(link);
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

  /**
   * Decides whether a client may have a session; the sequence number it goes on from. Throws BUSY.
   */
  async #admit(link: SessionLink, hello: Hello): Promise<Admission> {
    const { clock, others, sharing } = this.#parts;
    const { clientId } = hello;
    if (this.#isClosed) throw new CfsError("UNREACHABLE", "the server is stopping");
    if (hello.version !== sessionVersion) {
      throw new CfsError(
        "NOT_SUPPORTED",
        `the client speaks session version ${hello.version}, this server ${sessionVersion}; use the same release of cfs on both sides`,
      );
    }
    if (hello.epoch !== (others.isCoordinator ? 0 : others.map.epoch)) {
      link.tellServers(this.#servers, this.#coordinator);
      throw new CfsError("AGAIN", "the client does not have the present shard map");
    }
    if (others.isCoordinator) {
      if (!this.#active.has(clientId) && !this.#returning.has(clientId)) this.#endAbsent();
      this.#mustFit(hello);
    } else if (!(await others.hasSession(clientId))) throw new CfsError("AGAIN", "the coordinator does not know this client");
    const before = this.#active.get(clientId);
    // What it still had under way has been applied when its old connection has ended: only then the
    // last command is known.
    await before?.link?.replaced();
    const first = others.isCoordinator ? logAt(this.#parts.shards, 0) : null;
    if (first !== null && !hello.isReturning && !this.#ending.has(clientId)) await openSessionIn(first, clientId);
    if (this.#ending.has(clientId) || first?.state.session(clientId) === null)
      throw new CfsError("STALE_HANDLE", `the server no longer knows client ${clientId}: it was away for longer than its lease`);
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
    this.#active.set(clientId, { clientId, hello, sinceMs, rejections, link, durableSeq: seq, keptUntilMs: 0 });
    this.#watches.start();
    return { seq, rejections, servers: this.#servers, coordinator: this.#coordinator };
  }

  /** Whether the client was admitted, and its session has not begun to end. */
  has(clientId: ClientId): boolean {
    return this.#active.has(clientId);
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

  /**
   * A kernel with a write-back cache takes the size of files from nobody else, so such a mount has
   * to be alone.
   */
  #mustFit(hello: Hello): void {
    const others = [...this.#active.values()].filter(({ clientId }) => clientId !== hello.clientId);
    const alone = hello.isAlone ? others[0] : others.find((other) => other.hello.isAlone);
    if (alone !== undefined) {
      const { host, mountpoint } = alone.hello;
      const who = mountpoint === "" ? host : `${host}:${mountpoint}`;
      if (alone.link === null) throw new CfsError("AGAIN", `${who} lost its connection; it keeps its session for a few seconds`);
      throw new CfsError(
        "BUSY",
        hello.isAlone
          ? `${who} has mounted this file system, and only one mount at a time is possible; unmount it there first (after a lazy unmount: end the programs that still use it)`
          : `${who} has mounted this file system for itself alone; unmount it there first`,
      );
    }
    if (others.length >= sessionsMax) throw new CfsError("BUSY", `${sessionsMax} mounts use this server, and it serves no more`);
  }

  #ended(link: SessionLink, isGoodbye: boolean): void {
    this.#links.delete(link);
    const active = this.#activeOf(link);
    if (active === null) return;
    active.link = null;
    active.durableSeq = Math.max(active.durableSeq, link.durableSeq);
    if (isGoodbye) this.#expire(active);
    else active.keptUntilMs = this.#parts.clock.monotonicMs() + patienceOf(link);
  }

  #expire(active: ActiveSession): void {
    if (this.#active.get(active.clientId) !== active) return;
    this.#end(active.clientId, "its mount has gone");
  }

  #end(clientId: ClientId, why: string): void {
    if (this.#ending.has(clientId)) return;
    const { others, logger } = this.#parts;
    const fenced = this.fence(clientId, why);
    const ending = Promise.all([
      fenced,
      others.isCoordinator ? this.#finish(clientId, why, fenced) : others.endSession(clientId, why),
    ]).then(
      () => this.#ending.delete(clientId),
      (reason: unknown) =>
        logger.warn("the session of a client ends in the next epoch", { clientId, reason: CfsError.from(reason).message }),
    );
    this.#ending.set(clientId, ending);
  }

  /**
   * Others get what the session had when no server works for it any more, and its end is in the
   * log. Else the client could come back after a crash, with changes that they have not seen.
   */
  async #finish(clientId: ClientId, why: string, fenced: Promise<void>): Promise<void> {
    const { others, shards } = this.#parts;
    await Promise.all([fenced, others.fence(clientId, why)]);
    const first = logAt(shards, 0);
    await first.whenRoom(0);
    await first.run({ type: "closeSession", clientId });
    await Promise.all([this.forget(clientId), others.forget(clientId)]);
  }

  /** Resolves when no command of the client is under way on this node, and none can come. */
  async fence(clientId: ClientId, why: string): Promise<void> {
    this.#active.delete(clientId);
    this.#returning.delete(clientId);
    await Promise.all([...this.#links].filter((link) => link.clientId === clientId).map((link) => link.evicted(why)));
  }

  /** The first shard has ended the session: frees what it had on this node. */
  forget(clientId: ClientId): Promise<void> {
    this.#parts.sharing.drop(clientId);
    return this.#parts.endSession(clientId);
  }

  /** Others go on without a client that has been silent for longer than its lease. */
  #watch(): void | "done" {
    const { clock, sharing, logger } = this.#parts;
    const nowMs = clock.monotonicMs();
    const all = [...this.#active.values()];
    if (all.length + this.#returning.size < 2) return "done";
    // Who came back waits for these: nobody gets anything new before.
    if (all.length > 0) this.#endLate();
    for (const { clientId, link, keptUntilMs } of all) {
      const isSilent = link === null ? keptUntilMs <= nowMs : link.heardMs + patienceOf(link) <= nowMs && sharing.isWaitedFor(clientId);
      if (!isSilent) continue;
      this.evict(clientId, `this client was silent for ${leaseMs / 1000} s or more, and others needed what it had`).catch(
        (reason: unknown) => {
          logger.error("the session of a silent client could not be ended", { clientId, reason: CfsError.from(reason).message });
        },
      );
    }
  }

  /** Ends a session at once: its locks and leases are free. */
  async evict(clientId: ClientId, why: string): Promise<void> {
    const { host, mountpoint = "" } = this.#active.get(clientId)?.hello ?? {};
    if (host !== undefined) this.#parts.logger.warn("the session of a client was ended", { clientId, host, mountpoint, why });
    this.#end(clientId, why);
    await this.#ending.get(clientId);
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

  /** A new client wants a session: those whose clients stayed away for long enough end. */
  #endAbsent(): void {
    const nowMs = this.#parts.clock.monotonicMs();
    for (const active of [...this.#active.values()]) if (active.link === null && nowMs >= active.keptUntilMs) this.#expire(active);
    this.#endLate();
    if (this.#returning.size > 0) {
      throw new CfsError(
        "AGAIN",
        "a client from before the restart may still come back to its mount; it keeps its session for a few seconds",
      );
    }
  }

  /** Clients from before the start that did not come back in time lose their sessions. */
  #endLate(): void {
    const nowMs = this.#parts.clock.monotonicMs();
    for (const [clientId, untilMs] of [...this.#returning]) {
      if (nowMs >= untilMs) this.#end(clientId, "this client did not reach all servers in time");
    }
  }

  /**
   * The server is about to stop: clients send what they have. What has come by then is made durable
   * by `close`.
   */
  async farewell(): Promise<void> {
    const { promise: late, resolve } = Promise.withResolvers<void>();
    const cancel = this.#parts.clock.after(farewellMs, resolve);
    await Promise.race([late, Promise.all([...this.#links].map((link) => link.farewell()))]);
    cancel();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#watches.close();
    await Promise.all([...this.#links].map((link) => link.close()));
    await Promise.all(this.#ending.values());
  }
}
