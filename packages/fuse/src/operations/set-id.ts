/**
 * What a SETATTR means for set-id bits. The kernel leaves them to us (HANDLE_KILLPRIV_V2), but
 * three different calls arrive in almost the same form:
 *
 * - Before a write(2), fallocate(2) or copy_file_range(2) that must clear the bits, the kernel
 *   sends a SETATTR that changes nothing, under the lock of the file. The answer brings the new
 *   mode into the kernel's inode before a byte changes. The WRITE that follows could not do that,
 *   and execve(2) takes the mode from there without asking. For a file with capabilities the kernel
 *   also announces a write of root, who keeps the bits.
 * - A chown(2) that keeps both owners changes nothing either, but only the owner may clear the bits
 *   by it. Otherwise everybody could disable every set-user-id program.
 * - overlayfs copies a file up with its mode first and its owner second. The copy keeps the bits.
 *
 * With a write-back cache chown(2) brings its ctime, and the others do not. Without one, a write
 * shows by a descriptor that is open for writing, and overlayfs by a file that has no name yet.
 * Source: chown_common() in fs/open.c, notify_change(), __file_remove_privs(), ovl_set_attr(),
 * fuse_do_setattr().
 */
import type { AttributeChange, Caller } from "@cfs/vfs";
import { mayActAsOwner, unnamedId } from "../callers.ts";
import type { Context } from "../context.ts";
import { setattrValid } from "../protocol.ts";
import type { Request } from "../request.ts";

/** fuse_setattr_in.valid, less what asks for no change of its own. */
const asked = ~(setattrValid.handle | setattrValid.lockOwner | setattrValid.ctime);

export function withSetIdRules(context: Context, request: Request, change: AttributeChange, { uid }: Caller): AttributeChange {
  const valid = request.u32(0);
  const hasCtime = (valid & setattrValid.ctime) !== 0;
  if ((valid & (setattrValid.uid | setattrValid.gid)) !== 0) {
    return hasCtime ? change : { ...change, keepSetId: context.hasWritebackCache ? "always" : "without a name" };
  }
  if ((valid & asked) !== 0) return change;
  const isRoot = (request.uid === unnamedId ? uid : request.uid) === 0;
  if (!hasCtime && context.vfs.isOpenForWriting(request.ino)) return isRoot ? change : { ...change, killSetId: true };
  return { ...change, killSetId: true, mustOwnSetId: !isRoot && !mayActAsOwner(request.pid) };
}
