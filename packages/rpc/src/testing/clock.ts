/**
 * The machine's clock, for this package's tests and benchmarks; programs construct theirs in their
 * composition root.
 */
import { systemClock } from "@cfs/core";
import type { Clock } from "@cfs/core";

export const machineClock: Clock = systemClock();
