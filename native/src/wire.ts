/**
 * HTTP/2 sessions in native code, with or without TLS 1.3. The event loop of this thread drives
 * them, unless a driver has adopted one.
 *
 * Received bytes go to the target of `aim` first, and then to a scratch that the next event writes
 * over. So bulk data causes no work for the garbage collector.
 * Invariant: every stream hears `onClosed` once, and the session hears it after its streams. No
 * handler runs inside a call of the owner, except the `written` of a write.
 */
import { loadAddon } from "./binding.ts";

export type WireHeaders = Readonly<Record<string, string>>;

/** For tests: the ways of a thread's sockets that this machine would not take. */
export type ThreadSockets = "epoll" | "zeroCopy";

export interface WireOptions {
  readonly isServer: boolean;
  readonly isSecure: boolean;
  /** The kernel is to encrypt what is sent. Only if there is no `kernelTlsObstacle`. */
  readonly isKernelTlsWanted: boolean;
  /** Texts in PEM. Both are empty for a client without a certificate. */
  readonly key: string;
  readonly chain: string;
  /** At least twice the largest target. */
  readonly streamWindowBytes: number;
  readonly sessionWindowBytes: number;
  readonly frameBytesMax: number;
  readonly streamsMax: number;
}

interface Binding {
  nextEvent(): number;
  text(): string;
  peerChain(): Buffer[];
  kernelTlsRefusal(): string | null;
  request(headers: string): number;
  respond(id: number, headers: string, hasBody: boolean): void;
  write(id: number, views: readonly Uint8Array[], skipBytes: number): number;
  finish(id: number, trailers: string): void;
  cancel(id: number): void;
  setReading(id: number, isReading: boolean): void;
  aim(id: number, target: Uint8Array): void;
  ping(): void;
  goAway(): void;
  close(): void;
}

interface WireAddon {
  readonly WireBinding: new (fd: number, options: WireOptions, scratch: Uint8Array, onReady: () => void) => Binding;
  setWindowBudget(bytes: number): void;
  kernelTlsObstacle(): string | null;
}

const events = { none: 0, came: 1, room: 2, headers: 3, ended: 4, closed: 5, opened: 6, pong: 7, goingAway: 8, lost: 9 } as const;
const lossKinds = ["ended", "errno", "notTls", "tls", "http2", "malformed"] as const;
/** The scratch has the numbers of an event, and then the content of one TLS record. */
const numbersBytes = 16;
const recordBytes = 16_384;

/** Moves the bytes of sessions in other threads, and answers some requests of one stream. */
export interface WireDriver {
  /** Returns what to call when the session has ended. If it throws, nothing has changed. */
  adopt(wire: object, stream: number, onEvents: () => void): () => void;
}

/** Why a session has ended by itself. */
export interface WireLoss {
  readonly kind: (typeof lossKinds)[number];
  readonly errno: number;
  readonly text: string;
}

export interface WireSessionHandlers {
  /**
   * The peer has the key of the first certificate (DER). Nothing was sent or delivered yet. The
   * chain is empty without TLS, and for a client without a certificate.
   */
  onOpened(chain: readonly Buffer[]): void;
  onRequest(stream: WireStream, headers: WireHeaders): void;
  onPong(): void;
  onGoingAway(): void;
  /** Comes before the streams close. It does not come after `cut`. */
  onLost(loss: WireLoss): void;
  onClosed(): void;
}

export interface WireStreamHandlers {
  /** `targetBytes` lie in what `aim` named last. The piece follows them, and is borrowed. */
  onRead?(targetBytes: number, piece: Buffer): void;
  /** The peer has ended its direction, and everything was delivered. */
  onEnd?(): void;
  /** The headers of a response, or trailers. */
  onHeaders?(headers: WireHeaders): void;
  /** `isClean`: nobody has reset the stream, and the session was not lost. */
  onClosed?(isClean: boolean): void;
}

/** What the flow-control windows of all sessions of this process may grow by. Default: 32 MiB. */
export function setWindowBudget(bytes: number): void {
  (loadAddon() as WireAddon).setWindowBudget(bytes);
}

/** Why this machine cannot use kernel TLS, or null. It tries that on the loopback interface. */
export function kernelTlsObstacle(): string | null {
  return (loadAddon() as WireAddon).kernelTlsObstacle();
}

export class WireSession {
  readonly #binding: Binding;
  readonly #handlers: WireSessionHandlers;
  readonly #scratch: Buffer = Buffer.allocUnsafeSlow(numbersBytes + recordBytes);
  readonly #numbers: Int32Array = new Int32Array(this.#scratch.buffer, this.#scratch.byteOffset, 3);
  readonly #streams: Map<number, WireStream> = new Map();
  /** Null while the event loop drives the session. */
  #leaveDriver: (() => void) | null = null;
  #isAwake = false;
  #isClosed = false;

  /** Duplicates the descriptor of a connected socket. The caller closes its own. */
  constructor(fd: number, options: WireOptions, handlers: WireSessionHandlers) {
    this.#handlers = handlers;
    this.#binding = new (loadAddon() as WireAddon).WireBinding(fd, options, this.#scratch, this.#takeEvents);
    this.#wake();
  }

  /** Why the kernel does not encrypt for an open session, although that was wanted. */
  get kernelTlsRefusal(): string | null {
    return this.#binding.kernelTlsRefusal();
  }

  /** The session must be open. */
  request(headers: WireHeaders): WireStream {
    this.#wake();
    return this.#add(this.#binding.request(textOf(headers)));
  }

  ping(): void {
    this.#binding.ping();
    this.#wake();
  }

  /** Ends the session when its streams have closed. */
  goAway(): void {
    this.#binding.goAway();
    this.#wake();
  }

  /** Ends the session now, whatever waits. Idempotent. */
  cut(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#binding.close();
    this.#leaveDriver?.();
    process.nextTick(() => {
      for (const stream of this.#streams.values()) stream.closed(false);
      this.#streams.clear();
      this.#handlers.onClosed();
    });
  }

  readonly #wake = (): void => {
    if (this.#isAwake) return;
    this.#isAwake = true;
    process.nextTick(this.#takeEvents);
  };

  readonly #takeEvents = (): void => {
    this.#isAwake = true;
    for (let kind = this.#binding.nextEvent(); kind !== events.none; kind = this.#binding.nextEvent()) this.#dispatch(kind);
    this.#isAwake = false;
  };

  #dispatch(kind: number): void {
    const id = this.#numbers[0] as number;
    const first = this.#numbers[1] as number;
    const second = this.#numbers[2] as number;
    const stream = this.#streams.get(id);
    switch (kind) {
      case events.came:
        return stream?.handlers.onRead?.(first, this.#scratch.subarray(numbersBytes, numbersBytes + second));
      case events.room:
        return stream?.writeOn();
      case events.headers: {
        const headers = headersOf(this.#binding.text());
        return stream === undefined ? this.#handlers.onRequest(this.#add(id), headers) : stream.handlers.onHeaders?.(headers);
      }
      case events.ended:
        return stream?.handlers.onEnd?.();
      case events.closed:
        this.#streams.delete(id);
        return stream?.closed(first === 0);
      case events.opened:
        return this.#handlers.onOpened(this.#binding.peerChain());
      case events.pong:
        return this.#handlers.onPong();
      case events.goingAway:
        return this.#handlers.onGoingAway();
      default:
        this.#handlers.onLost({ kind: lossKinds[first] ?? "ended", errno: second, text: this.#binding.text() });
        return this.cut();
    }
  }

  #handOver(driver: WireDriver, id: number): boolean {
    if (this.#leaveDriver !== null || this.#isClosed) return false;
    this.#leaveDriver = driver.adopt(this.#binding, id, this.#takeEvents);
    this.#wake();
    return true;
  }

  #add(id: number): WireStream {
    const stream = new WireStream(this.#binding, id, this.#wake, (driver) => this.#handOver(driver, id));
    this.#streams.set(id, stream);
    return stream;
  }
}

interface Outgoing {
  readonly views: readonly Uint8Array[];
  readonly lengthBytes: number;
  readonly written: () => void;
}

/** One call. It begins paused. After it has closed, its methods do nothing. */
export class WireStream {
  handlers: WireStreamHandlers = {};
  /** Keeps the memory alive that native code writes to. */
  target: Uint8Array | null = null;
  /**
   * Only for a hot stream that has delivered and written nothing, and whose writes are whole
   * messages. False: the session has a driver already, or has ended.
   */
  readonly handOver: (driver: WireDriver) => boolean;
  readonly #binding: Binding;
  readonly #id: number;
  readonly #wake: () => void;
  readonly #queue: Outgoing[] = [];
  #skipBytes = 0;
  /** They wait for the end of the queue. */
  #trailers: WireHeaders | null = null;
  #isWritable = true;

  constructor(binding: Binding, id: number, wake: () => void, handOver: (driver: WireDriver) => boolean) {
    this.handOver = handOver;
    this.#binding = binding;
    this.#id = id;
    this.#wake = wake;
  }

  respond(headers: WireHeaders, { hasBody }: { readonly hasBody: boolean }): void {
    if (!this.#isWritable) return;
    this.#isWritable = hasBody;
    this.#binding.respond(this.#id, textOf(headers), hasBody);
    this.#wake();
  }

  /** Calls `written` when the views may be used again, unless the stream closes first. */
  write(views: readonly Uint8Array[], written: () => void): void {
    if (!this.#isWritable) return;
    let lengthBytes = 0;
    for (const view of views) lengthBytes += view.length;
    if (this.#queue.push({ views, lengthBytes, written }) === 1) this.writeOn();
  }

  /** Ends our direction after all writes. Empty trailers are not sent. */
  finish(trailers: WireHeaders): void {
    if (!this.#isWritable) return;
    this.#isWritable = false;
    this.#trailers = trailers;
    if (this.#queue.length === 0) this.writeOn();
  }

  cancel(): void {
    this.#binding.cancel(this.#id);
    this.#wake();
  }

  /** What comes meanwhile waits in native memory, up to the window. */
  pause(): void {
    this.#binding.setReading(this.#id, false);
  }

  resume(): void {
    this.#binding.setReading(this.#id, true);
    this.#wake();
  }

  /** The next `onRead` comes when the target is full. An empty target withdraws the last one. */
  aim(target: Uint8Array): void {
    this.#binding.aim(this.#id, target);
    this.target = target;
  }

  /** The session calls this when the peer or the socket takes more. */
  writeOn(): void {
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      this.#skipBytes += this.#binding.write(this.#id, next.views, this.#skipBytes);
      if (this.#skipBytes < next.lengthBytes) return;
      this.#queue.shift();
      this.#skipBytes = 0;
      next.written();
    }
    if (this.#trailers === null) return;
    this.#binding.finish(this.#id, textOf(this.#trailers));
    this.#trailers = null;
    this.#wake();
  }

  /** The session calls this once. */
  closed(isClean: boolean): void {
    this.#isWritable = false;
    this.#queue.length = 0;
    this.handlers.onClosed?.(isClean);
  }
}

function textOf(headers: WireHeaders): string {
  return Object.entries(headers).flat().join("\n");
}

function headersOf(text: string): WireHeaders {
  return Object.fromEntries([...text.matchAll(/([^\n]*)\n([^\n]*)\n/g)].map(([, name = "", value = ""]) => [name, value]));
}
