/**
 * Mounts that come between two epochs wait here, until this node can serve them or name the
 * coordinator. So they lose no time between two attempts.
 *
 * Nothing is read from a connection while it waits.
 */
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Connection } from "@cfs/rpc";

export interface LobbyParts {
  readonly clock: Clock;
  readonly hasAnswer: () => boolean;
  /** Serves the mount, or sends it away. */
  readonly answer: (connection: Connection) => void;
}

/** Then the mount tries another node, because this one may be cut off. */
const waitMs = 250;
const lookMs = 4;

export class Lobby {
  readonly #parts: LobbyParts;
  /** With the end of each wait. The listener limits their number. */
  readonly #waiting = new Map<Connection, number>();
  #isLooking = false;

  constructor(parts: LobbyParts) {
    this.#parts = parts;
  }

  enter(connection: Connection): void {
    const { clock, hasAnswer, answer } = this.#parts;
    if (hasAnswer()) return answer(connection);
    this.#waiting.set(connection, clock.monotonicMs() + waitMs);
    connection.onClosed = () => this.#waiting.delete(connection);
    if (!this.#isLooking) this.#look();
  }

  #look(): void {
    const { clock, hasAnswer, answer } = this.#parts;
    const dueMs = hasAnswer() ? Number.POSITIVE_INFINITY : clock.monotonicMs();
    for (const [connection, untilMs] of this.#waiting) {
      if (untilMs > dueMs) break;
      this.#waiting.delete(connection);
      try {
        answer(connection);
      } catch (reason) {
        // The mount has begun to close the connection.
        if (!(reason instanceof CfsError)) throw reason;
      }
    }
    this.#isLooking = this.#waiting.size > 0;
    if (this.#isLooking) clock.after(lookMs, () => this.#look());
  }
}
