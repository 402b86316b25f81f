/** What the verdict says of a repair that was given up. Pure. */
import { repairLacksSpace } from "@cfs/engine";
import type { RepairProblem } from "@cfs/engine";

const advice =
  "cfs admin scrub tries again, and names the files; if no drive is away, copy what can be read of them out of cfs, delete them, and restore them from that copy or a backup";

export function repairLine({ segment, fragment, reason }: RepairProblem): string {
  const next = reason === repairLacksSpace ? "add or replace a drive, and run cfs admin scrub" : advice;
  // The verdict calls a fragment a piece.
  return `file data (piece ${segment}.${fragment}) could not be repaired: ${reason.replaceAll("fragment", "piece")}; ${next}`;
}
