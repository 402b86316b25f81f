/** The paths below which programs wait, because their shards lack a majority. */
import { formatCount } from "@cfs/core";
import type { NodeDetails } from "@cfs/server";
import type { Ui } from "../output/output.ts";

/** The server has escaped the paths. */
export function printDarkPaths({ dark }: NodeDetails, ui: Ui, shownMax: number = Infinity): void {
  if (dark === undefined || dark.paths.length === 0) return;
  const paths = dark.paths.map(({ path }) => path);
  ui.print();
  ui.print(dark.servers.length === 0 ? "these paths wait:" : `these paths wait for the servers ${dark.servers.join(", ")}:`);
  for (const path of paths.slice(0, shownMax).toSorted()) ui.print(`  ${path}`);
  if (paths.length > shownMax) ui.print(`  and ${formatCount(paths.length - shownMax)} more, see: cfs admin status --long`);
  else if (!dark.isComplete) ui.print("  and perhaps others, deeper in the tree");
}
