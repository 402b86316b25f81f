/**
 * What goes over a "Drives" stream, by which the serving node uses the drives and the log of
 * another one.
 *
 *   head   | id v | kind 1 | fields | crc32c of all before 4 |        v = varint
 *
 * Bulk travels as the payload of the frame. A fragment has checksums of its own, which its reader
 * verifies; a fragment that is to be stored, and a payload of the log, come with their CRC32C here.
 * The first request is `hello`. A reply has the id of its request; replies come in any order.
 * After a hello with `termByShard`, the fields of a change end with | shard v | node v | term v |.
 * Ids begin at 1, because a sampled request has its trace in front (core: trace-format.ts).
 */
import { ByteReader, ByteWriter, CfsError, withoutTrace } from "@cfs/core";
import { shardCountMax } from "@cfs/namespace";
import type { Receipt, StoreOrder } from "./fragment-inbox.ts";

export const drivesVersion = 4;

/**
 * Requests of background work have ids from here on. A node of 0.2.0 rejects an unknown field, but
 * answers any id.
 */
export const backgroundIdMin: number = 2 ** 52;

/** A reply lists so many containers, unless it is the last one. */
export const containersPerReply = 131_072;

/** As `ShardTerm` of the storage. */
type Writer = Readonly<Record<"shard" | "node" | "term", number>>;

export type DriveRequest = RequestFields & { readonly by?: Writer | undefined };

type RequestFields =
  | { readonly kind: "hello"; readonly version: number; readonly clusterId: string; readonly term: number }
  | { readonly kind: "ping" }
  | { readonly kind: "store"; readonly driveId: string; readonly crc: number }
  | {
      readonly kind: "read";
      readonly driveId: string;
      readonly container: number;
      readonly offsetBytes: number;
      readonly lengthBytes: number;
    }
  | {
      readonly kind: "free";
      readonly driveId: string;
      readonly container: number;
      readonly offsetBytes: number;
      readonly sizeBytes: number;
    }
  /** Stores a fragment that a mount pushes to the node. */
  | ({ readonly kind: "storePushed"; readonly driveId: string } & StoreOrder)
  | { readonly kind: "listOld"; readonly driveId: string; readonly firstContainer: number }
  | { readonly kind: "trim"; readonly driveId: string; readonly container: number; readonly usedBytes: number }
  | { readonly kind: "seal"; readonly driveId: string; readonly lineage: number }
  | { readonly kind: "strays"; readonly driveId: string; readonly container: number; readonly used: readonly number[] }
  | { readonly kind: "markSwept"; readonly driveId: string; readonly below: number; readonly lineage: number }
  | { readonly kind: "space" }
  | { readonly kind: "payload"; readonly group: number; readonly index: number; readonly term: number };

export interface ReportedDrive {
  readonly driveId: string;
  readonly device: number;
  readonly totalBytes: number;
  readonly freeBytes: number;
  readonly preparedBytes: number;
}

type FragmentDigest = Receipt<StoredPlace>["digest"];

export interface StoredPlace {
  readonly container: number;
  readonly offsetBytes: number;
  readonly unusedBytes: number;
}

export type DriveReply =
  | { readonly kind: "failed"; readonly errno: number; readonly text: string }
  | { readonly kind: "done" }
  | ({ readonly kind: "stored" } & StoredPlace)
  | ({ readonly kind: "receipt"; readonly digest: FragmentDigest } & StoredPlace)
  /** In ascending order. */
  | { readonly kind: "containers"; readonly numbers: readonly number[] }
  | { readonly kind: "segments"; readonly numbers: readonly number[] }
  | { readonly kind: "unswept"; readonly begin: number; readonly end: number }
  /** The drives that are in service there: the answer to `hello` and `ping`. */
  | { readonly kind: "serving"; readonly driveIds: readonly string[] }
  | { readonly kind: "spaces"; readonly drives: readonly ReportedDrive[] }
  /** The frame's payload is what was asked for. */
  | { readonly kind: "bytes"; readonly crc: number };

/** Their numbers are their places here: never changed. */
const requestKinds: readonly DriveRequest["kind"][] = [
  "hello",
  "ping",
  "store",
  "read",
  "free",
  "listOld",
  "trim",
  "space",
  "payload",
  "storePushed",
  "seal",
  "strays",
  "markSwept",
];
const replyKinds: readonly DriveReply["kind"][] = [
  "failed",
  "done",
  "stored",
  "containers",
  "serving",
  "spaces",
  "bytes",
  "receipt",
  "segments",
  "unswept",
];

/** CRC32C of all bytes. */
export type Checksum = (bytes: Uint8Array) => number;

const shared = new ByteWriter(4096);

function seal(writer: ByteWriter, checksum: Checksum): Uint8Array {
  const body = writer.lend();
  const head = Buffer.allocUnsafe(body.length + 4);
  head.set(body);
  head.writeUInt32LE(checksum(body), body.length);
  return head;
}

/** The reader behind id and kind. */
function open<Kind>(
  head: Uint8Array,
  kinds: readonly Kind[],
  checksum: Checksum,
): { readonly id: number; readonly kind: Kind; readonly reader: ByteReader } {
  const bodyBytes = head.length - 4;
  if (bodyBytes < 0 || new ByteReader(head.subarray(bodyBytes), "a checksum").u32() !== checksum(head.subarray(0, bodyBytes)))
    throw new CfsError("CORRUPT", `a message of ${head.length} bytes about drives has a wrong checksum`);
  const reader = new ByteReader(head.subarray(0, bodyBytes), "a message about drives");
  const id = reader.varint();
  const number = reader.u8();
  const kind = kinds[number];
  if (kind === undefined) throw new CfsError("NOT_SUPPORTED", `a message about drives has the unknown kind ${number}`);
  return { id, kind, reader };
}

export function encodeRequest(id: number, request: DriveRequest, checksum: Checksum): Uint8Array {
  const writer = shared.begin().varint(id).u8(requestKinds.indexOf(request.kind));
  switch (request.kind) {
    case "hello":
      writer.varint(request.version).latin1(request.clusterId).varint(request.term);
      break;
    case "store":
      writer.latin1(request.driveId).u32(request.crc);
      break;
    case "read":
      writer.latin1(request.driveId).varint(request.container).varint(request.offsetBytes).varint(request.lengthBytes);
      break;
    case "free":
      writer.latin1(request.driveId).varint(request.container).varint(request.offsetBytes).varint(request.sizeBytes);
      break;
    case "storePushed":
      writer.latin1(request.driveId).latin1(request.token).u8(request.index).varint(request.segment).u8(request.k).u8(request.m);
      writer.varint(request.rawBytes).bytes(request.seed);
      break;
    case "listOld":
      writer.latin1(request.driveId).varint(request.firstContainer);
      break;
    case "trim":
      writer.latin1(request.driveId).varint(request.container).varint(request.usedBytes);
      break;
    case "seal":
      writer.latin1(request.driveId).varint(request.lineage);
      break;
    case "strays":
      writer.latin1(request.driveId).varint(request.container).varints(request.used);
      break;
    case "markSwept":
      writer.latin1(request.driveId).varint(request.below).varint(request.lineage);
      break;
    case "payload":
      writer.varint(request.group).varint(request.index).varint(request.term);
      break;
    default: // Nothing but its kind.
  }
  if (request.by !== undefined) writer.varint(request.by.shard).varint(request.by.node).varint(request.by.term);
  return seal(writer, checksum);
}

export function decodeRequest(head: Uint8Array, checksum: Checksum): { readonly id: number; readonly request: DriveRequest } {
  const { id, kind, reader } = open(withoutTrace(head), requestKinds, checksum);
  const request = readRequest(kind, reader);
  if (reader.remaining === 0) return { id, request };
  const by = { shard: reader.varint(), node: reader.varint(), term: reader.varint() };
  reader.end();
  if (by.shard >= shardCountMax) throw new CfsError("INVALID", `no file system has a shard ${by.shard}`);
  return { id, request: { ...request, by } };
}

function readRequest(kind: DriveRequest["kind"], reader: ByteReader): DriveRequest {
  switch (kind) {
    case "hello":
      return { kind, version: reader.varint(), clusterId: reader.latin1(), term: reader.varint() };
    case "store":
      return { kind, driveId: reader.latin1(), crc: reader.u32() };
    case "read":
      return {
        kind,
        driveId: reader.latin1(),
        container: reader.varint(),
        offsetBytes: reader.varint(),
        lengthBytes: reader.varint(),
      };
    case "free":
      return { kind, driveId: reader.latin1(), container: reader.varint(), offsetBytes: reader.varint(), sizeBytes: reader.varint() };
    case "storePushed": {
      const name = { driveId: reader.latin1(), token: reader.latin1(), index: reader.u8(), segment: reader.varint() };
      return { kind, ...name, k: reader.u8(), m: reader.u8(), rawBytes: reader.varint(), seed: Buffer.from(reader.bytes()) };
    }
    case "listOld":
      return { kind, driveId: reader.latin1(), firstContainer: reader.varint() };
    case "trim":
      return { kind, driveId: reader.latin1(), container: reader.varint(), usedBytes: reader.varint() };
    case "seal":
      return { kind, driveId: reader.latin1(), lineage: reader.varint() };
    case "strays":
      return { kind, driveId: reader.latin1(), container: reader.varint(), used: readList(reader, () => reader.varint()) };
    case "markSwept":
      return { kind, driveId: reader.latin1(), below: reader.varint(), lineage: reader.varint() };
    case "payload":
      return { kind, group: reader.varint(), index: reader.varint(), term: reader.varint() };
    default:
      return { kind };
  }
}

export function encodeReply(id: number, reply: DriveReply, checksum: Checksum): Uint8Array {
  const writer = shared.begin().varint(id).u8(replyKinds.indexOf(reply.kind));
  switch (reply.kind) {
    case "failed":
      writer.varint(reply.errno).utf8(reply.text);
      break;
    case "stored":
    case "receipt":
      writer.varint(reply.container).varint(reply.offsetBytes).varint(reply.unusedBytes);
      if (reply.kind === "receipt") writeDigest(writer, reply.digest);
      break;
    case "unswept":
      writer.varint(reply.begin).varint(reply.end);
      break;
    case "segments":
    case "containers":
      writer.varint(reply.numbers.length);
      // Mostly one byte each.
      reply.numbers.forEach((number, index) => writer.varint(number - (reply.numbers[index - 1] ?? 0)));
      break;
    case "serving":
      writer.varint(reply.driveIds.length);
      for (const driveId of reply.driveIds) writer.latin1(driveId);
      break;
    case "spaces":
      writer.varint(reply.drives.length);
      for (const { driveId, device, totalBytes, freeBytes, preparedBytes } of reply.drives)
        writer.latin1(driveId).varint(device).varint(totalBytes).varint(freeBytes).varint(preparedBytes);
      break;
    case "bytes":
      writer.u32(reply.crc);
      break;
    default: // Nothing but its kind.
  }
  return seal(writer, checksum);
}

export function decodeReply(head: Uint8Array, checksum: Checksum): { readonly id: number; readonly reply: DriveReply } {
  const { id, kind, reader } = open(head, replyKinds, checksum);
  const reply = readReply(kind, reader);
  reader.end();
  return { id, reply };
}

function readReply(kind: DriveReply["kind"], reader: ByteReader): DriveReply {
  switch (kind) {
    case "failed":
      return { kind, errno: reader.varint(), text: reader.utf8() };
    case "stored":
      return { kind, container: reader.varint(), offsetBytes: reader.varint(), unusedBytes: reader.varint() };
    case "receipt":
      return { kind, container: reader.varint(), offsetBytes: reader.varint(), unusedBytes: reader.varint(), digest: readDigest(reader) };
    case "unswept":
      return { kind, begin: reader.varint(), end: reader.varint() };
    case "segments":
    case "containers": {
      let last = 0;
      return { kind, numbers: readList(reader, () => (last += reader.varint())) };
    }
    case "serving":
      return { kind, driveIds: readList(reader, () => reader.latin1()) };
    case "spaces":
      return { kind, drives: readList(reader, () => readDrive(reader)) };
    case "bytes":
      return { kind, crc: reader.u32() };
    default:
      return { kind };
  }
}

function writeDigest(writer: ByteWriter, digest: FragmentDigest): void {
  writer.varint(digest.fragmentBytes).varint(digest.segmentBytes).varint(digest.tableBytes);
  writer.bytes(digest.tableHash).bytes(digest.tablePart).bytes(digest.signature);
}

function readDigest(reader: ByteReader): FragmentDigest {
  const sizes = { fragmentBytes: reader.varint(), segmentBytes: reader.varint(), tableBytes: reader.varint() };
  const copy = (): Uint8Array => Buffer.from(reader.bytes());
  return { ...sizes, tableHash: copy(), tablePart: copy(), signature: copy() };
}

function readDrive(reader: ByteReader): ReportedDrive {
  return {
    driveId: reader.latin1(),
    device: reader.varint(),
    totalBytes: reader.varint(),
    freeBytes: reader.varint(),
    preparedBytes: reader.varint(),
  };
}

function readList<T>(reader: ByteReader, read: () => T): T[] {
  const count = reader.varint();
  if (count > reader.remaining) throw new CfsError("CORRUPT", `a list of ${count} in ${reader.remaining} bytes`);
  return Array.from({ length: count }, read);
}
