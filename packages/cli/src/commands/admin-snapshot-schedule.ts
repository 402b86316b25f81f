/** `cfs admin snapshot schedule`: has the servers make and delete the snapshots of a directory. */
import type { ScheduleInfo } from "@cfs/api";
import { formatDuration, parseKeep, parseKeepDaily, shownMoment } from "@cfs/core";
import { Option } from "commander";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { insist, insistOnRepeatable } from "../admin/insist.ts";
import { exitCodes } from "../exit.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import { flag, parseDuration, UsageError } from "../input/parse.ts";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";

interface ScheduleFlags extends ServerFlags {
  readonly every?: number;
  readonly keep?: number;
  readonly keepDaily?: number;
  readonly list?: true;
  readonly remove?: true;
}

function printSchedules(schedules: readonly ScheduleInfo[], ui: Ui): void {
  if (schedules.length === 0) return ui.print("there are no schedules; to set one: cfs admin snapshot schedule PATH --every 1h --keep 24");
  ui.table(
    ["every", right("keep"), right("daily"), right("has"), "newest", "directory"],
    schedules.map(({ everyMs, keepCount, keepDailyCount, snapshotCount, lastMs, path }) => [
      formatDuration(everyMs / 1000),
      ...[keepCount, keepDailyCount, snapshotCount].map(String),
      lastMs === 0 ? "none yet" : shownMoment(lastMs),
      path,
    ]),
  );
  for (const { path, failure } of schedules) if (failure !== "") ui.print(`  ${ui.paint("yellow", "!")} ${path}: ${failure}`);
}

async function runList({ server }: ServerFlags, ui: Ui, ended: Ended): Promise<void> {
  const { schedules } = await insistOnRepeatable(() => withAdmin(server, ui, (admin) => admin.scheduleList()));
  ui.result({ schedules }, () => printSchedules(schedules, ui));
  if (schedules.some(({ failure }) => failure !== "")) ended.exitCode = exitCodes.unhealthy;
}

async function runRemove(text: string, flags: ServerFlags, ui: Ui): Promise<void> {
  const { server, path } = await clusterPath(text, flags.server);
  const { schedule } = await insist(() => withAdmin(server, ui, (admin) => admin.scheduleRemove({ path })));
  ui.result({ schedule }, () => ui.print(`removed the schedule of ${schedule.path}; its snapshots stay until you delete them`));
}

async function runSet(text: string, flags: ScheduleFlags, ui: Ui): Promise<void> {
  const { every: everyMs, keep: keepCount, keepDaily: keepDailyCount = 0 } = flags;
  if (everyMs === undefined || keepCount === undefined)
    throw new UsageError("a schedule needs --every and --keep, such as: --every 1h --keep 24");
  const { server, path } = await clusterPath(text, flags.server);
  const { schedule } = await insistOnRepeatable(() =>
    withAdmin(server, ui, (admin) => admin.scheduleSet({ path, everyMs, keepCount, keepDailyCount })),
  );
  ui.result({ schedule }, () => printSchedules([schedule], ui));
}

/** As in other groups, a verb may come first. Beside a flag, a lone word is a directory. */
function withVerb(words: readonly string[], flags: ScheduleFlags): { readonly path: string | undefined; readonly flags: ScheduleFlags } {
  const [first = "", path, ...rest] = words;
  const isBare = (flags.every ?? flags.keep ?? flags.keepDaily ?? flags.list ?? flags.remove) === undefined;
  if (path === undefined && isBare && /^(?:list|ls|show|status)$/.test(first)) return { path, flags: { ...flags, list: true } };
  if (path === undefined) return { path: words[0], flags };
  if (rest.length === 0 && isBare && /^(?:remove|delete|rm|off)$/.test(first)) return { path, flags: { ...flags, remove: true } };
  if (rest.length === 0 && flags.remove === undefined && /^(?:set|create|add)$/.test(first)) return { path, flags };
  throw new UsageError(
    "too many arguments; a schedule has one directory",
    "say how often with --every, such as: cfs admin snapshot schedule DIR --every hourly --keep 24",
  );
}

export function snapshotScheduleCommand(ui: Ui, ended: Ended): Command {
  const rule = ["every", "keep", "keepDaily"];
  return newCommand({
    name: "schedule",
    description: "make snapshots of a directory regularly, and delete the old ones of them",
    examples: [
      ["cfs admin snapshot schedule /data --every 1h --keep 24 --keep-daily 30", "the first one is made at once"],
      ["cfs admin snapshot schedule --list", "the exit code is 3 if one fails"],
      ["cfs admin snapshot schedule /data --remove", "its snapshots stay"],
    ],
  })
    .argument("[path]", clusterPathHelp)
    .option("--every <duration>", "from 1m to 366d, or hourly, daily, weekly or monthly", flag(parseDuration))
    .option("--keep <count>", "so many of the newest stay", flag(parseKeep))
    .option("--keep-daily <count>", "the first one of each of so many days stays too (default: 0)", flag(parseKeepDaily))
    .addOption(new Option("--list", "show all schedules").conflicts([...rule, "remove"]))
    .addOption(new Option("--remove", "end the schedule of this directory").conflicts(rule))
    .allowExcessArguments()
    .action((_path: unknown, given: ScheduleFlags, { args }: Command) => {
      const { path, flags } = withVerb(args, given);
      if (flags.list === true && path === undefined) return runList(flags, ui, ended);
      if (flags.list === true || path === undefined) throw new UsageError("name a directory, or use --list without one");
      return flags.remove === true ? runRemove(path, flags, ui) : runSet(path, flags, ui);
    });
}
