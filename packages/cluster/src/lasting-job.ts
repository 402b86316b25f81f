/**
 * A job of an administrator can take days, and a coordinator may not last so long. The node that
 * was asked gives the job to the next coordinator, with the last cursor if the job reports one.
 */
import { isDeepStrictEqual } from "node:util";
import { CfsError, isDefect, pause } from "@cfs/core";
import type { Clock } from "@cfs/core";

/** The coordinator that had a call is gone, or its roster has ended. */
export class Interruption extends CfsError {
  constructor(cause: unknown) {
    const { code, text, details } = CfsError.from(cause);
    super(code === "TIMED_OUT" || code === "UNREACHABLE" ? code : "AGAIN", text, { cause, details });
  }
}

/** In a row, while the job reports nothing new. */
const failuresMax = 20;
const retryMs = 500;

export async function* lastingJob(
  { clock, mayGoOn }: { readonly clock: Clock; readonly mayGoOn: () => boolean },
  request: object,
  attempt: (request: object) => AsyncIterable<unknown>,
): AsyncGenerator<unknown, void, void> {
  let last: { readonly cursor?: unknown } = {};
  let [resumed, hasBegun] = [request, false];
  for (let failureCount = 0; ; await pause(clock, retryMs)) {
    try {
      for await (const reply of attempt(resumed)) {
        const now = reply as typeof last;
        if (!isDeepStrictEqual(now.cursor ?? now, last.cursor ?? last)) failureCount = 0;
        if (now.cursor) resumed = { ...request, cursor: now.cursor };
        [last, hasBegun] = [now, true];
        yield reply;
      }
      return;
    } catch (reason) {
      // A refusal, or a cluster without a coordinator, ends only a job that has not begun.
      hasBegun ||= reason instanceof Interruption;
      const mayPass = hasBegun && !isDefect(reason) && ["AGAIN", "TIMED_OUT", "UNREACHABLE"].includes(CfsError.from(reason).code);
      if (!mayPass || !mayGoOn() || ++failureCount === failuresMax) throw reason;
    }
  }
}
