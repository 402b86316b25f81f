/**
 * What a step lacks: a record, a lease with it, or an event. The step throws it before its first
 * change, and runs again when that is there (attempts.ts). It is no error, and has no stack trace.
 */
import type { HeldMode, InodeNumber } from "@cfs/core";
import { nameKeyOf } from "@cfs/namespace";
import type { Missing } from "@cfs/namespace";

/**
 * `mayShare` with an inode or an attribute: a shared lease will do. With a name: its directory is
 * shared, so the name has a lease of its own.
 */
export type Needed = Missing & {
  readonly mayShare?: boolean;
  /** The directory that has led to the inode. Its other entries may be needed next. */
  readonly via?: InodeNumber;
};

export interface RecordMiss {
  readonly record: Needed;
  /** The inode whose lease covers the record. */
  readonly ino: InodeNumber;
  /** Null: the mount has the lease. */
  readonly mode: HeldMode | null;
}

export interface EventMiss {
  readonly record: null;
  readonly until: () => Promise<void>;
  /** Other mounts get the leases of the operation meanwhile. */
  readonly isLong: boolean;
}

export type Lack = RecordMiss | EventMiss;

export class Miss {
  readonly lack: Lack;

  constructor(lack: Lack) {
    this.lack = lack;
  }
}

/** The key of a name counts as an inode. */
export function inodeOfRecord(record: Needed): InodeNumber {
  if (record.kind !== "dirent") return record.ino;
  return record.mayShare === true ? (nameKeyOf(record.parent, record.name) as InodeNumber) : record.parent;
}

export function lackOf(record: Needed, mode: HeldMode | null): RecordMiss {
  return { record, ino: inodeOfRecord(record), mode };
}

/** Ends the step. `mode`: it lacks this lease too. */
export function missRecord(record: Needed, mode: HeldMode | null = null): never {
  // oxlint-disable-next-line typescript/only-throw-error -- to make an Error costs more than the step
  throw new Miss(lackOf(record, mode));
}

/** Ends the step, which runs again when `until` has resolved. */
export function mustWait(until: () => Promise<void>, isLong: boolean = false): never {
  // oxlint-disable-next-line typescript/only-throw-error -- as above
  throw new Miss({ record: null, until, isLong });
}

/** Null if the reason is something else. */
export function recordMissIn(reason: unknown): RecordMiss | null {
  return reason instanceof Miss && reason.lack.record !== null ? reason.lack : null;
}
