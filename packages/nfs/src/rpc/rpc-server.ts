/**
 * Listens on TCP and UDP, and keeps all connections within their limits.
 *
 * NFS clients connect again and repeat their calls. So the server may close any connection, and at
 * a limit it closes the least useful one instead of rejecting a new client.
 */
import { once } from "node:events";
import { createServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { CfsError, withinMemory } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { descriptorCalls, listenForDatagrams } from "@cfs/native";
import type { Datagram } from "@cfs/native";
import { recordBytesMax } from "../limits.ts";
import { Connection } from "./connection.ts";
import type { ConnectionOwner } from "./connection.ts";
import type { Dispatcher } from "./dispatcher.ts";
import type { LocalCaller, LocalCallers } from "./local-callers.ts";
import type { RecordMemory } from "./record-format.ts";

export interface RpcServerParts {
  readonly dispatcher: Dispatcher;
  readonly callers: LocalCallers;
  readonly pool: RecordMemory;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Whether any share allows the address. */
  readonly isKnown: (address: string) => boolean;
}

const heldBytesMax = withinMemory(128 << 20, 1 / 8);
const callsPerConnection = 32;
const datagramsMax = 256;
/** Connections that wait for the name service. */
const waitingMax = 256;
/** Enough to ask for a mount, and to get the refusal. */
const strangerRecordBytesMax = 4096;
const stallSecondsMax = 120;
const finishMs = 10_000;

export class RpcServer implements ConnectionOwner {
  readonly dispatcher: Dispatcher;
  readonly pool: RecordMemory;
  readonly logger: Logger;
  readonly scratch: Buffer = Buffer.allocUnsafeSlow(16 << 10);
  readonly connections: Set<Connection> = new Set();
  nowSeconds = 0;
  heldBytes = 0;
  /** Connections that were closed because of a limit. */
  evictedCount = 0;
  readonly #parts: RpcServerParts;
  readonly #connectionsMax: number;
  readonly #calls = descriptorCalls();
  readonly #listeners: { close(): unknown }[] = [];
  readonly #waiting = new Set<Socket>();
  #datagramCount = 0;
  #onEmpty: (() => void) | null = null;

  constructor(parts: RpcServerParts, connectionsMax: number) {
    this.dispatcher = parts.dispatcher;
    this.pool = parts.pool;
    this.logger = parts.logger;
    this.#parts = parts;
    this.#connectionsMax = connectionsMax;
  }

  get callsMax(): number {
    return this.heldBytes > heldBytesMax ? 1 : callsPerConnection;
  }

  /** A host of null means all addresses. */
  async listen(host: string | null, port: number): Promise<void> {
    const options = { pauseOnConnect: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 60_000 };
    const tcp = createServer(options, (socket) => this.#identify(socket));
    try {
      await once(tcp.listen({ port, backlog: 4096, ...(host === null ? {} : { host }) }), "listening");
      const bound = tcp.address() as AddressInfo;
      const udp = listenForDatagrams(bound.address, bound.port, (datagram) => this.#answer(datagram));
      const warn = ({ message }: Error): void => this.logger.warn("a listening socket failed", { reason: message });
      this.#listeners.push(tcp.on("error", warn), udp);
    } catch (cause) {
      tcp.close();
      const { errno = -5, code } = cause as NodeJS.ErrnoException;
      const why =
        code === "EADDRINUSE"
          ? "another program uses it"
          : code === "EACCES"
            ? "only root may use it"
            : `the address is not usable (${code})`;
      const details = { next: "choose another address or port: --listen HOST:PORT" };
      throw CfsError.fromErrno(-errno, `the gateway cannot listen on port ${port} of ${host ?? "this machine"}: ${why}`, {
        cause,
        details,
      });
    }
  }

  #answer(datagram: Datagram): void {
    const { bytes, address, port } = datagram;
    // A reply to a forged sender would attack that sender.
    if (!this.#parts.isKnown(address) || this.#datagramCount >= datagramsMax) return;
    this.#datagramCount++;
    const answer = async (): Promise<void> => {
      const local = this.#parts.callers.ofDatagram(address, port);
      const reply = await this.dispatcher.answer(bytes, { address, port, localAddress: null, local });
      datagram.answer(Buffer.concat(reply.views(4)));
    };
    answer()
      .finally(() => this.#datagramCount--)
      .catch((reason: unknown) => this.logger.debug("a datagram got no reply", { client: address, reason: String(reason) }));
  }

  #identify(socket: Socket): void {
    const caller = this.#parts.callers.ofConnection(socket);
    if (caller instanceof Promise && this.#waiting.size >= waitingMax) return void socket.destroy();
    this.#waiting.add(socket);
    const accept = (local: LocalCaller | undefined): void => {
      if (this.#waiting.delete(socket)) this.#accept(socket, local);
    };
    if (caller instanceof Promise) caller.then(accept, () => socket.destroy());
    else accept(caller);
  }

  /** Takes the descriptor from Node, whose streams would copy every record. */
  #accept(socket: Socket, local: LocalCaller | undefined): void {
    const { remoteAddress = "", remotePort = 0, localAddress = "" } = socket;
    const peer = { address: plainAddress(remoteAddress), port: remotePort, localAddress: plainAddress(localAddress), local };
    const isKnown = peer.address === peer.localAddress || this.#parts.isKnown(peer.address);
    const isWelcome = remoteAddress !== "" && (isKnown || 2 * this.connections.size < this.#connectionsMax);
    const fd = isWelcome ? this.#calls.fdDuplicate((socket as unknown as { _handle: { fd: number } })._handle.fd) : -1;
    socket.destroy();
    if (fd < 0) return;
    if (this.connections.size >= this.#connectionsMax) {
      const byUse = [...this.connections].sort(
        (a, b) => Math.sign(a.callCount) - Math.sign(b.callCount) || a.activeSeconds - b.activeSeconds,
      );
      for (const one of byUse.slice(0, Math.ceil(byUse.length / 64)))
        this.#evict(one, "closing an idle connection, because there are too many");
    }
    this.connections.add(new Connection(this, fd, peer, isKnown ? recordBytesMax : strangerRecordBytesMax));
  }

  onHeld(changeBytes: number): void {
    this.heldBytes += changeBytes;
    if (changeBytes > 0 && this.heldBytes > 2 * heldBytesMax) this.#evictStalled(0);
  }

  onClosed(connection: Connection): void {
    this.connections.delete(connection);
    if (this.connections.size === 0) this.#onEmpty?.();
  }

  /** The owner calls this once a second. */
  tick(passesStuckCalls: boolean): void {
    this.nowSeconds++;
    if (passesStuckCalls) for (const connection of this.connections) connection.passStuckCalls();
    if (this.heldBytes > heldBytesMax / 2) this.#evictStalled(this.heldBytes > heldBytesMax ? 2 : stallSecondsMax);
  }

  #evictStalled(secondsMin: number): void {
    const stalled = [...this.connections].filter((one) => one.stalledBytes > 0 && this.nowSeconds - one.activeSeconds >= secondsMin);
    for (const one of stalled.sort((a, b) => a.activeSeconds - b.activeSeconds || b.stalledBytes - a.stalledBytes)) {
      if (this.heldBytes > heldBytesMax / 2) this.#evict(one, "closing a slow connection, because memory is short");
    }
  }

  #evict(connection: Connection, message: string): void {
    this.evictedCount++;
    this.logger.warn(message, { client: connection.peer.address });
    connection.close();
  }

  /** Stops listening, answers the calls that run, and closes the connections. */
  async close(): Promise<void> {
    for (const listener of this.#listeners.splice(0)) listener.close();
    for (const socket of this.#waiting) socket.destroy();
    this.#waiting.clear();
    for (const connection of this.connections) connection.finish();
    if (this.connections.size === 0) return;
    const cancel = this.#parts.clock.after(finishMs, () => this.connections.forEach((connection) => connection.close()));
    await new Promise<void>((resolve) => (this.#onEmpty = resolve));
    cancel();
  }
}

function plainAddress(address: string): string {
  return address.startsWith("::ffff:") ? address.slice(7) : address;
}
