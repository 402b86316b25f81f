/** `cfs csi keeper`: holds the mount of a node while the pod of `cfs csi node` is replaced. */
import { jsonLogger, type LogLevel, shownText } from "@cfs/core";
import type { Command } from "commander";
import { logLevelOption } from "../input/log-level-option.ts";
import { type StateDirFlags, stateDirOption } from "../input/state-dir-option.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

export function csiKeeperCommand(ui: Ui): Command {
  return newCommand({
    name: "keeper",
    description: "keep the volumes of a node mounted while cfs csi node restarts, until SIGTERM",
    examples: [["cfs csi keeper --state-dir /var/lib/kubelet/plugins/cfs.csi", "in another pod than cfs csi node"]],
  })
    .addOption(stateDirOption())
    .addOption(logLevelOption())
    .action(async ({ stateDir, logLevel }: StateDirFlags & { readonly logLevel: LogLevel }) => {
      const { runKeeper } = await import("@cfs/csi/node");
      await runKeeper({
        stateDirectory: stateDir,
        logger: jsonLogger((line) => ui.stderr.write(line), logLevel),
        signal: ui.signal,
        onReady: (socket) => ui.result({ socket }, () => ui.print(`the keeper listens at ${shownText(socket)}`)),
      });
    });
}
