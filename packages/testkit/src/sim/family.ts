/**
 * A family of simulations: what is run for a seed, and which wrong rules can be planted in it.
 *
 * The command line, the unit tests and the table of planted bugs know families only by this.
 */
import { errorOf, Simulation } from "./engine/simulation.ts";
import type { Trace } from "./engine/trace.ts";

export interface RunOptions {
  readonly trace: Trace | null;
  /** Name of a planted bug, or null for the code as it is. */
  readonly planted: string | null;
}

export interface RunOutcome {
  readonly seed: number;
  readonly hash: string;
  readonly simulatedUs: number;
  readonly eventCount: number;
  /** Claims that a checker looked at. */
  readonly checkCount: number;
  /** What clients had done and answered. */
  readonly operationCount: number;
  readonly faultCount: number;
  readonly violation: Error | null;
  /** What this seed has covered, each word once. */
  readonly covered?: readonly string[];
}

export function simulationOf(seed: number, { trace }: RunOptions): Simulation {
  return new Simulation(trace === null ? { seed } : { seed, trace });
}

/** Puts into the trace what has ended a run early. */
export function noteViolation(sim: Simulation, reason: unknown): Error {
  const violation = errorOf(reason);
  sim.note(0, violation.message);
  return violation;
}

/** Call it after the last note, because it takes the hash of the trace. */
export function outcomeOf(sim: Simulation, found: Omit<RunOutcome, "seed" | "hash" | "simulatedUs" | "eventCount">): RunOutcome {
  return { seed: sim.seed, hash: sim.trace.hash, simulatedUs: sim.nowUs, eventCount: sim.queue.runCount, ...found };
}

export function coverageByWord(covered: readonly (readonly string[])[]): string {
  return [...Map.groupBy(covered.flat().toSorted(), (word) => word)].map(([word, all]) => `  ${word}: ${all.length} seeds`).join("\n");
}

export interface Family {
  readonly name: string;
  /** One line for the help. */
  readonly about: string;
  readonly planted: readonly string[];
  run(seed: number, options: RunOptions): Promise<RunOutcome>;
  /** A report, from the `covered` of all seeds that have run. */
  coverage?(covered: readonly (readonly string[])[]): string;
}
