/** `cfs info`: where a file lies, and which losses it survives now. */
import type { Command } from "commander";
import { type ServerFlags, serverOption, withAdmin } from "../admin/admin-client.ts";
import { printFileInfo } from "../admin/file-info.ts";
import { exitCodes } from "../exit.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import { flag, parseSize } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";

interface InfoFlags extends ServerFlags {
  readonly offset?: number;
  readonly segments?: true;
}

export function infoCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "info",
    description: "show where a file lies, and which losses it survives",
    examples: [
      ["cfs info /mnt/cfs/db.img", "the exit code is 3 if a part of it cannot be read"],
      ["cfs info /db.img --segments", "by its path from the root, with the drives of each segment"],
      ["cfs info /db.img --offset 16G --json", "one call looks at 16 GiB of data at most"],
    ],
  })
    .argument("<path>", clusterPathHelp)
    .option("--segments", "list the first 100 segments")
    .option("--offset <size>", "begin at this place of the file", flag(parseSize))
    .addOption(serverOption())
    .action(async (named: string, flags: InfoFlags) => {
      const { server, path } = await clusterPath(named, flags.server);
      const request = { path, offsetBytes: flags.offset ?? 0 };
      const info = await withAdmin(server, ui, (admin) => admin.fileInfo(request), { mayAskAny: true });
      ui.result(info, () => printFileInfo(info, flags.segments === true, ui));
      if (info.bytes.unreadableBytes > 0) ended.exitCode = exitCodes.unhealthy;
    });
}
