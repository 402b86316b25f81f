/**
 * Lets anybody follow and stop the scrub that somebody has started, and read its findings, on the
 * coordinator. One that began in the dashboard has no terminal for that.
 *
 * Invariant: the findings are in memory, outlast epochs, and are small enough for each poll.
 */
import type { ScrubProgress, ScrubResult } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";

interface Run {
  readonly stop: AbortController;
  last: ScrubProgress | null;
}

type Findings = Pick<ScrubResult, "findings" | "omittedCount">;

const findingsMax = 100;
const lengthMax = 2_000;

/** Thousands of repaired fragments must not hide one lost file. */
function withMore({ findings, omittedCount }: Findings, more: readonly string[]): Findings {
  const rankOf = (text: string): number => (text.includes("; not repaired") ? 0 : text.includes("; repaired") ? 2 : 1);
  const all = [...findings, ...more].sort((one, other) => rankOf(one) - rankOf(other));
  const kept = all.slice(0, findingsMax).map((text) => (text.length > lengthMax ? `${text.slice(0, lengthMax).toWellFormed()}…` : text));
  return { findings: kept, omittedCount: omittedCount + all.length - kept.length };
}

export class ScrubRuns {
  readonly #clock: Clock;
  #result: ScrubResult | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** For one epoch. */
  calls(scrub: ServingCalls["scrub"]): Pick<ServingCalls, "scrub" | "scrubShow" | "scrubStop"> {
    let running: Run | null = null;
    const keep = (found: Findings): void => void (this.#result = { ...found, endedMs: this.#clock.wallTime().sec * 1000 });
    return {
      async *scrub(request, context) {
        // A second one would only slow the first.
        if (running !== null) throw new CfsError("BUSY", "a scrub already runs; wait for it, or stop it: cfs admin scrub --stop");
        const run: Run = { stop: new AbortController(), last: null };
        running = run;
        // A cursor has all damage before it, so a resumed scrub names that too.
        let found: Findings = { findings: [], omittedCount: 0 };
        try {
          for await (run.last of scrub(request, { ...context, signal: AbortSignal.any([context.signal, run.stop.signal]) })) {
            found = withMore(found, run.last.findings);
            if (run.last.isDone) keep(found);
            yield run.last;
          }
        } finally {
          running = null;
        }
      },
      scrubShow: async () => ({
        isRunning: running !== null,
        checkedBytes: running?.last?.bytesChecked ?? 0,
        totalBytes: running?.last?.bytesTotal ?? 0,
        result: this.#result,
      }),
      scrubStop: async () => {
        running?.stop.abort(new CfsError("INTERRUPTED", "an administrator has stopped the scrub"));
        return { isStopped: running !== null };
      },
    };
  }
}
