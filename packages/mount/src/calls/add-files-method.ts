/**
 * Makes many small files for `cfs sync`, which would cost ten requests of the kernel each.
 *
 * Invariant: it replaces nothing, and each file that it reports is durable. The command makes the
 * others through the kernel, and learns there what is wrong.
 */
import type { ConnectedVfs } from "@cfs/client";
import { CfsError, shownInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { resolvePath } from "@cfs/vfs";
import type { CallMethods } from "./mount-call.ts";
import { decodeNewFiles } from "./new-files-format.ts";

const privateFile = { kind: "file", mode: 0o600, umask: 0, rdev: 0, target: null } as const;

export function addFilesMethod({ vfs, remote }: ConnectedVfs, tenantDepth: number): CallMethods[string] {
  const tree = vfs.liveTree;
  return async ({ args, body, caller }) => {
    const { directory, files } = decodeNewFiles(body);
    remote.checkLeases();
    const { inode: parent } = await resolvePath(tree, directory.slice(tenantDepth), caller);
    if (shownInode(parent.ino) !== args.count("inode")) throw new CfsError("STALE_HANDLE", "another directory has this path now");
    const whenDurable = tree.watchDurability();
    const areAdded: boolean[] = [];
    try {
      for (const { entry, bytes } of files) {
        const { mode, uid, gid, mtimeSec: sec, mtimeNsec: nsec } = entry;
        const at = { parent: parent.ino, name: entry.name as Name };
        const made = await tree.make(at, privateFile, caller);
        try {
          await tree.write(made.ino, 0, bytes, caller);
          if ((await tree.existing(made.ino)).sizeBytes !== bytes.length) throw new CfsError("NO_SPACE", "only a part of a file fits");
          if (made.xattrNames.includes("system.posix_acl_access")) await tree.setXattr(made.ino, "system.posix_acl_access", null, caller);
          const owner = made.uid === uid && made.gid === gid ? {} : { uid, gid };
          await tree.setAttributes(made.ino, { ...owner, mode, atime: { sec, nsec }, mtime: { sec, nsec } }, caller);
        } catch (reason) {
          await tree.unlink(made, at, caller);
          throw reason;
        }
        areAdded.push(true);
      }
    } catch (reason) {
      if (areAdded.length === 0 || !(reason instanceof CfsError)) throw reason;
    } finally {
      await Promise.all([whenDurable(), tree.tellKernel()]);
    }
    return areAdded;
  };
}
