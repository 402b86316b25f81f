/**
 * Makes sync(1) and umount(8) wait for the servers where the kernel does not.
 *
 * Linux reports umount(2) to no mount of type fuse, and syncfs(2) only from 7.4 on, if root has
 * mounted (docs/internals/fuse.md). But both programs send a request just before these calls, and
 * its answer waits for all earlier changes.
 */
import { constants } from "node:fs";
import type { Clock } from "@cfs/core";
import { argumentsOf } from "@cfs/fuse";
import { overridden } from "@cfs/vfs";
import type { Awaitable, OpenFile, Vfs } from "@cfs/vfs";

export interface SyncingProgramsParts {
  readonly vfs: Vfs;
  readonly clock: Pick<Clock, "monotonicMs">;
  /** The kernel sends what it holds of open files. */
  readonly writeBack: () => Promise<void>;
}

/** sync(1) opens with O_NONBLOCK alone of these. opendir(3) sets O_DIRECTORY too. */
const tellingFlags = constants.O_WRONLY | constants.O_RDWR | constants.O_NONBLOCK | constants.O_DIRECTORY;
/** tar opens each file like that, and must not pay for a look at /proc each time. */
const knownMs = 50;

export function withSyncingPrograms({ vfs, clock, writeBack }: SyncingProgramsParts): Vfs {
  let other = { pid: 0, atMs: 0 };
  const syncsAll = (flags: number, pid: number): boolean => {
    if ((flags & tellingFlags) !== constants.O_NONBLOCK) return false;
    const atMs = clock.monotonicMs();
    if (pid === other.pid && atMs < other.atMs + knownMs) return false;
    const words = argumentsOf(pid, "sync");
    if (words === null) other = { pid, atMs };
    return words?.some((word) => /^(-f|--f)/.test(word)) === true;
  };
  const whenSynced = async (opening: Awaitable<OpenFile>, release: "release" | "releaseDirectory"): Promise<OpenFile> => {
    const file = await opening;
    try {
      await writeBack();
      await vfs.syncAll();
      return file;
    } catch (reason) {
      await vfs[release](file.handle);
      throw reason;
    }
  };
  return overridden(vfs, {
    open(ino, flags, caller) {
      const opening = vfs.open(ino, flags, caller);
      return syncsAll(flags, caller.pid) ? whenSynced(opening, "release") : opening;
    },
    openDirectory(ino, flags, caller) {
      const opening = vfs.openDirectory(ino, flags, caller);
      return syncsAll(flags, caller.pid) ? whenSynced(opening, "releaseDirectory") : opening;
    },
    // `umount /PATH` asks for the type of the file system. Otherwise it calls umount.fuse.cfs.
    statistics(ino, pid = 0) {
      if (argumentsOf(pid, "umount") === null) return vfs.statistics(ino);
      return Promise.resolve(vfs.whenDurable()).then(() => vfs.statistics(ino));
    },
  });
}
