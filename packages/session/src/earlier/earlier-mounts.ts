/**
 * The mounts of 0.1.0 and 0.2.0 on one server. They know no routes, so each of their connections
 * gets an adapter (docs/internals/earlier-releases.md).
 */
import { CfsError } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import type { Hello } from "../format/session-format.ts";
import type { RelayedLocks } from "./lock-relay.ts";
import { MountAdapter } from "./mount-adapter.ts";
import type { AdaptedLink } from "./mount-adapter.ts";

/** The calls fail when the roster is over. */
export interface EarlierMountPeers {
  /** On the coordinator. False while a node has shards that cannot serve such a mount. */
  admit(): boolean;
  /** Calls `EarlierMounts.generationOf` on the coordinator. */
  generationOf(clientId: ClientId): Promise<number | null>;
  /** Calls `EarlierMounts.take` on a server of the map. */
  relay(server: number, locks: RelayedLocks): Promise<void>;
}

export function isEarlierMount({ knowsRoutes }: Pick<Hello, "knowsRoutes">): boolean {
  return knowsRoutes !== true;
}

export class EarlierMounts {
  readonly #peers: EarlierMountPeers;
  readonly #adapterOf: (clientId: ClientId) => MountAdapter | null;
  #lastGeneration = 0;

  /** `adapterOf`: of the present connection of a session. */
  constructor(peers: EarlierMountPeers, adapterOf: (clientId: ClientId) => MountAdapter | null) {
    this.#peers = peers;
    this.#adapterOf = adapterOf;
  }

  /** The mount greets the coordinator first, and waits there until all others have welcomed it. */
  async adapt(link: AdaptedLink, hello: Hello): Promise<MountAdapter> {
    const generation = hello.epoch === 0 ? ++this.#lastGeneration : await this.#peers.generationOf(hello.clientId);
    if (generation === null) throw new CfsError("AGAIN", "the coordinator has no connection of this client");
    return new MountAdapter({ link, hello, generation, send: (server, locks) => this.#peers.relay(server, locks) });
  }

  generationOf(clientId: ClientId): number | null {
    return this.#adapterOf(clientId)?.generation ?? null;
  }

  /** A lock of an earlier generation must not count, because a claim has replaced it. */
  take(locks: RelayedLocks): void {
    const adapter = this.#adapterOf(locks.clientId);
    if (adapter?.generation !== locks.generation) throw new CfsError("NOT_FOUND", "the connection of this client has ended");
    adapter.takeRelayed(locks);
  }
}
