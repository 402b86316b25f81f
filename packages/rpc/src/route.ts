/**
 * The way of a client to one server: direct, or through a relay (docs/internals/relays.md).
 *
 * Invariant: a relay is chosen only after the server has answered through it, and has then failed
 * to answer directly. So a server that is dead, slow or just starting gets no relay.
 */
import { CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { discardConnection, firstToConnect } from "./first-to-connect.ts";
import type { NetworkTransport, RelayedConnection } from "./network-transport.ts";
import { addressOf } from "./transport.ts";
import type { Connection, ConnectOptions } from "./transport.ts";

export interface RouteParts {
  readonly transport: Pick<NetworkTransport, "connect" | "connectThrough">;
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  readonly logger: Logger;
  /** HOST:PORT of servers that may relay, in the order in which they are tried. */
  readonly relaysTo: (server: string) => readonly string[];
}

/** A server that a client reaches through another one. */
export interface Detour {
  /** Both are HOST:PORT. */
  readonly server: string;
  readonly relay: string;
  readonly seconds: number;
}

/** A way that has not answered for so long does not hold up the search for another one. */
export const headStartMs = 200;
const probeTimeoutMs = 3_000;
/** The pause after a search, so that a dead server costs the others little. */
const restMs = 2_000;
/** The direct way must answer so many probes in a row. The number doubles after each return. */
const probesMin = 3;
const probesMax = 96;
const forgetMs = 600_000;

export class Route {
  readonly #parts: RouteParts;
  readonly #server: string;
  /** With the relay of each. */
  readonly #relayed: Map<RelayedConnection, string> = new Map();
  #search: { readonly stop: AbortController; readonly done: Promise<void> } | null = null;
  #restEndsMs = Number.NEGATIVE_INFINITY;
  #sinceMs = 0;
  #usedMs = 0;
  #goodProbes = 0;
  #neededProbes: number = probesMin;
  /** New connections use it. Null: the direct way. */
  relay: string | null = null;

  constructor(parts: RouteParts, server: string) {
    this.#parts = parts;
    this.#server = server;
  }

  /** Null while no connection uses a relay. */
  get detour(): Detour | null {
    const relay = [...this.#relayed.values()].at(-1);
    return relay === undefined ? null : { server: this.#server, relay, seconds: (this.#parts.clock.monotonicMs() - this.#sinceMs) / 1000 };
  }

  get isUnused(): boolean {
    return this.#relayed.size === 0 && this.#search === null && this.#parts.clock.monotonicMs() > this.#usedMs + forgetMs;
  }

  async connect(relay: string | null, options: ConnectOptions): Promise<Connection> {
    const { transport, clock } = this.#parts;
    const address = addressOf(this.#server);
    this.#usedMs = clock.monotonicMs();
    const relayed = relay === null ? null : await transport.connectThrough(addressOf(relay), address, options);
    const connection = relayed?.connection ?? (await transport.connect(address, options));
    if (relay === this.relay) this.#stopSearch();
    if (relayed !== null && relay !== null) {
      const forget = (): void => void this.#relayed.delete(relayed);
      this.#relayed.set(relayed, relay);
      relayed.closed.then(forget, forget);
    }
    return connection;
  }

  /** The present way is slow or has failed. Resolves when `relay` names the best one. */
  search(): Promise<void> {
    const { clock } = this.#parts;
    if (this.#search !== null || clock.monotonicMs() < this.#restEndsMs) return this.#search?.done ?? Promise.resolve();
    const stop = new AbortController();
    const found = (relay: string | null): void => {
      this.#search = null;
      if (stop.signal.aborted) return;
      this.#restEndsMs = clock.monotonicMs() + restMs;
      this.#choose(relay);
    };
    this.#search = { stop, done: this.#findRelay(stop.signal).then(found, () => found(null)) };
    return this.#search.done;
  }

  #stopSearch(): void {
    this.#search?.stop.abort(new CfsError("INTERRUPTED", "the search for a relay is over"));
  }

  async #findRelay(stop: AbortSignal): Promise<string | null> {
    const { transport, clock, relaysTo } = this.#parts;
    const ways = relaysTo(this.#server);
    if (ways.length === 0) return null;
    const found = await firstToConnect(clock, {
      ways,
      headStartMs,
      discard: async () => undefined,
      connect: async (relay, won) => {
        const beginMs = clock.monotonicMs();
        const options = { timeoutMs: probeTimeoutMs, signal: AbortSignal.any([stop, won]), service: "Blocks" } as const;
        try {
          const { connection } = await transport.connectThrough(addressOf(relay), addressOf(this.#server), options);
          const tookMs = clock.monotonicMs() - beginMs;
          await discardConnection(connection);
          return { relay, tookMs };
        } catch (reason) {
          // The server is down. Other relays would say the same.
          if (CfsError.from(reason).details["unreached"] === this.#server) return null;
          throw reason;
        }
      },
    });
    return found === null || (await this.#answersDirectly(Math.max(headStartMs, found.tookMs), stop)) ? null : found.relay;
  }

  #answersDirectly(timeoutMs: number, signal: AbortSignal): Promise<boolean> {
    return this.#parts.transport.connect(addressOf(this.#server), { timeoutMs, signal, service: "Blocks" }).then(
      (connection) => discardConnection(connection).then(() => true),
      () => false,
    );
  }

  #choose(relay: string | null): void {
    if (relay !== null && relay !== this.relay) {
      this.#parts.logger.warn("a server answers only through another one", { server: this.#server, relay });
      if (this.relay === null) this.#sinceMs = this.#parts.clock.monotonicMs();
      this.#goodProbes = 0;
    }
    this.relay = relay;
  }

  /** Tries the direct way. When that has worked for a while, the relayed connections end. */
  async probe(signal: AbortSignal): Promise<void> {
    // An idle client would otherwise call each server that it has ever reached through a relay.
    if (this.#relayed.size === 0) return;
    this.#usedMs = this.#parts.clock.monotonicMs();
    this.#goodProbes = (await this.#answersDirectly(probeTimeoutMs, signal)) ? this.#goodProbes + 1 : 0;
    if (this.#goodProbes < this.#neededProbes) return;
    this.#parts.logger.info("a server answers directly again", { server: this.#server });
    this.#neededProbes = Math.min(2 * this.#neededProbes, probesMax);
    this.relay = null;
    for (const relayed of this.#relayed.keys()) relayed.cut(new CfsError("AGAIN", `the direct way to ${this.#server} works again`));
  }

  /** The connections belong to their owners. */
  async close(): Promise<void> {
    this.#restEndsMs = Number.POSITIVE_INFINITY;
    this.#stopSearch();
    await this.#search?.done;
  }
}
