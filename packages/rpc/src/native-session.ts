/**
 * An HTTP/2 session in native code, with what both ends add to it: settings, keep-alive pings, and
 * the reason for its end.
 *
 * Servers use it for all calls, and clients for hot streams (docs/adr/0009). node:net accepts or
 * connects the socket, and this class takes it over before anything is read.
 */
import { X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import { getSystemErrorMessage, getSystemErrorName } from "node:util";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { WireSession } from "@cfs/native";
import type { WireHeaders, WireLoss, WireOptions, WireStream } from "@cfs/native";
import { KeepAlive } from "./keep-alive.ts";
import type { KernelTls } from "./kernel-tls.ts";
import { limits } from "./limits.ts";
import { fromNodeError, notHttp2Text, notTlsText } from "./node-error.ts";
import { chainMax, chainText } from "./security.ts";
import type { Credentials } from "./security.ts";

export interface NativeSessionParts {
  readonly clock: Clock;
  /** A connected socket. It is destroyed, also if the constructor throws. */
  readonly socket: Socket;
  readonly peer: string;
  /** Null: no TLS. */
  readonly security: { readonly credentials: Credentials | null } | null;
  /** Null: this process encrypts. */
  readonly kernelTls: KernelTls | null;
  /** Gets the certificates of the peer before any call. If it throws, the session ends. */
  readonly onOpened: (chain: readonly X509Certificate[]) => void;
  /** Null at a client. */
  readonly onRequest: ((stream: WireStream, headers: WireHeaders) => void) | null;
  readonly onClosed: () => void;
}

export class NativeSession {
  readonly peer: string;
  /** The own IP address. */
  readonly host: string;
  readonly #wire: WireSession;
  readonly #keepAlive: KeepAlive;
  readonly #closed: PromiseWithResolvers<void> = Promise.withResolvers();
  #failure: CfsError | null = null;

  constructor(parts: NativeSessionParts, options: { readonly keepAliveMs: number }) {
    const { clock, socket, peer } = parts;
    this.peer = peer;
    this.host = socket.localAddress?.replace(/^::ffff:(?=\d+\.)/, "") ?? "";
    this.#keepAlive = new KeepAlive({ clock, peer, ping: () => this.#wire.ping(), onDead: (reason) => this.cut(reason) }, options);
    try {
      this.#wire = new WireSession(descriptorOf(socket), wireOptionsOf(parts), {
        onOpened: (chain) => this.#opened(parts, chain),
        onRequest: parts.onRequest ?? ((stream) => stream.cancel()),
        onPong: () => this.#keepAlive.answered(),
        onGoingAway: () => this.#keepAlive.peerIsGoing(),
        onLost: (loss) => (this.#failure ??= errorOfLoss(loss, `the session with ${peer} failed`)),
        onClosed: () => {
          this.#keepAlive.stop();
          parts.onClosed();
          this.#closed.resolve();
        },
      });
    } catch (error) {
      throw fromNodeError(error, `cannot begin a session with ${peer}`);
    } finally {
      socket.destroy();
    }
  }

  /** What has ended the session, if it was an error. */
  get failure(): CfsError | null {
    return this.#failure;
  }

  /** Resolves after all streams have closed. */
  get closed(): Promise<void> {
    return this.#closed.promise;
  }

  request(headers: WireHeaders): WireStream {
    return this.#wire.request(headers);
  }

  /** Ends the session when its streams have closed. */
  goAway(): void {
    this.#wire.goAway();
  }

  /** Ends the session now, whatever waits. */
  cut(reason: CfsError | null = null): void {
    this.#failure ??= reason;
    this.#wire.cut();
  }

  #opened({ onOpened, kernelTls }: NativeSessionParts, chain: readonly Buffer[]): void {
    const refusal = kernelTls && this.#wire.kernelTlsRefusal;
    if (refusal !== null) kernelTls?.onRefused(refusal);
    try {
      onOpened(chain.slice(0, chainMax).map(parseCertificate));
      this.#keepAlive.start();
    } catch (reason) {
      this.cut(CfsError.from(reason));
    }
  }
}

function parseCertificate(der: Buffer): X509Certificate {
  try {
    return new X509Certificate(der);
  } catch (cause) {
    throw new CfsError("KEY_REJECTED", "the peer has sent a malformed certificate", { cause });
  }
}

/** node:net has no public way to the descriptor of a socket. */
function descriptorOf(socket: Socket): number {
  return (Reflect.get(socket, "_handle") as { readonly fd: number } | null)?.fd ?? -1;
}

function wireOptionsOf({ security, onRequest, kernelTls }: NativeSessionParts): WireOptions {
  const credentials = security?.credentials ?? null;
  return {
    isServer: onRequest !== null,
    isSecure: security !== null,
    isKernelTlsWanted: kernelTls !== null,
    key: credentials?.key ?? "",
    chain: credentials === null ? "" : chainText(credentials),
    streamWindowBytes: limits.streamWindowBytes,
    sessionWindowBytes: limits.sessionWindowBytes,
    frameBytesMax: limits.http2FrameBytes,
    streamsMax: limits.streamsPerSessionMax,
  };
}

function errorOfLoss({ kind, errno, text }: WireLoss, doing: string): CfsError | null {
  switch (kind) {
    case "ended":
      return null;
    case "errno":
      return fromNodeError(Object.assign(new Error(getSystemErrorMessage(-errno)), { code: getSystemErrorName(-errno) }), doing);
    case "notTls":
      return new CfsError("KEY_REJECTED", `${doing}: ${notTlsText}`);
    case "tls":
      return new CfsError("UNREACHABLE", `${doing}: TLS reports: ${text}`);
    case "http2":
      return new CfsError("UNREACHABLE", `${doing}: ${notHttp2Text} (${text})`);
    case "malformed":
      return new CfsError("CORRUPT", `${doing}: ${text}`);
  }
}
