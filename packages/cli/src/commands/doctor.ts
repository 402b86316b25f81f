/**
 * `cfs doctor`: checks a machine before and after `cfs setup`, and changes nothing. Each group of
 * checks has a file in doctor/.
 */
import { type Command, Option } from "commander";
import type { DoctorFlags } from "../doctor/examine.ts";
import { printFindings } from "../doctor/finding.ts";
import { parseDevice } from "../input/device-flags.ts";
import { flag, parsePath, parseServers, repeatedFlag } from "../input/parse.ts";
import { parseClusterListen } from "../input/server-values.ts";
import { parseDirectory } from "../input/server-flags.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { serverConfigPath } from "../setup/config-files.ts";
import { parseBucket, parseEndpoint } from "../tier/tier-key.ts";
import { exitByHealth, newCommand } from "./command.ts";

/** False if there is a problem. */
async function runDoctor(flags: DoctorFlags, ui: Ui): Promise<boolean> {
  // The timers of a bucket's client do not keep the process alive.
  using _alive = setInterval(() => undefined, 60_000);
  const findings = await (await import("../doctor/examine.ts")).examine(flags, ui.signal);
  const [problems = 0, warnings = 0] = ["problem", "warning"].map((wanted) => findings.filter(({ level }) => level === wanted).length);
  ui.result({ problems, warnings, findings }, () => {
    printFindings(findings, ui);
    ui.print(`${problems} problem${problems === 1 ? "" : "s"}, ${warnings} warning${warnings === 1 ? "" : "s"}`);
  });
  return problems === 0;
}

export function doctorCommand(ui: Ui, ended: Ended): Command {
  const server = new Option("--server <addresses>", "servers of the cluster (default: those that this machine is set up for)");
  return newCommand({
    name: "doctor",
    description: "check this machine and its way to the cluster; exit code 3 means that something does not work",
    examples: [
      ["cfs doctor", "this machine as it is set up, and each server of its cluster"],
      ["cfs doctor --data /srv/d1 --data /srv/d2", "before the set-up of a server"],
      ["cfs doctor --server n1:9400", "before the set-up of a mount"],
      ["cfs doctor --s3 s3://backup/cfs", "also whether this bucket answers"],
    ],
  })
    .option("--data <dir>", "the directory of one drive; repeat it for each", repeatedFlag(parseDirectory))
    .option("--device <path>", "the raw device that a new drive is to get; give one for each --data", repeatedFlag(parseDevice))
    .option("--listen <address>", "where the server of these drives is to listen (default: 0.0.0.0:9400)", flag(parseClusterListen))
    .option("--config <file>", `the configuration of the server (default: ${serverConfigPath})`, flag(parsePath))
    .addOption(server.argParser(flag(parseServers)).env("CFS_SERVER"))
    .option("--s3 <url>", "a bucket to read from: s3://BUCKET/PREFIX", flag(parseBucket))
    .option("--s3-endpoint <url>", "another store than AWS, such as https://s3.example.org", flag(parseEndpoint))
    .action((flags: DoctorFlags) => exitByHealth(ended, runDoctor(flags, ui)));
}
