/**
 * Frames on their way to one connection, in order.
 *
 * A command may wait a moment for company: one message, one turn of the server and one journal
 * write then serve many. A commit costs the servers more than a dozen commands. So the commands of
 * a stream that nobody waits for stay longer.
 */
import { CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { Connection, Frame } from "@cfs/rpc";

/** How long a frame waits for company, milliseconds; and how much company is enough. */
export const lazyMs = 15;
/** The wait for so long after two close batches with so many frames that nobody has asked for. */
export const streamMs = 100;
const streamFramesMin = 4;
const lazyBytesMax = 1 << 20;
const lazyFramesMax = 256;
/** How long after somebody waited for durability writes go out at once, milliseconds. */
const hurryMs = 5;
/**
 * So many requests leave before the turn ends: the server works on them while the mount goes on.
 */
const framesPerMessage = 4;
/** More than this is not given to the connection at once. */
const connectionBytesMax = 8 << 20;

export interface OutgoingFramesParts {
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * For a client that gets its calls one by one, from many sockets: it runs `send` when it has read
   * all that are ready. So the commands that these calls wait for share one message.
   */
  readonly afterTurn?: ((send: () => void) => void) | undefined;
}

export class OutgoingFrames {
  readonly #parts: OutgoingFramesParts;
  #connection: Connection | null;
  #frames: Frame[] = [];
  #isDraining = false;
  #isPumpPlanned = false;
  #lazyBytes = 0;
  #sentCount = 0;
  #cancelLazy: (() => void) | null = null;
  #hurriedUntilMs = 0;
  #streamsUntilMs = 0;
  #lastBatch = { atMs: 0, frameCount: 0 };
  /** The writes since the last wait for durability, and those before that wait. */
  #writeCount = 0;
  #earlierWriteCount = 0;

  constructor(parts: OutgoingFramesParts, connection: Connection) {
    this.#parts = parts;
    this.#connection = connection;
  }

  /** What was not given to the connection is forgotten, and so is everything that comes later. */
  end(): void {
    this.#connection = null;
    this.#frames = [];
  }

  /**
   * Sends a frame, and everything before it, in this turn of the event loop. `isOfBatch`: it must
   * not leave before the other frames of this turn.
   */
  send(frame: Frame, isOfBatch = false): void {
    if (this.#connection === null) return;
    this.#frames.push(frame);
    this.#streamsUntilMs = 0;
    this.pump();
    if (!isOfBatch && ++this.#sentCount % framesPerMessage === 0) this.#connection.flush();
  }

  /** As `send`, but commands that wait for company stay. They would cost the server a commit. */
  sendAhead(frame: Frame): void {
    const connection = this.#connection;
    if (connection === null || this.#isDraining || connection.queuedBytes >= connectionBytesMax) return this.send(frame);
    connection.send(frame);
    if (++this.#sentCount % framesPerMessage === 0) connection.flush();
  }

  sendLazily(frame: Frame): void {
    if (this.#connection === null) return;
    let payloadBytes = 0;
    for (const part of frame.payload) payloadBytes += part.length;
    this.#frames.push(frame);
    this.#lazyBytes += payloadBytes + frame.head.length;
    // Where somebody just waited for durability, the next write is likely to be waited for too.
    const isUrgent = payloadBytes > 0 && ++this.#writeCount === 1 && this.#parts.clock.monotonicMs() < this.#hurriedUntilMs;
    if (this.#lazyBytes >= lazyBytesMax || this.#frames.length >= lazyFramesMax) this.#pumpBatch();
    else if (isUrgent) this.#pumpSoon();
    else this.#cancelLazy ??= this.#parts.clock.after(this.#waitMs, () => this.#pumpBatch());
  }

  get #waitMs(): number {
    return this.#parts.clock.monotonicMs() < this.#streamsUntilMs ? streamMs : lazyMs;
  }

  #pumpBatch(): void {
    const [last, atMs, frameCount] = [this.#lastBatch, this.#parts.clock.monotonicMs(), this.#frames.length];
    // A program that waits for other mounts between its calls never fills one short batch.
    const recentCount = frameCount + (atMs - last.atMs < streamMs ? last.frameCount : 0);
    this.#lastBatch = { atMs, frameCount };
    this.#streamsUntilMs = recentCount >= streamFramesMin ? atMs + streamMs : 0;
    this.pump();
  }

  /** Somebody waits for durability. */
  hurry(): void {
    this.#streamsUntilMs = 0;
    // A transaction of several writes should be one commit. Its last write would wait behind the
    // first.
    const isOneByOne = this.#writeCount <= 1 && this.#earlierWriteCount <= 1;
    this.#hurriedUntilMs = isOneByOne ? this.#parts.clock.monotonicMs() + hurryMs : 0;
    if (this.#writeCount > 0) [this.#earlierWriteCount, this.#writeCount] = [this.#writeCount, 0];
    this.#pumpSoon();
  }

  #pumpSoon(): void {
    const { afterTurn } = this.#parts;
    if (afterTurn === undefined) return this.pump();
    if (this.#isPumpPlanned || this.#frames.length === 0) return;
    this.#isPumpPlanned = true;
    afterTurn(() => {
      this.#isPumpPlanned = false;
      this.pump();
    });
  }

  /**
   * Gives frames to the connection as long as it keeps up, so that little is in flight twice when
   * it breaks.
   */
  pump(): void {
    this.#cancelLazy?.();
    this.#cancelLazy = null;
    const connection = this.#connection;
    if (connection === null || this.#isDraining) return;
    let sent = 0;
    while (sent < this.#frames.length && connection.queuedBytes < connectionBytesMax) connection.send(this.#frames[sent++] as Frame);
    this.#frames.splice(0, sent);
    this.#lazyBytes = 0;
    if (this.#frames.length === 0) return;
    this.#isDraining = true;
    connection.drained().then(
      () => this.#drained(connection),
      (reason: unknown) => this.#parts.logger.error("sending stopped", { reason: CfsError.from(reason).message }),
    );
  }

  #drained(connection: Connection): void {
    if (this.#connection !== connection) return;
    this.#isDraining = false;
    this.pump();
  }
}
