/** Repeats an admin call that a change of leaders has interrupted. */
import { CfsError } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";

const attemptsMax = 4;

/** What a call meets when it repeats one that has taken effect, and how to get its result then. */
export interface WhenDone<Result> {
  readonly code: ErrorCode;
  readonly result: () => Promise<Result | undefined>;
}

/** Without `whenDone`, only a call that was certainly not carried out is repeated. */
export async function insist<Result>(call: () => Promise<Result>, whenDone?: WhenDone<Result>): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await call();
    } catch (reason) {
      const { code } = CfsError.from(reason);
      const result = attempt > 1 && code === whenDone?.code ? await whenDone.result() : undefined;
      if (result !== undefined) return result;
      const mayBeDone = code === "TIMED_OUT" || code === "UNREACHABLE";
      if (attempt === attemptsMax || !(code === "AGAIN" || (mayBeDone && whenDone !== undefined))) throw reason;
    }
  }
}

/** For a call that may be carried out twice. */
export function insistOnRepeatable<Result>(call: () => Promise<Result>): Promise<Result> {
  return insist(call, { code: "AGAIN", result: () => Promise.resolve(undefined) });
}
