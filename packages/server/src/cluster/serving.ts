/**
 * Whether this node serves: from when it leads all shards until it loses one of them, and then
 * again.
 *
 * Clients that come to a node that does not serve hear where the one is that does. What a node that
 * serves says is held back while another one could serve already (confirmed-connection.ts).
 */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { Connection } from "@cfs/rpc";
import { encodeServerMessage } from "@cfs/session";
import { firstGroup } from "../engine/replicas.ts";
import type { Leadership, Replicas } from "../engine/replicas.ts";
import type { SessionServer } from "@cfs/session/server";
import { ConfirmedConnection } from "./confirmed-connection.ts";
import type { Certainty } from "./confirmed-connection.ts";

/** What a node runs while it serves. */
export interface Served {
  readonly engine: {
    readonly sessions: Pick<SessionServer, "accept" | "farewell" | "setServers">;
    readonly shards: { readonly leadership: Leadership };
  };
  close(): Promise<void>;
}

export interface ServingParts<Service extends Served> {
  readonly replicas: Pick<Replicas, "self" | "leader" | "changed" | "driver">;
  readonly logger: Logger;
  /** AGAIN when another node leads. */
  readonly open: () => Promise<Service>;
  /** HOST:PORT of a node; null where it is not known. */
  readonly addressOf: (node: number) => string | null;
  /** The node cannot go on. */
  readonly onFailed: (reason: CfsError) => void;
}

const lookAgainMs = 1_000;
/** A proposal fails with these when its shard gets another leader. */
const leadershipCodes: readonly string[] = ["AGAIN", "TIMED_OUT"];

export class Serving<Service extends Served> {
  readonly #parts: ServingParts<Service>;
  #current: Service | null = null;
  #certainty: Certainty | null = null;
  #servers: readonly string[] = [];
  readonly #closing: PromiseWithResolvers<void> = Promise.withResolvers();
  #isClosed = false;
  #running: Promise<void> = Promise.resolve();

  constructor(parts: ServingParts<Service>) {
    this.#parts = parts;
  }

  /** Null while this node does not serve. */
  get current(): Service | null {
    return this.#current;
  }

  /** For a node that needs nobody else: resolves when it serves, or throws why it cannot. */
  async begin(): Promise<void> {
    this.#take(await this.#parts.open());
  }

  /** Serves whenever this node leads. */
  start(): void {
    this.#running = this.#run().catch((reason: unknown) => this.#parts.onFailed(CfsError.from(reason)));
  }

  async #run(): Promise<void> {
    const { replicas, logger } = this.#parts;
    while (!this.#isClosed) {
      if (this.#current === null && !(await this.#tryOpen())) {
        await Promise.race([replicas.changed(lookAgainMs), this.#closing.promise]);
        continue;
      }
      await Promise.race([this.#current?.engine.shards.leadership.over, this.#closing.promise]);
      if (this.#isClosed) return;
      logger.warn("this node does not lead any more, and stops serving", { node: replicas.self });
      await this.#end();
    }
  }

  async #tryOpen(): Promise<boolean> {
    const { replicas, logger, open } = this.#parts;
    if (replicas.leader !== replicas.self) return false;
    logger.info("this node leads, and is about to serve", { node: replicas.self });
    try {
      const service = await open();
      if (this.#isClosed || service.engine.shards.leadership.isOver) {
        await service.close();
        return false;
      }
      this.#take(service);
      logger.info("this node serves", { node: replicas.self, term: service.engine.shards.leadership.term });
      return true;
    } catch (reason) {
      if (this.#isClosed) return false;
      // Another node leads by now. Else nobody but this node can say what is wrong.
      if (replicas.leader === replicas.self && !leadershipCodes.includes(CfsError.from(reason).code)) throw reason;
      logger.info("this node does not serve yet", { reason: CfsError.from(reason).message });
      return false;
    }
  }

  #take(service: Service): void {
    const { driver } = this.#parts.replicas;
    const { leadership } = service.engine.shards;
    this.#certainty = {
      get isCertain() {
        return !leadership.isOver && driver.holdsLease(firstGroup);
      },
      async confirm() {
        await driver.readIndex(firstGroup);
        if (leadership.isOver) throw new CfsError("AGAIN", "this node does not lead any more");
      },
    };
    this.#current = service;
    service.engine.sessions.setServers(this.#servers);
  }

  /** A client wants a session. */
  accept(connection: Connection): void {
    const [service, certainty] = [this.#current, this.#certainty];
    if (service !== null && certainty !== null) return service.engine.sessions.accept(new ConfirmedConnection(connection, certainty));
    const { replicas, addressOf, logger } = this.#parts;
    const { leader } = replicas;
    connection.onFrames = () => undefined;
    connection.onClosed = () => undefined;
    const serving = leader === replicas.self ? "" : (addressOf(leader) ?? "");
    connection.send({ head: encodeServerMessage({ type: "servers", serving, all: this.#servers }), payload: [] });
    connection.close().catch((reason: unknown) => {
      logger.warn("closing a client connection failed", { reason: CfsError.from(reason).message });
    });
  }

  /** Where the nodes are: clients find another one when this one is lost. */
  setServers(addresses: readonly string[]): void {
    this.#servers = addresses;
    this.#current?.engine.sessions.setServers(addresses);
  }

  async #end(): Promise<void> {
    const service = this.#current;
    this.#current = null;
    this.#certainty = null;
    await service?.close();
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#closing.resolve();
    await this.#running;
    await this.#end();
  }
}
