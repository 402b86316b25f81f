/** Operations on open files: open, create, read, write, sync, space, copy. */
import { CfsError, type InodeNumber } from "@cfs/core";
import { andThen } from "@cfs/vfs";
import type { Awaitable, Caller, Entry, OpenFile, ReadResult, WriteOptions } from "@cfs/vfs";
import { AwaitedChange } from "../awaited-change.ts";
import { appendsByCall, appendsByDirectCall } from "../callers.ts";
import { undoNothing, Wait, type Context, type Operation, type ReplyWith, type Undo } from "../context.ts";
import {
  allocateKeepSize,
  directLockOwner,
  fsyncDataOnly,
  opcode,
  openFlag,
  openKillSetId,
  openReply,
  writeFromCache,
  writeInBytes,
  writeKillSetId,
} from "../protocol.ts";
import { giveBack } from "../replies.ts";
import type { Request } from "../request.ts";
import { newNode, replyEmpty } from "./namespace.ts";

type Created = { entry: Entry; file: OpenFile };

function replyFlags(context: Context, file: OpenFile, flags: number, threadId: number): number {
  let result = file.keepCache ? openReply.keepCache : 0;
  if (file.backingId !== undefined) result = openReply.passthrough;
  // The Vfs orders writes itself, so the kernel need not.
  if (file.direct || file.mustSeeWrites === true) result |= openReply.directIo | openReply.parallelDirectWrites;
  const mustSeeClose = (flags & openFlag.accessMode) !== openFlag.readOnly || file.mustSeeClose === true;
  if (!mustSeeClose && !context.hasWritebackCache && context.readerCloses.opened(threadId, file.handle)) result |= openReply.noFlush;
  return result;
}

function refuseWriting(context: Context, flags: number): void {
  const isWriting = (flags & openFlag.accessMode) !== openFlag.readOnly || (flags & openFlag.truncate) !== 0;
  if (context.isReadOnly && isWriting) throw new CfsError("READ_ONLY", "the mount is read-only");
}

/**
 * With writeback cache the kernel reads pages that it fills in part: it needs a file to read. Such a read is
 * nobody's read(2) when the file is open for writing only.
 */
function vfsFlags(context: Context, flags: number): number {
  if (!context.hasWritebackCache) return flags;
  if ((flags & openFlag.accessMode) !== openFlag.writeOnly) return flags;
  return (flags & ~openFlag.accessMode) | openFlag.readWrite | openFlag.noAtime;
}

const undoOpen: Undo<OpenFile> = (vfs, file) => giveBack(vfs, { kind: "file", handle: file.handle });

/** fuse_open_in: | flags 4 | open flags 4 |. */
function open(context: Context, request: Request): void {
  const flags = request.u32(0);
  refuseWriting(context, flags);
  const { ino, pid } = request;
  const caller = (flags & openFlag.truncate) === 0 ? context.caller(request) : context.changer(request, ino);
  const killSetId = (request.u32(4) & openKillSetId) !== 0;
  let file = context.vfs.open(ino, vfsFlags(context, flags), caller);
  if (killSetId) file = killSetIdThen(context, file, ino, caller);
  if ((flags & openFlag.truncate) !== 0) file = context.sizes.afterCut(ino, 0, file);
  const reply: ReplyWith<OpenFile> = (replies, low, upper, opened) => {
    if ((flags & openFlag.truncate) !== 0) context.sizes.told(ino, 0);
    const isCached = !opened.direct && opened.mustSeeWrites !== true && !context.hasWritebackCache;
    if (isCached && (flags & openFlag.append) !== 0 && context.vfs.isOpenForWriting(ino)) context.sizes.appendsThroughCache(ino);
    replies.file(low, upper, opened, replyFlags(context, opened, flags, pid), "file");
  };
  // Truncation lasts, so such an open is not given up halfway.
  context.answer(request, file, reply, (flags & openFlag.truncate) !== 0 ? null : undoOpen);
}

/** O_TRUNC by a caller without CAP_FSETID clears the set-id bits (HANDLE_KILLPRIV_V2). */
async function killSetIdThen(context: Context, opening: Awaitable<OpenFile>, ino: InodeNumber, caller: Caller): Promise<OpenFile> {
  const file = await opening;
  try {
    await context.vfs.setAttributes(ino, { killSetId: true }, caller);
  } catch (reason) {
    undoOpen(context.vfs, file);
    throw reason;
  }
  return file;
}

function replyCreated(context: Context, flags: number, threadId: number): ReplyWith<Created> {
  return (replies, low, upper, { entry, file }) => replies.created(low, upper, entry, file, replyFlags(context, file, flags, threadId));
}

/**
 * fuse_create_in: | flags 4 | mode 4 | umask 4 | open flags 4 |, name. The open flags ask to clear set-id bits for O_TRUNC. That means a file which is there already,
 * and the Vfs does so when it truncates one: a new file has the bits that it was made with.
 */
function create(context: Context, request: Request): void {
  const flags = request.u32(0);
  const node = newNode("file", request.u32(4), request.u32(8));
  const caller = context.caller(request);
  const { ino, pid } = request;
  const name = request.name(16);
  const created = context.vfs.create(ino, name, node, vfsFlags(context, flags), caller);
  const named = ({ entry, file }: Created): Created => ({ entry: context.names.present(ino, name, entry, pid), file });
  context.answerAs(request, created, named, replyCreated(context, flags, pid), null);
}

/** TMPFILE has CREATE's body; its name means nothing. */
function createUnnamed(context: Context, request: Request): void {
  const flags = request.u32(0);
  const node = newNode("file", request.u32(4), request.u32(8));
  const created = context.vfs.createUnnamed(request.ino, node, vfsFlags(context, flags), context.caller(request));
  context.answer(request, created, replyCreated(context, flags, request.pid), null);
}

const undoRead: Undo<ReadResult> = (_vfs, result) => result.release();

/** fuse_read_in: | handle 8 | offset 8 | size 4 | read flags 4 | lock owner 8 | flags 4 | padding 4 |. */
function read(context: Context, request: Request): void {
  const length = request.u32(16);
  if (length > context.maxReadBytes) throw new CfsError("INVALID", `a read of ${length} bytes; ${context.maxReadBytes} were negotiated`);
  const offsetBytes = request.offset64(8);
  const wait = new Wait();
  wait.isDirect = (request.u32(20) & directLockOwner) !== 0;
  if (!wait.isDirect) context.directWrites.cached(request.ino, offsetBytes, length);
  if (!wait.isDirect && !context.hasWritebackCache) context.sizes.lastPages.reading(request.ino, offsetBytes + length);
  const result = context.vfs.read(request.u64(0), offsetBytes, length, wait);
  const { ino } = request;
  const reply: ReplyWith<ReadResult> = (replies, low, upper, data) => {
    // Only a read for the page cache keeps its lease until here.
    if (data.lengthBytes < length) context.sizes[wait.isDirect ? "told" : "readEnds"](ino, offsetBytes + data.lengthBytes);
    replies.data(low, upper, data, length);
  };
  context.answer(request, result, reply, undoRead, wait);
}

const replyWritten: ReplyWith<number> = (replies, low, upper, count) => replies.count32(low, upper, count);

const fromPageCache: WriteOptions = { killSetId: false, fromPageCache: true, appends: false };
const fromProgram: WriteOptions = { killSetId: false, fromPageCache: false, appends: false };
const throughPageCache: WriteOptions = { ...fromProgram, fillsPages: true };

function writeOptions(context: Context, request: Request): WriteOptions {
  const flags = request.u32(20);
  const plain = (flags & writeFromCache) !== 0 ? fromPageCache : (flags & directLockOwner) === 0 ? throughPageCache : fromProgram;
  return (flags & writeKillSetId) === 0 ? plain : { ...plain, killSetId: true, caller: context.changer(request, request.ino) };
}

/** The kernel ends a request at its largest size, and at the end of a first page that it lacks. */
function mayContinue(context: Context, offsetBytes: number, lengthBytes: number, isDirect: boolean): boolean {
  const { pageBytes, folioBytesMax, maxWriteBytes } = context;
  const endsFirstPage = !isDirect && lengthBytes < folioBytesMax && (offsetBytes + lengthBytes) % pageBytes === 0;
  return endsFirstPage || lengthBytes > maxWriteBytes - pageBytes;
}

/** fuse_write_in: | handle 8 | offset 8 | size 4 | write flags 4 | lock owner 8 | flags 4 | padding 4 |, data. */
function write(context: Context, request: Request): void {
  const handle = request.u64(0);
  let data = request.view(writeInBytes, request.u32(16));
  const offsetBytes = request.offset64(8);
  const { ino, pid } = request;
  const isDirect = (request.u32(20) & directLockOwner) !== 0;
  let options = writeOptions(context, request);
  if (options.fromPageCache) data = context.unreturnedWrites.applyTo(ino, offsetBytes, data);
  const hasAppendFlag = (request.u32(32) & openFlag.append) !== 0;
  let appends = false;
  // The kernel chooses the offset of an append. Where another mount writes too, it may not know the end.
  const isShared = !options.fromPageCache && (context.vfs.isShared(ino) || context.sizes.mayBeTooLarge(ino));
  // A file can become shared while the write waits. A mount with a write-back cache is alone.
  if (isShared || !(options.fromPageCache || context.hasWritebackCache)) {
    let ofCall: Awaitable<boolean> | undefined;
    const take = (found: boolean | null): boolean => (ofCall = appends = found ?? hasAppendFlag);
    const callAppends = (): Awaitable<boolean> =>
      (ofCall ??= andThen(isDirect ? appendsByDirectCall(pid, context.clock) : appendsByCall(pid), take));
    appends = isShared && hasAppendFlag;
    options = { ...options, appends, callAppends, mayContinue: mayContinue(context, offsetBytes, data.length, isDirect) };
  }
  if (isShared && options.fillsPages === true && context.sizes.lastPages.wasRefilled(ino)) options = { ...options, mayLackBytes: true };
  const run = (): Awaitable<number> => context.vfs.write(handle, offsetBytes, data, options);
  if (options.fillsPages === true) context.directWrites.cached(ino, offsetBytes, data.length);
  if (options.fillsPages === true && hasAppendFlag) context.sizes.appendsThroughCache(ino);
  if (isDirect && !context.hasWritebackCache) context.sizes.writesDirectly(ino, pid);
  let seen = isDirect ? context.failedWrites.watch(handle, offsetBytes + data.length, run) : run();
  if (isDirect) seen = context.directWrites.answer(ino, () => (appends ? null : offsetBytes), seen);
  // The kernel writes no byte behind its size back, so an append needs none of this.
  if (isDirect && seen instanceof Promise && !appends && !hasAppendFlag) context.unreturnedWrites.add(ino, offsetBytes, data, seen);
  if (isShared && !context.hasWritebackCache) seen = context.sizes.lastPages.writing(ino, offsetBytes, isDirect && !hasAppendFlag, seen);
  if (isDirect && (isShared || seen instanceof Promise)) {
    const toTrueEnd = (count: number): Awaitable<number> =>
      (appends || hasAppendFlag ? context.sizes.appended(ino, offsetBytes + count) : null)?.then(() => count) ?? count;
    seen = andThen(seen, toTrueEnd);
  }
  if (isDirect || appends) seen = context.sizes.writing(ino, isDirect, seen);
  // One that passes by the page cache is not followed by an FSYNC: its flags say that its caller waits for the drives.
  const isAwaited = !options.fromPageCache && (request.u32(32) & openFlag.dataSync) !== 0;
  const awaited = isAwaited ? new AwaitedChange(seen, () => context.vfs.sync(handle, true)) : null;
  context.answer(request, awaited?.result ?? seen, replyWritten, null, awaited ?? undefined);
}

/**
 * With writeback cache the kernel writes back at close(2) by itself and tells what its WRITEs were answered; ENOSYS once makes it leave FLUSH out.
 * That is one round trip less for each file, and a process that runs another one (close-on-exec) never waits for us inside the kernel.
 */
function flush(context: Context, request: Request): void {
  if (context.hasWritebackCache) throw new CfsError("NOT_IMPLEMENTED", "close(2) needs nothing of this session");
  context.answer(request, context.vfs.flush(request.u64(0), request.hex64(16)), replyEmpty, null);
}

/** fuse_release_in: | handle 8 | flags 4 | release flags 4 | lock owner 8 |. */
function release(context: Context, request: Request): void {
  const { ino } = request;
  const released = context.vfs.release(request.u64(0));
  context.directWrites.released(ino);
  context.failedWrites.released(request.u64(0));
  context.readerCloses.released(request.u64(0));
  const forgetSizes = (): void => context.sizes.released(ino);
  if (released instanceof Promise) released.then(forgetSizes, forgetSizes);
  else forgetSizes();
  context.answer(request, released, replyEmpty, null);
}

/** fuse_fsync_in: | handle 8 | flags 4 | padding 4 |. */
function sync(context: Context, request: Request): void {
  const isDataOnly = (request.u32(8) & fsyncDataOnly) !== 0;
  context.answer(request, context.vfs.sync(request.u64(0), isDataOnly), replyEmpty, undoNothing);
}

/** fuse_fallocate_in: | handle 8 | offset 8 | length 8 | mode 4 | padding 4 |. */
function allocate(context: Context, request: Request): void {
  const [{ ino }, mode, offsetBytes, lengthBytes] = [request, request.u32(24), request.offset64(8), request.offset64(16)];
  const done = context.vfs.allocate(request.u64(0), mode, offsetBytes, lengthBytes, context.changer(request, ino));
  const keepsSize = (mode & allocateKeepSize) !== 0 || context.hasWritebackCache;
  context.answer(request, keepsSize ? done : context.sizes.allocating(ino, offsetBytes + lengthBytes, done), replyEmpty, null);
}

const replyCount64: ReplyWith<number> = (replies, low, upper, count) => replies.count64(low, upper, count);

/**
 * fuse_lseek_in: | handle 8 | offset 8 | whence 4 | padding 4 |. The kernel does not write its dirty pages back before it asks, so a file that is
 * being written would seem to have holes where its new bytes are: whoever copies by holes would lose them. Maps make dirty pages in every cache mode.
 */
function seek(context: Context, request: Request): void {
  const { ino } = request;
  const handle = request.u64(0);
  const offsetBytes = request.i64(8);
  const whence = request.u32(16);
  if (offsetBytes < 0) throw new CfsError("NO_DEVICE", `a search from ${offsetBytes}`);
  const find = (): Awaitable<number> => context.vfs.seek(handle, offsetBytes, whence);
  const found = context.vfs.isOpenForWriting(ino)
    ? context.invalidate({ kind: "pages", ino, offsetBytes, lengthBytes: 0 }).then(find)
    : find();
  context.answer(request, found, replyCount64, undoNothing);
}

/** A request may ask for nearly 2^64 bytes ("to the end"); a copy of fewer is a legal answer. */
const copyBytesMax = 0x7fff_f000;

/** fuse_copy_file_range_in: | handle 8 | offset 8 | target inode 8 | target handle 8 | target offset 8 | length 8 | flags 8 |. */
function copyRange(context: Context, request: Request, reply: ReplyWith<number>): void {
  const length = request.u32(44) === 0 ? Math.min(request.u32(40), copyBytesMax) : copyBytesMax;
  const caller = context.changer(request, request.inode(16));
  const [target, offsetBytes] = [request.inode(16), request.offset64(32)];
  const copied = context.vfs.copyRange(request.u64(0), request.offset64(8), request.u64(24), offsetBytes, length, caller);
  // The kernel drops the old pages only after the reply, and ignores new sizes until then, unless they are raised.
  const seen = context.vfs.isShared(target) ? context.directWrites.answer(target, () => offsetBytes, copied) : copied;
  context.answer(request, context.sizes.writing(target, true, seen), reply, null);
}

export const fileOperations: Readonly<Record<number, Operation>> = {
  [opcode.open]: { name: "OPEN", bodyBytesMin: 8, mutates: false, run: open },
  [opcode.create]: { name: "CREATE", bodyBytesMin: 18, mutates: true, run: create },
  [opcode.tmpfile]: { name: "TMPFILE", bodyBytesMin: 16, mutates: true, run: createUnnamed },
  [opcode.read]: { name: "READ", bodyBytesMin: 40, mutates: false, run: read },
  [opcode.write]: { name: "WRITE", bodyBytesMin: writeInBytes, mutates: true, run: write },
  [opcode.flush]: { name: "FLUSH", bodyBytesMin: 24, mutates: false, run: flush },
  [opcode.release]: { name: "RELEASE", bodyBytesMin: 24, mutates: false, run: release },
  [opcode.fsync]: { name: "FSYNC", bodyBytesMin: 16, mutates: false, run: sync },
  [opcode.fallocate]: { name: "FALLOCATE", bodyBytesMin: 32, mutates: true, run: allocate },
  [opcode.lseek]: { name: "LSEEK", bodyBytesMin: 24, mutates: false, run: seek },
  [opcode.copyFileRange]: {
    name: "COPY_FILE_RANGE",
    bodyBytesMin: 56,
    mutates: true,
    run: (context, request) => copyRange(context, request, replyWritten),
  },
  [opcode.copyFileRange64]: {
    name: "COPY_FILE_RANGE_64",
    bodyBytesMin: 56,
    mutates: true,
    run: (context, request) => copyRange(context, request, replyCount64),
  },
};
