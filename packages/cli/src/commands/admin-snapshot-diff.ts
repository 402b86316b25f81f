/**
 * `cfs admin snapshot diff`: what has changed since a snapshot. It prints while the server works.
 */
import type { PathChange } from "@cfs/api";
import { formatCount, snapshotName } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { flag } from "../input/parse.ts";
import type { Style, Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { newCommand } from "./command.ts";

const styleByChange: Readonly<Record<PathChange["change"], Style>> = {
  added: "green",
  removed: "red",
  modified: "yellow",
  replaced: "yellow",
  renamed: "bold",
};

function lineOf({ change, kind, path, oldPath }: PathChange, ui: Ui): string {
  const end = kind === "directory" ? "/" : "";
  return `${ui.paint(styleByChange[change], change.padEnd(8))}  ${change === "renamed" ? `${oldPath}${end} -> ` : ""}${path}${end}`;
}

async function runDiff(from: string, to: string, { server }: ServerFlags, ui: Ui): Promise<void> {
  const counts = { added: 0, removed: 0, modified: 0, replaced: 0, renamed: 0 };
  using progress = new Progress(ui, { label: "comparing", unit: "items", total: null });
  await withAdmin(server, ui, async (admin) => {
    for await (const { changes, readCount } of admin.snapshotDiff({ from, to })) {
      if (changes.length > 0) progress.end();
      for (const change of changes) {
        counts[change.change]++;
        ui.item("changes", change, () => ui.print(lineOf(change, ui)));
      }
      progress.update(readCount);
    }
  });
  progress.end();
  const parts = Object.entries(counts).flatMap(([word, count]) => (count === 0 ? [] : [`${formatCount(count)} ${word}`]));
  ui.result({ changes: [], counts }, () => ui.note(parts.length === 0 ? "nothing has changed" : parts.join(", ")));
  if (counts.replaced > 0) ui.note("replaced: another file with the same size, time and attributes; its bytes were not compared");
}

export function snapshotDiffCommand(ui: Ui): Command {
  return newCommand({
    name: "diff",
    description: "list the paths that were added, removed, modified or renamed since a snapshot",
    examples: [
      ["cfs admin snapshot diff weekly", "from the snapshot to the present"],
      ["cfs admin snapshot diff monday tuesday | grep ^removed", "paths lead from the directory of the first snapshot"],
    ],
  })
    .argument("<from>", "a snapshot", flag(snapshotName))
    .argument("[to]", "another snapshot that shows the same directory (default: the present)", flag(snapshotName))
    .action((from: string, to: string | undefined, flags: ServerFlags) => runDiff(from, to ?? "", flags, ui));
}
