/**
 * A connection of a client through which nothing old leaves.
 *
 * Another node may serve already while this one has not noticed: its network broke, or its process
 * stood still. What this node would say then could contradict what clients have heard from the
 * other one. So each frame is held back until it is certain that nobody else serves. Mostly it is,
 * and a frame leaves at once.
 */
import { CfsError } from "@cfs/core";
import { limits } from "@cfs/rpc";
import type { Connection, Frame, ReceivedFrame } from "@cfs/rpc";

export interface Certainty {
  /** Nobody else can serve at this moment. Cheap. */
  readonly isCertain: boolean;
  /** Resolves when that was so after the call; rejects when this node does not serve any more. */
  confirm(): Promise<void>;
}

interface Held {
  readonly frame: Frame;
  readonly sizeBytes: number;
  readonly onSent: (() => void) | undefined;
}

function sizeOf({ head, payload }: Frame): number {
  return payload.reduce((sum, piece) => sum + piece.length, head.length);
}

export class ConfirmedConnection implements Connection {
  readonly #connection: Connection;
  readonly #certainty: Certainty;
  #held: Held[] = [];
  #heldBytes = 0;

  constructor(connection: Connection, certainty: Certainty) {
    this.#connection = connection;
    this.#certainty = certainty;
  }

  get peer(): string {
    return this.#connection.peer;
  }

  get identity(): Connection["identity"] {
    return this.#connection.identity;
  }

  get queuedBytes(): number {
    return this.#connection.queuedBytes + this.#heldBytes;
  }

  get onFrames(): (frames: readonly ReceivedFrame[]) => void {
    return this.#connection.onFrames;
  }

  set onFrames(handler: (frames: readonly ReceivedFrame[]) => void) {
    this.#connection.onFrames = handler;
  }

  get onClosed(): (reason: CfsError | null) => void {
    return this.#connection.onClosed;
  }

  set onClosed(handler: (reason: CfsError | null) => void) {
    this.#connection.onClosed = (reason) => {
      this.#drop();
      handler(reason);
    };
  }

  send(frame: Frame, onSent?: () => void): void {
    if (this.#held.length === 0 && this.#certainty.isCertain) return this.#connection.send(frame, onSent);
    if (this.#heldBytes > limits.queuedBytesMax)
      throw new CfsError("AGAIN", `${this.#heldBytes} bytes for ${this.peer} wait until it is certain that no other node serves`);
    const sizeBytes = sizeOf(frame);
    this.#heldBytes += sizeBytes;
    if (this.#held.push({ frame, sizeBytes, onSent }) === 1) this.#release().catch(() => this.close());
  }

  /** Rejects when this node does not serve any more. */
  async #release(): Promise<void> {
    while (this.#held.length > 0) {
      const askedCount = this.#held.length;
      await this.#certainty.confirm();
      // The answer covers the frames from before the question, however late it comes: a network
      // could have delayed them too. So a node whose round trips outlast its lease still answers.
      const count = this.#certainty.isCertain ? this.#held.length : askedCount;
      for (const { frame, onSent } of this.#take(count)) this.#connection.send(frame, onSent);
      this.#connection.flush();
    }
  }

  #take(count: number): readonly Held[] {
    const taken = this.#held.splice(0, count);
    for (const { sizeBytes } of taken) this.#heldBytes -= sizeBytes;
    return taken;
  }

  #drop(): void {
    for (const { onSent } of this.#take(this.#held.length)) onSent?.();
  }

  flush(): void {
    this.#connection.flush();
  }

  drained(): Promise<void> {
    return this.#connection.drained();
  }

  pause(): void {
    this.#connection.pause();
  }

  resume(): void {
    this.#connection.resume();
  }

  close(): Promise<void> {
    this.#drop();
    return this.#connection.close();
  }
}
