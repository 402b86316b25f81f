/**
 * Aborts the FUSE connection of a worker that was killed and cannot end.
 *
 * An invalidation waits in the kernel for pages that are being read, and no signal ends that wait.
 * After kill -9 this thread keeps the device open, so the kernel never fails the reads. Then the
 * programs, umount(8) and sync(2) of the whole machine wait forever.
 *
 * The guard is a shell with a pipe from the worker. The pipe closes together with the device. If it
 * stays open while the worker is a zombie, a thread is stuck. As long as the supervisor is its
 * parent, the next worker frees that thread.
 * Source: "Aborting a filesystem connection" in Documentation/filesystems/fuse of the kernel.
 */
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import type { Logger } from "@cfs/core";
import { deviceOfMount } from "./readahead.ts";

/** Where the control file system is not mounted, root mounts it for itself. */
const script = `
control=/sys/fs/fuse/connections
while read -rt 1; [ $? -gt 128 ]; do
  stat=$(< /proc/$PPID/stat)
  [[ $stat == *") Z "* && $stat != *") Z $2 "* ]] && (( ++seen > 1 )) || continue
  echo 1 > $control/$1/abort || unshare -m sh -c "mount -t fusectl none $control && echo 1 > $control/$1/abort"
  exit
done`;

/** Close the guard when the session ends, because the next mount may get the same number. */
export function startAbortGuard(mountpoint: string, logger: Logger, supervisorPid = -1): { close(): void } {
  const [major, minor] = deviceOfMount(readFileSync("/proc/self/mountinfo", "utf8"), mountpoint)?.split(":").map(Number) ?? [];
  if (major === undefined || minor === undefined) return { close: () => undefined };
  // The device number as the kernel keeps it.
  const connection = String(major * 2 ** 20 + minor);
  const options = { cwd: "/", detached: true, env: { PATH: "/usr/sbin:/usr/bin:/sbin:/bin" } };
  const guard = spawn("bash", ["--norc", "-c", script, "cfs-abort-guard", connection, String(supervisorPid)], {
    ...options,
    stdio: ["pipe", "ignore", "ignore"],
  });
  guard.on("error", ({ message }) => logger.warn("after kill -9 this mount may need umount -f", { reason: message })).unref();
  return { close: () => void guard.stdin.destroy() };
}
