/**
 * A node as a relay: it connects a client to another node that the client cannot reach itself
 * (docs/internals/relays.md).
 *
 * The TLS session in a tunnel is between the client and the target. So the relay can neither read
 * nor change it, and the target judges the client by its own certificate.
 * Invariant: the relay connects only to addresses that `nodeAt` knows.
 */
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { openSocket, withDeadline } from "./http2-session.ts";
import { limits } from "./limits.ts";
import { addressOf } from "./transport.ts";
import type { Connection, PayloadPool } from "./transport.ts";
import { encodeVerdict, TunnelEnd } from "./tunnel.ts";

export interface RelayParts {
  readonly clock: Clock;
  /** The streams receive into it. */
  readonly pool: PayloadPool;
  /** The number of the other node of this cluster that has HOST:PORT; null for any other text. */
  readonly nodeAt: (address: string) => number | null;
}

export interface RelayOptions {
  readonly tunnelsMax: number;
}

/** The open tunnels of one machine to one node. */
export interface RelayReport {
  /** The IP address of the machine. */
  readonly from: string;
  /** The id of its certificate; empty without one. */
  readonly certificate: string;
  readonly toNode: number;
  readonly tunnels: number;
}

interface Use extends Pick<RelayReport, "from" | "certificate"> {
  /** Null until the target has accepted the connection. */
  toNode: number | null;
}

/** For the request of the client and the connection to the target together. */
const openTimeoutMs = 2_000;

export class Relay {
  readonly #parts: RelayParts;
  readonly #options: RelayOptions;
  readonly #uses: Map<TunnelEnd, Use> = new Map();
  /** Since the start, in both directions. */
  relayedBytes = 0;

  constructor(parts: RelayParts, options: RelayOptions) {
    this.#parts = parts;
    this.#options = options;
  }

  get reports(): readonly RelayReport[] {
    const open = [...this.#uses.values()].flatMap(({ toNode, ...who }) => (toNode === null ? [] : [{ ...who, toNode }]));
    const groups = Map.groupBy(open, ({ from, certificate, toNode }) => `${from} ${certificate} ${toNode}`);
    return [...groups.values()].flatMap((group) => group.slice(0, 1).map((use) => ({ ...use, tunnels: group.length })));
  }

  /** The tunnel ends with its stream, which the listener closes when it stops. */
  accept(stream: Connection): void {
    const end = new TunnelEnd({ ...this.#parts, onBytes: (countBytes) => void (this.relayedBytes += countBytes) }, stream);
    const use: Use = { from: stream.peer.replace(/:\d+$/, ""), certificate: stream.identity?.id ?? "", toNode: null };
    this.#open(end, use).catch((reason: unknown) => {
      end.send(encodeVerdict(CfsError.from(reason)));
      end.close();
    });
  }

  async #open(end: TunnelEnd, use: Use): Promise<void> {
    const { clock, nodeAt } = this.#parts;
    this.#mustHaveRoom(use);
    this.#uses.set(end, use);
    const forget = (): void => void this.#uses.delete(end);
    end.closed.then(forget, forget);
    await withDeadline(clock, { timeoutMs: openTimeoutMs }, "the relay cannot connect", async (onCancel) => {
      const address = (await end.greeting()).toString("utf8", 0, limits.reasonLengthMax);
      const node = nodeAt(address);
      if (node === null) throw new CfsError("NOT_FOUND", "the relay knows no other server of its cluster at this address");
      const socket = await openSocket({ clock }, addressOf(address), "the relay cannot connect", onCancel);
      use.toNode = node;
      end.send(encodeVerdict(null));
      end.join(socket);
    });
  }

  /** One machine cannot take all tunnels from the others. */
  #mustHaveRoom({ certificate }: Use): void {
    const { tunnelsMax } = this.#options;
    const ownCount = [...this.#uses.values()].filter((use) => use.certificate === certificate).length;
    if (this.#uses.size >= tunnelsMax) throw new CfsError("AGAIN", `the relay has ${this.#uses.size} tunnels, and takes no more`);
    if (ownCount >= tunnelsMax / 4) throw new CfsError("AGAIN", `the relay has ${ownCount} tunnels of this machine, and takes no more`);
  }
}
