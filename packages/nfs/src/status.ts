/** The status codes of NFSv3 (RFC 1813) and NFSv4 (RFC 8881). They agree where both have one. */
import { CfsError } from "@cfs/core";
import type { ErrorCode, Logger } from "@cfs/core";

export const statusNumbers = {
  OK: 0,
  PERM: 1,
  NOENT: 2,
  IO: 5,
  NXIO: 6,
  ACCES: 13,
  EXIST: 17,
  XDEV: 18,
  NOTDIR: 20,
  ISDIR: 21,
  INVAL: 22,
  FBIG: 27,
  NOSPC: 28,
  ROFS: 30,
  MLINK: 31,
  NAMETOOLONG: 63,
  NOTEMPTY: 66,
  DQUOT: 69,
  STALE: 70,
  BADHANDLE: 10_001,
  NOT_SYNC: 10_002,
  BAD_COOKIE: 10_003,
  NOTSUPP: 10_004,
  TOOSMALL: 10_005,
  BADTYPE: 10_007,
  /** NFSv3 calls it JUKEBOX. The client repeats the call later. */
  DELAY: 10_008,
  SAME: 10_009,
  DENIED: 10_010,
  EXPIRED: 10_011,
  LOCKED: 10_012,
  GRACE: 10_013,
  SHARE_DENIED: 10_015,
  WRONGSEC: 10_016,
  CLID_INUSE: 10_017,
  NOFILEHANDLE: 10_020,
  MINOR_VERS_MISMATCH: 10_021,
  STALE_CLIENTID: 10_022,
  OLD_STATEID: 10_024,
  BAD_STATEID: 10_025,
  NOT_SAME: 10_027,
  SYMLINK: 10_029,
  ATTRNOTSUPP: 10_032,
  NO_GRACE: 10_033,
  RECLAIM_CONFLICT: 10_035,
  BADXDR: 10_036,
  LOCKS_HELD: 10_037,
  OPENMODE: 10_038,
  BADOWNER: 10_039,
  BADNAME: 10_041,
  OP_ILLEGAL: 10_044,
  BADIOMODE: 10_049,
  BADLAYOUT: 10_050,
  BADSESSION: 10_052,
  BADSLOT: 10_053,
  COMPLETE_ALREADY: 10_054,
  CONN_NOT_BOUND_TO_SESSION: 10_055,
  LAYOUTUNAVAILABLE: 10_059,
  UNKNOWN_LAYOUTTYPE: 10_062,
  SEQ_MISORDERED: 10_063,
  SEQUENCE_POS: 10_064,
  REQ_TOO_BIG: 10_065,
  REP_TOO_BIG: 10_066,
  REP_TOO_BIG_TO_CACHE: 10_067,
  RETRY_UNCACHED_REP: 10_068,
  TOO_MANY_OPS: 10_070,
  OP_NOT_IN_SESSION: 10_071,
  CLIENTID_BUSY: 10_074,
  SEQ_FALSE_RETRY: 10_076,
  NOT_ONLY_OP: 10_081,
  WRONG_CRED: 10_082,
  WRONG_TYPE: 10_083,
  UNION_NOTSUPP: 10_090,
  NOXATTR: 10_095,
  XATTR2BIG: 10_096,
} as const;

export type Status = keyof typeof statusNumbers;

const statusByCode: Readonly<Record<ErrorCode, Status>> = {
  NOT_PERMITTED: "PERM",
  NOT_FOUND: "NOENT",
  INTERRUPTED: "DELAY",
  IO: "IO",
  NO_DEVICE: "NXIO",
  TOO_BIG: "FBIG",
  BAD_HANDLE: "IO",
  AGAIN: "DELAY",
  NO_MEMORY: "DELAY",
  ACCESS_DENIED: "ACCES",
  BUSY: "ACCES",
  EXISTS: "EXIST",
  CROSS_DEVICE: "XDEV",
  NOT_DIRECTORY: "NOTDIR",
  IS_DIRECTORY: "ISDIR",
  INVALID: "INVAL",
  TEXT_BUSY: "ACCES",
  FILE_TOO_LARGE: "FBIG",
  NO_SPACE: "NOSPC",
  READ_ONLY: "ROFS",
  TOO_MANY_LINKS: "MLINK",
  RANGE: "INVAL",
  DEADLOCK: "DELAY",
  NAME_TOO_LONG: "NAMETOOLONG",
  NOT_IMPLEMENTED: "NOTSUPP",
  NOT_EMPTY: "NOTEMPTY",
  SYMLINK_LOOP: "INVAL",
  NO_DATA: "IO",
  OVERFLOW: "INVAL",
  NOT_SUPPORTED: "NOTSUPP",
  ADDRESS_IN_USE: "IO",
  TIMED_OUT: "DELAY",
  UNREACHABLE: "DELAY",
  STALE_HANDLE: "STALE",
  CORRUPT: "IO",
  QUOTA: "DQUOT",
  NO_KEY: "ACCES",
  KEY_EXPIRED: "ACCES",
  KEY_REVOKED: "ACCES",
  KEY_REJECTED: "ACCES",
};

/** An expected answer. Each status has one instance, because a new error costs more than a call. */
export class Refusal extends Error {
  readonly status: Status;

  constructor(status: Status) {
    super(status);
    this.status = status;
  }
}

const refusals: Partial<Record<Status, Refusal>> = {};

export function refusal(status: Status): Error {
  return (refusals[status] ??= new Refusal(status));
}

/** Throws the reason again if it is no expected failure. Logs what an operator must know. */
export function statusOf(reason: unknown, logger?: Logger): Status {
  if (reason instanceof Refusal) return reason.status;
  if (!(reason instanceof CfsError)) throw reason;
  const status = statusByCode[reason.code];
  if (status === "IO" || status === "DELAY") logger?.error("the storage of a share failed", { reason: reason.message });
  return status;
}
