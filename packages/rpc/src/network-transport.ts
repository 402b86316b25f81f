/**
 * The transport between processes, on one machine or on several.
 *
 * A server on the same machine is reached by its local stream (local-end.ts). To any other one each
 * connection is a call of the gRPC method cfs.v1.<Service>/Stream, with the same messages, on an
 * HTTP/2 session of its own: streams of one session share a TCP connection, its window and its
 * losses, and admin calls must not wait behind bulk. A stock gRPC client can call the same method
 * (grpc-interop.test.ts).
 */
import { CfsError, formatAddress, patient } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { localConnect, peerUserOf } from "@cfs/native";
import { closeSync } from "node:fs";
import type { Socket } from "node:net";
import { ClientEnd } from "./http2-end.ts";
import { grpcContentType, openPlainSocket, openSocket, streamPath, withDeadline } from "./http2-session.ts";
import { NativeSession } from "./native-session.ts";
import type { ClientSecurity } from "./security.ts";
import { LocalEnd } from "./local-end.ts";
import { isSameUser, localConnectName } from "./local-socket.ts";
import { RpcServer } from "./rpc-server.ts";
import { mustAcceptServer } from "./server-users.ts";
import { askLineage, lineageHeader } from "./shown-lineage.ts";
import type { LineageJudge } from "./shown-lineage.ts";
import { StreamConnection } from "./stream-connection.ts";
import { helloHeader, TransportChoice } from "./transport-choice.ts";
import { plainPayloadPool } from "./transport.ts";
import type { Address, Connection, ConnectOptions, Listener, OnConnection, PayloadPool, StreamService, Transport } from "./transport.ts";
import { decodeVerdict, socketPair, TunnelEnd } from "./tunnel.ts";

export interface NetworkTransportParts {
  readonly clock: Clock;
  /** Where received payloads go; plain memory when it is missing. */
  readonly pool?: PayloadPool;
  /**
   * Asked before each connection, because certificates are renewed. Null or missing: a plain
   * connection, for servers of this machine.
   */
  readonly security?: () => ClientSecurity | null;
  /** Default: no libfabric. */
  readonly choice?: TransportChoice;
  /** Is asked about each server before its stream or its refusal counts. */
  readonly judgeLineage?: LineageJudge;
}

export interface NetworkTransportOptions {
  /**
   * Milliseconds between keep-alive pings, 0 for none. A dead peer is noticed within twice this.
   * Default 5000.
   */
  readonly keepAliveMs?: number;
  /** How long `close` waits for the peer before it cuts. Default 2000, range 1 to 60,000. */
  readonly closeTimeoutMs?: number;
  /** Reach servers of this machine by their local stream. Default: unless libfabric is forced. */
  readonly isLocalPreferred?: boolean;
}

/** A connection through a relay. */
export interface RelayedConnection {
  readonly connection: Connection;
  /** Resolves when the tunnel has closed. */
  readonly closed: Promise<void>;
  /** Ends it at once. Its owner hears the reason. */
  cut(reason: CfsError): void;
}

export const defaultKeepAliveMs = 5000;
export const defaultCloseTimeoutMs = 2000;

/** A fabric would need the direct way, and no card sees the socket of a tunnel. */
const tunnelChoice = new TransportChoice("comes through a relay");

export class NetworkTransport implements Transport {
  readonly #clock: Clock;
  readonly #pool: PayloadPool;
  readonly #security: () => ClientSecurity | null;
  readonly #choice: TransportChoice;
  readonly #judgeLineage: LineageJudge | undefined;
  readonly #keepAliveMs: number;
  readonly #closeTimeoutMs: number;
  readonly #isLocalPreferred: boolean;

  constructor(parts: NetworkTransportParts, options: NetworkTransportOptions = {}) {
    this.#clock = parts.clock;
    this.#pool = parts.pool ?? plainPayloadPool;
    this.#security = parts.security ?? (() => null);
    this.#choice = parts.choice ?? new TransportChoice();
    this.#judgeLineage = parts.judgeLineage;
    this.#keepAliveMs = options.keepAliveMs ?? defaultKeepAliveMs;
    this.#closeTimeoutMs = options.closeTimeoutMs ?? defaultCloseTimeoutMs;
    this.#isLocalPreferred = options.isLocalPreferred ?? !this.#choice.isForced;
  }

  async connect(address: Address, options: ConnectOptions): Promise<Connection> {
    const security = this.#security();
    const local = options.isForThread === true ? null : await this.#connectLocally(address, options, security !== null);
    if (local !== null) return local;
    const peer = formatAddress(address);
    const doing = `cannot connect to ${peer}`;
    return await withDeadline(this.#clock, options, doing, async (onCancel) => {
      const socket = await (security === null ? openPlainSocket : openSocket)({ clock: this.#clock }, address, doing, onCancel);
      return (await this.#openStream({ socket, peer, security, choice: this.#choice }, options.service ?? "Session", onCancel)).connection;
    });
  }

  /**
   * Connects to `address` through a tunnel of `relay`. If the relay does not reach it either, the
   * error has the address in its detail `unreached`.
   */
  async connectThrough(relay: Address, address: Address, options: ConnectOptions): Promise<RelayedConnection> {
    const peer = formatAddress(address);
    const doing = `cannot connect to ${peer} through ${formatAddress(relay)}`;
    const beginMs = this.#clock.monotonicMs();
    const stream = await this.connect(relay, { ...options, service: "Relay", isForThread: false }).catch((cause: unknown) => {
      options.signal?.throwIfAborted();
      const { code, text } = CfsError.from(cause);
      // Only a revocation says something about the client. The rest is a fault of this relay.
      throw code === "KEY_REVOKED" ? cause : new CfsError("UNREACHABLE", `${doing}: ${text}`, { cause });
    });
    const tunnel = new TunnelEnd({ clock: this.#clock, pool: this.#pool }, stream);
    const timeoutMs = Math.max(1, options.timeoutMs - (this.#clock.monotonicMs() - beginMs));
    try {
      return await withDeadline(this.#clock, { ...options, timeoutMs }, doing, async (onCancel) => {
        tunnel.send(Buffer.from(peer));
        const refusal = decodeVerdict(await tunnel.greeting());
        if (refusal !== null) {
          const isDown = refusal.code === "UNREACHABLE" || refusal.code === "TIMED_OUT";
          throw new CfsError("UNREACHABLE", `${doing}: ${refusal.text}`, { details: isDown ? { unreached: peer } : {} });
        }
        const [socket, far] = await socketPair();
        tunnel.join(far);
        const parts = { socket, peer, security: this.#security(), choice: tunnelChoice };
        return { ...(await this.#openStream(parts, options.service ?? "Session", onCancel)), closed: tunnel.closed };
      });
    } catch (reason) {
      tunnel.close();
      throw reason;
    }
  }

  listen(address: Address, onConnection: OnConnection): Promise<Listener> {
    return RpcServer.listen({ clock: this.#clock, pool: this.#pool, choice: this.#choice }, address, {
      onConnection,
      routes: [],
      keepAliveMs: this.#keepAliveMs,
      closeTimeoutMs: this.#closeTimeoutMs,
    });
  }

  /**
   * By the local stream, where a server of this machine has one: in a cluster, one of this user.
   */
  async #connectLocally(address: Address, options: ConnectOptions, isCluster: boolean): Promise<Connection | null> {
    options.signal?.throwIfAborted();
    // Native appends read HTTP/2 only. So a cluster on one machine takes the same way as any other.
    const name = this.#isLocalPreferred && options.service !== "Raft" ? localConnectName(address) : null;
    const fd = name === null ? -1 : localConnect(name);
    if (name === null || fd < 0) return null;
    const user = peerUserOf(fd);
    if (isCluster && !isSameUser(user)) {
      closeSync(fd);
      return null;
    }
    const peer = formatAddress(address);
    try {
      if (!isCluster) await mustAcceptServer(fd, peer);
    } catch (reason) {
      closeSync(fd);
      throw reason;
    }
    const after = (delayMs: number, call: () => void): (() => void) => patient(this.#clock).after(delayMs, call);
    const end = new LocalEnd({ fd, peer, clock: this.#clock, service: options.service ?? "Session" }, { keepAliveMs: this.#keepAliveMs });
    const connection = new StreamConnection({ end, pool: this.#pool, peer, after }, { closeTimeoutMs: this.#closeTimeoutMs });
    try {
      await withDeadline(this.#clock, options, `cannot connect to ${peer}`, async (onCancel) => {
        await end.opened;
        // In this order, an answer of another process means that the stream is dead.
        const refusal = this.#judgeLineage?.(await askLineage(name, user, onCancel), peer);
        if (refusal) throw refusal;
      });
    } catch (error) {
      end.cut();
      throw error;
    }
    return connection;
  }

  #openStream(
    parts: { readonly socket: Socket; readonly peer: string; readonly security: ClientSecurity | null; readonly choice: TransportChoice },
    service: StreamService,
    onCancel: (run: () => void) => void,
  ): Promise<Omit<RelayedConnection, "closed">> {
    const { peer, security, choice } = parts;
    const { promise, resolve, reject } = Promise.withResolvers<Omit<RelayedConnection, "closed">>();
    const call = (): void => {
      const target = {
        ":method": "POST",
        ":scheme": security === null ? "http" : "https",
        ":authority": peer,
        ":path": streamPath(service),
      };
      const ownHello = choice.hello();
      const stream = session.request({ ...target, "content-type": grpcContentType, te: "trailers", [helloHeader]: ownHello });
      const end = new ClientEnd(stream, session, (answer, { [helloHeader]: peerHello, [lineageHeader]: lineage = "" }) => {
        const refusal = this.#judgeLineage?.(lineage, peer) ?? answer;
        if (refusal !== null) return session.cut(refusal);
        const meeting = { stream: connection, pool: this.#pool, isServer: false, host: session.host, ownHello, peerHello };
        resolve({ connection: choice.join(meeting).connection, cut: (reason) => session.cut(reason) });
      });
      const connection: StreamConnection = new StreamConnection(
        { end, pool: this.#pool, peer, after: (delayMs, run) => this.#clock.after(delayMs, run) },
        { closeTimeoutMs: this.#closeTimeoutMs },
      );
    };
    const session: NativeSession = new NativeSession(
      {
        ...parts,
        clock: this.#clock,
        kernelTls: choice.kernelTls,
        onRequest: null,
        onClosed: () => reject(session.failure ?? new CfsError("UNREACHABLE", `${peer} closed the connection before it answered`)),
        onOpened: (chain) => {
          try {
            security?.check(chain);
          } catch (reason) {
            // A server that was given up may have an old authority, which must not end the client.
            throw (CfsError.from(reason).code === "KEY_REJECTED" ? this.#judgeLineage?.("", peer) : null) ?? reason;
          }
          call();
        },
      },
      { keepAliveMs: this.#keepAliveMs },
    );
    onCancel(() => session.cut());
    return promise;
  }
}
