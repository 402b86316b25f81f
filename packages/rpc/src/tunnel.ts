/**
 * A tunnel: the bytes of one TCP connection on a "Relay" stream (docs/internals/relays.md). Both
 * ends use only the heads of frames.
 *
 *     first frame of the client   | HOST:PORT of the target |
 *     first frame of the relay    | errno u8 | reason |          errno 0: connected
 *     all further frames          | bytes of the connection |
 *
 * Invariant: each end stops reading while the other side does not take what it has read.
 */
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { AddressInfo, Socket } from "node:net";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { limits } from "./limits.ts";
import { fromNodeError } from "./node-error.ts";
import type { Connection, PayloadPool } from "./transport.ts";

export interface TunnelEndParts {
  readonly clock: Pick<Clock, "after">;
  /** The stream receives into it. */
  readonly pool: PayloadPool;
  /** Is told the bytes that pass, in both directions. */
  readonly onBytes?: (countBytes: number) => void;
}

/** A socket has so long to take the last bytes after the stream has closed. */
const lingerMs = 2_000;

export class TunnelEnd {
  readonly #parts: TunnelEndParts;
  readonly #stream: Connection;
  readonly #greeting: PromiseWithResolvers<Buffer | CfsError> = Promise.withResolvers();
  readonly #closed: PromiseWithResolvers<void> = Promise.withResolvers();
  #socket: Socket | null = null;
  #isGreeted = false;
  #isOpen = true;

  /** Takes the stream over. */
  constructor(parts: TunnelEndParts, stream: Connection) {
    this.#parts = parts;
    this.#stream = stream;
    stream.onClosed = (reason) => this.#streamClosed(reason);
    stream.onFrames = (frames) => {
      for (const { head, payload } of frames) {
        if (payload.length === 0) this.#receive(head);
        else {
          parts.pool.release(payload);
          this.close();
        }
      }
    };
  }

  /** Resolves when the stream and the socket are closed. */
  get closed(): Promise<void> {
    return this.#closed.promise;
  }

  /** The head of the first frame of the other end. */
  async greeting(): Promise<Buffer> {
    const greeting = await this.#greeting.promise;
    if (greeting instanceof CfsError) throw greeting;
    return greeting;
  }

  send(head: Uint8Array): void {
    try {
      if (this.#isOpen) this.#stream.send({ head, payload: [] });
    } catch (reason) {
      // The listener has closed the stream, because it stops.
      if (!(reason instanceof CfsError)) throw reason;
      this.close();
    }
  }

  /** Takes the socket over, and passes bytes between it and the stream until one of them ends. */
  join(socket: Socket): void {
    socket.on("error", () => socket.destroy());
    if (!this.#isOpen) return void socket.destroy();
    this.#socket = socket;
    socket.on("drain", () => this.#stream.resume());
    socket.on("close", () => this.close());
    socket.on("data", (piece: Buffer) => {
      this.#parts.onBytes?.(piece.length);
      this.send(piece);
      if (this.#stream.queuedBytes < limits.queuedBytesLow) return;
      socket.pause();
      const resume = (): void => void socket.resume();
      this.#stream.drained().then(resume, resume);
    });
  }

  #receive(head: Uint8Array): void {
    if (!this.#isGreeted) {
      this.#isGreeted = true;
      return this.#greeting.resolve(Buffer.from(head));
    }
    // TLS lets the client speak first, and it waits for the answer of the relay.
    if (this.#socket === null) return this.close();
    this.#parts.onBytes?.(head.length);
    if (this.#socket.writable && !this.#socket.write(Buffer.from(head))) this.#stream.pause();
  }

  #streamClosed(reason: CfsError | null): void {
    const socket = this.#socket;
    this.#isOpen = false;
    this.#greeting.resolve(reason ?? new CfsError("UNREACHABLE", `${this.#stream.peer} closed the tunnel`));
    if (socket === null || socket.closed) return this.#closed.resolve();
    const cancel = this.#parts.clock.after(lingerMs, () => socket.destroy());
    socket.once("close", cancel).once("close", () => this.#closed.resolve());
    socket.destroySoon();
  }

  /** Sends what is queued, and closes. Idempotent. */
  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#stream.close().catch((reason: unknown) => this.#streamClosed(CfsError.from(reason)));
  }
}

export function encodeVerdict(refusal: CfsError | null): Uint8Array {
  return Buffer.concat([Uint8Array.of(refusal?.errno ?? 0), Buffer.from(refusal?.text ?? "")]);
}

/** Null: the relay has connected to the target. */
export function decodeVerdict(head: Buffer): CfsError | null {
  const [errno] = head;
  if (errno === undefined) return new CfsError("CORRUPT", "the answer of the relay is empty");
  return errno === 0 ? null : CfsError.fromErrno(errno, head.toString("utf8", 1, 1 + limits.reasonLengthMax));
}

/**
 * Two connected TCP sockets, because native sessions need a descriptor. The port is open for a
 * moment, on loopback, and any other connection to it is closed. Nothing reads the first socket.
 */
export async function socketPair(): Promise<readonly [Socket, Socket]> {
  const server = createServer({ noDelay: true });
  const near: Socket[] = [];
  try {
    await once(server.listen({ host: "127.0.0.1", port: 0 }), "listening");
    const own = connect({ host: "127.0.0.1", port: (server.address() as AddressInfo).port, noDelay: true });
    near.push(own);
    const far = await new Promise<Socket>((resolve, reject) => {
      own.once("error", reject);
      server.on("error", reject).on("connection", (socket) => {
        if (socket.remoteAddress === own.localAddress && socket.remotePort === own.localPort) resolve(socket);
        else socket.destroy();
      });
    });
    if (own.connecting) await once(own, "connect");
    return [own, far];
  } catch (reason) {
    near[0]?.destroy();
    throw fromNodeError(reason, "cannot open a tunnel on the loopback interface");
  } finally {
    server.close();
  }
}
