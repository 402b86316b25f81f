/** `cfs admin retention`: locks files and snapshots, so that nobody can change or delete them. */
import type { RetentionDefaultInfo, RetentionHoldRequest, RetentionInfo, RetentionListReply } from "@cfs/api";
import { formatCount, formatDuration, shownMoment } from "@cfs/core";
import { Option } from "commander";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import { flag, parseDuration, parseMoment, parsePeriod, UsageError, within } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface TargetFlags extends ServerFlags {
  readonly snapshot?: string;
}

interface SetFlags extends TargetFlags {
  readonly for?: number;
  readonly until?: number;
  readonly after?: number;
  readonly existing?: true;
}

async function targetOf(text: string | undefined, { snapshot, server }: TargetFlags): Promise<ServerFlags & RetentionHoldRequest> {
  if (text !== undefined && snapshot === undefined) return { ...(await clusterPath(text, server)), snapshot: "" };
  if (text === undefined && snapshot !== undefined) return { server, path: "", snapshot };
  throw new UsageError("give either a path or --snapshot NAME");
}

function lockText({ untilMs, isHeld }: RetentionInfo): string {
  if (untilMs === 0) return isHeld ? "has a legal hold" : "is not locked";
  return `is locked until ${shownMoment(untilMs)}${isHeld ? ", and has a legal hold" : ""}`;
}

function ruleText({ path, keepMs, afterMs }: RetentionDefaultInfo): string {
  const when = `once they are closed and have not changed for ${formatDuration(afterMs / 1000)}`;
  return `new files below ${path} are locked for ${formatDuration(keepMs / 1000)}, ${when}`;
}

function printInfo(info: RetentionInfo, ui: Ui): void {
  const { kind, path, snapshot, rule, untilMs } = info;
  ui.result(info, () => {
    if (kind !== "directory") ui.print(`${kind === "file" ? path : `the snapshot ${snapshot} of ${path}`} ${lockText(info)}`);
    if (rule !== null && untilMs === 0) ui.print(ruleText(rule));
    else if (kind === "directory") ui.print(`new files below ${path} are not locked`);
  });
}

function printList({ defaults, snapshots, lockedCount, heldCount, waitingCount }: RetentionListReply, ui: Ui): void {
  const rows = defaults.map(({ path, keepMs, afterMs }) => [formatDuration(keepMs / 1000), formatDuration(afterMs / 1000), path]);
  if (rows.length === 0) ui.print("no directory locks its new files; to set one: cfs admin retention set PATH --for 7y");
  else ui.table(["locks for", "after", "directory"], rows);
  for (const info of snapshots) ui.print(`the snapshot ${info.snapshot} of ${info.path} ${lockText(info)}`);
  ui.print(
    `locked files: ${formatCount(lockedCount)}; with a legal hold: ${formatCount(heldCount)}; waiting: ${formatCount(waitingCount)}`,
  );
}

async function runList({ server }: ServerFlags, ui: Ui): Promise<void> {
  const reply = await insist(() => withAdmin(server, ui, (admin) => admin.retentionList()));
  ui.result(reply, () => printList(reply, ui));
}

async function runSet(text: string | undefined, flags: SetFlags, ui: Ui): Promise<void> {
  if (flags.for === undefined && flags.until === undefined) throw new UsageError("give --for, such as 7y, or --until, such as 2035-12-31");
  const { server, ...target } = await targetOf(text, flags);
  // The date 0 would mean that there is none.
  const times = { keepMs: flags.for ?? 0, untilMs: flags.until === 0 ? 1 : (flags.until ?? 0), afterMs: flags.after ?? 0 };
  const request = { ...target, ...times, includesExisting: flags.existing === true };
  printInfo(await insist(() => withAdmin(server, ui, (admin) => admin.retentionSet(request))), ui);
}

function withTarget(command: Command): Command {
  return command.argument("[path]", clusterPathHelp).option("--snapshot <name>", "a snapshot instead of a path");
}

function targetCommands(ui: Ui): Command[] {
  const all = [
    ["hold", "retentionHold", "lock a file or a snapshot until its legal hold is released", "the hold outlasts any date"],
    ["release", "retentionRelease", "end the legal hold of a file or a snapshot", "its date still counts"],
    ["show", "retentionShow", "show the lock of a file or a snapshot, or the default of a directory", "its date, and its legal hold"],
  ] as const;
  return all.map(([name, call, description, note]) =>
    withTarget(newCommand({ name, description, examples: [[`cfs admin retention ${name} /records/a.pdf`, note]] })).action(
      async (text: string | undefined, flags: TargetFlags) => {
        if (name === "show" && (text ?? flags.snapshot) === undefined) return runList(flags, ui);
        const { server, ...target } = await targetOf(text, flags);
        return printInfo(await insist(() => withAdmin(server, ui, (admin) => admin[call](target))), ui);
      },
    ),
  );
}

export function adminRetentionCommand(ui: Ui): Command {
  const set = newCommand({
    name: "set",
    description: "lock a file or a snapshot, or the new files below a directory; no lock can be undone",
    examples: [
      ["cfs admin retention set /records --for 7y", "each new file, 10 minutes after its last change"],
      ["cfs admin retention set /records/a.pdf --until 2035-12-31", "one file; its date can only grow"],
      ["cfs admin retention set --snapshot weekly --for 90d", "nobody can delete the snapshot"],
    ],
  })
    .option("--for <duration>", "for how long, from 1s to 100y; m means minutes, and mo months", flag(within(parsePeriod, "1s")))
    .addOption(
      new Option("--until <moment>", "until this day begins in UTC, or until a moment").argParser(flag(parseMoment)).conflicts("for"),
    )
    .option(
      "--after <duration>",
      "for a directory: how long a new file must be unchanged (default: 10m)",
      flag(within(parseDuration, "1s")),
    )
    .option("--existing", "for a directory: also lock the files that it has now");
  withTarget(set).action((text: string | undefined, flags: SetFlags) => runSet(text, flags, ui));
  const remove = newCommand({
    name: "remove",
    description: "stop locking the new files of a directory",
    examples: [["cfs admin retention remove /records", "locked files keep their dates"]],
  })
    .argument("<path>", clusterPathHelp)
    .action(async (text: string, flags: ServerFlags) => {
      const { server, path } = await clusterPath(text, flags.server);
      printInfo(await insist(() => withAdmin(server, ui, (admin) => admin.retentionRemove({ path }))), ui);
    });
  const list = newCommand({
    name: "list",
    description: "list the defaults of directories and the locked snapshots, and count the locked files",
    examples: [["cfs admin retention list", "for one file, see cfs admin retention show"]],
  }).action((flags: ServerFlags) => runList(flags, ui));
  const group = newCommand({
    name: "retention",
    description: "lock files and snapshots until a date, also against root",
    examples: [["cfs admin retention set /records --for 7y", "new files are written once, and then stay"]],
  });
  for (const command of [set, ...targetCommands(ui), list, remove]) group.addCommand(command);
  return group;
}
