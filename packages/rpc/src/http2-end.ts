/** The two ends of a hot stream on HTTP/2. The server says in trailers how the call has ended. */
import { CfsError } from "@cfs/core";
import type { WireDriver, WireHeaders, WireStream } from "@cfs/native";
import { errorOfTrailers, trailersOf } from "./grpc-status.ts";
import type { NativeSession } from "./native-session.ts";
import { deliverRead } from "./stream-connection.ts";
import type { HotStreamEnd, StreamHandlers } from "./stream-connection.ts";

const nothing: Uint8Array = new Uint8Array(0);

abstract class Http2End implements HotStreamEnd {
  readonly onTrailers = null;
  protected readonly stream: WireStream;
  protected readonly session: NativeSession;
  /** Both ends have ended their direction, and nobody has reset the stream. */
  protected isClean = false;

  constructor(stream: WireStream, session: NativeSession) {
    this.stream = stream;
    this.session = session;
  }

  start(handlers: StreamHandlers): void {
    let hasPeerEnded = false;
    this.stream.handlers = {
      onRead: (targetBytes, piece) => {
        const room = deliverRead(handlers, targetBytes, piece);
        if (room !== null) this.stream.aim(room);
      },
      onEnd: () => {
        hasPeerEnded = true;
        handlers.end();
      },
      onClosed: (isClean) => {
        this.isClean = isClean && hasPeerEnded;
        handlers.closed();
      },
    };
  }

  write(views: readonly Uint8Array[], written: () => void): void {
    this.stream.write(views, written);
  }

  pause(): void {
    this.stream.pause();
  }

  resume(): void {
    this.stream.resume();
  }

  discard(): void {
    this.stream.aim(nothing);
  }

  /** The session ends too: nobody waits for other calls of a peer that does not end its stream. */
  cut(): void {
    this.session.cut();
  }

  abstract finish(error: CfsError | null): void;
  abstract reason(): CfsError | null;
  abstract released(): void;
}

export class ServerEnd extends Http2End {
  readonly #onReleased: () => void;

  constructor(stream: WireStream, session: NativeSession, onReleased: () => void) {
    super(stream, session);
    this.#onReleased = onReleased;
  }

  finish(error: CfsError | null): void {
    this.stream.finish(trailersOf(error));
  }

  reason(): CfsError | null {
    if (this.isClean) return null;
    return this.session.failure ?? new CfsError("UNREACHABLE", `the connection from ${this.session.peer} was lost`);
  }

  released(): void {
    this.#onReleased();
  }

  handOver(driver: WireDriver): boolean {
    return this.stream.handOver(driver);
  }
}

/** It owns its session. */
export class ClientEnd extends Http2End {
  readonly #onAnswer: (refusal: CfsError | null, headers: WireHeaders) => void;
  #hasResponse = false;
  #trailers: WireHeaders | null = null;

  /** `onAnswer` hears whether the server has accepted the call, if the server answers at all. */
  constructor(stream: WireStream, session: NativeSession, onAnswer: (refusal: CfsError | null, headers: WireHeaders) => void) {
    super(stream, session);
    this.#onAnswer = onAnswer;
  }

  override start(handlers: StreamHandlers): void {
    super.start(handlers);
    this.stream.handlers.onHeaders = (headers) => {
      if (this.#hasResponse) this.#trailers = headers;
      else this.#onAnswer(refusalOf(headers, this.session.peer), headers);
      this.#hasResponse = true;
    };
  }

  finish(error: CfsError | null): void {
    if (error === null) this.stream.finish({});
    else this.stream.cancel();
  }

  reason(): CfsError | null {
    const { peer, failure } = this.session;
    const told = this.#trailers === null ? null : errorOfTrailers(this.#trailers, `${peer} closed the connection`);
    if (told !== null || this.isClean) return told;
    return failure ?? new CfsError("UNREACHABLE", `the connection to ${peer} was lost`);
  }

  released(): void {
    this.session.goAway();
  }

  handOver(driver: WireDriver): boolean {
    return this.stream.handOver(driver);
  }
}

/** Why the response is not that of a cfs server, or null. */
function refusalOf(headers: WireHeaders, peer: string): CfsError | null {
  if (headers["grpc-status"] !== undefined && headers["grpc-status"] !== "0") {
    return errorOfTrailers(headers, `${peer} refused the connection`);
  }
  if (headers[":status"] !== "200" || headers["content-type"]?.startsWith("application/grpc") !== true) {
    return new CfsError("UNREACHABLE", `${peer} is not a cfs server: it answered with HTTP status ${headers[":status"]}`);
  }
  return null;
}
