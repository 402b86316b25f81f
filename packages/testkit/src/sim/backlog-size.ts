/** Simulated nodes differ in their backlogs, so that runs have whole copies too. */
import type { SimRandom } from "./engine/sim-random.ts";

/** None, one that overflows soon, or enough. It is the same in each life of a node. */
export function drawBacklogBytes(random: SimRandom): number {
  return random.fork("backlog").pick([0, 8 << 10, 1 << 20]);
}
