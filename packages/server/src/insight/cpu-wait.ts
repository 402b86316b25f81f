/**
 * Measures how much other programs slow this event loop, by the counters of the scheduler.
 *
 * Late timers show a lack of CPU time only when a long step meets it, and then it is too late.
 */
import { readFileSync } from "node:fs";
import { Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";

export interface CpuTimes {
  readonly atMs: number;
  readonly ranMs: number;
  /** It was ready to run, and had no processor. */
  readonly waitedMs: number;
}

const lookMs = 1_000;
/** A thread that mostly sleeps has short steps, however long it waits for each. */
const waitShareMin = 0.4;

/** How many times as long its work has taken. */
export function slowdownBetween(before: CpuTimes, after: CpuTimes): number {
  const waitedMs = after.waitedMs - before.waitedMs;
  return waitedMs > waitShareMin * (after.atMs - before.atMs) ? 1 + waitedMs / Math.max(1, after.ranMs - before.ranMs) : 1;
}

function readTimes(): CpuTimes | null {
  try {
    const [ranNs = 0, waitedNs = 0] = readFileSync("/proc/thread-self/schedstat", "latin1").split(" ").map(Number);
    return { atMs: performance.now(), ranMs: ranNs / 1e6, waitedMs: waitedNs / 1e6 };
  } catch {
    // Some kernels and sandboxes lack the file. Late timers still count there.
    return null;
  }
}

/** Reports to the patience of the clock until it is closed. */
export function watchCpuWait(parts: { readonly clock: Clock; readonly logger: Logger }): Periodic {
  let before = readTimes();
  const looks = new Periodic(parts, { intervalMs: lookMs, failure: "measuring the wait for a processor failed" }, () => {
    const after = readTimes();
    if (before !== null && after !== null) parts.clock.patience?.noteSlowdown(slowdownBetween(before, after));
    before = after;
  });
  if (before !== null) looks.start();
  return looks;
}
