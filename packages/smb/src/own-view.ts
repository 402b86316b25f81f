/**
 * Lets smbd into a directory that is closed to all users of the machine.
 *
 * smbd acts as the user of each client, who must pass the directories above the share. But a local
 * user must not: the mount lacks the directories that guard it in the cluster, and Samba's files
 * name what clients have open. So smbd gets a mount namespace, in which that directory is open.
 */
import { CfsError, isInside, listMounts, placeOf } from "@cfs/core";
import type { Places } from "./places.ts";
import { programPath } from "./samba.ts";

/**
 * The working directory keeps the closed directory in reach when the tmpfs covers it. Where an
 * unmount does not propagate, the copy of another mount would keep its process alive. One that has
 * gone meanwhile is no error.
 */
const script = String.raw`set -e
top=$1 count=$2; shift 2
for _ in $(seq "$count"); do umount -n -l -c -i "$1" 2>/dev/null || :; shift; done
cd "$top"
mount -n -t tmpfs -o mode=755 cfs-smb "$top"
mkdir -m 700 "$top/share" "$top/samba"
: >"$top/changes"
for name in share samba changes; do mount -n -c --bind "/proc/self/cwd/$name" "$top/$name"; done
cd /
exec "$@"`;

/** The words before a program, which keeps their process id. It needs the paths of `files`. */
export function inOwnView({ top, mountpoint }: Places, files: readonly string[]): readonly string[] {
  const needed = [mountpoint, ...files].map((path) => placeOf(path).path);
  const others = listMounts()
    .filter((mount) => mount.type.startsWith("fuse.cfs") && !needed.some((path) => isInside(path, mount.mountpoint)))
    .map((mount) => mount.mountpoint);
  const unshare = programPath("unshare", (what) => new CfsError("NOT_FOUND", `SMB needs the ${what} of util-linux`));
  return [unshare, "--mount", "--propagation=slave", "sh", "-c", script, "sh", top, String(others.length), ...others];
}
