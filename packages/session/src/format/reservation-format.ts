/**
 * The files whose range locks wait for the successor of a gateway (locks/reserved-locks.ts). Each
 * reservation is an extended attribute of /.nfs-gateways, which lies in the first shard.
 *
 *     | version u8 | flags u8 | session, 32 hex digits | end in seconds f64 | inode f64 … |
 *
 * Flag 1: the locks are changing hands. Flag 2: all files. Numbers are big-endian.
 */
import type { ClientId, InodeNumber } from "@cfs/core";

export interface Reservation {
  readonly session: ClientId;
  /** The gateway is stopping, or its clients are reclaiming their locks. */
  readonly isChangingHands: boolean;
  /** Seconds since 1970. */
  readonly untilSec: number;
  readonly files: readonly InodeNumber[] | "all";
}

export const reservationPrefix = "trusted.cfs.reserved-locks.";
/** A gateway with locks on more files reserves all. */
export const reservedFilesMax = 1024;
export const version = 1;
const headBytes = 42;

export function encodeReservation({ session, isChangingHands, untilSec, files }: Reservation): Uint8Array {
  const listed = files === "all" ? [] : files;
  const bytes = Buffer.alloc(headBytes + 8 * listed.length);
  bytes.set([version, Number(isChangingHands) + (files === "all" ? 2 : 0)]);
  bytes.write(session, 2, "latin1");
  bytes.writeDoubleBE(untilSec, 34);
  listed.forEach((ino, index) => bytes.writeDoubleBE(ino, headBytes + 8 * index));
  return bytes;
}

/** Null for any other value, because root of a mount can write one. */
export function decodeReservation(value: Uint8Array): Reservation | null {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length);
  const count = (bytes.length - headBytes) / 8;
  if (bytes[0] !== version || !Number.isInteger(count) || count < 0 || count > reservedFilesMax) return null;
  const [flags, session, untilSec] = [bytes.readUInt8(1), bytes.toString("latin1", 2, 34) as ClientId, bytes.readDoubleBE(34)];
  if (!/^[0-9a-f]{32}$/.test(session) || !Number.isSafeInteger(untilSec)) return null;
  const files: InodeNumber[] = [];
  for (let at = headBytes; at < bytes.length; at += 8) files.push(bytes.readDoubleBE(at) as InodeNumber);
  if (!files.every((ino) => Number.isSafeInteger(ino) && ino > 0)) return null;
  return { session, isChangingHands: (flags & 1) !== 0, untilSec, files: (flags & 2) === 0 ? files : "all" };
}
