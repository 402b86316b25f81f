/**
 * `cfs umount`: takes a mount away, and waits until everything that was written there is on the
 * server.
 */
import { CfsError, mountAt, shownText } from "@cfs/core";
import { unmountCfs } from "@cfs/client";
import { resolve } from "node:path";
import { type Command, Option } from "commander";
import type { Ui } from "../output.ts";
import { flag, parseDuration, parsePath } from "../parse.ts";
import { conflictTexts } from "../session-troubles.ts";
import { newCommand } from "./command.ts";

interface UmountFlags {
  readonly lazy?: true;
  readonly timeout: number;
}

export async function runUmount(mountpoint: string, flags: UmountFlags, ui: Ui): Promise<void> {
  if (mountAt(resolve(mountpoint))?.type === "fuse.cfs-pool") {
    const { withPool } = await import("../pool-actions.ts");
    return withPool({}, ui, { exitCode: 0 }, (actions) => actions.unmount(mountpoint));
  }
  const { last, hasFailed } = await unmountCfs(mountpoint, {
    lazy: flags.lazy ?? false,
    timeoutMs: flags.timeout,
    signal: ui.signal,
    onWaiting: (remark) => ui.note(`  ${shownText(remark)}`),
  });
  const { conflicts = [], conflictCount = 0, failure = "" } = last ?? {};
  // Nobody can ask the mount for them any more.
  for (const text of conflictTexts({ conflicts, conflictCount }, conflicts.length)) ui.note(`  ! ${text}`);
  if (hasFailed) {
    throw new CfsError("IO", `${resolve(mountpoint)} is unmounted, but a change of it was not applied: ${failure}`, {
      details: { next: "mount it again, and check the files that were changed last" },
    });
  }
  ui.result({ mountpoint: resolve(mountpoint), conflictCount, conflicts }, () => undefined);
}

export function umountCommand(ui: Ui): Command {
  return newCommand({
    name: "umount",
    description: "unmount when the server has all data",
    examples: [
      ["cfs umount ./mnt", "prints nothing if it succeeds"],
      ["cfs umount --lazy /mnt/cfs", "remove it from the directory tree now, even if it is in use"],
    ],
  })
    .argument("<mountpoint>", "the mount point", flag(parsePath))
    .option("--lazy", "remove it from the directory tree now; it ends when its last user has left")
    .addOption(new Option("--timeout <duration>", "how long to wait for the server").argParser(flag(parseDuration)).default(60_000, "60s"))
    .action(async (mountpoint: string, flags: UmountFlags) => runUmount(mountpoint, flags, ui));
}
