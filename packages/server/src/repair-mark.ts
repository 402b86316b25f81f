/** While any drive of a node has this file, its journal and state are being replaced. */
import { existsSync } from "node:fs";
import { CfsError } from "@cfs/core";

export const markName = "repair-unfinished";
/** Has a folder for each repair, named by its time, with the journal and state that it replaced. */
export const replacedName = "before-repair";

export function mustBeRepaired(data: readonly string[]): void {
  if (!data.some((path) => existsSync(`${path}/${markName}`))) return;
  throw new CfsError("BUSY", "the repair of these drives has not ended", {
    details: { next: "run the same cfs repair --force-quorum command again; it goes on where it stopped" },
  });
}
