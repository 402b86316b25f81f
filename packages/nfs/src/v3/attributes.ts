/** The attribute structures of NFSv3 (RFC 1813, section 2.6). */
import type { Time } from "@cfs/vfs";
import type { XdrReader, XdrWriter } from "../rpc/xdr-format.ts";
import type { Found, StatusChange } from "../shares/file-tree.ts";
import { typeOf, writeDevice } from "../shares/file-types.ts";
import type { Share } from "../shares/share.ts";
import type { SharedFile } from "../shares/shared-file.ts";
import { refusal } from "../status.ts";

/** fattr3 */
export function writeAttributes(reply: XdrWriter, share: Share, { id, status }: Found): XdrWriter {
  reply.u32(typeOf(status.kind)).u32(status.mode).u32(status.nlink).u32(status.uid).u32(status.gid);
  reply.u64(status.sizeBytes).u64(status.allocatedBytes);
  writeDevice(reply, status.rdev).fixed(share.tag).fixed(id, 8);
  writeTime(reply, status.atime);
  writeTime(reply, status.mtime);
  return writeTime(reply, status.ctime);
}

/** post_op_attr. Without it, a client asks when it needs the attributes. */
export function writeAfter(reply: XdrWriter, file: SharedFile | undefined): XdrWriter {
  return file === undefined || file.status.lags ? reply.bool(false) : writeAttributes(reply.bool(true), file.share, file);
}

/** wcc_data: a client keeps its cache if the attributes before the change are those that it has. */
export function writeChange(reply: XdrWriter, file: SharedFile | undefined): XdrWriter {
  const before = file?.before?.lags || file?.status.lags ? null : (file?.before ?? null);
  reply.bool(before !== null);
  if (before !== null) {
    writeTime(reply.u64(before.sizeBytes), before.mtime);
    writeTime(reply, before.ctime);
  }
  return writeAfter(reply, file);
}

function writeTime(reply: XdrWriter, { sec, nsec }: Time): XdrWriter {
  return reply.u32(Math.max(0, Math.min(sec, 0xffff_ffff))).u32(nsec);
}

/** sattr3 */
export function readChange(args: XdrReader): StatusChange {
  const change: StatusChange = {};
  if (args.bool()) change.mode = args.u32() & 0o7777;
  if (args.bool()) change.uid = args.u32();
  if (args.bool()) change.gid = args.u32();
  if (args.bool()) change.sizeBytes = args.u64();
  for (const key of ["atime", "mtime"] as const) {
    const how = args.upTo(2);
    if (how > 0) change[key] = how === 1 ? "now" : readTime(args);
  }
  return change;
}

export function readTime(args: XdrReader): Time {
  const time = { sec: args.u32(), nsec: args.u32() };
  if (time.nsec >= 1e9) throw refusal("INVAL");
  return time;
}
