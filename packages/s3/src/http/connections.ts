/**
 * The connections of a server. Each serves one request at a time.
 *
 * Invariant: there are at most `countMax`. A new one replaces the one that has been without
 * admitted work for the longest time, so idle and slow strangers cannot lock clients out.
 */
import type { Socket } from "node:net";
import { pipelinedMax } from "./limits.ts";

export class Connection {
  /** The request that is being served sets it, to hear that the connection has closed. */
  onClose: (() => void) | null = null;
  readonly address: string;
  readonly #socket: Socket;
  readonly #spare: Set<Connection>;
  #requestCount = 0;
  #last: Promise<void> = Promise.resolve();

  constructor(socket: Socket, spare: Set<Connection>) {
    this.address = (socket.remoteAddress ?? "").replace(/^::ffff:(?=\d+\.)/, "");
    this.#socket = socket;
    this.#spare = spare;
  }

  get isClosed(): boolean {
    return this.#socket.destroyed;
  }

  get isIdle(): boolean {
    return this.#requestCount === 0;
  }

  /** Resolves when the requests so far have ended. */
  get served(): Promise<void> {
    return this.#last;
  }

  /** `serve` never rejects. */
  enqueue(serve: () => Promise<void>): void {
    if (this.#requestCount > pipelinedMax) return this.destroy();
    const run = async (): Promise<void> => {
      if (!this.isClosed) await serve();
      this.#requestCount--;
    };
    this.#last = this.#requestCount++ === 0 ? run() : this.#last.then(run);
  }

  setAdmitted(isAdmitted: boolean): void {
    if (isAdmitted) this.#spare.delete(this);
    else if (!this.isClosed) this.#spare.add(this);
  }

  destroy(): void {
    this.#spare.delete(this);
    this.#socket.destroy();
  }
}

/** A TLS socket and the TCP socket below it are different objects with the same two ends. */
function endsOf(socket: Socket): string {
  return `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress}`;
}

export class Connections {
  readonly #countMax: number;
  readonly #byEnds = new Map<string, Connection>();
  /** With those that are closed, until their last operation has ended. */
  readonly #all = new Set<Connection>();
  /** Those without admitted work, the oldest first. */
  readonly #spare = new Set<Connection>();

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  get all(): ReadonlySet<Connection> {
    return this.#all;
  }

  add(socket: Socket): void {
    if (this.#all.size >= this.#countMax) {
      const [oldest] = this.#spare;
      if (oldest === undefined) return void socket.destroy();
      oldest.destroy();
      if (oldest.isIdle) this.#all.delete(oldest);
    }
    const [connection, ends] = [new Connection(socket, this.#spare), endsOf(socket)];
    this.#byEnds.set(ends, connection);
    this.#all.add(connection);
    this.#spare.add(connection);
    socket.once("close", () => {
      if (this.#byEnds.get(ends) === connection) this.#byEnds.delete(ends);
      this.#spare.delete(connection);
      connection.onClose?.();
      const forget = (): boolean => this.#all.delete(connection);
      connection.served.then(forget, forget);
    });
  }

  of(socket: Socket): Connection | undefined {
    return this.#byEnds.get(endsOf(socket));
  }
}
