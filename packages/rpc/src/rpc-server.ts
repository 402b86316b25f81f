/**
 * One HTTP/2 server on one port (and a local stream beside it) for both kinds of calls: hot streams
 * (cfs.v1.<Service>/Stream) and the unary services of `routes`.
 *
 * Each session is bounded in streams, window and headers, and pinged; each hot stream becomes a
 * Connection for `onConnection`. Closing ends connections first (what they queued goes out), then
 * tells peers to go (GOAWAY), and cuts what is left after `closeTimeoutMs`.
 * Without certificates, the kernel names the user of each connection. One who is not admitted gets
 * only the refusal.
 * Invariant: after `close` resolves no socket, stream or timer of this server is left.
 */
import { assert, CfsError, formatAddress, patient } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { PeerIdentity } from "@cfs/trust";
import { createServer } from "node:net";
import type { Server, Socket } from "node:net";
import { Admission, LocalListener, peerUserOf } from "@cfs/native";
import type { PeerUser, WireHeaders, WireStream } from "@cfs/native";
import { trailersOf } from "./grpc-status.ts";
import { ServerEnd } from "./http2-end.ts";
import { grpcContentType, streamPath } from "./http2-session.ts";
import { limits } from "./limits.ts";
import { LocalEnd } from "./local-end.ts";
import { isSameUser, localListenName } from "./local-socket.ts";
import { NativeSession } from "./native-session.ts";
import { fromNodeError } from "./node-error.ts";
import type { KnownPeer, ServerSecurity } from "./security.ts";
import { lineageHeader, lineageSocketName, showLineage } from "./shown-lineage.ts";
import { StreamConnection } from "./stream-connection.ts";
import { helloHeader, TransportChoice } from "./transport-choice.ts";
import type { TransportUse } from "./transport-choice.ts";
import { plainPayloadPool, streamServices } from "./transport.ts";
import type { Address, Listener, OnConnection, PayloadPool, StreamService } from "./transport.ts";

export interface RpcServerParts {
  readonly clock: Clock;
  /** Where received payloads go; plain memory when it is missing. */
  readonly pool?: PayloadPool;
  /** Null or missing: plain connections, from the users of this machine that `admission` names. */
  readonly security?: ServerSecurity | null;
  /** Default: root and the own user. */
  readonly admission?: Admission | undefined;
  /** Default: no libfabric. */
  readonly choice?: TransportChoice;
}

export interface IncomingCall {
  readonly stream: WireStream;
  readonly headers: WireHeaders;
  readonly peer: string;
  readonly identity: PeerIdentity | null;
}

/** One method of a unary or server-streaming service; made by `serveUnary`. */
export interface Route {
  /** "/package.Service/Method" */
  readonly path: string;
  /**
   * Answers the call; the promise settles when it is over and never rejects. `signal` aborts when
   * the server closes.
   */
  serve(call: IncomingCall, signal: AbortSignal): Promise<void>;
}

export interface RpcServerOptions {
  readonly onConnection: OnConnection;
  readonly routes: readonly Route[];
  /** What the server shows to each client of a stream. Default: nothing. */
  readonly lineage?: () => string;
  /**
   * Why this server is not the one that a peer means by the HOST:PORT that it has dialled. Asked
   * for streams, and for the calls of nodes. Default: it always is.
   */
  readonly misdirected?: (dialled: string, service: StreamService | null) => CfsError | null;
  /** Milliseconds between keep-alive pings, 0 for none. Default 5000. */
  readonly keepAliveMs?: number;
  /** How long `close` waits for peers before it cuts. Default 2000. */
  readonly closeTimeoutMs?: number;
  /** Connections over TCP, and as many local ones; further ones are closed. Default: `limits`. */
  readonly connectionsMax?: number;
}

/** Where no descriptors are left a waiting connection is looked at again after this. */
const acceptAgainMs = 1_000;
/** A peer that is slower holds a socket for nothing. */
const handshakeMs = 10_000;
/** Connections that only wait to hear why they are refused. Further ones are closed. */
const refusedMax = 32;
const localUse: TransportUse = { transport: "local", why: "both ends are on one machine", fabricBytes: 0 };
const serviceByPath: ReadonlyMap<string, StreamService> = new Map(streamServices.map((service) => [streamPath(service), service]));

export class RpcServer implements Listener {
  readonly #server: Server;
  readonly #security: ServerSecurity | null;
  readonly #admission: Admission;
  /** For clients on this machine. */
  readonly #locals: LocalListener[] = [];
  readonly #lineage: (() => string) | undefined;
  readonly #misdirected: NonNullable<RpcServerOptions["misdirected"]>;
  /** What the last stream or call of a session was for, because the server may learn more later. */
  readonly #dialled: WeakMap<NativeSession, readonly [string, StreamService | null]> = new WeakMap();
  readonly #clock: Clock;
  readonly #pool: PayloadPool;
  readonly #choice: TransportChoice;
  readonly #onConnection: OnConnection;
  readonly #routes: ReadonlyMap<string, Route>;
  readonly #keepAliveMs: number;
  readonly #closeTimeoutMs: number;
  readonly #connectionsMax: number;
  /** The owner is null on a plain connection, and during the handshake. */
  readonly #sessions: Map<NativeSession, KnownPeer | null> = new Map();
  /** Those of users who are not admitted. They do not count against the limit of the others. */
  readonly #refused: Map<NativeSession, CfsError> = new Map();
  readonly #connections: Set<StreamConnection> = new Set();
  readonly #calls: Set<Promise<void>> = new Set();
  readonly #closing: AbortController = new AbortController();
  #closed: Promise<void> | null = null;
  #address: Address = { host: "", port: 0 };

  static async listen(parts: RpcServerParts, address: Address, options: RpcServerOptions): Promise<RpcServer> {
    const server = new RpcServer(parts, options);
    await server.#listen(address);
    return server;
  }

  private constructor(parts: RpcServerParts, options: RpcServerOptions) {
    this.#clock = parts.clock;
    this.#pool = parts.pool ?? plainPayloadPool;
    this.#choice = parts.choice ?? new TransportChoice();
    this.#lineage = options.lineage;
    this.#misdirected = options.misdirected ?? (() => null);
    this.#onConnection = options.onConnection;
    this.#routes = new Map(options.routes.map((route) => [route.path, route]));
    this.#keepAliveMs = options.keepAliveMs ?? 5000;
    this.#closeTimeoutMs = options.closeTimeoutMs ?? 2000;
    this.#connectionsMax = options.connectionsMax ?? limits.connectionsMax;
    this.#security = parts.security ?? null;
    this.#admission = parts.admission ?? new Admission();
    this.#server = createServer({ pauseOnConnect: true }, (socket) => this.#accept(socket));
  }

  get address(): Address {
    return this.#address;
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #listen(address: Address): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const fail = (error: Error): void => reject(fromNodeError(error, `cannot listen on ${formatAddress(address)}`));
    this.#server.once("error", fail);
    this.#server.listen({ host: address.host, port: address.port }, resolve);
    await promise;
    this.#server.off("error", fail);
    const bound = this.#server.address();
    this.#address = { host: address.host, port: typeof bound === "object" && bound !== null ? bound.port : address.port };
    try {
      this.#listenLocally();
    } catch (error) {
      this.#server.close();
      for (const local of this.#locals) local.close();
      throw error;
    }
  }

  #listenLocally(): void {
    const name = localListenName(this.#address);
    if (name === null) return;
    this.#listenAt(name, (fd) => this.#acceptLocal(fd));
    const lineage = this.#lineage;
    if (lineage === undefined) return;
    this.#listenAt(lineageSocketName(name), (fd) => showLineage(fd, this.#refusalOf(peerUserOf(fd)) === null ? lineage() : ""));
  }

  /** For a connection that shows no certificate. */
  #refusalOf(user: PeerUser): CfsError | null {
    if (this.#security === null) return this.#admission.refusal(user, "this server");
    return isSameUser(user)
      ? null
      : new CfsError("KEY_REJECTED", "on its own machine a cluster answers other users with a certificate only");
  }

  #listenAt(name: string, onAccept: (fd: number) => void): void {
    const local = new LocalListener(name, {
      onAccept,
      onRefused: () => void this.#clock.after(acceptAgainMs, () => this.#closing.signal.aborted || local.start()),
    });
    this.#locals.push(local);
    local.start();
  }

  async #close(): Promise<void> {
    const stopped = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    for (const local of this.#locals) local.close();
    const cancelCut = this.#clock.after(this.#closeTimeoutMs, () => {
      for (const session of this.#sessions.keys()) session.cut();
    });
    this.#closing.abort(new CfsError("UNREACHABLE", `the server at ${formatAddress(this.#address)} is closing`));
    await Promise.all([...this.#connections].map((stream) => (this.#choice.accepted.get(stream)?.connection ?? stream).close()));
    await Promise.all(this.#calls);
    for (const session of this.#sessions.keys()) session.goAway();
    await Promise.all([stopped, ...[...this.#sessions.keys()].map((session) => session.closed)]);
    cancelCut();
  }

  /** Ends the connections whose owners have no access any more, or mean another server. */
  recheck(): void {
    for (const [session, known] of this.#sessions) {
      const reason = known?.farewell() ?? this.#whyNotMeant(session);
      if (reason !== null) session.cut(reason);
    }
  }

  #whyNotMeant(session: NativeSession): CfsError | null {
    const dialled = this.#dialled.get(session);
    return dialled === undefined ? null : this.#misdirected(...dialled);
  }

  #accept(socket: Socket): void {
    const peer = remoteOf(socket);
    const refusal = this.#security === null ? this.#refusalOf(peerUserOf(socket)) : null;
    const isFull = refusal === null ? this.#sessions.size - this.#refused.size >= this.#connectionsMax : this.#refused.size >= refusedMax;
    if (this.#closing.signal.aborted || peer === null || isFull) {
      socket.destroy();
      return;
    }
    try {
      this.#beginSession(socket, peer, refusal);
    } catch (reason) {
      // For example, no descriptor was left. The socket is closed, and the peer tries again.
      this.#security?.failed(CfsError.from(reason).text, peer);
    }
  }

  #beginSession(socket: Socket, peer: string, refusal: CfsError | null): void {
    const security = this.#security;
    const session: NativeSession = new NativeSession(
      {
        clock: this.#clock,
        socket,
        peer,
        security,
        kernelTls: this.#choice.kernelTls,
        onOpened: ([certificate = null]) => {
          if (refusal === null) cancelCut();
          this.#sessions.set(session, security?.meet(certificate, peer) ?? null);
        },
        onRequest: (stream, headers) => this.#dispatch(session, stream, headers),
        onClosed: () => {
          cancelCut();
          if (this.#sessions.get(session) === null)
            security?.failed(session.failure?.text ?? "the connection ended in the handshake", peer);
          this.#sessions.delete(session);
          this.#refused.delete(session);
        },
      },
      { keepAliveMs: this.#keepAliveMs },
    );
    const cancelCut = patient(this.#clock).after(handshakeMs, () =>
      session.cut(new CfsError("TIMED_OUT", `no handshake within ${handshakeMs} ms`)),
    );
    this.#sessions.set(session, null);
    if (refusal !== null) this.#refused.set(session, refusal);
  }

  #acceptLocal(fd: number): void {
    const peer = "local";
    const refusal = this.#refusalOf(peerUserOf(fd));
    const after = (delayMs: number, call: () => void): (() => void) => patient(this.#clock).after(delayMs, call);
    const onReleased = (): void => this.#forget(connection);
    const end = new LocalEnd({ fd, peer, clock: this.#clock, onReleased, service: null }, { keepAliveMs: this.#keepAliveMs });
    const connection: StreamConnection = new StreamConnection(
      { end, pool: this.#pool, peer, after },
      { closeTimeoutMs: this.#closeTimeoutMs },
    );
    if (refusal !== null) {
      connection.fail(refusal);
      return;
    }
    if (this.#connections.size >= this.#connectionsMax) {
      connection.fail(new CfsError("AGAIN", `this server has ${this.#connectionsMax} connections already`));
      return;
    }
    this.#connections.add(connection);
    end.opened.then(
      (service) => {
        if (this.#connections.has(connection)) this.#choice.accepted.set(connection, { connection, service, use: () => localUse });
        if (!this.#closing.signal.aborted) this.#onConnection(connection, service);
      },
      () => undefined, // It has closed before it said what it is for.
    );
  }

  #forget(connection: StreamConnection): void {
    this.#connections.delete(connection);
    this.#choice.accepted.delete(connection);
  }

  #dispatch(session: NativeSession, stream: WireStream, headers: WireHeaders): void {
    const ofStranger = this.#refused.get(session);
    if (ofStranger !== undefined) return refuse(stream, ofStranger);
    const known = this.#sessions.get(session) ?? null;
    assert(known !== null || this.#security === null, "a secure server knows the owner of each call");
    const identity = known?.identity ?? null;
    const path = String(headers[":path"]);
    const route = this.#routes.get(path);
    const service = serviceByPath.get(path);
    if (headers["content-type"]?.startsWith("application/grpc") !== true) {
      stream.respond({ ":status": "415" }, { hasBody: false });
      stream.resume();
      return;
    }
    if (service !== undefined || identity?.role === "node") this.#dialled.set(session, [headers[":authority"] ?? "", service ?? null]);
    const refusal = this.#closing.signal.aborted
      ? new CfsError("UNREACHABLE", "this server is closing")
      : (known?.refusal(path) ?? this.#whyNotMeant(session));
    if (refusal !== null) {
      refuse(stream, refusal, this.#shown);
    } else if (service !== undefined) {
      this.#connect(session, { stream, headers, peer: session.peer, identity }, service);
    } else if (route === undefined) {
      refuse(stream, new CfsError("NOT_IMPLEMENTED", `there is no method ${path}`));
    } else {
      const call = route
        .serve({ stream, headers, peer: session.peer, identity }, this.#closing.signal)
        .finally(() => this.#calls.delete(call));
      this.#calls.add(call);
    }
  }

  get #shown(): Record<string, string> {
    return this.#lineage === undefined ? {} : { [lineageHeader]: this.#lineage() };
  }

  #connect(session: NativeSession, { stream, headers, peer, identity }: IncomingCall, service: StreamService): void {
    const end = new ServerEnd(stream, session, () => this.#forget(connection));
    const after = (delayMs: number, call: () => void): (() => void) => this.#clock.after(delayMs, call);
    const connection: StreamConnection = new StreamConnection(
      { end, pool: this.#pool, peer, identity, after },
      { closeTimeoutMs: this.#closeTimeoutMs },
    );
    this.#connections.add(connection);
    const [ownHello, peerHello] = [this.#choice.hello(), headers[helloHeader]];
    stream.respond({ ":status": "200", "content-type": grpcContentType, [helloHeader]: ownHello, ...this.#shown }, { hasBody: true });
    const joined = this.#choice.join({ stream: connection, pool: this.#pool, isServer: true, host: session.host, ownHello, peerHello });
    this.#choice.accepted.set(connection, { ...joined, service });
    this.#onConnection(joined.connection, service);
  }
}

function remoteOf({ remoteAddress, remotePort }: Socket): string | null {
  return remoteAddress === undefined ? null : formatAddress({ host: remoteAddress, port: remotePort ?? 0 });
}

/** Answers with a status and nothing else. */
export function refuse(stream: WireStream, error: CfsError, headers: Record<string, string> = {}): void {
  stream.respond(
    { ":status": "200", "content-type": grpcContentType, "grpc-accept-encoding": "identity", ...headers, ...trailersOf(error) },
    { hasBody: false },
  );
  stream.resume();
}
