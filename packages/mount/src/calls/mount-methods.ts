/** The commands that users can have a mount carry out, and the start of their socket. */
import { clonePath, pathOf } from "@cfs/client";
import type { ConnectedVfs } from "@cfs/client";
import { CfsError, mountAt } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { ownCallSocket } from "../socket-paths.ts";
import { tenantDepth, tenantPrefix } from "../tenant-paths.ts";
import { trashMethods } from "../trash/trash-methods.ts";
import { addFilesMethod } from "./add-files-method.ts";
import { type CachedMount, cacheMethods } from "./cache-methods.ts";
import type { CallAccess } from "./call-access.ts";
import { serveCalls } from "./call-server.ts";
import type { CallServer } from "./call-server.ts";
import { directoryMethods } from "./directory-methods.ts";
import { listTreesMethod } from "./list-trees-method.ts";
import type { CallMethods } from "./mount-call.ts";
import { movedMethods } from "./moved-methods.ts";
import { quotaMethod } from "./quota-method.ts";
import { usageMethod } from "./usage-method.ts";

function mountMethods(connected: ConnectedVfs, isReadOnly: boolean, subdir: string | undefined): CallMethods {
  const depth = tenantDepth(connected.remote.top, subdir);
  return {
    ...trashMethods(connected, isReadOnly),
    usage: usageMethod(connected),
    quota: quotaMethod(connected, depth),
    async watch({ args, caller }) {
      const since = args.text("since");
      // The present includes what this mount has not sent yet.
      if (since === "") await connected.vfs.whenDurable();
      return connected.remote.watch({ caller, path: pathOf(args.path("path")), since });
    },
    servers: () => Promise.resolve(connected.ways.servers.all),
    prefix: () => Promise.resolve({ path: tenantPrefix(connected.remote.top, subdir) }),
    caller: ({ caller }) => Promise.resolve(caller),
    async clone({ args, caller, signal, progress }) {
      if (isReadOnly) throw new CfsError("READ_ONLY", "this mount is read-only");
      const [source, target] = [args.path("source").slice(depth), args.path("target").slice(depth)];
      return clonePath(connected, { source, target, caller }, { signal, onProgress: progress });
    },
  };
}

/** Null when the socket cannot be made: the mount still serves its files. */
export async function serveMountCalls(
  mount: CachedMount & Pick<CallAccess, "uid" | "gid"> & { readonly readOnly: boolean; readonly isHeld?: boolean },
  connected: ConnectedVfs,
  logger: Logger,
): Promise<CallServer | null> {
  const { mountpoint, uid, gid } = mount;
  const allowsOthers = mountAt(mountpoint)?.options.split(",").includes("allow_other") === true;
  const access = { mountpoint, uid, gid, allowsOthers, ownerUid: process.getuid?.() ?? 0, ids: connected.ids };
  const showsStoredIds = uid === null && gid === null;
  const depth = tenantDepth(connected.remote.top, mount.subdir);
  const methods = {
    ...mountMethods(connected, mount.readOnly, mount.subdir),
    ...cacheMethods(connected, mount),
    ...movedMethods(connected, mount),
    ...(showsStoredIds && !mount.readOnly && { addFiles: addFilesMethod(connected, depth) }),
    ...(showsStoredIds && { listTrees: listTreesMethod(connected, depth) }),
    ...(mount.isHeld === true && directoryMethods(connected)),
  };
  try {
    return await serveCalls(await ownCallSocket(mountpoint), access, methods);
  } catch (reason) {
    logger.warn("the mount takes no commands of users", { reason: CfsError.from(reason).text });
    return null;
  }
}
