/** Whether a mount is connected, and its attempts to connect again. They go on without a limit. */
import { BackOff, CfsError, pause } from "@cfs/core";
import type { Clock, ErrorCode, Logger } from "@cfs/core";
import type { SessionState } from "./session-parts.ts";

/**
 * The server does not know this machine any more: to ask again would not change that. KEY_EXPIRED
 * is not final, because the clock of a machine that has slept may still be behind.
 */
export const finalCodes: ReadonlySet<ErrorCode> = new Set(["KEY_REVOKED", "KEY_REJECTED"]);

/** Mostly the first server has only named the coordinator. */
const firstPauseMs = 4;

export interface ReconnectsParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly retryMs: number;
  /** Calls `connected` before it resolves. */
  readonly connect: () => Promise<void>;
  readonly onShutOut: (reason: CfsError) => void;
}

export class Reconnects {
  readonly #parts: ReconnectsParts;
  state: SessionState;
  #connectedMs = Number.NEGATIVE_INFINITY;
  /** Null while no attempts are made. */
  attempts: Promise<void> | null = null;

  constructor(parts: ReconnectsParts) {
    this.#parts = parts;
    this.state = { kind: "connecting", sinceMs: parts.clock.monotonicMs(), lastError: "" };
  }

  connected(): void {
    this.#connectedMs = this.#parts.clock.monotonicMs();
    this.state = { kind: "connected" };
  }

  disconnected(reason: CfsError): void {
    if (this.state.kind !== "connected") return;
    this.#parts.logger.warn("the server is away; operations wait", { reason: reason.message });
    this.state = { kind: "connecting", sinceMs: this.#parts.clock.monotonicMs(), lastError: reason.text };
    this.attempts ??= this.#reconnect();
  }

  pause(delayMs: number = this.#parts.retryMs): Promise<void> {
    return pause(this.#parts.clock, delayMs);
  }

  get #isAway(): boolean {
    return this.state.kind === "connecting";
  }

  async #reconnect(): Promise<void> {
    const { clock, logger, retryMs } = this.#parts;
    const pauses = new BackOff(Math.min(firstPauseMs, retryMs), retryMs);
    while (this.#isAway) {
      // A server that welcomes this client and ends the connection at once is not asked in a loop.
      const pauseMs = this.#connectedMs + retryMs - clock.monotonicMs();
      await (pauseMs > 0 ? this.pause(pauseMs) : Promise.resolve());
      if (!this.#isAway) break;
      const beganMs = clock.monotonicMs();
      try {
        await this.#parts.connect();
        logger.info("the server is back");
      } catch (reason) {
        const error = CfsError.from(reason);
        if (finalCodes.has(error.code)) return this.#parts.onShutOut(error);
        if (this.state.kind === "connecting") this.state = { ...this.state, lastError: error.text };
        // A server that has let the mount wait has made the pause already.
        if (clock.monotonicMs() - beganMs >= retryMs) pauses.reset();
        await this.pause(pauses.next());
      }
    }
    this.attempts = null;
  }
}
