/**
 * `cfs admin scrub`: the server reads and verifies every fragment, repairs what is wrong, and names
 * the files concerned. It compares the metadata of the servers too. Ctrl-C stops it.
 */
import type { ScrubProgress } from "@cfs/api";
import { counted, formatBytes, formatCount, shownText } from "@cfs/core";
import { type Command, Option } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { runJob } from "../admin/run-job.ts";
import { parseDrive } from "../input/drive-word.ts";
import { flag, orNoLimit, parseRate } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { exitByHealth, newCommand } from "./command.ts";

interface ScrubFlags extends ServerFlags {
  readonly drive?: string;
  readonly rate?: number;
  readonly stop?: true;
}

type Compared = Pick<ScrubProgress, "shardsCompared" | "shardsIncomplete" | "differingReplicas">;

type Counts = Readonly<Record<"bytesChecked" | `fragments${"Checked" | "Bad" | "Repaired" | "Unreachable"}`, number>>;

export function fragmentLines({ bytesChecked, fragmentsChecked, fragmentsBad, fragmentsRepaired, fragmentsUnreachable }: Counts): string[] {
  const wrongCount = fragmentsBad - fragmentsUnreachable;
  const read = `${counted(fragmentsChecked, "fragment")} (${formatBytes(bytesChecked)}) read`;
  const wrong = wrongCount === 0 ? null : `${formatCount(wrongCount)} wrong or missing, ${formatCount(fragmentsRepaired)} repaired`;
  if (fragmentsUnreachable === 0) return [`${read}: ${wrong ?? "all are correct"}`];
  return [
    `${formatCount(fragmentsChecked - fragmentsUnreachable)} of ${read}: ${wrong ?? "none of these is wrong"}`,
    `${counted(fragmentsUnreachable, "fragment")} could not be checked, because a server does not answer; start it, and run the scrub again`,
  ];
}

function printComparison({ shardsCompared, shardsIncomplete, differingReplicas }: Compared, ui: Ui): void {
  const share = (count: number): string => `${formatCount(count)} of ${formatCount(shardsCompared + shardsIncomplete)} shards`;
  const differingCount = new Set(differingReplicas.map(({ shard }) => shard)).size;
  if (differingCount > 0) ui.print(`the metadata of ${share(differingCount)} differs between servers`);
  else if (shardsCompared > 0) ui.print(`the metadata of ${share(shardsCompared)} is equal on all their servers`);
  if (shardsIncomplete === 0) return;
  const cause = "one is down, is behind, or runs an older release; see: cfs admin node list";
  ui.print(`the metadata of ${share(shardsIncomplete)} was not compared on all their servers: ${cause}`);
}

/** True when everything is right now: nothing was wrong, or all of it is repaired. */
export async function runScrub({ server, drive, rate }: ScrubFlags, ui: Ui): Promise<boolean> {
  const findings: string[] = [];
  let last: ScrubProgress | null = null;
  return runJob(server, ui, async (admin) => {
    let progress: Progress | null = null;
    try {
      for await (const step of admin.scrub({
        driveId: drive ?? "",
        bytesPerSecondMax: rate ?? 0,
        ...(last?.cursor && { cursor: last.cursor }),
      })) {
        last = step;
        progress ??= new Progress(ui, { label: "scrub", unit: "bytes", total: step.bytesTotal });
        progress.update(step.bytesChecked);
        if (step.findings.length > 0) progress.end();
        for (const finding of step.findings) ui.print(`${ui.paint("yellow", "!")} ${shownText(finding)}`);
        findings.push(...step.findings);
      }
    } finally {
      progress?.end();
    }
    const { bytesChecked, fragmentsChecked, fragmentsBad, fragmentsRepaired } = last ?? {
      bytesChecked: 0,
      fragmentsChecked: 0,
      fragmentsBad: 0,
      fragmentsRepaired: 0,
    };
    const { fragmentsUnreachable = 0, shardsCompared = 0, shardsIncomplete = 0, differingReplicas = [] } = last ?? {};
    const compared = { shardsCompared, shardsIncomplete, differingReplicas };
    const counts = { bytesChecked, fragmentsChecked, fragmentsBad, fragmentsRepaired, fragmentsUnreachable };
    ui.result({ ...counts, ...compared, findings }, () => {
      for (const line of fragmentLines(counts)) ui.print(line);
      printComparison(compared, ui);
    });
    return fragmentsBad === fragmentsRepaired && differingReplicas.length === 0;
  });
}

async function stopScrub({ server }: ServerFlags, ui: Ui): Promise<void> {
  const reply = await withAdmin(server, ui, (admin) => admin.scrubStop({}));
  ui.result(reply, () => ui.print(reply.isStopped ? "stopped the scrub" : "nobody has started a scrub"));
}

export function adminScrubCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "scrub",
    description: "read and verify all data, repair it, and name damaged files",
    examples: [
      ["cfs admin scrub", "the exit code is 3 if some data could not be checked or repaired, or differs"],
      ["cfs admin scrub --rate 50M", "at most 50 MiB per second"],
      ["cfs admin scrub --drive 3f2a91bc", "only the data on one drive"],
    ],
  })
    .option("--drive <drive>", "only this drive: the first digits of its id, or its directory", parseDrive)
    .option("--rate <rate>", "the maximum speed in bytes per second (default: no limit)", flag(orNoLimit(parseRate)))
    .addOption(new Option("--stop", "stop the scrub that was started elsewhere, such as in the dashboard").conflicts(["drive", "rate"]))
    .action((flags: ScrubFlags) => (flags.stop ? stopScrub(flags, ui) : exitByHealth(ended, runScrub(flags, ui))));
}
