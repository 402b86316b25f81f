/** The sessions that a server has in memory, and those that it expects back. */
import { assert, stretchOf } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { sessionVersionMin, sessionVersionWithSnapshots } from "../format/session-format.ts";
import { keptUntilMs, leaseMs, returnMs } from "./active-session.ts";
import type { ActiveSession, Neighbour } from "./active-session.ts";
import { notBackYet } from "./flushes.ts";
import type { Flushable } from "./flushes.ts";
import type { SessionLinkParts } from "./link-owner.ts";
import type { SessionInfo } from "./session-info.ts";
import type { SessionLink } from "./session-link.ts";

type SessionTableParts = Pick<SessionLinkParts, "clock" | "sharing">;

/** A mount whose leases have ended searches for the coordinator, and finds it within this time. */
const followMs = 5_000;
/**
 * Load stretches the wait for a session, but only so far. All other mounts wait meanwhile, and one
 * that comes later is only suspended.
 */
const expectedMsMax = 3 * returnMs;

/** Others wait for the session since then, and for so long if the server has no load. */
interface Expected {
  readonly sinceMs: number;
  readonly limitMs: number;
}

export class SessionTable {
  readonly #parts: SessionTableParts;
  readonly #active: Map<ClientId, ActiveSession> = new Map();
  /** On the coordinator: sessions that have not come to it yet. */
  readonly #returning: Map<ClientId, Expected> = new Map();
  readonly returning: ReadonlyMap<ClientId, unknown> = this.#returning;
  /** On the coordinator: hellos that fit beside the others, while the log gets their records. */
  readonly entering: Map<ClientId, Neighbour> = new Map();

  /** This node may have answered a session until then that the table does not have. */
  #forgottenMs: number;

  constructor(parts: SessionTableParts) {
    this.#parts = parts;
    this.#forgottenMs = parts.clock.monotonicMs();
  }

  get size(): number {
    return this.#active.size + this.#returning.size;
  }

  /** For so long the mount may still use its leases because of an answer of this node. */
  leaseLeftMs(clientId: ClientId): number {
    const active = this.#active.get(clientId);
    return Math.max(0, (active?.link?.heardMs ?? active?.heardMs ?? this.#forgottenMs) + leaseMs - this.#parts.clock.monotonicMs());
  }

  /**
   * This node becomes the coordinator, which each of these sessions must connect to. `isFirstMap`:
   * it may have just started, so it knows no mount, and may not even listen yet.
   */
  coordinate(clientIds: readonly ClientId[], isFirstMap: boolean): void {
    const { clock } = this.#parts;
    // A mount of 0.1.0 that comes too late loses its unsent changes.
    const isPatient = isFirstMap || this.all.some(({ hello }) => hello.version === sessionVersionMin);
    for (const { clientId, link, heardMs } of this.all) {
      if (link !== null) continue;
      this.#forgottenMs = Math.max(this.#forgottenMs, heardMs);
      this.#active.delete(clientId);
    }
    const expected = { sinceMs: clock.monotonicMs(), limitMs: isPatient ? returnMs : followMs };
    for (const clientId of clientIds) if (!this.has(clientId)) this.#returning.set(clientId, expected);
  }

  /** The expected sessions for which nobody has to wait any longer. */
  get late(): ClientId[] {
    return [...this.#returning].flatMap(([clientId, expected]) => (this.#isLate(expected) ? clientId : []));
  }

  /** By the load of this moment. That of the start says little, because every start is slow. */
  #isLate({ sinceMs, limitMs }: Expected): boolean {
    const { clock } = this.#parts;
    return clock.monotonicMs() - sinceMs >= Math.min(limitMs * stretchOf(clock), expectedMsMax);
  }

  resign(): void {
    this.#returning.clear();
  }

  get all(): ActiveSession[] {
    return [...this.#active.values()];
  }

  get(clientId: ClientId): ActiveSession | undefined {
    return this.#active.get(clientId);
  }

  /** Whether the client was admitted, and has not been fenced since. */
  has(clientId: ClientId): boolean {
    return this.#active.get(clientId)?.isSuspended === false;
  }

  ofLink(link: SessionLink): ActiveSession | null {
    const active = link.clientId === null ? undefined : this.#active.get(link.clientId);
    return active?.link === link ? active : null;
  }

  /** Any other client that is not suspended. */
  neighbourOf(clientId: ClientId): Neighbour | undefined {
    for (const [other, active] of this.#active) if (other !== clientId && !active.isSuspended) return active;
    for (const [other, entering] of this.entering) if (other !== clientId) return entering;
    return undefined;
  }

  /** A mount that must be alone has no neighbour, so one session tells. */
  get hasLoneMount(): boolean {
    for (const { isSuspended, hello } of this.#active.values()) if (!isSuspended) return hello.isAlone;
    return false;
  }

  get present(): ActiveSession[] {
    return this.all.filter(({ isSuspended }) => !isSuspended);
  }

  get sessions(): readonly SessionInfo[] {
    return this.all.map(({ clientId, hello, tenantId, sinceMs, link, isSuspended, version }) => ({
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
      leases: this.#parts.sharing.leases.countOf(clientId) + this.#parts.sharing.rangeLeases.countOf(clientId),
      cache: link?.load.cache ?? null,
    }));
  }

  flushable(): Flushable[] {
    const nowMs = this.#parts.clock.monotonicMs();
    const known = this.sessions.map((mount) => {
      const active = this.#active.get(mount.clientId) as ActiveSession;
      const { hello, link, isSuspended } = active;
      const flushes = hello.version < sessionVersionWithSnapshots ? null : (link?.flushes ?? null);
      return { mount, flushes, isComing: !isSuspended && (link?.isConnecting ?? nowMs < keptUntilMs(active)) };
    });
    return [...known, ...[...this.#returning].map(([clientId, expected]) => notBackYet(clientId, !this.#isLate(expected)))];
  }

  /** False if the client was not expected. */
  stopExpecting(clientId: ClientId): boolean {
    return this.#returning.delete(clientId);
  }

  put(active: ActiveSession): void {
    assert(active.isSuspended === (active.link === null), "a session enters with its connection, or suspended");
    assert(this.get(active.clientId)?.link?.isEnded !== false, "a client has one connection at a time");
    this.#active.set(active.clientId, active);
  }

  fence(clientId: ClientId, isSuspended: boolean): void {
    const active = this.#active.get(clientId);
    if (!isSuspended) this.#active.delete(clientId);
    else if (active !== undefined) active.isSuspended = true;
    this.#returning.delete(clientId);
  }
}
