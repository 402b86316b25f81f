/**
 * The messages of a client session: what stands in the head of each frame of the hot stream.
 *
 * Client to server:  | type u8 | … |   hello, command, request, goodbye, claim, release, closed, cancel, ping, settled, packed, lists,
 *                                      resume, conflict, redone, keep, flushed, writer, load,
 *                                      version, died
 * Server to client:  server-format.ts
 * Leases and locks have formats of their own (lease-format.ts); docs/internals/leases.md says what
 * they are for. A command's payload (the bytes of a write) and the bytes of a read travel as the
 * payload of the same frame. A sampled command or request has its trace in front (core:
 * trace-format.ts).
 * Invariant: a decoder takes only what it fully understands; anything else is CORRUPT and ends the
 * connection.
 */
import { ByteReader, ByteWriter, CfsError, readRelease, unreachable, withoutTrace } from "@cfs/core";
import type { ClientId, GrantedLease, InodeNumber, Lease, LoadReport, ReleaseDetails } from "@cfs/core";
import { decodeCommand, readList, writeCommand } from "@cfs/namespace";
import type { Command } from "@cfs/namespace";
import { readPacked, writePacked } from "./allotment-format.ts";
import type { PackedMessage } from "./allotment-format.ts";
import { type CacheReport, readCacheReport, writeCacheReport } from "./cache-report-format.ts";
import { type FrontReport, readFrontReport, writeFrontReport } from "./front-report-format.ts";
import {
  readInodes,
  readLease,
  readLeases,
  readLock,
  readReleaseDetails,
  writeLease,
  writeLeases,
  writeLock,
  writeReleaseDetails,
} from "./lease-format.ts";
import type { LockMessage } from "./lease-format.ts";
import { readLoad, writeLoad } from "./load-format.ts";
import { decodeRequest, encodeRequest } from "./request-format.ts";
import type { Request } from "./request-format.ts";

export { pageEntriesMax } from "./request-format.ts";
export type { Request } from "./request-format.ts";

export const sessionVersion = 14;
/** The first version that knows snapshots, and answers `flush`. */
export const sessionVersionWithSnapshots = 14;
/** The first version that takes the directory of a tenant from the welcome. */
export const sessionVersionWithTenants = 14;
/** The first version that asks for credit under a quota. */
export const sessionVersionWithQuotas = 14;
/** The first version that works while some shards are dark. */
export const sessionVersionWithDarkShards = 14;
/** The oldest version that a server takes. A silent mount of this version loses its session. */
export const sessionVersionMin = 12;

/** Throws NOT_SUPPORTED unless a server takes a client of this version. */
export function mustKnowVersion(version: number): void {
  if (version >= sessionVersionMin && version <= sessionVersion) return;
  const older = version < sessionVersionMin ? "this machine" : "the servers";
  throw new CfsError(
    "NOT_SUPPORTED",
    `the client speaks session version ${version}, this server ${sessionVersionMin} to ${sessionVersion}; upgrade cfs on ${older}`,
  );
}

export type ClientMessage =
  /**
   * `mountpoint` and `host` are for people (status); `durableSeq` is the last that this client saw
   * acknowledged.
   */
  | {
      readonly type: "hello";
      readonly version: number;
      readonly clientId: ClientId;
      readonly durableSeq: number;
      /** The server welcomed this client id before: it must know the session still. */
      readonly isReturning: boolean;
      readonly host: string;
      readonly mountpoint: string;
      /** It has a kernel with a write-back cache, and must be the only one. */
      readonly isAlone: boolean;
      /** Its users repeat what it loses, so a suspended session need not wait long for it. */
      readonly isRepeatable?: boolean | undefined;
      /** A supervisor starts another worker for this session when this one ends. */
      readonly isSupervised?: boolean | undefined;
      /** It answers `askVersion`. An older server could not read a hello with more fields. */
      readonly tellsVersion?: boolean | undefined;
      /** It takes `routes`. Mounts before 0.3.0 do not. */
      readonly knowsRoutes?: boolean | undefined;
      /** It knows the leases and messages for mounts that work together. Since 0.4.0. */
      readonly sharesWork?: boolean | undefined;
      /** The process of this session is dead. Another one brings its changes, and then ends it. */
      readonly isReplay?: boolean | undefined;
      /** It adds a connection to those that it has, and believes that it is not suspended. */
      readonly isJoining?: boolean | undefined;
      /** Of the map that has led the client here; 0 when it looks for the coordinator. */
      readonly epoch: number;
    }
  | { readonly type: "command"; readonly seq: number; readonly command: Command }
  | PackedMessage
  | { readonly type: "request"; readonly id: number; readonly request: Request }
  | { readonly type: "goodbye" }
  /**
   * What a client has that comes back to a server that was started anew: right after the welcome.
   */
  | {
      readonly type: "claim";
      readonly leases: readonly Lease[];
      readonly openFiles: readonly InodeNumber[];
      readonly locks: readonly LockMessage[];
      /** The welcome has said that the session is suspended, so others may have taken its locks. */
      readonly isResuming?: true;
      /** It has late changes. Locks that it has released since stay until `redone`. */
      readonly hasLate?: true;
      /** It counts only for these shards, which the server has had since the map of this number. */
      readonly scope?: { readonly epoch: number; readonly shards: readonly number[] };
    }
  /** The mount cannot go on before the dark shards are back. Only for the coordinator. */
  | { readonly type: "standBy" }
  /** The mount cannot reach a node, and holds others up. It asks to be suspended. Needs routes. */
  | { readonly type: "stuck" }
  /** All late changes have been sent. */
  | { readonly type: "redone" }
  /** All servers have answered the claim of a suspended session. Only for the coordinator. */
  | { readonly type: "resume" }
  /** A late change was not applied as it was made. The coordinator notes it for people. */
  | { readonly type: "conflict"; readonly path: string; readonly result: string }
  /**
   * The lease with this number goes, but for what `kept` says; these files of the slot are open
   * here.
   */
  | {
      readonly type: "release";
      readonly lease: GrantedLease;
      readonly openFiles: readonly InodeNumber[];
      readonly details?: ReleaseDetails;
    }
  /** Leases on inodes that the client has made, or whose slot it releases next. */
  | { readonly type: "keep"; readonly leases: readonly GrantedLease[] }
  /** A part of the lists of the claim or release that follows (long-lists.ts). */
  | { readonly type: "lists"; readonly openFiles: readonly InodeNumber[]; readonly locks: readonly LockMessage[] }
  /** The last handle of a file that was named in a release or a claim is closed. */
  | { readonly type: "closed"; readonly ino: InodeNumber }
  /** Nobody waits for the answer any more. */
  | { readonly type: "cancel"; readonly id: number }
  | { readonly type: "ping"; readonly sentMs: number }
  /** The answer to `flush`, behind all that the mount had. */
  | { readonly type: "flushed"; readonly id: number }
  /** The answer to the question of writer-format.ts. */
  | { readonly type: "writer"; readonly id: number; readonly sinceMs: number | null }
  | { readonly type: "load"; readonly report: LoadReport }
  /** These two only to servers that name blocks. */
  | { readonly type: "cache"; readonly report: CacheReport }
  | { readonly type: "front"; readonly report: FrontReport }
  /** The answer to `askVersion`: its release of cfs. */
  | { readonly type: "version"; readonly version: string }
  /** Instead of a hello: the supervisor of this session has ended, so no worker will follow. */
  | { readonly type: "died"; readonly clientId: ClientId }
  /** The answer to `leaving`: everything that this client had has been sent. */
  | { readonly type: "settled" };

export type Hello = ClientMessage & { readonly type: "hello" };

/**
 * One for the process: encoding is synchronous, and an ArrayBuffer for each message costs more than
 * the message.
 */
const shared = new ByteWriter(8192);

/** They share a byte of the hello, so that an older server still gets as far as the version. */
const helloFlags = {
  isAlone: 1,
  isRepeatable: 2,
  isSupervised: 4,
  tellsVersion: 8,
  knowsRoutes: 16,
  isJoining: 32,
  sharesWork: 64,
  isReplay: 128,
} as const;
type KindOfClient = Pick<ClientMessage & { readonly type: "hello" }, keyof typeof helloFlags>;

function flagsOf(kind: KindOfClient): number {
  return Object.entries(helloFlags).reduce((flags, [name, flag]) => flags | (kind[name as keyof KindOfClient] === true ? flag : 0), 0);
}

function kindOfClient(flags: number): KindOfClient {
  const set = Object.entries(helloFlags).filter(([, flag]) => (flags & flag) !== 0);
  return { isAlone: false, ...Object.fromEntries(set.map(([name]) => [name, true])) };
}

export function encodeClientMessage(message: ClientMessage): Uint8Array {
  const writer = shared.begin();
  switch (message.type) {
    case "hello":
      return writeHello(writer.u8(1), message).take();
    case "command":
      writeCommand(writer.u8(2).varint(message.seq), message.command);
      return writer.take();
    case "request":
      encodeRequest(writer.u8(3).varint(message.id), message.request);
      return writer.take();
    case "goodbye":
      return writer.u8(4).take();
    case "claim":
      writeLeases(writer.u8(5), message.leases);
      writer.varints(message.openFiles).list(message.locks, writeLock);
      writer.u8((message.isResuming === true ? 1 : 0) | (message.hasLate === true ? 2 : 0));
      if (message.scope !== undefined) writer.varint(message.scope.epoch).varints(message.scope.shards);
      return writer.take();
    case "standBy":
      return writer.u8(70).take();
    case "stuck":
      return writer.u8(71).take();
    case "redone":
      return writer.u8(15).take();
    case "resume":
      return writer.u8(13).take();
    case "conflict":
      return writer.u8(14).utf8(message.path).utf8(message.result).take();
    case "lists":
      return writer.u8(12).varints(message.openFiles).list(message.locks, writeLock).take();
    case "release":
      return writeReleaseDetails(writeLease(writer.u8(6), message.lease).varints(message.openFiles), message.details).take();
    case "keep":
      return writeLeases(writer.u8(20), message.leases).take();
    case "closed":
      return writer.u8(7).varint(message.ino).take();
    case "cancel":
      return writer.u8(8).varint(message.id).take();
    case "ping":
      return writer.u8(9).varint(message.sentMs).take();
    case "flushed":
      return writer.u8(21).varint(message.id).take();
    case "writer":
      return writer
        .u8(22)
        .varint(message.id)
        .varint((message.sinceMs ?? -1) + 1)
        .take();
    case "load":
      return writeLoad(writer.u8(30), message.report).take();
    case "front":
      return writeFrontReport(writer.u8(32), message.report).take();
    case "cache":
      return writeCacheReport(writer.u8(31), message.report).take();
    case "version":
      return writer.u8(80).latin1(message.version).take();
    case "died":
      return writer.u8(81).latin1(message.clientId).take();
    case "settled":
      return writer.u8(10).take();
    case "packed":
      return writePacked(writer.u8(11), message).take();
    default:
      return unreachable(message, "client message");
  }
}

function writeHello(writer: ByteWriter, message: Extract<ClientMessage, { readonly type: "hello" }>): ByteWriter {
  return writer
    .u16(message.version)
    .latin1(message.clientId)
    .varint(message.durableSeq)
    .u8(message.isReturning ? 1 : 0)
    .utf8(message.host)
    .utf8(message.mountpoint)
    .u8(flagsOf(message))
    .varint(message.epoch);
}

export function decodeClientMessage(head: Uint8Array): ClientMessage {
  const reader = new ByteReader(withoutTrace(head), "client message");
  const type = reader.u8();
  switch (type) {
    case 1: {
      const version = reader.u16();
      const clientId = reader.latin1() as ClientId;
      const message = {
        type: "hello" as const,
        version,
        clientId,
        durableSeq: reader.varint(),
        isReturning: reader.u8() === 1,
        host: reader.utf8(),
        mountpoint: reader.utf8(),
        ...kindOfClient(reader.u8()),
        // An older client must get as far as the check of its version.
        epoch: reader.remaining === 0 ? 0 : reader.varint(),
      };
      reader.end();
      if (!/^[0-9a-f]{32}$/.test(clientId)) throw new CfsError("CORRUPT", "client message: a client id is 32 hex digits");
      return message;
    }
    case 2:
      return { type: "command", seq: reader.varint(), command: decodeCommand(reader.raw(reader.remaining)) };
    case 3: {
      const id = reader.varint();
      const request = decodeRequest(reader);
      reader.end();
      return { type: "request", id, request };
    }
    case 4:
      reader.end();
      return { type: "goodbye" };
    default:
      return decodeSharingMessage(reader, type);
  }
}

function decodeSharingMessage(reader: ByteReader, type: number): ClientMessage {
  const message = readSharingMessage(reader, type);
  reader.end();
  return message;
}

function readSharingMessage(reader: ByteReader, type: number): ClientMessage {
  switch (type) {
    case 5: {
      const leases = readLeases(reader);
      const openFiles = readInodes(reader);
      const claim = { type: "claim", leases, openFiles, locks: readList(reader, reader.varint(), readLock) } as const;
      // Version 12 has no flags.
      const flags = reader.remaining > 0 ? reader.u8() : 0;
      const scoped = reader.remaining > 0 && { scope: { epoch: reader.varint(), shards: reader.varints() } };
      return { ...claim, ...scoped, ...((flags & 1) === 0 ? {} : { isResuming: true }), ...((flags & 2) === 0 ? {} : { hasLate: true }) };
    }
    case 70:
      return { type: "standBy" };
    case 71:
      return { type: "stuck" };
    case 15:
      return { type: "redone" };
    case 13:
      return { type: "resume" };
    case 14:
      return { type: "conflict", path: reader.utf8(), result: reader.utf8() };
    case 12:
      return { type: "lists", openFiles: readInodes(reader), locks: readList(reader, reader.varint(), readLock) };
    case 6:
      return { type: "release", lease: readLease(reader), openFiles: readInodes(reader), ...readReleaseDetails(reader) };
    case 20:
      return { type: "keep", leases: readLeases(reader) };
    case 7:
      return { type: "closed", ino: reader.varint() as InodeNumber };
    case 8:
      return { type: "cancel", id: reader.varint() };
    case 21:
      return { type: "flushed", id: reader.varint() };
    case 22: {
      const [id, coded] = [reader.varint(), reader.varint()];
      return { type: "writer", id, sinceMs: coded === 0 ? null : coded - 1 };
    }
    case 30:
      return { type: "load", report: readLoad(reader) };
    case 31:
      return { type: "cache", report: readCacheReport(reader) };
    case 32:
      return { type: "front", report: readFrontReport(reader) };
    case 80:
      return { type: "version", version: readRelease(reader) };
    case 81:
      return { type: "died", clientId: reader.latin1() as ClientId };
    case 11:
      return readPacked(reader);
    case 10:
      return { type: "settled" };
    case 9:
      return { type: "ping", sentMs: reader.varint() };
    default:
      throw new CfsError("CORRUPT", `client message of unknown type ${type}`);
  }
}
