/**
 * `cfs umount`: takes a mount away, and waits until everything that was written there is on the
 * server.
 */
import { resolve } from "node:path";
import { CfsError, mountAt, shownText } from "@cfs/core";
import { unmountCfs } from "@cfs/mount";
import { type Command, Option } from "commander";
import { flag, parseDuration, parsePath } from "../input/parse.ts";
import { conflictTexts } from "../mount/session-troubles.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface UmountFlags {
  readonly lazy?: true;
  readonly timeout: number;
}

export async function runUmount(mountpoint: string, flags: UmountFlags, ui: Ui): Promise<void> {
  if (mountAt(resolve(mountpoint))?.type === "fuse.cfs-pool") {
    const { withPool } = await import("../pool/pool-actions.ts");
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
