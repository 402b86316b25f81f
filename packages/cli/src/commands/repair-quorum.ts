/** `cfs repair --force-quorum`: makes a working cluster of the servers that are left. */
import { formatBytes, formatCount } from "@cfs/core";
import type { Address } from "@cfs/core";
import type { ServerOptions } from "@cfs/server";
import type { RepairPlan } from "@cfs/server/force-quorum";
import type { Finding } from "@cfs/server/salvage";
import { Option } from "commander";
import type { Command } from "commander";
import { exitCodes } from "../exit.ts";
import { confirm } from "../input/confirm.ts";
import { formatAddress, parseAddress, repeatedFlag, UsageError } from "../input/parse.ts";
import { countsText, printFinding } from "../output/findings.ts";
import type { Ui } from "../output/output.ts";
import { PhaseBars } from "../output/progress.ts";
import type { Ended } from "../program.ts";
import { serverOptions, sizeThreadPool } from "./server.ts";
import type { ServerStartFlags } from "./server.ts";

export interface QuorumFlags extends ServerStartFlags {
  readonly forceQuorum?: true;
  readonly assist?: true;
  readonly survivor?: readonly Address[];
  readonly dryRun?: true;
  readonly yes?: true;
  readonly force?: true;
  readonly bucket: boolean;
}

function planLines(plan: RepairPlan, risk: string): string[] {
  const { survivors, lostServers, lostDrives, shardCount, bucketBytes } = plan;
  const shards = ({ length }: readonly number[], what: string): string[] =>
    length === 0 ? [] : [`${length} of ${shardCount} shards ${what}`];
  return [
    `servers that stay: ${survivors.join(", ")}`,
    ...lostServers.map(({ number, address }) => `server ${number} (${address}) does not answer, and is given up for good`),
    ...lostDrives.map((id) => `drive ${id.slice(0, 8)} of a server that stays is missing, and is given up for good`),
    risk,
    ...shards(plan.shardsFromBucket, "come from the bucket"),
    ...shards(plan.lostShards, "are lost with their directories; only cfs salvage finds their data, and only before the repair"),
    ...(bucketBytes === 0 ? [] : [`${formatBytes(bucketBytes)} of file data come from the bucket`]),
    ...(plan.hasNewAuthority
      ? ["no survivor has the secret of the authority (--authority-secret): all other machines will need new tokens and access keys"]
      : []),
    `whole files: ${formatCount(plan.fileCount)}; ${countsText(plan.counts)}`,
  ];
}

async function runAssist(server: ServerOptions, ui: Ui): Promise<void> {
  const { assist } = await import("@cfs/server/force-quorum");
  const report = await assist(server, {
    signal: ui.signal,
    onNote: (text) => ui.note(text),
    onWaiting: (node, address) =>
      ui.note(`server ${node} waits on ${formatAddress(address)}; run the command without --assist on one other server`),
  });
  ui.result(report, () => ui.print(`done; start this server as always when the repair on server ${report.leader} has ended`));
}

export async function runForceQuorum(flags: QuorumFlags, ui: Ui, ended: Ended): Promise<void> {
  sizeThreadPool();
  const server = await serverOptions(flags);
  const { forceQuorum, newProgress, riskText } = await import("@cfs/server/force-quorum");
  const progress = newProgress();
  using bars = new PhaseBars(ui);
  let isSilent = flags.assist === true;
  using _timer = setInterval(() => isSilent || bars.update(progress), 100);
  if (flags.assist === true) return await runAssist(server, ui);
  const onFinding = (finding: Finding): void => {
    bars.clear();
    printFinding(finding, ui);
  };
  const approve = async (plan: RepairPlan, isResumed: boolean): Promise<boolean> => {
    bars.clear();
    const risk = riskText(plan);
    ui.printLines(planLines(plan, risk));
    // The result comes only after the repair.
    if (ui.isJson && flags.yes === true) ui.note(risk);
    if (flags.dryRun === true || flags.yes === true || isResumed) return flags.dryRun !== true;
    if (!process.stdin.isTTY)
      throw new UsageError("nothing was changed, because this cannot be undone and nobody can be asked", "add --yes");
    if (ui.isJson || !ui.stdout.isTerminal) for (const line of planLines(plan, risk)) ui.note(line);
    isSilent = true;
    await confirm("This cannot be undone. Are all other servers lost for good?", ui);
    isSilent = false;
    return true;
  };
  const named = (flags.survivor ?? []).map(formatAddress);
  const report = await forceQuorum(
    { server, named, usesBucket: flags.bucket, isForced: flags.force === true, onFinding, approve },
    { progress, signal: ui.signal },
  );
  bars.clear();
  ui.result({ findings: [], ...report }, () => {
    if (!report.isRepaired) return ui.print("nothing was changed");
    ui.print("repaired; start the servers that stay as always, mount again, and add new servers");
    return ui.print("reading a missing part fails with EIO; cfs admin scrub checks all data");
  });
  const { incomplete, lost, nameless } = report.counts;
  if (incomplete + lost + nameless + report.lostShards.length > 0) ended.exitCode = exitCodes.unhealthy;
}

export function withQuorumFlags(command: Command): Command {
  const ofRestore = [
    "fromS3",
    "s3Endpoint",
    "keyFile",
    "start",
    "init",
    "list",
    "at",
    "copy",
    "takeOver",
    "wait",
    "verify",
    "device",
    "wipe",
  ];
  const options = [
    new Option("--force-quorum", "make a cluster of the stopped servers that are left; it first shows what is lost, and asks"),
    new Option("--assist", "with --force-quorum, on all survivors but one: wait for that one").conflicts(["dryRun", "survivor"]),
    new Option("--survivor <address>", "with --force-quorum: a server that must take part, also at a new address; repeat it").argParser(
      repeatedFlag(parseAddress),
    ),
    new Option("--dry-run", "with --force-quorum: only show what is lost"),
    new Option("--degraded", "with --force-quorum: give up drives of this server that cannot be used"),
    new Option("--no-bucket", "with --force-quorum: go on although the S3 tier cannot be reached"),
  ];
  for (const option of options) command.addOption(option.conflicts(ofRestore));
  return command;
}
