/**
 * Lets anybody follow and stop the scrub that somebody has started, on the coordinator. One that
 * began in the dashboard has no terminal for that.
 */
import type { ScrubProgress } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError } from "@cfs/core";

interface Run {
  readonly stop: AbortController;
  last: ScrubProgress | null;
}

export function scrubRuns(scrub: ServingCalls["scrub"]): Pick<ServingCalls, "scrub" | "scrubShow" | "scrubStop"> {
  let running: Run | null = null;
  return {
    async *scrub(request, context) {
      // A second one would only slow the first.
      if (running !== null) throw new CfsError("BUSY", "a scrub already runs; wait for it, or stop it: cfs admin scrub --stop");
      const run: Run = { stop: new AbortController(), last: null };
      running = run;
      try {
        for await (run.last of scrub(request, { ...context, signal: AbortSignal.any([context.signal, run.stop.signal]) })) yield run.last;
      } finally {
        running = null;
      }
    },
    scrubShow: async () => ({
      isRunning: running !== null,
      checkedBytes: running?.last?.bytesChecked ?? 0,
      totalBytes: running?.last?.bytesTotal ?? 0,
    }),
    scrubStop: async () => {
      running?.stop.abort(new CfsError("INTERRUPTED", "an administrator has stopped the scrub"));
      return { isStopped: running !== null };
    },
  };
}
