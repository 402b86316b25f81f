/**
 * Opens connections within a deadline, and has the session on which a client makes admin calls.
 * That session uses node:http2, because its messages are few and small. Servers and hot streams use
 * native-session.ts.
 *
 * On this machine sessions are h2c: HTTP/2 with prior knowledge on plain TCP. Between machines they
 * use the sockets of security.ts.
 * Source: RFC 9113; network-transport.bench.ts for the sizes.
 */
import { assert, CfsError, formatAddress, patient } from "@cfs/core";
import { connect as connectHttp2, constants } from "node:http2";
import type { ClientHttp2Session, Settings } from "node:http2";
import { connect as connectSocket } from "node:net";
import type { Socket } from "node:net";
import type { Clock } from "@cfs/core";
import { KeepAlive } from "./keep-alive.ts";
import { limits } from "./limits.ts";
import { fromNodeError } from "./node-error.ts";
import { connectSecurely } from "./security.ts";
import type { ClientSecurity } from "./security.ts";
import { mustAcceptServer } from "./server-users.ts";
import type { Address, ConnectOptions, StreamService } from "./transport.ts";

/** The method that opens a hot stream of the service. */
export function streamPath(service: StreamService): string {
  return `/cfs.v1.${service}/Stream`;
}

export const grpcContentType = "application/grpc+proto";
/** Of a unary call that a node passes on for somebody else. */
export const forwardedHeader = "cfs-forwarded";

const sessionSettings: Readonly<Settings> = {
  initialWindowSize: limits.streamWindowBytes,
  maxFrameSize: limits.http2FrameBytes,
  maxConcurrentStreams: limits.streamsPerSessionMax,
  enablePush: false,
};

/**
 * Node refuses new streams when a session's buffers pass this; our own limits are reached first.
 */
const sessionMemoryMebi = 256;

/** A client's session and why it ended. */
export interface OpenSession {
  readonly session: ClientHttp2Session;
  readonly peer: string;
  /** What ended the session, when it was an error. */
  failure(): CfsError | null;
  /** Ends it now, whatever waits; `session.destroy()` alone would wait for a silent peer. */
  cut(): void;
}

export interface SessionParts {
  readonly clock: Clock;
  /** Null or missing: a plain connection, for servers of this machine. */
  readonly security?: ClientSecurity | null;
}

export interface SessionOptions extends ConnectOptions {
  /** Milliseconds between pings, 0 for none: a dead peer is noticed within twice this. */
  readonly keepAliveMs: number;
  /** Wait for the server's settings. Without TLS, nothing else shows that it is not frozen. */
  readonly mustHear?: boolean;
}

/**
 * Runs `work` until it settles, the deadline passes or the signal aborts; then `cancel` is called
 * and the work's own result is ignored. A passed deadline is TIMED_OUT, an abort throws the
 * signal's reason.
 */
export async function withDeadline<T>(
  clock: Clock,
  options: ConnectOptions,
  doing: string,
  work: (cancel: (run: () => void) => void) => Promise<T>,
): Promise<T> {
  const { signal, timeoutMs } = options;
  assert(timeoutMs >= 1, "a deadline lies in the future");
  signal?.throwIfAborted();
  const stop = Promise.withResolvers<never>();
  let cancel: () => void = () => {};
  const abort = (reason: unknown): void => {
    stop.reject(reason);
    cancel();
  };
  const cancelTimer = patient(clock).after(timeoutMs, () =>
    abort(new CfsError("TIMED_OUT", `${doing}: no answer within ${Math.round(timeoutMs)} ms`)),
  );
  const onAbort = (): void => abort(signal?.reason);
  signal?.addEventListener("abort", onAbort, { once: true });
  try {
    return await Promise.race([work((run) => (cancel = run)), stop.promise]);
  } finally {
    cancelTimer();
    signal?.removeEventListener("abort", onAbort);
  }
}

/** Connects and starts HTTP/2. Without `mustHear`, the server's settings may still be under way. */
export async function openSession(parts: SessionParts, address: Address, options: SessionOptions): Promise<OpenSession> {
  const peer = formatAddress(address);
  const doing = `cannot connect to ${peer}`;
  const socket = await withDeadline(parts.clock, options, doing, (onCancel) =>
    (parts.security ? openSocket : openPlainSocket)(parts, address, doing, onCancel),
  );
  let failure: CfsError | null = null;
  const session = connectHttp2(`${parts.security ? "https" : "http"}://${peer}`, {
    createConnection: () => socket,
    settings: sessionSettings,
    maxSessionMemory: sessionMemoryMebi,
  });
  const cut = (): void => {
    session.destroy();
    socket.destroy();
  };
  session.on("error", (error) => (failure ??= fromNodeError(error, `the session with ${peer} failed`)));
  session.on("goaway", (code) => {
    if (code !== constants.NGHTTP2_NO_ERROR) failure ??= new CfsError("UNREACHABLE", `${peer} ended the session with HTTP/2 error ${code}`);
  });
  session.setLocalWindowSize(limits.sessionWindowBytes);
  const onDead = (reason: CfsError): void => {
    failure ??= reason;
    cut();
  };
  const ping = (): void => void (session.destroyed || session.ping((error) => error === null && keepAlive.answered()));
  if (options.mustHear === true)
    await withDeadline(parts.clock, options, doing, () => {
      // After a close, the first call explains what has answered there.
      return new Promise((resolve) => session.once("remoteSettings", resolve).once("close", resolve));
    }).catch((reason: unknown) => {
      cut();
      throw reason;
    });
  const keepAlive: KeepAlive = new KeepAlive({ clock: parts.clock, peer, ping, onDead }, options);
  session.once("goaway", () => keepAlive.peerIsGoing()).once("close", () => keepAlive.stop());
  if (!session.destroyed) keepAlive.start();
  return { session, peer, failure: () => failure, cut };
}

/** To a server without certificates, whose user this process accepts. */
export async function openPlainSocket(
  parts: Pick<SessionParts, "clock">,
  address: Address,
  doing: string,
  onCancel: (run: () => void) => void,
): Promise<Socket> {
  const socket = await openSocket(parts, address, doing, onCancel, { isPaused: true });
  try {
    await mustAcceptServer(socket, formatAddress(address));
  } catch (reason) {
    socket.destroy();
    throw reason;
  }
  socket.read(0);
  return socket;
}

/** `isPaused`: it reads nothing yet, because a native session could not take such bytes over. */
export function openSocket(
  { security = null }: SessionParts,
  address: Address,
  doing: string,
  onCancel: (run: () => void) => void,
  { isPaused = false }: { readonly isPaused?: boolean } = {},
): Promise<Socket> {
  const { promise, resolve, reject } = Promise.withResolvers<Socket>();
  const fail = (error: unknown): void => reject(fromNodeError(error, doing));
  const open = (): void => {
    socket.off("error", fail);
    if (isPaused) socket.pause();
    resolve(socket);
  };
  const { host, port } = address;
  const socket: Socket = security === null ? connectSocket({ host, port, noDelay: true }, open) : connectSecurely(address, security, open);
  socket.once("error", fail);
  onCancel(() => {
    socket.on("error", () => {}); // The caller already has the deadline's error.
    socket.destroy();
  });
  return promise;
}
