/**
 * Leases and locks in the messages of a session. v = varint.
 *
 *     lease   | slot u16 | mode u8: 0 none, 1 read, 2 write | number v |
 *     leases  | count v | lease … |
 *     lock    | action u8 | kind u8 | ino v | type u8: 1 read, 2 write | begin v | end v | owner u64 as 16 hex digits | pid v |
 *     file    | kind u8 | ino v |
 */
import { CfsError, shardKeyCount } from "@cfs/core";
import type { ByteReader, ByteWriter, FileLock, GrantedLease, InodeNumber, LeaseMode, SlotLease } from "@cfs/core";
import { readList } from "@cfs/namespace";

/**
 * `test` answers with the lock that stands in the way; `try` fails with AGAIN, `wait` waits.
 * `delegate` asks for the delegation of the file, or fails with AGAIN. `giveBack` ends it.
 */
export type LockAction = "test" | "try" | "wait" | "unlock" | "delegate" | "giveBack";

export interface LockMessage extends FileLock {
  readonly action: LockAction;
}

export type LockedFile = Pick<FileLock, "ino" | "kind">;

const modes: readonly LeaseMode[] = ["none", "read", "write"];
const actions: readonly LockAction[] = ["test", "try", "wait", "unlock", "delegate", "giveBack"];
const kinds = ["range", "whole"] as const;
const types = ["read", "write"] as const;

function pick<T>(values: readonly T[], index: number, what: string): T {
  const value = values[index];
  if (value === undefined) throw new CfsError("CORRUPT", `session message with ${what} ${index}`);
  return value;
}

export function writeLease(writer: ByteWriter, { slot, mode, number }: GrantedLease): ByteWriter {
  return writer.u16(slot).u8(modes.indexOf(mode)).varint(number);
}

export function readLease(reader: ByteReader): GrantedLease {
  return { slot: reader.u16(), mode: pick(modes, reader.u8(), "lease mode"), number: reader.varint() };
}

/** Where a lease is asked for or claimed, its number does not count. */
export function writeLeases(writer: ByteWriter, leases: readonly (SlotLease & { readonly number?: number })[]): ByteWriter {
  writer.varint(leases.length);
  for (const { slot, mode, number = 0 } of leases) writeLease(writer, { slot, mode, number });
  return writer;
}

export function readLeases(reader: ByteReader): GrantedLease[] {
  const count = reader.varint();
  if (count > shardKeyCount) throw new CfsError("CORRUPT", `session message with ${count} leases`);
  return readList(reader, count, readLease);
}

export function writeInodes(writer: ByteWriter, inos: readonly InodeNumber[]): ByteWriter {
  writer.varint(inos.length);
  for (const ino of inos) writer.varint(ino);
  return writer;
}

export function readInodes(reader: ByteReader): InodeNumber[] {
  return readList(reader, reader.varint(), () => reader.varint() as InodeNumber);
}

export function writeLock(writer: ByteWriter, lock: LockMessage): ByteWriter {
  writer.u8(actions.indexOf(lock.action)).u8(kinds.indexOf(lock.kind)).varint(lock.ino).u8(types.indexOf(lock.type));
  return writer.varint(lock.begin).varint(lock.end).latin1(lock.owner).varint(lock.pid);
}

export function writeLockedFile(writer: ByteWriter, { kind, ino }: LockedFile): ByteWriter {
  return writer.u8(kinds.indexOf(kind)).varint(ino);
}

export function readLockedFile(reader: ByteReader): LockedFile {
  return { kind: pick(kinds, reader.u8(), "lock kind"), ino: reader.varint() as InodeNumber };
}

export function writeLocks(writer: ByteWriter, locks: readonly LockMessage[]): ByteWriter {
  writer.varint(locks.length);
  for (const lock of locks) writeLock(writer, lock);
  return writer;
}

export function readLock(reader: ByteReader): LockMessage {
  const lock = {
    action: pick(actions, reader.u8(), "lock action"),
    kind: pick(kinds, reader.u8(), "lock kind"),
    ino: reader.varint() as InodeNumber,
    type: pick(types, reader.u8(), "lock type"),
    begin: reader.varint(),
    end: reader.varint(),
    owner: reader.latin1(),
    pid: reader.varint(),
  };
  if (lock.begin > lock.end || !/^[0-9a-f]{16}$/.test(lock.owner))
    throw new CfsError("CORRUPT", "session message with a lock that makes no sense");
  return lock;
}
