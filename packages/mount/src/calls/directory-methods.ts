/**
 * What the holder of a mount asks about a volume. It cannot ask through the kernel: a thread that
 * waits for a request cannot be killed, and would keep its pod from ending.
 */
import type { ConnectedVfs } from "@cfs/client";
import { CfsError } from "@cfs/core";
import { resolvePath } from "@cfs/vfs";
import type { CallMethods, MountCall } from "./mount-call.ts";

type Inode = Awaited<ReturnType<typeof resolvePath>>["inode"];

const setGid = 0o2000;
const groupRights = 0o070;

export function directoryMethods({ vfs, remote }: Pick<ConnectedVfs, "vfs" | "remote">): CallMethods {
  const tree = vfs.liveTree;
  const directoryOf = async ({ args, caller }: MountCall): Promise<Inode> => {
    const { inode } = await resolvePath(tree, args.path("path"), caller);
    if (inode.kind !== "directory") throw new CfsError("NOT_DIRECTORY", `${args.text("path")} is a ${inode.kind}`);
    return inode;
  };
  return {
    /** As statfs(2). */
    directorySpace: async (call) => vfs.statistics((await directoryOf(call)).ino),
    /** It also loads the statistics, for which a new loop device asks. */
    async imageSpace({ args, caller }) {
      const { inode } = await resolvePath(tree, args.path("path"), caller);
      if (inode.kind !== "file") throw new CfsError("NOT_FOUND", `${args.text("path")} is a ${inode.kind}, and no image`);
      const [{ attributes }] = await Promise.all([vfs.getAttributes(inode.ino, true), vfs.statistics(inode.ino)]);
      return { sizeBytes: attributes.sizeBytes, allocatedBytes: attributes.allocatedBytes };
    },
    /**
     * Removes the attribute `name`. With `isSet` it gets the id of this session instead, and
     * replaces all that begin with `prefix`.
     */
    async directoryMark(call) {
      const { args, caller, signal } = call;
      const [name, prefix, isSet] = [args.text("name"), args.text("prefix"), args.flag("isSet")];
      const { ino, xattrNames } = await directoryOf(call);
      // A call that has waited for the servers must not undo a later one.
      signal.throwIfAborted();
      const whenDurable = tree.watchDurability();
      const outdated = xattrNames.filter((one) => (isSet ? one !== name && one.startsWith(prefix) : one === name));
      for (const one of outdated) await tree.setXattr(ino, one, null, caller);
      if (isSet) await tree.setXattr(ino, name, Buffer.from(remote.clientId), caller);
      await whenDurable();
      return {};
    },
    /** With `gid`, that group may use the directory, and new files get it. This happens once. */
    async directoryPrepare(call) {
      const { ino, gid, mode } = await directoryOf(call);
      const wanted = call.args.has("gid") ? call.args.count("gid") : null;
      if (wanted === null || (gid === wanted && (mode & setGid) !== 0)) return {};
      const whenDurable = tree.watchDurability();
      await tree.setAttributes(ino, { gid: wanted, mode: (mode & 0o7777) | setGid | groupRights }, call.caller);
      await Promise.all([tree.tellKernel(), whenDurable()]);
      return {};
    },
  };
}
