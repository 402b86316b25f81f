/**
 * Finds out that the other end of an HTTP/2 session is dead although its socket says nothing (power
 * loss, a cut cable).
 *
 * Every `keepAliveMs` a PING is sent; if it is unanswered when the next is due, the session is
 * ended. The check runs after the loop has polled, so that a long pause of our own process is not
 * blamed on a peer whose answer already waits in the socket.
 *
 * A peer that has announced its end (GOAWAY) gets no more pings. It has one interval to end.
 */
import { CfsError, patient } from "@cfs/core";
import type { Clock } from "@cfs/core";

export interface KeepAliveParts {
  readonly clock: Pick<Clock, "after" | "patience">;
  readonly peer: string;
  readonly ping: () => void;
  /** Must end the session. */
  readonly onDead: (reason: CfsError) => void;
}

export class KeepAlive {
  readonly #parts: KeepAliveParts;
  readonly #intervalMs: number;
  #isAnswered = true;
  #state: "open" | "going" | "overdue" | "stopped" = "open";
  #cancel: () => void = () => {};

  /** With an interval of 0 it does nothing. */
  constructor(parts: KeepAliveParts, { keepAliveMs }: { readonly keepAliveMs: number }) {
    this.#parts = parts;
    this.#intervalMs = keepAliveMs;
  }

  start(): void {
    if (this.#intervalMs > 0)
      this.#cancel = patient(this.#parts.clock).after(this.#intervalMs, () => setImmediate(() => this.#check()), "loose");
  }

  answered(): void {
    this.#isAnswered = true;
  }

  peerIsGoing(): void {
    if (this.#state === "open") this.#state = "going";
  }

  stop(): void {
    this.#state = "stopped";
    this.#cancel();
  }

  #check(): void {
    if (this.#state === "stopped") return;
    if (this.#state === "overdue") return this.#giveUp("announced its end, but did not close");
    if (this.#state === "going") {
      this.#state = "overdue";
    } else {
      if (!this.#isAnswered) return this.#giveUp("did not answer a keep-alive ping");
      this.#isAnswered = false;
      this.#parts.ping();
    }
    this.start();
  }

  #giveUp(why: string): void {
    this.#parts.onDead(new CfsError("TIMED_OUT", `${this.#parts.peer} ${why} within ${this.#intervalMs} ms`));
  }
}
