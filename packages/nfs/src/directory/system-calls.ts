/**
 * The system calls of a shared directory, with the kernel's structures decoded.
 *
 * Every call names a descriptor and at most one name, and follows no symlink. So no client can
 * reach a file outside of the directory, whatever it renames meanwhile.
 */
import { closeSync, constants, openSync, readFileSync } from "node:fs";
import { constants as system } from "node:os";
import { getSystemErrorName } from "node:util";
import { assert, CfsError } from "@cfs/core";
import type { Name } from "@cfs/core";
import { descriptorCalls } from "@cfs/native";
import type { DescriptorCalls } from "@cfs/native";
import type { Caller, FileKind, Time } from "@cfs/vfs";
import type { FileStatus } from "../shares/file-tree.ts";
import { deviceOf } from "../shares/file-types.ts";
import { refusal } from "../status.ts";

export const calls: DescriptorCalls = descriptorCalls();
/** O_PATH: the descriptor names a file without opening it. */
const onlyPath = 0o1000_0000;

export const formatBits: Readonly<Record<FileKind, number>> = {
  file: constants.S_IFREG,
  directory: constants.S_IFDIR,
  symlink: constants.S_IFLNK,
  character: constants.S_IFCHR,
  block: constants.S_IFBLK,
  fifo: constants.S_IFIFO,
  socket: constants.S_IFSOCK,
};
const kindByFormat = new Map(Object.entries(formatBits).map(([kind, bits]) => [bits, kind as FileKind]));

export function checked(result: number): number {
  if (result >= 0) return result;
  const { ENOENT, EMFILE, ENFILE, EAGAIN } = system.errno;
  if (result === -ENOENT) throw refusal("NOENT");
  throw CfsError.fromErrno(
    result === -EMFILE || result === -ENFILE ? EAGAIN : -result,
    `a system call failed with ${getSystemErrorName(result)}`,
  );
}

/** Throws an error of Node's file functions as `checked` does. */
export function rethrow(reason: unknown): never {
  checked((reason as NodeJS.ErrnoException).errno ?? 0);
  throw reason;
}

export function terminated(name: string): Buffer {
  return Buffer.from(`${name}\0`, "latin1");
}

export function pathOf(fd: number): string {
  return `/proc/self/fd/${fd}`;
}

export function pathIn(directory: number, name: Name): Buffer {
  return Buffer.from(`${pathOf(directory)}/${name}`, "latin1");
}

/** Returns a descriptor or a negative errno. */
export function openName(directory: number, name: string): number {
  return calls.fdOpen(directory, terminated(name), onlyPath | constants.O_NOFOLLOW, 0);
}

/** Returns a descriptor or a negative errno. It does not wait for the holder of a lease. */
export function reopen(fd: number, flags: number): number {
  return calls.fdOpen(fd, terminated(pathOf(fd)), flags | constants.O_NONBLOCK, 0);
}

/** Whether this process can act as other users. Otherwise everything happens as its own user. */
export const canActAsOthers: boolean = process.geteuid?.() === 0 && calls.threadActAs(0, 0, []) === 0;

/** Runs synchronous work with the ids of the caller, so that the kernel checks its permissions. */
export function actingAs<T>({ uid, gid, groups }: Caller, work: () => T): T {
  const mustSwitch = canActAsOthers && (uid !== 0 || gid !== 0);
  try {
    if (mustSwitch && calls.threadActAs(uid, gid, groups ?? []) < 0) throw refusal("ACCES");
    return work();
  } catch (reason) {
    return rethrow(reason);
  } finally {
    if (mustSwitch) assert(calls.threadActAs(0, 0, []) === 0, "the thread is root again");
  }
}

/** Whether the directories above `path` let this user pass. It asks for no attributes. */
export function mayReach(caller: Caller, path: string): boolean {
  try {
    if (canActAsOthers) closeSync(actingAs(caller, () => openSync(path, onlyPath)));
    return canActAsOthers;
  } catch {
    // Whatever the cause is, the user could not open the path either.
    return false;
  }
}

/** struct statx of the last call. */
const statx = Buffer.allocUnsafeSlow(256);
const fields = new DataView(statx.buffer);
const u32 = (at: number): number => fields.getUint32(at, true);
const i64 = (at: number): number => fields.getInt32(at + 4, true) * 2 ** 32 + u32(at);
const time = (at: number): Time => ({ sec: i64(at), nsec: u32(at + 8) });

export function statusOfFd(fd: number): FileStatus {
  checked(calls.fdStatus(fd, statx));
  return {
    kind: kindByFormat.get(u32(28) & constants.S_IFMT) ?? "socket",
    mode: u32(28) & 0o7777,
    nlink: u32(16),
    uid: u32(20),
    gid: u32(24),
    rdev: deviceOf(u32(128), u32(132)),
    sizeBytes: i64(40),
    allocatedBytes: 512 * i64(48),
    atime: time(64),
    ctime: time(96),
    mtime: time(112),
  };
}

export interface Identity {
  readonly status: FileStatus;
  readonly ino: bigint;
  readonly device: number;
  /** The id of the mount if `generation` is a struct file_handle; negative otherwise. */
  readonly mount: number;
  /** Differs between two files that had the same inode number. It has at most 36 bytes. */
  readonly generation: string;
}

const handle = Buffer.allocUnsafeSlow(36);
/** AT_HANDLE_FID: a handle that only identifies the file. */
const onlyIdentify = 0x200;
const longHandle = Buffer.allocUnsafeSlow(136);

export function identityOf(fd: number): Identity {
  const status = statusOfFd(fd);
  const mount = calls.fdToHandle(fd, handle, 0);
  const generation = mount >= 0 ? handle.toString("latin1", 0, 8 + handle.readUInt32LE(0)) : otherGeneration(fd);
  return { status, ino: fields.getBigUint64(32, true), device: deviceOf(u32(136), u32(140)), mount, generation };
}

/** Asks no server of the file system. */
export function mountOf(fd: number): number {
  const mount = calls.fdToHandle(fd, longHandle, 0);
  return mount >= 0 ? mount : Number(/^mnt_id:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${fd}`, "latin1"))?.[1]);
}

/** The type of the file system of a mount, such as "ext4". It is empty for an unknown mount. */
export function typeOfMount(mount: number): string {
  return new RegExp(`^${mount} .*? - (\\S+) `, "m").exec(readFileSync("/proc/self/mountinfo", "latin1"))?.[1] ?? "";
}

/** The last resort is the time of birth. */
function otherGeneration(fd: number): string {
  if (calls.fdToHandle(fd, longHandle, onlyIdentify) < 0 && calls.fdToHandle(fd, longHandle, 0) < 0)
    return statx.toString("latin1", 80, 92);
  return longHandle.toString("latin1", 8, 8 + longHandle.readUInt32LE(0)).slice(-12);
}

export interface RawEntry {
  readonly name: Name;
  readonly ino: bigint;
  readonly cookie: bigint;
  readonly mayBeDirectory: boolean;
}

const page = Buffer.allocUnsafeSlow(8192);

/** Some entries after the cookie; none at the end. The format is struct linux_dirent64. */
export function entriesAfter(fd: number, cookie: bigint): RawEntry[] {
  const result = calls.fdEntries(fd, cookie, page);
  if (result === -system.errno.EINVAL) throw refusal("BAD_COOKIE");
  const entries: RawEntry[] = [];
  for (let at = 0, end = checked(result); at < end; at += page.readUInt16LE(at + 16)) {
    const name = page.toString("latin1", at + 19, page.indexOf(0, at + 19)) as Name;
    // The type is DT_UNKNOWN or DT_DIR.
    entries.push({
      name,
      ino: page.readBigUInt64LE(at),
      cookie: page.readBigUInt64LE(at + 8),
      mayBeDirectory: page[at + 18] === 0 || page[at + 18] === 4,
    });
  }
  return entries;
}
