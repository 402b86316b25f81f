/** Waits in simulated time. One that does not end in time breaks the promise of progress. */
import type { Simulation } from "./engine/simulation.ts";
import { SafetyViolation } from "./violation.ts";

const stepUs = 250_000;

/** Runs a piece of work in simulated time. */
export async function within(sim: Simulation, mostUs: number, what: string, work: Promise<unknown>): Promise<void> {
  let isDone = false;
  work.then(
    () => (isDone = true),
    (reason: unknown) => sim.fail(reason),
  );
  await until(sim, mostUs, () => (isDone ? null : what));
}

/** Runs until nothing is missing; `missing` says what. */
export async function until(sim: Simulation, mostUs: number, missing: () => string | null): Promise<void> {
  const endUs = sim.nowUs + mostUs;
  while (missing() !== null && sim.nowUs < endUs) await sim.run(sim.nowUs + stepUs);
  const left = missing();
  if (left !== null) throw new SafetyViolation("progress", `after ${mostUs / 1e6} s: ${left}`);
}
