/**
 * The requests of a session (session-format.ts): | kind u8 | … |. Kinds are only added, at the end.
 */
import { CfsError, unreachable } from "@cfs/core";
import type { ByteReader, ByteWriter, InodeNumber, Name, NamesMark, RecordLease, WantedLease } from "@cfs/core";
import { readCut } from "@cfs/namespace";
import type { RangeRequest, WatchQuery } from "@cfs/namespace";
import { readAllot, readStore, writeAllot, writeStore } from "./allotment-format.ts";
import type { AllotmentRequest } from "./allotment-format.ts";
import { readBlockNamesRequest, writeBlockNamesRequest } from "./block-names-format.ts";
import type { BlockNamesRequest } from "./block-names-format.ts";
import { readFirstPagesRequest, writeFirstPagesRequest } from "./first-pages-format.ts";
import type { FirstPagesRequest } from "./first-pages-format.ts";
import { readLeases, readLock, writeLeases, writeLock } from "./lease-format.ts";
import type { LockMessage } from "./lease-format.ts";
import { readPlanStride } from "./plan-format.ts";
import type { PlanStride } from "./plan-format.ts";
import { readQuotaRequest, writeQuotaRequest } from "./quota-format.ts";
import type { QuotaRequest } from "./quota-format.ts";
import { readSortedRequest, writeSortedRequest } from "./sorted-format.ts";
import type { SortedRequest } from "./sorted-format.ts";
import { isRangeKind, isRangeRequest, readRangeRequest, writeRangeRequest } from "./range-format.ts";
import { readTrashQuery, writeTrashQuery } from "./trash-format.ts";
import type { TrashQuery } from "./trash-format.ts";
import { readWatchQuery, writeWatchQuery } from "./watch-format.ts";

/** The most entries that one directory page may ask for. */
export const pageEntriesMax = 4096;

export interface PlanRequest {
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  readonly stride?: PlanStride;
  /** The mount may read this file, but not every other one. */
  readonly isRestricted?: boolean;
  /** The mount is older than 0.4.0, and cannot read the long fragments of streams. */
  readonly isEarlier?: boolean;
}

export type Request =
  | AllotmentRequest
  | BlockNamesRequest
  | FirstPagesRequest
  | QuotaRequest
  | SortedRequest
  | RangeRequest
  /** The server sets `within` itself: an inode outside of this tree counts as gone. */
  | (RecordFlags & { readonly kind: "inode"; readonly ino: InodeNumber; readonly within?: InodeNumber })
  /** See `Remote.lookAtOrigin`. The answer is 0 for null, and else the time plus 1. */
  | { readonly kind: "origin"; readonly ino: InodeNumber; readonly name: Name | null; readonly isForWrite: boolean }
  | (RecordFlags & { readonly kind: "dirent"; readonly parent: InodeNumber; readonly name: Name })
  | (RecordFlags & { readonly kind: "directory"; readonly parent: InodeNumber; readonly cookie: number; readonly limit: number })
  /** Names that came into the directory since the mark. */
  | { readonly kind: "names"; readonly parent: InodeNumber; readonly since: NamesMark }
  | { readonly kind: "xattr"; readonly ino: InodeNumber; readonly name: string }
  | { readonly kind: "read"; readonly ino: InodeNumber; readonly offsetBytes: number; readonly lengthBytes: number }
  /** Where a range is stored (plan-format.ts). The server sets the flags itself. */
  | (PlanRequest & { readonly kind: "plan" })
  | { readonly kind: "seek"; readonly ino: InodeNumber; readonly offsetBytes: number; readonly whence: number }
  /** The server itself sets which paths it may give: public ones, or `only` this one (bytes). */
  | { readonly kind: "path"; readonly ino: InodeNumber; readonly isRestricted?: boolean; readonly only?: string }
  /** The server sets `within` itself: only this tree counts as used. */
  | { readonly kind: "statistics"; readonly within?: InodeNumber }
  /** Waits a moment for so much free space. The answer is 0 if that is in vain, and else 1. */
  | { readonly kind: "space"; readonly needBytes: number }
  /** See view-format.ts. */
  | { readonly kind: "view"; readonly cut: number; readonly request: Request }
  | { readonly kind: "snapshots"; readonly ino: InodeNumber; readonly within?: InodeNumber }
  | { readonly kind: "watch"; readonly query: WatchQuery }
  | { readonly kind: "trash"; readonly query: TrashQuery }
  /** Inode counts for new files of a shard. */
  | { readonly kind: "grant"; readonly shard: number }
  /** How many bytes of a range fallocate has set aside. */
  | { readonly kind: "promised"; readonly ino: InodeNumber; readonly offsetBytes: number; readonly lengthBytes: number }
  /** Answered when the session has all of them. */
  | { readonly kind: "lease"; readonly leases: readonly WantedLease[] }
  | { readonly kind: "lock"; readonly lock: LockMessage };

const requestKinds = [
  "inode",
  "dirent",
  "directory",
  "xattr",
  "read",
  "seek",
  "statistics",
  "grant",
  "promised",
  "lease",
  "lock",
  "names",
  "plan",
  "allot",
  "store",
  "path",
  "view",
  "snapshots",
  "trash",
  "watch",
  "place",
  "credit",
  "quotas",
  "sorted",
  "firstPages",
  "blockNames",
  "space",
  "range",
  "collect",
  "releaseRange",
  "origin",
] as const;

interface RecordFlags {
  readonly withInline: boolean;
  readonly lease: RecordLease;
  /** The answer has the plans of its small files (plan-format.ts). Rules version 12. */
  readonly withPlans?: true;
  /**
   * With an inode: see `WantedLease.mayShare`. With a name: the mount shares the directory, and
   * `lease` means the lease on the name. The answer then begins with the number of that lease.
   */
  readonly mayShare?: true;
  /** With such a name: the mount is changing the directory, and will likely change this name. */
  readonly isWriter?: true;
  /** With an inode, and only after a refusal (origin-fence.ts). */
  readonly knowsOrigins?: true;
}

const mayShareFlag = 0x80;
const writerFlag = 0x40;
const plansFlag = 0x20;
const originsFlag = 0x10;

const recordLeases: readonly RecordLease[] = ["read", "write", "held", "readAhead", "writeAhead", "ifFree"];

function flagsOf({ withInline, lease, mayShare, isWriter, withPlans, knowsOrigins }: RecordFlags): number {
  const high = (mayShare ? mayShareFlag : 0) | (isWriter ? writerFlag : 0) | (withPlans ? plansFlag : 0) | (knowsOrigins ? originsFlag : 0);
  return (withInline ? 1 : 0) | (recordLeases.indexOf(lease) << 1) | high;
}

function readFlags(reader: ByteReader): RecordFlags {
  const flags = reader.u8();
  const lease = recordLeases[(flags & ~(mayShareFlag | writerFlag | plansFlag | originsFlag)) >>> 1];
  if (lease === undefined) throw new CfsError("CORRUPT", `a record is asked for with unknown flags ${flags}`);
  const withInline = (flags & 1) !== 0;
  const usual: RecordFlags = (flags & plansFlag) === 0 ? { withInline, lease } : { withInline, lease, withPlans: true };
  const plain: RecordFlags = (flags & originsFlag) === 0 ? usual : { ...usual, knowsOrigins: true };
  if ((flags & mayShareFlag) === 0) return plain;
  return (flags & writerFlag) === 0 ? { ...plain, mayShare: true } : { ...plain, mayShare: true, isWriter: true };
}

function writeOriginRequest(writer: ByteWriter, { ino, name, isForWrite }: Request & { readonly kind: "origin" }): void {
  writer.varint(ino).latin1(name ?? "");
  writer.u8(Number(isForWrite));
}

function writeDirentRequest(writer: ByteWriter, request: Request & { readonly kind: "dirent" }): void {
  writer.varint(request.parent).latin1(request.name).u8(flagsOf(request));
  if (request.mayShare === true) writer.varint(0);
}

function readDirentRequest(reader: ByteReader): Request {
  const request = { kind: "dirent", parent: reader.varint() as InodeNumber, name: reader.latin1() as Name, ...readFlags(reader) } as const;
  // A mount of 0.4.0 adds names that it may need next. It takes an answer without them.
  for (let count = request.mayShare === true ? reader.varint() : 0; count > 0; count--) reader.latin1();
  return request;
}

export function encodeRequest(writer: ByteWriter, request: Request): void {
  writer.u8(requestKinds.indexOf(request.kind));
  if (isRangeRequest(request)) return writeRangeRequest(writer, request);
  switch (request.kind) {
    case "inode":
      writer.varint(request.ino).u8(flagsOf(request));
      break;
    case "dirent":
      return writeDirentRequest(writer, request);
    case "directory":
      writer.varint(request.parent).varint(request.cookie).varint(request.limit).u8(flagsOf(request));
      break;
    case "xattr":
      writer.varint(request.ino).utf8(request.name);
      break;
    case "names":
      writer.varint(request.parent).varint(request.since.watch).varint(request.since.position);
      break;
    case "read":
    case "plan":
    case "promised":
      writer.varint(request.ino).varint(request.offsetBytes).varint(request.lengthBytes);
      if (request.kind === "plan" && request.stride !== undefined) writer.varint(request.stride.strideBytes).varint(request.stride.count);
      break;
    case "seek":
      writer.varint(request.ino).varint(request.offsetBytes).u8(request.whence);
      break;
    case "allot":
      writeAllot(writer, request);
      break;
    case "store":
      return writeStore(writer, request);
    case "view":
      encodeRequest(writer.varint(request.cut), request.request);
      break;
    case "place":
    case "credit":
    case "quotas":
      return writeQuotaRequest(writer, request);
    case "firstPages":
      return writeFirstPagesRequest(writer, request);
    case "sorted":
      return writeSortedRequest(writer, request);
    case "blockNames":
      return writeBlockNamesRequest(writer, request);
    case "watch":
      return writeWatchQuery(writer, request.query);
    case "trash":
      return writeTrashQuery(writer, request.query);
    case "path":
    case "snapshots":
      writer.varint(request.ino);
      break;
    case "origin":
      return writeOriginRequest(writer, request);
    case "space":
      return void writer.varint(request.needBytes);
    case "statistics":
      break;
    case "grant":
      return void writer.varint(request.shard);
    case "lease":
      writeLeases(writer, request.leases);
      break;
    case "lock":
      return void writeLock(writer, request.lock);
    default:
      unreachable(request, "request");
  }
}

function readDirectoryRequest(reader: ByteReader): Request {
  const page = { parent: reader.varint() as InodeNumber, cookie: reader.varint(), limit: reader.varint() };
  if (page.limit < 1 || page.limit > pageEntriesMax)
    throw new CfsError("CORRUPT", `a directory page of ${page.limit} entries was asked for`);
  return { kind: "directory", ...page, ...readFlags(reader) };
}

function readBytesRequest(reader: ByteReader, kind: "read" | "plan" | "promised"): Request {
  const range = { ino: reader.varint() as InodeNumber, offsetBytes: reader.varint(), lengthBytes: reader.varint() };
  if (kind !== "plan" || reader.remaining === 0) return { kind, ...range };
  return { kind, ...range, stride: readPlanStride(reader, range.offsetBytes, range.lengthBytes) };
}

export function decodeRequest(reader: ByteReader, isInView = false): Request {
  const kind = requestKinds[reader.u8()];
  if (isRangeKind(kind)) return readRangeRequest(reader, kind);
  switch (kind) {
    case "inode":
      return { kind, ino: reader.varint() as InodeNumber, ...readFlags(reader) };
    case "dirent":
      return readDirentRequest(reader);
    case "directory":
      return readDirectoryRequest(reader);
    case "xattr":
      return { kind, ino: reader.varint() as InodeNumber, name: reader.utf8() };
    case "names":
      return { kind, parent: reader.varint() as InodeNumber, since: { watch: reader.varint(), position: reader.varint() } };
    case "read":
    case "plan":
    case "promised":
      return readBytesRequest(reader, kind);
    case "seek":
      return { kind, ino: reader.varint() as InodeNumber, offsetBytes: reader.varint(), whence: reader.u8() };
    case "allot":
      return readAllot(reader);
    case "store":
      return readStore(reader);
    case "view":
      if (isInView) throw new CfsError("CORRUPT", "client message with a view in a view");
      return { kind, cut: readCut(reader), request: decodeRequest(reader, true) };
    case "place":
    case "credit":
    case "quotas":
      return readQuotaRequest(reader, kind);
    case "firstPages":
      return readFirstPagesRequest(reader);
    case "blockNames":
      return readBlockNamesRequest(reader);
    case "sorted":
      return readSortedRequest(reader);
    case "watch":
      return { kind, query: readWatchQuery(reader) };
    case "trash":
      return { kind, query: readTrashQuery(reader) };
    case "path":
    case "snapshots":
      return { kind, ino: reader.varint() as InodeNumber };
    case "origin":
      return { kind, ino: reader.varint() as InodeNumber, name: (reader.latin1() as Name) || null, isForWrite: reader.u8() !== 0 };
    case "space":
      return { kind, needBytes: reader.varint() };
    case "statistics":
      return { kind };
    case "grant":
      return { kind, shard: reader.varint() };
    case "lease":
      return { kind, leases: readLeases(reader) };
    case "lock":
      return { kind, lock: readLock(reader) };
    case undefined:
      throw new CfsError("CORRUPT", "client message with an unknown request");
    default:
      return unreachable(kind, "request kind");
  }
}
