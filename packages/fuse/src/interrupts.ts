/**
 * Callers that were interrupted while their request waits: those that die are released, the others wait on.
 *
 * The kernel sends INTERRUPT once a request, for whatever signal comes first: a timer, a child that ended, Ctrl-Z, Ctrl-C. A local file system ends
 * a call for none of them but those that kill, and programs rely on it: nobody tries a stat(2) again after EINTR. So /proc is asked whether a signal
 * is pending that kills the caller, and asked again while it waits, because the kernel does not report a second signal.
 *
 * A caller in another process namespace cannot be seen, and the kernel lets a killed one go only when its request is answered. It waits for its answer,
 * which comes soon; only when nothing can answer (`isOutOfReach`) it is released, since it may be one that was killed.
 * Source: request_wait_answer() in fs/fuse/dev.c.
 */
import type { Clock } from "@cfs/core";

/** A request whose caller got a signal. */
export interface InterruptedRequest {
  /** The thread that waits, 0 when it is not in our process namespace. */
  readonly threadId: number;
  readonly isAnswered: boolean;
}

export interface InterruptsParts {
  readonly clock: Clock;
  /** Null when the thread cannot be seen. */
  readonly isDying: (threadId: number) => boolean | null;
  readonly isOutOfReach: () => boolean;
}

/** Between two looks at those that wait on. */
const lookMs = 200;

export class Interrupts<T extends InterruptedRequest> {
  readonly #parts: InterruptsParts;
  readonly #release: (request: T) => void;
  readonly #waiting = new Set<T>();
  #cancel: (() => void) | null = null;

  constructor(parts: InterruptsParts, release: (request: T) => void) {
    this.#parts = parts;
    this.#release = release;
  }

  add(request: T): void {
    const { isDying, isOutOfReach } = this.#parts;
    if (isDying(request.threadId) ?? isOutOfReach()) this.#release(request);
    else this.#wait(request);
  }

  close(): void {
    this.#cancel?.();
    this.#cancel = null;
    this.#waiting.clear();
  }

  #wait(request: T): void {
    this.#waiting.add(request);
    this.#cancel ??= this.#parts.clock.after(lookMs, () => this.#look());
  }

  #look(): void {
    this.#cancel = null;
    const waiting = [...this.#waiting].filter(({ isAnswered }) => !isAnswered);
    this.#waiting.clear();
    for (const request of waiting) this.add(request);
  }
}
