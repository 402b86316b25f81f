/** `cfs version`: what runs here, for bug reports and for comparing two machines. */
import { spawnSync } from "node:child_process";
import { release } from "node:os";
import { fileURLToPath } from "node:url";
import { ownVersion, packagedCommit } from "@cfs/core";
import { handOverVersion } from "@cfs/mount";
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

/** The products are loaded here, so that other commands start without them. */
async function ownFormats(): Promise<Record<string, number>> {
  const [server, volumes, pool, nfs, s3] = await Promise.all([
    import("@cfs/server"),
    import("@cfs/volumes/gateway"),
    import("@cfs/pool"),
    import("@cfs/nfs/gateway"),
    import("@cfs/s3/gateway"),
  ]);
  return {
    ...(await server.serverFormats()),
    handOver: handOverVersion,
    volumeRecord: volumes.recordFormat,
    volumeDirectory: volumes.directoryFormat,
    volumeLog: volumes.logFormat,
    volumeManifest: volumes.manifestFormat,
    poolContent: pool.contentFormat,
    poolLabel: pool.labelFormat,
    poolRedoLog: pool.redoFormat,
    nfsPack: nfs.nfsPackFormat,
    nfsLog: nfs.nfsLogFormat,
    nfsOffer: nfs.nfsOfferFormat,
    nfsReservation: nfs.nfsReservationFormat,
    nfsMetadata: nfs.nfsMetadataFormat,
    s3Record: s3.s3RecordFormat,
    encryptedS3Record: s3.encryptedS3RecordFormat,
  };
}

export async function runVersion(ui: Ui): Promise<void> {
  const formats = await ownFormats();
  const machine = { node: process.versions.node, kernel: release(), architecture: process.arch };
  const report: VersionReport = { cfs: ownVersion(), ...machine, commit: packagedCommit() ?? ownCommit(), formats };
  ui.result(report, () => {
    ui.print(`cfs ${report.cfs} (Node ${report.node}, Linux ${report.kernel}, ${report.architecture})`);
    ui.print(`commit ${report.commit ?? "unknown"}`);
    ui.print("formats:");
    for (const [name, version] of Object.entries(formats)) ui.print(`  ${name.padEnd(18)} ${version}`);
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
