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
      await this.#certainty.confirm();
      // More may have come since the question, and time may have passed since the answer.
      if (!this.#certainty.isCertain) continue;
      for (const { frame, onSent } of this.#take()) this.#connection.send(frame, onSent);
      this.#connection.flush();
    }
  }

  #take(): readonly Held[] {
    this.#heldBytes = 0;
    return this.#held.splice(0);
  }

  #drop(): void {
    for (const { onSent } of this.#take()) onSent?.();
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
