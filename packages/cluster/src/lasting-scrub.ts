/**
 * A scrub takes days, and an epoch may not. The node that was asked keeps the last cursor, and has
 * the coordinator of the next epoch go on from there.
 */
import type { AdminService } from "@cfs/api";
import { CfsError, pause } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { isPassing } from "@cfs/engine";
import type { Handlers } from "@cfs/rpc";

type Scrub = Handlers<AdminService>["scrub"];

/** In a row, while the cursor stays where it is. */
const failuresMax = 10;
const retryMs = 500;

export function lastingScrub(clock: Clock, scrub: Scrub): Scrub {
  return async function* (request, context) {
    // A call is forwarded only once, so this node could not reach the next coordinator.
    if (context.isForwarded) {
      yield* scrub(request, context);
      return;
    }
    let [{ cursor }, hasBegun] = [request, false];
    for (let failureCount = 0; ; await pause(clock, retryMs)) {
      try {
        for await (const progress of scrub({ ...request, ...(cursor && { cursor }) }, context)) {
          if (progress.cursor?.segment !== cursor?.segment) failureCount = 0;
          [cursor, hasBegun] = [progress.cursor, true];
          yield progress;
        }
        return;
      } catch (reason) {
        hasBegun ||= isPassing(reason);
        const mayPass = isPassing(reason) || (hasBegun && CfsError.from(reason).code === "UNREACHABLE");
        if (!mayPass || context.signal.aborted || ++failureCount === failuresMax) throw reason;
      }
    }
  };
}
