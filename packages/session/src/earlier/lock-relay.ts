/**
 * Brings the fcntl calls of an earlier mount from the coordinator to the node of their file. That
 * node answers on its own connection, because a mount takes a reply from any server.
 *
 * Invariant: the node gets the messages in their order, or the connections of the mount end.
 */
import { CfsError } from "@cfs/core";
import type { ClientId } from "@cfs/core";

export interface RelayedLocks {
  readonly clientId: ClientId;
  /** Names the connections that the mount has opened together. */
  readonly generation: number;
  /** Counts from 1. A call can arrive twice. */
  readonly number: number;
  /** Encoded messages of the client. */
  readonly heads: readonly Uint8Array[];
}

export interface LockRelayParts {
  readonly send: (batch: Pick<RelayedLocks, "number" | "heads">) => Promise<void>;
  readonly onFailed: (reason: CfsError) => void;
}

const waitingMax = 65_536;

export class LockRelay {
  readonly #parts: LockRelayParts;
  readonly #waiting: Uint8Array[] = [];
  #lastNumber = 0;
  /** It stays set after a failure, so nothing passes a message that is lost. */
  #isSending = false;

  constructor(parts: LockRelayParts) {
    this.#parts = parts;
  }

  /** Takes over `head`. */
  add(head: Uint8Array): void {
    const { onFailed } = this.#parts;
    if (this.#waiting.push(head) > waitingMax) onFailed(new CfsError("AGAIN", `over ${waitingMax} lock calls wait for another server`));
    else if (!this.#isSending) this.#sendAll().catch((reason: unknown) => onFailed(CfsError.from(reason)));
  }

  async #sendAll(): Promise<void> {
    this.#isSending = true;
    while (this.#waiting.length > 0) await this.#parts.send({ number: ++this.#lastNumber, heads: this.#waiting.splice(0) });
    this.#isSending = false;
  }
}
