/**
 * Finds silent clients, and suspends and ends sessions on all servers.
 *
 * Invariant: others get what a session had only when all servers have fenced it, and the log
 * knows.
 */
import { assert, CfsError, Periodic, starvationOf } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { graceText } from "../format/grace-text.ts";
import { sessionVersion, sessionVersionMin } from "../format/session-format.ts";
import type { TakenLocks } from "../locks/suspended-locks.ts";
import { keptUntilMs, leaseMs, patienceOf } from "./active-session.ts";
import { isChildSession } from "../format/child-sessions.ts";
import type { SessionLinkParts } from "./link-owner.ts";
import type { Eviction } from "./session-info.ts";
import type { SessionLink } from "./session-link.ts";
import type { SessionTable } from "./session-table.ts";
import { logAt } from "./shard-logs.ts";
import { keepMsDefault, Suspensions } from "./suspensions.ts";
import type { FenceWait } from "./ports.ts";

/** How often silent clients are looked for while there are several. */
const watchMs = 500;

export interface SessionEnds {
  /** Reaps what a session has left in the shards of this node, and ends it there. */
  readonly endSession: (clientId: ClientId) => Promise<void>;
  /** For so long a suspended session waits for its mount. Default: 24 hours. */
  readonly sessionKeepMs?: number | undefined;
}

interface DeparturesParts extends SessionEnds, Pick<SessionLinkParts, "shards" | "others" | "sharing" | "clock" | "logger"> {
  readonly links: ReadonlySet<SessionLink>;
  readonly onEvicted: (eviction: Eviction) => void;
}

export class Departures {
  readonly #parts: DeparturesParts;
  readonly #table: SessionTable;
  /** Sessions that are about to end: their clients must not come back to them. */
  readonly #ending: Map<ClientId, Promise<unknown>> = new Map();
  /** Sessions that are about to be suspended: their clients must wait until all servers know. */
  readonly #suspending: Map<ClientId, Promise<unknown>> = new Map();
  readonly suspensions: Suspensions;
  /** Goes on while there are several clients. */
  readonly #watches: Periodic;

  constructor(parts: DeparturesParts, table: SessionTable) {
    this.#parts = parts;
    this.#table = table;
    const options = { intervalMs: watchMs, failure: "looking for silent clients failed" };
    this.#watches = new Periodic(parts, options, () => this.#suspendSilent());
    this.suspensions = new Suspensions({
      ...parts,
      keepMs: parts.sessionKeepMs ?? keepMsDefault,
      away: () => this.#table.all.filter(({ isSuspended }) => isSuspended),
      end: (clientId, why) => this.evict(clientId, why),
    });
    parts.sharing.suspendedLocks.record = (clientIds, file, recorded) => {
      parts.others.noteTaken(clientIds, file).then(recorded, (reason: unknown) => this.#postpone("a lock changes hands", reason));
    };
  }

  /** A client was admitted. */
  watch(): void {
    this.#watches.start();
  }

  /** Undefined unless the session is about to end. */
  endOf(clientId: ClientId): Promise<unknown> | undefined {
    return this.#ending.get(clientId);
  }

  mustNotBeSuspending(clientId: ClientId): void {
    if (this.#suspending.has(clientId)) throw new CfsError("AGAIN", "the session of this client is being suspended");
  }

  /** Only on the coordinator. */
  end(clientId: ClientId, why: string, wait: FenceWait = "nothing"): void {
    if (this.#ending.has(clientId) || !this.#parts.others.isCoordinator) return;
    const ending = this.#finish(clientId, why, wait).then(
      () => this.#ending.delete(clientId),
      (reason: unknown) => this.#postpone(`the session of client ${clientId} ends`, reason, () => this.#ending.delete(clientId)),
    );
    this.#ending.set(clientId, ending);
  }

  /** The coordinator has changed. */
  #postpone(what: string, reason: unknown, giveUp?: () => void): void {
    this.#parts.logger.warn(`${what} later`, { reason: CfsError.from(reason).message });
    giveUp?.();
  }

  /**
   * Others get what the session had when no server works for it any more, and its end is in the
   * log. Else the client could come back after a crash, with changes that they have not seen.
   */
  async #finish(clientId: ClientId, why: string, wait: FenceWait): Promise<void> {
    const { others, shards } = this.#parts;
    const first = logAt(shards, 0);
    await Promise.all([this.fence(clientId, why, false), this.#suspending.get(clientId), others.fence(clientId, why, false, wait)]);
    await first.whenRoom(0);
    assert(!this.#table.has(clientId), "a session is fenced before it ends");
    await first.run({ type: "closeSession", clientId });
    await Promise.all([this.forget(clientId), others.forget(clientId)]);
  }

  /**
   * Resolves when no command of the client is under way on this node, and none can come before its
   * next hello. Returns for how long the mount may still use its leases.
   */
  async fence(clientId: ClientId, why: string, isSuspended: boolean): Promise<number> {
    this.#table.fence(clientId, isSuspended);
    const error = new CfsError(isSuspended ? "AGAIN" : "STALE_HANDLE", why);
    await Promise.all([...this.#parts.links].filter((link) => link.clientId === clientId).map((link) => link.fenced(error)));
    return this.#table.leaseLeftMs(clientId);
  }

  /** The first shard has ended the session: frees what it had on this node. */
  forget(clientId: ClientId): Promise<void> {
    this.#parts.sharing.drop(clientId);
    return this.#parts.endSession(clientId);
  }

  /**
   * Deadlines up to this time have passed. A starved server is itself slow to hear and to admit.
   */
  get #judgedMs(): number {
    const { clock } = this.#parts;
    return clock.monotonicMs() - (starvationOf(clock) - 1) * leaseMs;
  }

  /** A new hello waits for the commands of the old connection, which is not the client's fault. */
  #isSilent(link: SessionLink): boolean {
    if (link.heardMs + patienceOf(link) > this.#judgedMs) return false;
    return !link.isEnded || ![...this.#parts.links].some((next) => next.clientId === link.clientId && !next.isEnded);
  }

  /** Others go on without a client that has been silent for longer than its lease. */
  #suspendSilent(): void | "done" {
    const nowMs = this.#judgedMs;
    const all = this.#table.present;
    if (all.length + this.#table.returning.size < 2) return "done";
    // Who came back waits for these: nobody gets anything new before.
    if (all.length > 0) this.#suspendLate();
    const needsLink = this.#parts.others.isCoordinator;
    for (const active of all) {
      const { clientId, link } = active;
      const isSilent = link === null ? needsLink && keptUntilMs(active) <= nowMs : this.#isSilent(link) && this.#isInTheWay(clientId);
      if (isSilent) this.#suspend(clientId, `this client was silent for ${leaseMs / 1000} s or more`);
    }
  }

  /** On the coordinator: some node waits for the client. */
  noteNeeded(clientId: ClientId): void {
    const link = this.#table.get(clientId)?.link ?? null;
    if (link === null ? this.suspensions.of(clientId) !== null : this.#isSilent(link))
      this.giveUp(clientId, `this client was silent for ${leaseMs / 1000} s or more`);
  }

  /** As `suspend`, but the only session of a file system is in nobody's way. */
  giveUp(clientId: ClientId, why: string): void {
    const isListed = this.#table.get(clientId) !== undefined || this.#table.returning.has(clientId);
    if (!this.#parts.others.isCoordinator || this.#table.size > Number(isListed)) this.#suspend(clientId, why);
  }

  isLeaving(clientId: ClientId): boolean {
    return this.#ending.has(clientId) || this.#suspending.has(clientId);
  }

  /** A lock call that does not wait must get the lock of a silent client too. */
  #isInTheWay(clientId: ClientId): boolean {
    const { sharing } = this.#parts;
    return sharing.isWaitedFor(clientId) || (this.#maySuspend(clientId) && sharing.locks.hasAny(clientId));
  }

  #maySuspend(clientId: ClientId): boolean {
    return this.#table.get(clientId)?.hello.version !== sessionVersionMin;
  }

  /**
   * Frees the leases of a silent client. Its session ends if it is too old for that.
   */
  async suspend(clientId: ClientId, why: string): Promise<void> {
    this.#suspend(clientId, why);
    await Promise.all([this.#suspending.get(clientId), this.#ending.get(clientId)]);
  }

  #suspend(clientId: ClientId, why: string): void {
    if (this.#ending.has(clientId) || this.#suspending.has(clientId) || this.suspensions.isSpared(clientId)) return;
    const { others } = this.#parts;
    if (others.isCoordinator && !this.#maySuspend(clientId)) return this.evict(clientId, why);
    const fenced = this.fence(clientId, why, true);
    const everywhere = others.isCoordinator ? this.#suspendEverywhere(clientId, why, fenced) : others.suspendSession(clientId, why);
    const suspending = Promise.all([fenced, everywhere]).then(
      () => this.#suspending.delete(clientId),
      (reason: unknown) =>
        this.#postpone(`the session of client ${clientId} is suspended`, reason, () => this.#suspending.delete(clientId)),
    );
    this.#suspending.set(clientId, suspending);
  }

  /** As at the end of a session, the log must know before others get anything. */
  async #suspendEverywhere(clientId: ClientId, why: string, fenced: Promise<unknown>): Promise<void> {
    const { others, shards, logger, clock } = this.#parts;
    const first = logAt(shards, 0);
    await this.suspensions.settled();
    // A mount whose suspension is in the log has no lease.
    const isNew = this.suspensions.of(clientId) === null;
    await Promise.all([fenced, others.fence(clientId, why, true, isNew ? "leases" : "nothing")]);
    if (shards.list[0] !== first) throw new CfsError("AGAIN", "another server has coordinated meanwhile");
    assert(!this.#table.has(clientId), "a session is fenced before it is suspended");
    await this.suspensions.suspend(clientId, this.#table.get(clientId)?.hello ?? { host: "", mountpoint: "" });
    const suspension = this.suspensions.of(clientId);
    if (suspension === null || this.#ending.has(clientId)) return;
    const { host, mountpoint } = suspension;
    if (isNew) logger.warn("the session of a client is suspended until it comes back", { clientId, host, mountpoint, why });
    if (this.#table.get(clientId) === undefined) {
      const hello = { host, mountpoint, isAlone: false, version: sessionVersion };
      const away = {
        tenantId: "",
        version: "",
        hasSupervisor: false,
        rejections: [],
        link: null,
        heardMs: 0,
        lastLink: null,
      };
      this.#table.put({ clientId, hello, isSuspended: true, sinceMs: clock.monotonicMs(), ...away });
    }
    await this.#tellSuspended(clientId, suspension.takenLocks);
  }

  /**
   * A node can take a lock while the call is repeated under the next roster, and would forget that.
   * The client is not admitted before all nodes have the last list. The list only grows.
   */
  async #tellSuspended(clientId: ClientId, takenLocks: TakenLocks): Promise<void> {
    this.#parts.sharing.suspend(clientId, takenLocks);
    await this.#parts.others.suspended(clientId, takenLocks);
    const now = this.suspensions.of(clientId)?.takenLocks;
    if (now === undefined || takenLocks === "all" || this.#ending.has(clientId)) return;
    if (now === "all" || now.length > takenLocks.length) await this.#tellSuspended(clientId, now);
  }

  evict(clientId: ClientId, why: string): void {
    const { host, mountpoint = "" } = this.#table.get(clientId)?.hello ?? {};
    if (host !== undefined) this.#parts.logger.warn("the session of a client was ended", { clientId, host, mountpoint, why });
    if (host !== undefined && !this.#ending.has(clientId) && !isChildSession(clientId))
      this.#parts.onEvicted({ clientId, host, mountpoint, why });
    this.end(clientId, why, "licences");
  }

  /** All nodes serve. The coordinator tells them for which sessions they need not wait. */
  skipSuspended(): void {
    const suspended = [...this.#table.returning.keys(), ...this.#table.all.map(({ clientId }) => clientId)].filter(
      (clientId) => this.suspensions.of(clientId) !== null,
    );
    for (const clientId of suspended) this.#suspend(clientId, "this client was away when a shard moved");
  }

  /** Another client wants a session: those whose clients stayed away for long enough make room. */
  suspendAbsent(): void {
    const nowMs = this.#parts.clock.monotonicMs();
    for (const active of this.#table.present)
      if (active.link === null && nowMs >= keptUntilMs(active)) this.#suspend(active.clientId, "its mount has gone");
    this.#suspendLate();
    if (this.#table.returning.size > 0) throw new CfsError("AGAIN", graceText);
  }

  /** Clients from before the start that did not come back in time hold nobody up any more. */
  #suspendLate(): void {
    for (const clientId of this.#table.late) this.#suspend(clientId, "this client did not reach all servers in time");
  }

  /** Looks for no further clients. */
  stop(): Promise<unknown> {
    return Promise.all([this.#watches.close(), this.suspensions.close()]);
  }

  settled(): Promise<unknown> {
    return Promise.all([...this.#ending.values(), ...this.#suspending.values()]);
  }
}
