/** Kinds of files and device numbers, as both versions of NFS encode them. */
import type { FileKind } from "@cfs/vfs";
import type { XdrReader, XdrWriter } from "../rpc/xdr-format.ts";
import { refusal } from "../status.ts";

const kinds: readonly FileKind[] = ["file", "directory", "block", "character", "symlink", "socket", "fifo"];

export function typeOf(kind: FileKind): number {
  return kinds.indexOf(kind) + 1;
}

export function readKind(args: XdrReader): FileKind {
  const kind = kinds[args.u32() - 1];
  if (kind === undefined) throw refusal("BADTYPE");
  return kind;
}

/** The device number of Linux: makedev(3). */
export function deviceOf(major: number, minor: number): number {
  return ((minor & 0xff) | (major << 8) | ((minor & ~0xff) << 12)) >>> 0;
}

export function readDevice(args: XdrReader): number {
  const [major, minor] = [args.u32(), args.u32()];
  if (major > 0xfff || minor > 0xf_ffff) throw refusal("INVAL");
  return deviceOf(major, minor);
}

export function writeDevice(reply: XdrWriter, rdev: number): XdrWriter {
  return reply.u32((rdev >>> 8) & 0xfff).u32((rdev & 0xff) | ((rdev >>> 12) & 0xf_ff00));
}
