/**
 * Joins two connections that name the same place, for sites that cannot accept connections.
 *
 * Invariants: it has no key and no file, and it connects to nobody. TLS runs from site to site
 * through it. A slow receiver stops its sender, so each connection has a small buffer at most.
 */
import { once } from "node:events";
import { createServer } from "node:net";
import type { AddressInfo, BlockList, Server, Socket } from "node:net";
import { addressError } from "@cfs/core";
import type { Address, Clock, Logger } from "@cfs/core";
import { decodeMeeting, meetingBytes, meetingWaitMs } from "./meeting-format.ts";
import type { Meeting } from "./meeting-format.ts";

export interface ConduitParts {
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface ConduitOptions {
  readonly listen: Address;
  readonly connectionsMax: number;
  readonly connectionsPerAddressMax: number;
  /** Null: all addresses. */
  readonly allowed: BlockList | null;
}

const openingMs = 5_000;
/** Sites send something every few seconds. */
const idleMs = 2 * meetingWaitMs;
const warningEveryMs = 10_000;

export class Conduit implements AsyncDisposable {
  readonly #parts: ConduitParts;
  readonly #options: ConduitOptions;
  readonly #server: Server = createServer({ noDelay: true }, (socket) => this.#accept(socket));
  readonly #sockets = new Set<Socket>();
  readonly #countByHost = new Map<string, number>();
  readonly #waiting = new Map<string, Meeting & { readonly socket: Socket }>();
  #refusedCount = 0;
  #warnedMs = -Infinity;

  private constructor(parts: ConduitParts, options: ConduitOptions) {
    this.#parts = parts;
    this.#options = options;
  }

  static async open(parts: ConduitParts, options: ConduitOptions): Promise<Conduit> {
    const conduit = new Conduit(parts, options);
    await once(conduit.#server.listen(options.listen), "listening").catch((reason: unknown) => {
      throw addressError(options.listen, reason as NodeJS.ErrnoException);
    });
    conduit.#server.on("error", ({ message }) => parts.logger.warn("a connection was not accepted", { reason: message }));
    return conduit;
  }

  get address(): Address {
    return { host: this.#options.listen.host, port: (this.#server.address() as AddressInfo).port };
  }

  #accept(socket: Socket): void {
    const { allowed, connectionsMax, connectionsPerAddressMax } = this.#options;
    const host = socket.remoteAddress ?? "";
    const count = this.#countByHost.get(host) ?? 0;
    socket.on("error", () => socket.destroy());
    if (allowed?.check(host, host.includes(":") ? "ipv6" : "ipv4") === false) return this.#refuse(socket, "--allow does not name it");
    if (this.#sockets.size >= connectionsMax) return this.#refuse(socket, "the limit of --connections is reached");
    if (count >= connectionsPerAddressMax) return this.#refuse(socket, "the limit of --connections-per-address is reached");
    this.#sockets.add(socket);
    this.#countByHost.set(host, count + 1);
    const cancel = this.#parts.clock.after(openingMs, () => this.#refuse(socket, "it has named no place"));
    socket.setTimeout(idleMs, () => socket.destroy());
    socket.once("close", () => {
      cancel();
      this.#sockets.delete(socket);
      const left = (this.#countByHost.get(host) ?? 1) - 1;
      if (left === 0) this.#countByHost.delete(host);
      else this.#countByHost.set(host, left);
    });
    let opening = Buffer.alloc(0);
    // A site sends nothing more while it waits, so further bytes end the connection too.
    socket.on("data", (bytes: Buffer) => {
      opening = Buffer.concat([opening, bytes]);
      if (opening.length < meetingBytes) return;
      cancel();
      const meeting = decodeMeeting(opening);
      if (meeting === null) this.#refuse(socket, "it is no site of cfs");
      else this.#meet(socket, meeting);
    });
  }

  #meet(socket: Socket, meeting: Meeting): void {
    const { place } = meeting;
    const other = this.#waiting.get(place);
    if (other === undefined || other.isInviter === meeting.isInviter) {
      // The older one is of a server that has gone.
      other?.socket.destroy();
      this.#waiting.set(place, { ...meeting, socket });
      socket.once("close", () => this.#waiting.get(place)?.socket === socket && this.#waiting.delete(place));
      return;
    }
    this.#waiting.delete(place);
    this.#parts.logger.debug("two sites have met", { one: other.socket.remoteAddress ?? "", other: socket.remoteAddress ?? "" });
    carry(socket, other.socket);
    carry(other.socket, socket);
  }

  #refuse(socket: Socket, reason: string): void {
    const { clock, logger } = this.#parts;
    const fields = { peer: socket.remoteAddress ?? "", reason, refusedCount: ++this.#refusedCount };
    socket.destroy();
    if (clock.monotonicMs() < this.#warnedMs + warningEveryMs) return;
    this.#warnedMs = clock.monotonicMs();
    logger.warn("a connection was refused", fields);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    if (this.#server.listening) await this.#server[Symbol.asyncDispose]();
  }
}

function carry(from: Socket, to: Socket): void {
  to.write(Uint8Array.of(1));
  from.removeAllListeners("data").pipe(to);
  from.once("close", () => to.destroySoon());
}
