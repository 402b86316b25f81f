/**
 * Connects a client to the servers of its cluster, through a relay where the direct way does not
 * work (docs/internals/relays.md).
 *
 * Invariant: an attempt never waits for the search for a relay. It fails as soon as it would have
 * failed without relays, and the next attempt uses what the search has found.
 */
import { CfsError, formatAddress, Periodic } from "@cfs/core";
import type { Random } from "@cfs/core";
import { discardConnection } from "./first-to-connect.ts";
import { headStartMs, Route } from "./route.ts";
import type { Detour, RouteParts } from "./route.ts";
import type { Address, Connection, ConnectOptions } from "./transport.ts";

export interface RoutesParts extends Omit<RouteParts, "relaysTo"> {
  readonly random: Pick<Random, "next">;
  /** HOST:PORT of the servers that may relay. */
  readonly servers: () => readonly string[];
}

const probeEveryMs = 2_000;
/** One search asks at most so many servers. */
const relaysMax = 8;

export class Routes {
  readonly #parts: RoutesParts;
  /** By HOST:PORT: one for each server that was used in the last minutes. */
  readonly #routes: Map<string, Route> = new Map();
  readonly #probes: Periodic;
  readonly #closing: AbortController = new AbortController();

  constructor(parts: RoutesParts) {
    this.#parts = parts;
    this.#probes = new Periodic(parts, { intervalMs: probeEveryMs, failure: "trying the direct way to a server failed" }, () =>
      this.#probe(),
    );
  }

  get detours(): readonly Detour[] {
    return [...this.#routes.values()].flatMap(({ detour }) => detour ?? []);
  }

  connect(address: Address, options: ConnectOptions): Promise<Connection> {
    const { clock } = this.#parts;
    const route = this.#routeTo(formatAddress(address));
    const { promise, resolve, reject } = Promise.withResolvers<Connection>();
    const over = new AbortController();
    const signal = options.signal === undefined ? over.signal : AbortSignal.any([options.signal, over.signal]);
    const endMs = clock.monotonicMs() + options.timeoutMs;
    const tried = new Set<string | null>();
    const failures: unknown[] = [];
    let cancelWait = (): void => undefined;
    const end = (): void => {
      cancelWait();
      over.abort(new CfsError("INTERRUPTED", "another way has answered first"));
    };
    const connected = async (connection: Connection): Promise<void> => {
      if (over.signal.aborted) return discardConnection(connection);
      end();
      resolve(connection);
    };
    const failed = (reason: unknown): void => {
      if (!signal.aborted) search();
      if (failures.push(reason) < tried.size) return;
      end();
      reject(reason);
    };
    const tryBestWay = (): void => {
      if (over.signal.aborted || tried.has(route.relay)) return;
      tried.add(route.relay);
      const timeoutMs = Math.max(1, endMs - clock.monotonicMs());
      route
        .connect(route.relay, { ...options, timeoutMs, signal })
        .then(connected, failed)
        .catch(reject);
    };
    const search = (): void => void route.search().then(tryBestWay, reject);
    const wait = (): void => {
      cancelWait = clock.after(headStartMs, () => {
        wait();
        search();
      });
    };
    wait();
    tryBestWay();
    return promise;
  }

  #routeTo(server: string): Route {
    const route = this.#routes.get(server) ?? new Route({ ...this.#parts, relaysTo: (target) => this.#relaysTo(target) }, server);
    this.#routes.set(server, route);
    this.#probes.start();
    return route;
  }

  /** The list begins at a random place, so that clients spread over the relays. */
  #relaysTo(target: string): readonly string[] {
    if (this.#closing.signal.aborted) return [];
    const all = this.#parts.servers().filter((server) => server !== target && (this.#routes.get(server)?.relay ?? null) === null);
    const first = Math.floor(this.#parts.random.next() * all.length);
    return [...all.slice(first), ...all.slice(0, first)].slice(0, relaysMax);
  }

  async #probe(): Promise<"done" | undefined> {
    for (const [server, route] of this.#routes) if (route.isUnused) this.#routes.delete(server);
    await Promise.all([...this.#routes.values()].map((route) => route.probe(this.#closing.signal)));
    return this.#routes.size === 0 ? "done" : undefined;
  }

  /** The connections belong to their owners. */
  async close(): Promise<void> {
    this.#closing.abort(new CfsError("INTERRUPTED", "the client is closing"));
    await Promise.all([this.#probes.close(), ...[...this.#routes.values()].map((route) => route.close())]);
  }
}
