/** `cfs admin audit`: who did what to the cluster, and who was rejected; verified line by line. */
import { shownText } from "@cfs/core";
import { type AuditFact, firstDifference, verifyAudit } from "@cfs/trust";
import type { Command } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { exitByHealth, newCommand } from "./command.ts";

interface Line extends AuditFact {
  readonly time: string;
  readonly node: string;
}

/** True when nobody has changed the log. */
export async function runAudit({ server }: ServerFlags, ui: Ui): Promise<boolean> {
  const copies = new Map<string, string>();
  const own = { node: "", text: "" };
  await withAdmin(server, ui, async (admin) => {
    for await (const { node, text, isCopy } of admin.audit()) {
      if (isCopy) copies.set(node, (copies.get(node) ?? "") + text);
      else [own.node, own.text] = [node, own.text + text];
    }
  });
  const faults = [verifyAudit(own.text).brokenLine, firstDifference(own.text, copies.get(own.node) ?? "")].filter((line) => line !== null);
  const brokenLine = faults.length === 0 ? null : Math.min(...faults);
  const trusted = own.text.split("\n").slice(0, (brokenLine ?? 0) - 1);
  const lines = new Set([...trusted, ...[...copies.values()].flatMap((text) => text.split("\n").slice(0, -1))]);
  const records = [...lines].map((line) => JSON.parse(line) as Line).toSorted((one, other) => one.time.localeCompare(other.time));
  ui.result({ lines: records, brokenLine }, () => {
    const columns = ["time", "node", "who", "did", "object", "result"];
    ui.table(
      columns,
      records.map(({ time, node, who, did, object, result }) => [time, node.slice(0, 8), who, did, object, result].map(shownText)),
    );
    if (brokenLine !== null)
      ui.note(`line ${brokenLine} of this node was changed or removed; from there on you see the copy that the cluster has`);
  });
  return brokenLine === null;
}

export function adminAuditCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "audit",
    description: "show who changed the cluster and who was rejected, and verify that nobody has edited this log",
    examples: [["cfs admin audit", "the exit code is 3 if the log was changed"]],
  }).action((flags: ServerFlags) => exitByHealth(ended, runAudit(flags, ui)));
}
