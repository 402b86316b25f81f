/** `cfs version`: what runs here, for bug reports and for comparing two machines. */
import { spawnSync } from "node:child_process";
import { release } from "node:os";
import { fileURLToPath } from "node:url";
import { ownVersion } from "@cfs/core";
import type { Command } from "commander";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

export interface VersionReport {
  readonly cfs: string;
  readonly node: string;
  readonly kernel: string;
  readonly architecture: string;
  readonly commit: string | null;
  readonly formats: Readonly<Record<string, number>>;
}

/** Null where the program is no git checkout. Git must not find the repository of a parent. */
function ownCommit(): string | null {
  const repository = fileURLToPath(new URL("../../../../.git", import.meta.url));
  const { status, stdout } = spawnSync("git", ["--git-dir", repository, "rev-parse", "HEAD"], { encoding: "utf8", timeout: 10_000 });
  return status === 0 ? stdout.trim() : null;
}

export async function runVersion(ui: Ui): Promise<void> {
  // Loaded here, so that other commands start without a server's parts.
  const { formats } = await import("@cfs/server");
  const machine = { node: process.versions.node, kernel: release(), architecture: process.arch };
  const report: VersionReport = { cfs: ownVersion(), ...machine, commit: ownCommit(), formats };
  ui.result(report, () => {
    ui.print(`cfs ${report.cfs} (Node ${report.node}, Linux ${report.kernel}, ${report.architecture})`);
    ui.print(`commit ${report.commit ?? "unknown"}`);
    const versions = Object.entries(formats).map(([name, version]) => `${name} ${version}`);
    ui.print(`formats: ${versions.join(", ")}`);
  });
}

export function versionCommand(ui: Ui): Command {
  return newCommand({
    name: "version",
    description: "show the version of cfs, Node and the kernel",
    examples: [
      ["cfs version", "also the commit and the formats"],
      ["cfs version --json", "the same as fields"],
    ],
  }).action(() => runVersion(ui));
}
