/**
 * Leases and locks in the messages of a session. v = varint.
 *
 *     lease   | slot u16 | bits u8 | count of the inode v, only with bit 2 | number v |
 *     leases  | count v | lease … |
 *     details | is ahead u8 | kept leases | leases that go back too, only if there are some |
 *     lock    | action u8 | kind u8 | ino v | type u8: 1 read, 2 write | begin | end | owner u64 as 16 hex digits | pid v |
 *     file    | kind u8 | ino v |
 *
 * Bits 0 and 1 are the mode: 0 none, 1 read, 2 write, 3 shared. Bit 3 marks an urgent request. Bits
 * 4 and 5 are the kind of a recall: 1 split, 2 unused, 3 range lease. Version 12 uses the mode
 * only. Bit 7 marks a request that a shared lease may answer.
 *
 * With bit 7 of the action, begin and end are two varints each: the high 32 bits, and the low ones.
 * Version 12 sends one varint for each, and 2^53 - 1 is its end of any file.
 */
import { CfsError, isSlotKey, lockEndMax, shardKeyCount, slotOfKey } from "@cfs/core";
import type {
  ByteReader,
  ByteWriter,
  FileLock,
  GrantedLease,
  InodeNumber,
  LeaseMode,
  Recall,
  ReleaseDetails,
  WantedLease,
} from "@cfs/core";
import { readList } from "@cfs/namespace";

/**
 * `test` answers with the lock that stands in the way; `try` fails with AGAIN, `wait` waits.
 * `delegate` asks for the delegation of the file, or fails with AGAIN. `giveBack` ends it.
 */
export type LockAction = "test" | "try" | "wait" | "unlock" | "delegate" | "giveBack";

export interface LockMessage extends FileLock {
  readonly action: LockAction;
  /** It came in the form of version 12, and so must the answer to a test. */
  readonly isNarrow?: true;
}

export type LockedFile = Pick<FileLock, "ino" | "kind">;

const modes: readonly LeaseMode[] = ["none", "read", "write", "shared"];
const modeMask = 3;
const inodeFlag = 4;
const urgentFlag = 8;
const mayShareFlag = 0x80;
const recallKinds = [null, "split", "unused", "range"] as const;
const recallKindShift = 4;
/** All slots, and more inodes than a mount keeps leases on. */
const leasesMax = 2 * shardKeyCount;
const actions: readonly LockAction[] = ["test", "try", "wait", "unlock", "delegate", "giveBack"];
const wideFlag = 0x80;
const narrowEndMax = BigInt(Number.MAX_SAFE_INTEGER);
const kinds = ["range", "whole"] as const;
const types = ["read", "write"] as const;

function pick<T>(values: readonly T[], index: number, what: string): T {
  const value = values[index];
  if (value === undefined) throw new CfsError("CORRUPT", `session message with ${what} ${index}`);
  return value;
}

/** A lease in any of its roles. Where it is asked for or claimed, its number does not count. */
type AnyLease = WantedLease & Partial<Recall>;

export function writeLease(writer: ByteWriter, { key, mode, number = 0, kind, isUrgent, mayShare }: AnyLease): ByteWriter {
  const flags = (isSlotKey(key) ? 0 : inodeFlag) | (isUrgent === true ? urgentFlag : 0) | (mayShare === true ? mayShareFlag : 0);
  writer.u16(slotOfKey(key)).u8(modes.indexOf(mode) | flags | (recallKinds.indexOf(kind ?? null) << recallKindShift));
  if (!isSlotKey(key)) writer.varint(Math.floor(key / shardKeyCount));
  return writer.varint(number);
}

export function readLease(reader: ByteReader): WantedLease & Recall {
  const [slot, bits] = [reader.u16(), reader.u8()];
  const key = (bits & inodeFlag) === 0 ? slot : reader.varint() * shardKeyCount + slot;
  if (!Number.isSafeInteger(key)) throw new CfsError("CORRUPT", `session message with a lease on inode ${key}`);
  const lease = { key, mode: pick(modes, bits & modeMask, "lease mode"), number: reader.varint() };
  if (lease.mode === "shared" && isSlotKey(key)) throw new CfsError("CORRUPT", `session message with a shared lease on slot ${key}`);
  const kind = pick(recallKinds, (bits & ~mayShareFlag) >>> recallKindShift, "kind of recall");
  if (kind !== null) return { ...lease, kind };
  const wanted = (bits & mayShareFlag) === 0 ? lease : { ...lease, mayShare: true as const };
  return (bits & urgentFlag) === 0 ? wanted : { ...wanted, isUrgent: true };
}

export function writeLeases(writer: ByteWriter, leases: readonly AnyLease[]): ByteWriter {
  return writer.list(leases, writeLease);
}

export function readLeases(reader: ByteReader): (WantedLease & GrantedLease)[] {
  const count = reader.varint();
  if (count > leasesMax) throw new CfsError("CORRUPT", `session message with ${count} leases`);
  return readList(reader, count, readLease);
}

export function writeReleaseDetails(writer: ByteWriter, details: ReleaseDetails | undefined): ByteWriter {
  if (details === undefined) return writer;
  writeLeases(writer.u8(details.isAhead ? 1 : 0), details.kept);
  return details.along === undefined ? writer : writeLeases(writer, details.along);
}

/** They end their message. A session of version 12 sends none. */
export function readReleaseDetails(reader: ByteReader): { readonly details?: ReleaseDetails } {
  if (reader.remaining === 0) return {};
  return { details: { isAhead: reader.u8() === 1, kept: readLeases(reader), ...(reader.remaining > 0 && { along: readLeases(reader) }) } };
}

export function readInodes(reader: ByteReader): InodeNumber[] {
  return reader.varints() as InodeNumber[];
}

export function writeLock(writer: ByteWriter, lock: LockMessage): ByteWriter {
  writer
    .u8(actions.indexOf(lock.action) | wideFlag)
    .u8(kinds.indexOf(lock.kind))
    .varint(lock.ino)
    .u8(types.indexOf(lock.type));
  for (const half of [lock.begin, lock.end].flatMap(halvesOf)) writer.varint(half);
  return writer.latin1(lock.owner).varint(lock.pid);
}

export function writeLockedFile(writer: ByteWriter, { kind, ino }: LockedFile): ByteWriter {
  return writer.u8(kinds.indexOf(kind)).varint(ino);
}

export function readLockedFile(reader: ByteReader): LockedFile {
  return { kind: pick(kinds, reader.u8(), "lock kind"), ino: reader.varint() as InodeNumber };
}

function halvesOf(offset: bigint): number[] {
  return [Number(offset >> 32n), Number(offset & 0xffff_ffffn)];
}

function offsetOf(high: number, low: number): bigint {
  if (Math.max(high, low) > 0xffff_ffff) throw new CfsError("CORRUPT", "session message with a lock beyond 64 bits");
  return (BigInt(high) << 32n) | BigInt(low);
}

type TestedLock = Pick<FileLock, "type" | "begin" | "end" | "pid">;

/** The answer to a test: is a lock in the way, is it a write lock, begin, end, pid. */
export function numbersOfTest(held: TestedLock | null, isNarrow: boolean): number[] {
  const { type, begin, end, pid } = held ?? { type: "read", begin: 0n, end: 0n, pid: 0 };
  const offsets = [begin, end].flatMap(isNarrow ? (offset) => [Number(offset < narrowEndMax ? offset : narrowEndMax)] : halvesOf);
  return [held === null ? 0 : 1, types.indexOf(type), ...offsets, pid];
}

export const testNumberCount = 7;

export function testOfNumbers(numbers: readonly number[]): TestedLock | null {
  const [isHeld, type = 0, beginHigh = 0, beginLow = 0, endHigh = 0, endLow = 0, pid = 0] = numbers;
  if (isHeld === 0) return null;
  return { type: pick(types, type, "lock type"), begin: offsetOf(beginHigh, beginLow), end: offsetOf(endHigh, endLow), pid };
}

export function readLock(reader: ByteReader): LockMessage {
  const bits = reader.u8();
  const isNarrow = (bits & wideFlag) === 0;
  const readOffset = (): bigint => (isNarrow ? BigInt(reader.varint()) : offsetOf(reader.varint(), reader.varint()));
  const lock = {
    action: pick(actions, bits & ~wideFlag, "lock action"),
    kind: pick(kinds, reader.u8(), "lock kind"),
    ino: reader.varint() as InodeNumber,
    type: pick(types, reader.u8(), "lock type"),
    begin: readOffset(),
    end: readOffset(),
    owner: reader.latin1(),
    pid: reader.varint(),
  };
  if (lock.begin > lock.end || !/^[0-9a-f]{16}$/.test(lock.owner))
    throw new CfsError("CORRUPT", "session message with a lock that makes no sense");
  return isNarrow ? { ...lock, end: lock.end === narrowEndMax ? lockEndMax : lock.end, isNarrow } : lock;
}
