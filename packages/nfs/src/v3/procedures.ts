/**
 * The procedures of NFSv3 (RFC 1813, section 3). The arguments of each one begin with a handle, and
 * it gets that file. It writes what follows the status of a success, or throws.
 * The frequent ones make no promise unless they must wait.
 */
import type { Awaitable } from "@cfs/vfs";
import { fileBytesMax, linkCountMax, listingBytesMax, nameBytesMax, transferBytesMax } from "../limits.ts";
import type { Call } from "../rpc/dispatcher.ts";
import type { XdrWriter } from "../rpc/xdr-format.ts";
import { createFile, readVerifier } from "../shares/create-file.ts";
import { andThen, mayRead, mayWrite } from "../shares/file-tree.ts";
import { readDevice, readKind } from "../shares/file-types.ts";
import type { ShareTable } from "../shares/share-table.ts";
import type { SharedFile } from "../shares/shared-file.ts";
import { refusal } from "../status.ts";
import { readChange, readTime, writeAfter, writeAttributes, writeChange } from "./attributes.ts";

export const handleBytesMax = 64;
const accessBits = 0x3f;
const unstable = 0;
const fileSync = 2;

export function getattr(file: SharedFile, { reply }: Call): void {
  writeAttributes(reply, file.share, file);
}

export async function setattr(file: SharedFile, { args, reply }: Call): Promise<void> {
  const change = readChange(args);
  const { ctime } = file.status;
  const guard = args.bool() ? readTime(args) : ctime;
  if (guard.sec !== ctime.sec || guard.nsec !== ctime.nsec) throw refusal("NOT_SYNC");
  await file.change(change);
  writeChange(reply, file);
}

export function lookup(directory: SharedFile, { args, reply }: Call): Awaitable<void> {
  return andThen(directory.lookup(args.string()), (file) => {
    writeAfter(reply.string(file.handle), file);
    writeAfter(reply, directory);
  });
}

export async function access(file: SharedFile, { args, reply }: Call): Promise<void> {
  writeAfter(reply, file).u32(await file.access(args.u32() & accessBits));
}

export async function readlink(file: SharedFile, { reply }: Call): Promise<void> {
  writeAfter(reply, file).string(await file.readLink());
}

export function read(file: SharedFile, { args, reply }: Call): Awaitable<void> {
  const reading = andThen(file.mustAllowData(mayRead), () => file.read(args.u64(), args.u32()));
  return andThen(reading, ({ data, isEnd }) => void writeAfter(reply, file).u32(data.lengthBytes).bool(isEnd).attach(data));
}

export function write(file: SharedFile, { args, reply }: Call): Awaitable<void> {
  const [offsetBytes, lengthBytes, isStable, data] = [args.u64(), args.u32(), args.upTo(fileSync) !== unstable, args.bytes()];
  if (lengthBytes > data.length) throw refusal("INVAL");
  const bytes = lengthBytes === data.length ? data : data.subarray(0, lengthBytes);
  const writing = andThen(file.mustAllowData(mayWrite), () => file.write(offsetBytes, bytes, isStable));
  return andThen(writing, ({ count, verifier }) => {
    writeChange(reply, file)
      .u32(count)
      .u32(isStable ? fileSync : unstable)
      .fixed(verifier);
  });
}

export function commit(file: SharedFile, { args, reply }: Call): Awaitable<void> {
  args.skip(12);
  return andThen(file.commit(), (verifier) => andThen(file.refresh(), () => void writeChange(reply, file).fixed(verifier)));
}

function writeMade(reply: XdrWriter, directory: SharedFile, file: SharedFile): void {
  writeAfter(reply.bool(true).string(file.handle), file);
  writeChange(reply, directory);
}

export async function create(directory: SharedFile, { args, reply }: Call): Promise<void> {
  const name = args.string();
  const how = (["unchecked", "guarded", "exclusive"] as const)[args.upTo(2)];
  const verifier = how === "exclusive" ? readVerifier(args) : null;
  const change = how === "exclusive" ? {} : readChange(args);
  if (directory.isReadOnly) throw refusal("ROFS");
  const { file, isNew } = await createFile(directory, name, { isGuarded: how === "guarded", verifier, change });
  if (file.status.kind !== "file") throw refusal("EXIST");
  if (!isNew && change.sizeBytes !== undefined) {
    await file.mustAllowData(mayWrite, false);
    await file.change({ sizeBytes: change.sizeBytes });
  }
  writeMade(reply, directory, file);
}

export async function mkdir(directory: SharedFile, { args, reply }: Call): Promise<void> {
  writeMade(reply, directory, await directory.make(args.string(), { kind: "directory" }, readChange(args)));
}

export async function symlink(directory: SharedFile, { args, reply }: Call): Promise<void> {
  const [name, change, target] = [args.string(), readChange(args), new Uint8Array(args.bytes())];
  writeMade(reply, directory, await directory.make(name, { kind: "symlink", target }, change));
}

export async function mknod(directory: SharedFile, { args, reply }: Call): Promise<void> {
  const [name, kind] = [args.string(), readKind(args)];
  if (kind === "file" || kind === "directory" || kind === "symlink") throw refusal("BADTYPE");
  const change = readChange(args);
  const rdev = kind === "block" || kind === "character" ? readDevice(args) : 0;
  writeMade(reply, directory, await directory.make(name, { kind, rdev }, change));
}

export async function remove(directory: SharedFile, { args, reply }: Call): Promise<void> {
  await directory.remove(args.string(), false);
  writeChange(reply, directory);
}

export async function rmdir(directory: SharedFile, { args, reply }: Call): Promise<void> {
  await directory.remove(args.string(), true);
  writeChange(reply, directory);
}

export async function rename(source: SharedFile, call: Call, shares: ShareTable): Promise<void> {
  const { args, reply } = call;
  const name = args.string();
  const target = await shares.open(args.string(handleBytesMax), call, "rights");
  await source.rename(name, target, args.string());
  writeChange(reply, source);
  writeChange(reply, target);
}

export async function link(file: SharedFile, call: Call, shares: ShareTable): Promise<void> {
  const directory = await shares.open(call.args.string(handleBytesMax), call, "rights");
  await directory.link(file, call.args.string());
  writeAfter(call.reply, file);
  writeChange(call.reply, directory);
}

export function readdir(directory: SharedFile, call: Call): Promise<void> {
  return list(directory, call, false);
}

export function readdirplus(directory: SharedFile, call: Call): Promise<void> {
  return list(directory, call, true);
}

/** Cookies stay valid when the directory changes, so the cookie verifier is always zero. */
async function list(directory: SharedFile, { args, reply }: Call, isPlus: boolean): Promise<void> {
  const { share } = directory;
  const cookie = args.bigint();
  args.skip(isPlus ? 12 : 8);
  const markMax = reply.mark + Math.min(args.u32(), listingBytesMax) - 12;
  const firstMark = writeAfter(reply, directory).u64(0).mark;
  const isEnd = await directory.list(cookie, isPlus, ({ number, name, cookie: next, found }) => {
    const { mark } = reply;
    reply.bool(true).fixed(number, 8).string(name).bigint(next);
    if (found !== null) writeAttributes(reply.bool(true), share, found).bool(true).string(share.handleOf(found.id));
    else if (isPlus) reply.bool(false).bool(false);
    if (reply.mark <= markMax) return true;
    reply.rewind(mark);
    return false;
  });
  if (!isEnd && reply.mark === firstMark) throw refusal("TOOSMALL");
  reply.bool(false).bool(isEnd);
}

export async function fsstat(file: SharedFile, { reply }: Call): Promise<void> {
  const { blockSizeBytes, blocks, blocksFree, blocksAvailable, files, filesFree } = await file.share.tree.statistics(file.id);
  writeAfter(reply, file);
  for (const count of [blocks, blocksFree, blocksAvailable]) reply.u64(count * blockSizeBytes);
  reply.u64(files).u64(filesFree).u64(filesFree).u32(0);
}

export function fsinfo(file: SharedFile, { reply }: Call): void {
  writeAfter(reply, file);
  for (const _direction of ["read", "write"]) reply.u32(transferBytesMax).u32(transferBytesMax).u32(4096);
  // Times have nanoseconds. The flags are LINK, SYMLINK, HOMOGENEOUS and CANSETTIME.
  reply.u32(listingBytesMax).u64(fileBytesMax).u32(0).u32(1).u32(0x1b);
}

export function pathconf(file: SharedFile, { reply }: Call): void {
  // no_trunc, chown_restricted, case_insensitive, case_preserving
  writeAfter(reply, file).u32(linkCountMax).u32(nameBytesMax).bool(true).bool(true).bool(false).bool(true);
}
