/**
 * IOCTL: inode flags (chattr, lsattr, xfs_io), the generation of an inode, and the shutdown of a
 * mount for crash tests. All others are ENOTTY.
 *
 * fuse_ioctl_in: | handle 8 | flags 4 | command 4 | argument 8 | bytes in 4 | bytes out 4 |, bytes. fuse_ioctl_out: | result 4 | flags 4 | 0 8 |, bytes.
 * struct fsxattr: | flags 4 | extent size 4 | extents 4 | project 4 | extent size for copies 4 | 0 8 |.
 * Since Linux 5.13 the kernel judges who may set which flag, and holds the lock of the inode
 * meanwhile; before, it passes these calls on as they are.
 * Source: ioctl_iflags(2), ioctl_xfs_fssetxattr(2), fs/fuse/ioctl.c; the numbers are those of
 * x86-64 and arm64, also for 32-bit programs.
 */
import { CfsError, errnoByCode } from "@cfs/core";
import type { Caller, Entry } from "@cfs/vfs";
import { isAdministrator, wordAt } from "../callers.ts";
import { undoNothing, type Context, type Operation, type ReplyWith } from "../context.ts";
import { opcode } from "../protocol.ts";
import type { Request } from "../request.ts";

const command = {
  getFlags: 0x8008_6601,
  getFlags32: 0x8004_6601,
  setFlags: 0x4008_6602,
  setFlags32: 0x4004_6602,
  getAttributes: 0x801c_581f,
  setAttributes: 0x401c_5820,
  getVersion: 0x8008_7601,
  getVersion32: 0x8004_7601,
  shutDown: 0x8004_587d,
} as const;

/**
 * Bits by which programs name the inode flags 1, 2, 4, 8: FS_…_FL of linux/fs.h, and FS_XFLAG_….
 */
const plainBits: readonly number[] = [0x10, 0x20, 0x40, 0x80];
const extendedBits: readonly number[] = [0x08, 0x10, 0x80, 0x40];
const headBytes = 32;
const extendedBytes = 28;

function toBits(flags: number, bits: readonly number[]): number {
  return bits.reduce((sum, bit, index) => ((flags & (1 << index)) === 0 ? sum : sum | bit), 0);
}

function fromBits(sum: number, bits: readonly number[]): number {
  const flags = bits.reduce((found, bit, index) => ((sum & bit) === 0 ? found : found | (1 << index)), 0);
  if (toBits(flags, bits) !== sum)
    throw new CfsError("NOT_SUPPORTED", `inode flags 0x${sum.toString(16)}; cfs keeps a, i, A and d of chattr`);
  return flags;
}

/** Replies with words. */
function replyWords<T>(wordsOf: (value: T) => readonly number[], bytes: number): ReplyWith<T> {
  return (replies, low, upper, value) => {
    const at = replies.open(low, upper, 16 + bytes);
    replies.zero(at, 4 + (bytes >>> 2));
    for (const [index, word] of wordsOf(value).entries()) replies.words[at + 4 + index] = word;
  };
}

/** Programs keep these in an int, whatever the number of the command says. */
const replyFlags = replyWords<Entry>(({ attributes }) => [toBits(attributes.flags, plainBits)], 4);
const replyVersion = replyWords<Entry>(({ attributes }) => [attributes.generation], 4);
const replyExtended = replyWords<Entry>(({ attributes }) => [toBits(attributes.flags, extendedBits)], extendedBytes);
const replyDone = replyWords<void>(() => [], 0);

async function changeFlags(context: Context, request: Request, flags: number): Promise<void> {
  const { ino } = request;
  const caller: Caller = context.isJudgedForFlags ? context.caller(request) : { ...context.caller(request), groups: [] };
  // What was written before belongs to the file. The kernel lets nobody write meanwhile.
  if (context.vfs.isOpenForWriting(ino)) await context.invalidate({ kind: "pages", ino, offsetBytes: 0, lengthBytes: 0 });
  await context.vfs.setFlags(ino, flags, caller);
  // The kernel has the old ctime. Before the next write(2) it also asks for the attributes again,
  // and then whether capabilities have to go: Vfs.capabilityBytes.
  await context.invalidate({ kind: "attributes", ino });
}

function extendedFlags(request: Request): number {
  const [extentBytes, , project, copyExtentBytes] = [4, 8, 12, 16].map((at) => request.u32(headBytes + at));
  if (extentBytes !== 0 || project !== 0 || copyExtentBytes !== 0) throw new CfsError("NOT_SUPPORTED", "extent sizes and projects");
  return fromBits(request.u32(headBytes), extendedBits);
}

/**
 * Flags of FS_IOC_SHUTDOWN: everything is written first; only what cfs was given already; nothing.
 */
const shutdownOfAll = 0;
const shutdownWithoutLog = 2;

async function shutDown(context: Context, threadId: number, address: number): Promise<void> {
  if (context.shutDown === null) throw new CfsError("NOT_PERMITTED", "this mount also serves the volumes of other pods");
  if (isAdministrator(threadId) !== true)
    throw new CfsError("NOT_PERMITTED", "only a process with CAP_SYS_ADMIN that this mount can see may shut it down");
  // The number of the command says that nothing is read there, so the kernel passes only the
  // address on.
  const how = await wordAt(threadId, address);
  if (how > shutdownWithoutLog) throw new CfsError("INVALID", `a shutdown of kind ${how}`);
  if (how === shutdownOfAll) await context.invalidateAll();
  if (how !== shutdownWithoutLog) await context.vfs.syncAll();
  context.shutDown();
  await context.invalidateAll();
}

function needBytes(request: Request, bytes: number): void {
  if (request.bodyBytes < headBytes + bytes) throw new CfsError("INVALID", `an ioctl with ${request.bodyBytes - headBytes} bytes`);
}

function control(context: Context, request: Request): void {
  const number = request.u32(12);
  const answerAttributes = (reply: ReplyWith<Entry>): void =>
    context.answer(request, context.vfs.getAttributes(request.ino), reply, undoNothing);
  const answerChange = (bytes: number, flagsOf: () => number): void => {
    needBytes(request, bytes);
    if (context.isReadOnly) throw new CfsError("READ_ONLY", "the mount is read-only");
    context.answer(request, changeFlags(context, request, flagsOf()), replyDone, null);
  };
  switch (number) {
    case command.getFlags:
    case command.getFlags32:
      return answerAttributes(replyFlags);
    case command.getVersion:
    case command.getVersion32:
      return answerAttributes(replyVersion);
    case command.getAttributes:
      return answerAttributes(replyExtended);
    case command.setFlags:
    case command.setFlags32:
      return answerChange(4, () => fromBits(request.u32(headBytes), plainBits));
    case command.setAttributes:
      return answerChange(extendedBytes, () => extendedFlags(request));
    case command.shutDown:
      return context.answer(request, shutDown(context, request.pid, request.u64(16)), replyDone, null);
    default:
      // The kernel makes it ENOTTY. Python asks at each open(), and an exception costs too much.
      return context.replies.error(request.uniqueLow, request.uniqueHigh, errnoByCode.NOT_IMPLEMENTED);
  }
}

export const ioctlOperations: Readonly<Record<number, Operation>> = {
  [opcode.ioctl]: { name: "IOCTL", bodyBytesMin: headBytes, mutates: false, run: control },
};
