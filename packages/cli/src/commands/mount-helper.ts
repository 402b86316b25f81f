/**
 * `cfs mount-helper`: what /sbin/mount.fuse.cfs (deploy/mount.fuse.cfs) runs for mount(8) and fstab. Silent when all goes well.
 *
 * Flags that the kernel keeps by itself (noexec, a later ro or rw) are changed by a remount of mount(8) with `-i`, which does not call this helper
 * again. Those that the session keeps stay as they were when it was mounted.
 */
import { resolve } from "node:path";
import { CfsError, mountAt, placeOf, shellWord } from "@cfs/core";
import { mountCfs, queryMount } from "@cfs/mount";
import type { Command } from "commander";
import { useTicket } from "../input/kerberos-flags.ts";
import { wordsDroppedByCaller } from "../mount/dropped-words.ts";
import { useServerUser } from "../input/server-user-flag.ts";
import { fixedWords, flagsAmong } from "../mount/mount-flag-words.ts";
import { type HelperRequest, parseHelperArguments } from "../mount/mount-helper-options.ts";
import { remountWith } from "../mount/remount.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";
import { mountOptions } from "./mount.ts";

function remount(request: HelperRequest): void {
  // The options come from fstab, which need not name the default. So what they leave out stays.
  const present = mountAt(placeOf(resolve(request.mountpoint)).path)?.options.split(",");
  const rights = (["dev", "suid"] as const).map((word) =>
    (request[word] ?? present?.includes(`no${word}`) === false) ? word : `no${word}`,
  );
  const flags = ["remount", request.ro ? "ro" : "rw", ...rights, ...request.flagWords];
  remountWith(request.mountpoint, ["-o", flags.join(",")]);
}

/**
 * The kernel would take what the session does not follow. Of `rw` every write fails then: a mount that began read-only changes nothing, not even
 * access times.
 */
async function mustBePossible({ mountpoint, ro, flagWords }: HelperRequest): Promise<void> {
  const mount = mountAt(placeOf(resolve(mountpoint)).path);
  const answer = mount?.type === "fuse.cfs" ? await queryMount(mount) : null;
  if (answer?.kind !== "answers") return;
  if (!ro && answer.status.readOnly) {
    throw new CfsError("READ_ONLY", `${mountpoint} was mounted read-only and cannot be remounted for writing`, {
      details: { next: `unmount it, then mount it without ro: umount ${shellWord(mountpoint)}` },
    });
  }
  const fixed = fixedWords(flagWords, answer.status.flags).join(",");
  if (fixed === "") return;
  throw new CfsError("NOT_SUPPORTED", `${mountpoint} cannot be remounted with ${fixed}: a mount keeps that as it was mounted`, {
    details: { next: `unmount it, then mount it with ${fixed}: umount ${shellWord(mountpoint)}` },
  });
}

export async function runMountHelper(request: HelperRequest, ui: Pick<Ui, "signal">): Promise<void> {
  if (request.isFake) return;
  if (request.isRemount) {
    await mustBePossible(request);
    return remount(request);
  }
  const { server, mountpoint, flagWords } = request;
  await useServerUser("server_user", request.serverUser);
  await useTicket(server, request, ui.signal);
  const options = await mountOptions(mountpoint, { ...request, options: flagsAmong(flagWords) });
  await mountCfs(options, false, ui.signal);
}

/** The words behind the name are read as mount(8) gives them, not as flags of ours. */
export function mountHelperCommand(ui: Ui): Command {
  return newCommand({
    name: "mount-helper",
    description: "the helper that mount(8) and fstab call",
    examples: [
      ["ln -s /opt/cfs/deploy/mount.fuse.cfs /sbin/mount.fuse.cfs", "install it once"],
      ["mount -t fuse.cfs 127.0.0.1:9400 /mnt/cfs -o ro", "then this works"],
      ["127.0.0.1:9400 /mnt/cfs fuse.cfs _netdev,nofail 0 0", "a line of /etc/fstab"],
      ["127.0.0.1:9400 /mnt/cfs fuse.cfs _netdev,cache_dir=/nvme/cfs,cache_size=500G 0 0", "with a cache on a local disk"],
    ],
  })
    .argument("[words...]", "HOST:PORT MOUNTPOINT [-sfnv] [-o options]")
    .allowUnknownOption()
    .action(async (words: readonly string[]) => runMountHelper(parseHelperArguments(words, wordsDroppedByCaller), ui));
}
