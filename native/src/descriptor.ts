/**
 * System calls on file descriptors that Node does not offer. Each returns a negative errno when it
 * fails, because an exception would cost more than the call. Paths end with a NUL byte.
 */
import { loadAddon } from "./binding.ts";

export interface DescriptorCalls {
  fdDuplicate(fd: number): number;
  /** SO_SNDBUF, as far as the process may have it. */
  fdSetSendBuffer(fd: number, sizeBytes: number): void;
  /**
   * SO_PEERCRED and SO_PEERGROUPS of a Unix socket: the user, the group and the other groups. Empty
   * when the kernel does not say.
   */
  fdPeerIds(fd: number): number[];
  /** openat(2). */
  fdOpen(directory: number, path: Uint8Array, flags: number, mode: number): number;
  /** statx(2), into 256 bytes. */
  fdStatus(fd: number, target: Uint8Array): number;
  /** name_to_handle_at(2). Returns the id of the mount. `flags` is 0 or AT_HANDLE_FID. */
  fdToHandle(fd: number, target: Uint8Array, flags: number): number;
  /** open_by_handle_at(2) with O_PATH. */
  fdFromHandle(mount: number, handle: Uint8Array): number;
  /** getdents64(2), from a cookie on. */
  fdEntries(fd: number, cookie: bigint, target: Uint8Array): number;
  /** Reads only what the page cache has. */
  fdReadCached(fd: number, target: Uint8Array, offsetBytes: number): number;
  fdReadLink(fd: number, target: Uint8Array): number;
  fdMakeNode(directory: number, name: Uint8Array, mode: number, device: number): number;
  /** linkat(2), which follows `source`. */
  fdLink(source: Uint8Array, directory: number, name: Uint8Array): number;
  fdSetTimes(fd: number, accessSec: number, accessNsec: number, modifySec: number, modifyNsec: number): number;
  /** access(2) for the effective ids. */
  fdAccess(fd: number, mask: number): number;
  /**
   * F_OFD_GETLK or F_OFD_SETLK. `fields` has the kind, start and length, which a test overwrites.
   */
  fdLock(fd: number, isTest: boolean, fields: BigInt64Array): number;
  /** F_SET_RW_HINT and F_GET_RW_HINT. */
  fdSetWriteHint(fd: number, hint: number): number;
  fdWriteHint(fd: number): number;
  /** lseek(2). */
  fdSeek(fd: number, offsetBytes: number, whence: number): number;
  /** fallocate(2). */
  fdAllocate(fd: number, mode: number, offsetBytes: number, lengthBytes: number): number;
  /** FICLONERANGE. */
  fdCloneRange(source: number, sourceOffsetBytes: number, target: number, targetOffsetBytes: number, lengthBytes: number): number;
  /** These four take a path, because the kernel refuses them for a descriptor with O_PATH. */
  xattrGet(path: Uint8Array, name: Uint8Array, target: Uint8Array): number;
  xattrList(path: Uint8Array, target: Uint8Array): number;
  xattrSet(path: Uint8Array, name: Uint8Array, value: Uint8Array, flags: number): number;
  xattrRemove(path: Uint8Array, name: Uint8Array): number;
  /** Sets the effective ids of this thread only. It needs a process of root. */
  threadActAs(uid: number, gid: number, groups: readonly number[]): number;
}

export function descriptorCalls(): DescriptorCalls {
  return loadAddon() as DescriptorCalls;
}
