/** What the verdict says of a repair that was given up. Pure. */
import type { RepairProblem } from "@cfs/engine";

const advice =
  "cfs admin scrub tries again, and names the files; if no drive is away, delete those that cannot be read, and restore them from a backup";

export function repairLine({ segment, fragment, reason }: RepairProblem): string {
  // The verdict calls a fragment a piece.
  return `file data (piece ${segment}.${fragment}) could not be repaired: ${reason.replaceAll("fragment", "piece")}; ${advice}`;
}
