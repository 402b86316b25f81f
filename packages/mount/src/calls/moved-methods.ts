/**
 * A mount follows its directory through a rename, but commands name that directory by its first
 * path. Another directory can have that path by now, so they ask here before they use it.
 */
import type { ConnectedVfs } from "@cfs/client";
import { rootInode, shownInode, unless } from "@cfs/core";
import type { Name } from "@cfs/core";
import { resolvePath } from "@cfs/vfs";
import { tenantDepth } from "../tenant-paths.ts";
import type { CachedMount } from "./cache-methods.ts";
import type { CallMethods } from "./mount-call.ts";

/** The user may have no rights above the mounted directory. */
const mounter = { uid: 0, gid: 0, pid: 0, groups: null };

export function movedMethods({ vfs, remote }: ConnectedVfs, { shown, subdir = "/" }: CachedMount): CallMethods {
  const names = Buffer.from(subdir).toString("latin1").split("/").filter(Boolean).slice(tenantDepth(remote.top, subdir)) as Name[];
  return {
    async isSubdirMoved(): Promise<{ isMoved: boolean }> {
      if (names.length === 0) return { isMoved: false };
      const found = await unless(["NOT_FOUND", "NOT_DIRECTORY"], () => resolvePath(vfs.liveTree, names, mounter));
      const top = await unless(["NOT_FOUND", "STALE_HANDLE"], () => shown.getAttributes(rootInode, false));
      return { isMoved: found === null || BigInt(shownInode(found.inode.ino)) !== top?.attributes.shownIno };
    },
    async isTenantMoved(): Promise<{ isMoved: boolean }> {
      if (remote.top === undefined) return { isMoved: false };
      // A server of 0.2.0 refuses the question.
      return { isMoved: (await unless(["NOT_PERMITTED"], async () => (await remote.fetchPath(vfs.root)) === null)) ?? false };
    },
  };
}
