/** `cfs csi controller`: makes volumes and snapshots for Kubernetes, until it is stopped. */
import { once } from "node:events";
import { jsonLogger, type LogLevel } from "@cfs/core";
import { type Command, Option } from "commander";
import { type ServerFlags, serverOption } from "../admin/admin-client.ts";
import { certificateHome } from "../admin/certificate-home.ts";
import { type EndpointFlags, endpointOption } from "../input/csi-endpoint.ts";
import { type HttpFlags, httpOption } from "../input/http-option.ts";
import { logLevelOption } from "../input/log-level-option.ts";
import { flag, parseDuration, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface ControllerFlags extends ServerFlags, EndpointFlags, HttpFlags {
  readonly root: string;
  readonly fenceAfter: number;
  readonly logLevel: LogLevel;
}

/** It begins the id of each volume, and CSI limits those to 128 bytes. */
const rootLengthMax = 64;

function parseRoot(text: string): string {
  const path = text.replace(/\/$/, "");
  if (path.length <= rootLengthMax && /^(\/\w[\w.-]*)+$/.test(path)) return path;
  throw new UsageError(
    `the root is a directory below /, such as /k8s, with up to ${rootLengthMax} of A-Z a-z 0-9 . _ - /, and no dot first`,
  );
}

async function runController({ endpoint, server, root, fenceAfter, http, logLevel }: ControllerFlags, ui: Ui): Promise<void> {
  const { driverName, startController } = await import("@cfs/csi");
  const logger = jsonLogger((line) => ui.stderr.write(line), logLevel);
  const home = await certificateHome(server, "admin");
  const options = { socketPath: endpoint, http: http ?? null, server, home, root, fenceAfterMs: fenceAfter };
  await using _controller = await startController(logger, options);
  ui.result({ driver: driverName, endpoint, root }, () =>
    ui.print(`the controller of ${driverName} keeps volumes in ${root}, and listens at ${endpoint}`),
  );
  if (!ui.signal.aborted) await once(ui.signal, "abort");
}

export function csiControllerCommand(ui: Ui): Command {
  return newCommand({
    name: "controller",
    description: "make, grow and delete volumes and their snapshots, until Ctrl-C",
    examples: [
      ["cfs csi controller --endpoint unix:///csi/csi.sock", "with volumes in /k8s"],
      ["cfs csi controller --endpoint /csi/csi.sock --root /staging", "for a second cluster of Kubernetes"],
    ],
  })
    .addOption(endpointOption())
    .addOption(serverOption())
    .option("--root <directory>", "the directory of cfs that gets the volumes; keep it for good", flag(parseRoot), "/k8s")
    .addOption(
      new Option("--fence-after <duration>", "a detach ends the session of a node that has been silent for so long")
        .argParser(flag(parseDuration))
        .default(300_000, "5m"),
    )
    .addOption(httpOption())
    .addOption(logLevelOption())
    .action((flags: ControllerFlags) => runController(flags, ui));
}
