/** How long a new client asks for its first session. */
import { CfsError } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { electedText, graceText } from "@cfs/session/client";

export interface AdmissionParts {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly logger: Pick<Logger, "info">;
  /** Between two attempts. It keeps the process alive, which the timers of a Clock do not. */
  readonly pause: () => Promise<unknown>;
}

/** Longer than any lease (server: leaseMs). */
const leaseWaitMs = 12_000;
/** The server was there a moment ago: another one of its cluster may take over. */
const failOverMs = 5_000;
/**
 * A grace period begins after the election, and lasts longer on a busy server, as after a power
 * cut: up to 93 s on one of 0.4.0. This is still shorter than the patience of the mounting process.
 */
const graceWaitMs = 120_000;

export async function untilAdmitted<Session>({ clock, logger, pause }: AdmissionParts, open: () => Promise<Session>): Promise<Session> {
  const beganMs = clock.monotonicMs();
  let waitMs = failOverMs;
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await open();
    } catch (reason) {
      const { code, message } = CfsError.from(reason);
      if (code !== "AGAIN" && code !== "UNREACHABLE") throw reason;
      const isStarting = message.includes(electedText) || message.includes(graceText);
      // A connection that breaks later does not shorten the wait that a server has asked for.
      if (code === "AGAIN") waitMs = Math.max(waitMs, isStarting ? graceWaitMs : leaseWaitMs);
      if (clock.monotonicMs() >= beganMs + waitMs) throw reason;
      if (isFirst) logger.info("waiting for a server that takes this mount", { reason: message });
      await pause();
    }
  }
}
