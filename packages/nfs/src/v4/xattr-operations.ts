/**
 * Extended attributes of NFSv4.2 (RFC 8276).
 *
 * Invariant: a client reaches only the namespace "user", whose prefix is not on the wire. Others
 * hold ACLs, capabilities and the key of the file handles.
 */
import { CfsError } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import { nameBytesMax, xattrBytesMax } from "../limits.ts";
import { padded } from "../rpc/xdr-format.ts";
import { mayRead } from "../shares/file-tree.ts";
import { SharedFile } from "../shares/shared-file.ts";
import { refusal, statusOf } from "../status.ts";
import { writeChangeInfo } from "./attributes.ts";
import type { Compound, Node } from "./compound.ts";

const prefix = "user.";
/** The cookie, the count and the flag of the end. */
const emptyListBytes = 16;

function readName({ args }: Compound): string {
  const name = prefix + args.string();
  if (name === prefix || name.includes("\0")) throw refusal("INVAL");
  if (name.length > nameBytesMax) throw refusal("NAMETOOLONG");
  return name;
}

function fileOf(compound: Compound): SharedFile {
  const node = compound.node();
  if (node instanceof SharedFile) return node;
  throw refusal("NOTSUPP");
}

async function readableFileOf(compound: Compound): Promise<SharedFile> {
  const file = fileOf(compound);
  if (await file.allows(mayRead)) return file;
  throw refusal("ACCES");
}

/** Three errors have a meaning of their own here. */
async function translated<T>(work: () => Awaitable<T>): Promise<T> {
  try {
    return await work();
  } catch (reason) {
    const code = reason instanceof CfsError ? reason.code : null;
    throw code === "NO_DATA" ? refusal("NOXATTR") : code === "TOO_BIG" || code === "RANGE" ? refusal("XATTR2BIG") : reason;
  }
}

/** The file system of a shared directory may have none. */
export async function hasXattrs({ share, id }: Node): Promise<boolean> {
  if (share === null) return false;
  return (await translated(() => share.tree.getXattr(id, `${prefix}cfs`)).catch(statusOf)) !== "NOTSUPP";
}

export async function get(compound: Compound): Promise<void> {
  const [name, { share, id }] = [readName(compound), await readableFileOf(compound)];
  const value = await translated(() => share.tree.getXattr(id, name));
  compound.reply.string(Buffer.from(value).toString("latin1"));
}

export async function set(compound: Compound): Promise<void> {
  // "either", "create" and "replace" have the numbers of setxattr(2).
  const [file, flags, name, value] = [fileOf(compound), compound.args.u32(), readName(compound), compound.args.bytes()];
  if (flags > 2) throw refusal("INVAL");
  if (value.length > xattrBytesMax) throw refusal("XATTR2BIG");
  await translated(() => file.changeXattr({ name, value: new Uint8Array(value), flags }));
  writeChangeInfo(compound.reply, file);
}

export async function remove(compound: Compound): Promise<void> {
  const [file, name] = [fileOf(compound), readName(compound)];
  await translated(() => file.changeXattr({ name, value: null, flags: 0 }));
  writeChangeInfo(compound.reply, file);
}

/** The cookie counts the names that the client has. */
export async function list(compound: Compound): Promise<void> {
  const { args, reply } = compound;
  const [cookie, bytesMax, { share, id }] = [args.u64(), args.u32(), await readableFileOf(compound)];
  const all = await translated(() => share.tree.listXattrs(id));
  const keys = all.filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length));
  if (cookie > keys.length) throw refusal("BAD_COOKIE");
  const rest = keys.sort().slice(cookie);
  let bytes = emptyListBytes;
  const page = rest.filter((key) => (bytes += 4 + padded(key.length)) <= bytesMax);
  if (page.length === 0 && bytes > bytesMax) throw refusal("TOOSMALL");
  reply.u64(cookie + page.length).u32(page.length);
  for (const key of page) reply.string(key);
  reply.bool(page.length === rest.length);
}
