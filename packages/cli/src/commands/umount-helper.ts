/**
 * `cfs umount-helper`: what /sbin/umount.fuse.cfs (deploy/mount.fuse.cfs) runs before it unmounts.
 * umount(2) cannot fail when the servers are away, and does not wait while the mount has a copy.
 */
import { spawnSync } from "node:child_process";
import { resolve } from "node:path";
import { CfsError, placeOf, shellWord } from "@cfs/core";
import { queryMount } from "@cfs/mount";
import type { Command } from "commander";
import { newCommand } from "./command.ts";

/** systemd waits 90 s for umount(8). */
const timeoutMs = 60_000;

/** umount(8) passes the mount point first, and each flag as a word of its own. */
async function untilStored([path = "", ...flags]: readonly string[]): Promise<void> {
  if (flags.some((flag) => ["-l", "-f", "-N"].includes(flag))) return;
  const { path: mountpoint, mount } = placeOf(resolve(path));
  const answer = mount?.mountpoint === mountpoint ? await queryMount(mount) : null;
  // A mount without changes can go although its server is away. A bind mount has no answer.
  if (answer?.kind !== "answers" || answer.status.undurableCommands === 0) return;
  // A process of its own can be ended while it waits.
  const { signal } = spawnSync("sync", [mountpoint], { stdio: "inherit", timeout: timeoutMs, killSignal: "SIGKILL" });
  if (signal === null) return;
  const next = `start the server or repair the network, then try again; or leave the changes to the process of the mount: umount -l ${shellWord(mountpoint)}`;
  throw new CfsError("TIMED_OUT", `${mountpoint} stays mounted, because ${answer.status.server} lacks its last changes`, {
    details: { next },
  });
}

export function umountHelperCommand(): Command {
  return newCommand({
    name: "umount-helper",
    description: "the helper that makes umount(8) wait for the servers",
    examples: [["ln -s /opt/cfs/deploy/mount.fuse.cfs /sbin/umount.fuse.cfs", "install it once"]],
  })
    .argument("[words...]", "MOUNTPOINT [-flnrv]")
    .allowUnknownOption()
    .action(untilStored);
}
