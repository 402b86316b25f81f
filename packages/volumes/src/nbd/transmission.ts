/**
 * One connection after its negotiation. Requests run at the same time, and their replies leave in
 * batches.
 *
 * A write begins only when all its data has arrived, so a broken connection tears nothing. A
 * request counts against the limits until its reply was sent. At a limit the connection reads no
 * more.
 */
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { CfsError } from "@cfs/core";
import type { Extent } from "../backend.ts";
import type { Buffers } from "./buffers.ts";
import { runCommand } from "./commands.ts";
import { directSocket } from "./direct-socket.ts";
import type { Agreement } from "./negotiation.ts";
import { command, payloadBytesMax, requestBytes } from "./protocol.ts";
import { dataReply, decodeRequest, errorReply, simpleReply, statusReply } from "./replies.ts";
import type { Request } from "./replies.ts";
import type { RequestMeter } from "./request-meter.ts";

export interface TransmissionParts {
  readonly buffers: Buffers;
  readonly meter: RequestMeter | undefined;
  readonly onError: (reason: CfsError) => void;
}

const scratchBytes = 128 << 10;
const openCountMax = 256;
const openBytesMax = 16 << 20;

export class Transmission {
  /** Replaces the socket of the negotiation. */
  readonly socket: Socket;
  readonly #parts: TransmissionParts;
  readonly #agreement: Agreement;
  readonly #ended = Promise.withResolvers<void>();
  /** A header that has arrived in parts. */
  readonly #header = Buffer.alloc(requestBytes);
  /** A write whose data is arriving. */
  #write: Request | null = null;
  /** Of the header or of the write. */
  #arrivedBytes = 0;
  /** What has arrived and must wait. The socket is paused meanwhile. */
  #held: Buffer | null;
  #openCount = 0;
  #openBytes = 0;
  readonly #answered: Request[] = [];
  readonly #replies: Uint8Array[] = [];
  #isStopped = false;

  constructor(parts: TransmissionParts, agreement: Agreement) {
    this.#parts = parts;
    this.#agreement = agreement;
    const { socket } = agreement;
    this.#held = socket.read(socket.readableLength) as Buffer | null;
    this.socket = socket instanceof TLSSocket || !socket.readable ? socket.on("data", this.#receive) : this.#readDirectly(socket);
  }

  /** Resolves when the connection has stopped and no request is under way. */
  run(): Promise<void> {
    this.socket.on("end", this.#goOn).on("close", this.stop);
    this.#goOn();
    return this.#ended.promise;
  }

  /** Takes no more requests. */
  readonly stop = (): void => {
    this.#isStopped = true;
    this.#agreement.opened.interrupt();
    if (this.#openCount === 0) this.#ended.resolve();
  };

  get #isFull(): boolean {
    return this.#openCount >= openCountMax || this.#openBytes >= openBytesMax;
  }

  /** The rest of a write goes from the kernel to its buffer, and all else to one scratch buffer. */
  #readDirectly(socket: Socket): Socket {
    const scratch = Buffer.allocUnsafeSlow(scratchBytes);
    return directSocket(socket, {
      buffer: () => this.#write?.buffer?.data.subarray(this.#arrivedBytes) ?? scratch,
      callback: (count, target) => {
        if (target === scratch) this.#receive(scratch.subarray(0, count));
        else this.#arrived(count);
        return true;
      },
    });
  }

  readonly #goOn = (): void => {
    const held = this.#held;
    this.#held = null;
    if (held !== null) this.#receive(held);
    if (this.#held !== null) return;
    if (this.socket.readable) this.socket.resume();
    else this.stop();
  };

  readonly #receive = (bytes: Buffer): void => {
    for (let at = 0; at < bytes.length && !this.#isStopped;) {
      const write = this.#write;
      if (write === null && this.#isFull) {
        this.#held = bytes.subarray(at);
        this.socket.pause();
        return;
      }
      if (write === null && this.#arrivedBytes === 0 && at + requestBytes <= bytes.length) {
        this.#accept(decodeRequest(bytes, at));
        at += requestBytes;
        continue;
      }
      const count = bytes.copy(write?.buffer?.data ?? this.#header, this.#arrivedBytes, at);
      at += count;
      this.#arrived(count);
    }
  };

  #arrived(count: number): void {
    const write = this.#write;
    this.#arrivedBytes += count;
    if (this.#arrivedBytes < (write?.lengthBytes ?? requestBytes)) return;
    this.#arrivedBytes = 0;
    this.#write = null;
    if (write === null) this.#accept(decodeRequest(this.#header, 0));
    else if (!this.#isStopped) this.#start(write);
  }

  #accept(request: Request | null): void {
    if (request === null || (request.type === command.write && request.lengthBytes > payloadBytesMax)) {
      this.#parts.onError(new CfsError("INVALID", "the client has sent a malformed request"));
      return this.stop();
    }
    const { type, lengthBytes } = request;
    if (type === command.disconnect) return this.stop();
    const hasData = (type === command.read || type === command.write) && lengthBytes > 0 && lengthBytes <= payloadBytesMax;
    if (hasData) request.buffer = this.#parts.buffers.take(lengthBytes);
    if (hasData && type === command.write) this.#write = request;
    else this.#start(request);
  }

  #start(request: Request): void {
    this.#parts.meter?.begin(request);
    this.#openCount++;
    this.#openBytes += request.buffer?.data.length ?? 0;
    try {
      const result = runCommand(this.#agreement, request);
      if (!(result instanceof Promise)) return this.#succeed(request, result);
      result.then(
        (value) => this.#succeed(request, value),
        (reason: unknown) => this.#fail(request, reason),
      );
    } catch (reason) {
      this.#fail(request, reason);
    }
  }

  #succeed(request: Request, extents: Extent[] | void): void {
    this.#parts.meter?.end(request, null);
    const { type, loan, lengthBytes } = request;
    if (type !== command.read)
      return this.#reply(request, type === command.blockStatus ? statusReply(request, extents as Extent[]) : simpleReply(request, 0));
    const reply = dataReply(request, this.#agreement.isStructured);
    this.#reply(request, loan === null ? reply : reply.subarray(0, -lengthBytes));
    if (loan !== null) this.#replies.push(...loan.parts);
  }

  #fail(request: Request, reason: unknown): void {
    const error = CfsError.from(reason);
    this.#parts.meter?.end(request, error);
    this.#reply(request, errorReply(request, error, this.#agreement.isStructured));
    if (error.code === "STALE_HANDLE") this.#agreement.opened.abandon(error);
    else this.#parts.onError(error);
  }

  #reply(request: Request, reply: Buffer): void {
    this.#replies.push(reply);
    if (this.#answered.push(request) === 1) process.nextTick(this.#send);
  }

  readonly #send = (): void => {
    const { socket } = this;
    const answered = this.#answered.splice(0);
    const last = this.#replies.pop() as Uint8Array;
    if (this.#replies.length > 0) socket.cork();
    for (const reply of this.#replies.splice(0)) socket.write(reply);
    socket.write(last, (error) => this.#finish(answered, !error));
    socket.uncork();
  };

  #finish(requests: readonly Request[], isSent: boolean): void {
    for (const { buffer, loan } of requests) {
      loan?.release();
      this.#openCount--;
      this.#openBytes -= buffer?.data.length ?? 0;
      if (buffer !== null && isSent) this.#parts.buffers.give(buffer);
    }
    if (this.#isStopped || !isSent) this.stop();
    else if (this.#held !== null) this.#goOn();
  }
}
