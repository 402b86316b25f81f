/**
 * The Raft stream to one node. When it breaks it is opened again, with longer and longer pauses.
 */
import { BackOff, CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { addressOf } from "@cfs/rpc";
import type { Connection, Frame, Transport } from "@cfs/rpc";

export interface PeerLinkParts {
  readonly transport: Pick<Transport, "connect">;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface LinkEnds {
  readonly address: string;
  /** The first frames of each stream. */
  readonly greeting: () => Uint8Array[];
  readonly onAnswer: (bytes: Uint8Array, isFirst: boolean) => void;
  readonly onLink: (isUp: boolean) => void;
  /** An attempt to connect has failed. */
  readonly onRefused: (reason: CfsError) => void;
}

/** What waits for a node that is slow or away; more is dropped. */
const queuedBytesMax = 32 << 20;
const connectTimeoutMs = 2_000;
const pauseMinMs = 50;
const pauseMaxMs = 1_000;
const deadPauseMs = 10_000;

export class PeerLink {
  readonly address: string;
  readonly #parts: PeerLinkParts;
  readonly #ends: LinkEnds;
  readonly #stop: AbortController = new AbortController();
  readonly #running: Promise<void>;
  /** Takes what is sent. */
  #connection: Connection | null = null;
  #open: Connection | null = null;
  #endPause: () => void = () => undefined;
  isDead = false;
  /** By the welcome on the open stream. The next process at this address may have other flags. */
  allowsUpgrade = false;
  knowsUnsure = false;

  constructor(parts: PeerLinkParts, ends: LinkEnds) {
    this.address = ends.address;
    this.#parts = parts;
    this.#ends = ends;
    this.#running = this.#run();
  }

  get isOpen(): boolean {
    return this.#open !== null;
  }

  send(frames: () => readonly Frame[]): void {
    const connection = this.#connection;
    if (connection === null || connection.queuedBytes > queuedBytesMax) return;
    try {
      for (const frame of frames()) connection.send(frame);
      connection.flush();
    } catch (reason) {
      // The stream is about to close. What was for the node is lost, as on any other way.
      if (!(reason instanceof CfsError)) throw reason;
      this.#connection = null;
    }
  }

  /** The node has just connected to this one, so it runs again. */
  retryNow(): void {
    this.#endPause();
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    const pauses = new BackOff(pauseMinMs, pauseMaxMs);
    let isTold = false;
    while (!signal.aborted) {
      try {
        const connection = await this.#parts.transport.connect(addressOf(this.address), {
          timeoutMs: connectTimeoutMs,
          service: "Raft",
          signal,
        });
        pauses.reset();
        isTold = false;
        await this.#use(connection);
      } catch (reason) {
        if (signal.aborted) return;
        if (!isTold) this.#parts.logger.info("a node cannot be reached", { address: this.address, reason: CfsError.from(reason).message });
        isTold = true;
        this.#ends.onRefused(CfsError.from(reason));
      }
      if (signal.aborted) return;
      this.#ends.onLink(false);
      await this.#pause(this.isDead ? deadPauseMs : pauses.next());
    }
  }

  /** Resolves when the connection has ended. */
  async #use(connection: Connection): Promise<void> {
    const closed = new Promise<void>((resolve) => {
      connection.onClosed = () => resolve();
    });
    let count = 0;
    connection.onFrames = (frames) => {
      for (const { head } of frames) this.#ends.onAnswer(head, count++ === 0);
    };
    for (const head of this.#ends.greeting()) connection.send({ head, payload: [] });
    this.#connection = connection;
    this.#open = connection;
    this.#ends.onLink(true);
    await closed;
    this.#connection = null;
    this.#open = null;
    this.allowsUpgrade = false;
    this.knowsUnsure = false;
  }

  #pause(pauseMs: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#parts.clock.after(pauseMs, resolve);
      this.#endPause = () => {
        cancel();
        resolve();
      };
      if (this.#stop.signal.aborted) this.#endPause();
    });
  }

  async close(): Promise<void> {
    this.#stop.abort(new CfsError("INTERRUPTED", "the stream to a node is closed"));
    this.#endPause();
    await this.#open?.close();
    await this.#running;
  }
}
