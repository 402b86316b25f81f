/**
 * Branded primitives: parsed once at the edge, trusted inside.
 *
 * An inode number is a safe integer: the low 16 bits are the shard key, the rest counts.
 */
import { assert } from "./assert.ts";

declare const brand: unique symbol;
export type Brand<T, Name extends string> = T & { readonly [brand]: Name };

/**
 * 1 to 2^53-1; `ino mod 65536` is the shard key, `floor(ino / 65536)` the count. The root directory
 * is 65536 (key 0, count 1).
 */
export type InodeNumber = Brand<number, "InodeNumber">;

/**
 * A file name as bytes: every char code is 0 to 255, 1 to 255 of them, without "/" and NUL. Compare
 * and sort as a string.
 */
export type Name = Brand<string, "Name">;

/** 16 random bytes as 32 hex digits. */
export type ClusterId = Brand<string, "ClusterId">;
export type NodeId = Brand<string, "NodeId">;
export type DriveId = Brand<string, "DriveId">;
export type ClientId = Brand<string, "ClientId">;

/** A segment's number: a safe integer from 1, allotted by the log, never used again. */
export type SegmentId = Brand<number, "SegmentId">;

export const shardKeyCount = 65_536;
export const rootInode: InodeNumber = 65_536 as InodeNumber;
/**
 * The folder of discarded trees. It has the last count, which no session is granted. Mounts of
 * release 0.2.0 show the count, and would show a loop if another directory had it too.
 */
export const discardsInode: InodeNumber = ((2 ** 37 - 1) * 65_536 + 61_440) as InodeNumber;

export function inodeNumber(count: number, shardKey: number): InodeNumber {
  assert(Number.isSafeInteger(count * shardKeyCount + shardKey), "an inode number is a safe integer");
  assert(shardKey >= 0 && shardKey < shardKeyCount && count >= 1, "shard key and count are in range");
  return (count * shardKeyCount + shardKey) as InodeNumber;
}

export function shardKeyOf(ino: InodeNumber): number {
  return ino % shardKeyCount;
}

/**
 * What programs see as the inode number (st_ino, d_ino): the count alone, which no two inodes of a
 * file system share while one state grants all of them. 32-bit programs fail with EOVERFLOW for
 * numbers past 32 bits: the count stays below for the first four billion inodes, the whole number
 * for 65,534.
 */
export function shownInode(ino: InodeNumber): number {
  return Math.floor(ino / shardKeyCount);
}

/** `shownInode` for a kernel. 32-bit programs could not list a root with a larger number in it. */
export function statInode(ino: InodeNumber): number {
  return ino === discardsInode ? 0xffff_fffe : shownInode(ino);
}

/** The reverse of `statInode`. */
export function inodeOfStat(shown: number, shardKey: number): InodeNumber {
  return shown === statInode(discardsInode) && shardKey === shardKeyOf(discardsInode) ? discardsInode : inodeNumber(shown, shardKey);
}
