/**
 * The messages that a server sends in a session. session-format.ts has those of the client.
 *
 *     | type u8 | … |   welcome, progress, rejected, reply, recall, pong, leased, leaving, servers, recallDelegation, resumed, flush, goOn, askLoad,
 *                       backlog, quotas, askVersion, routes, summon
 *
 * A client of version 12 ignores the fields that version 13 has added at the end of a message.
 */
import { ByteReader, ByteWriter, CfsError, unreachable } from "@cfs/core";
import type { GrantedLease, InodeNumber, Recall, TimeBounds } from "@cfs/core";
import { readList } from "@cfs/namespace";
import type { Placement, QuotaNews } from "@cfs/namespace";
import { readLease, readLeases, readLockedFile, writeLease, writeLeases, writeLockedFile } from "./lease-format.ts";
import type { LockedFile } from "./lease-format.ts";
import { readMap, writeMap } from "./map-format.ts";
import type { Routes, ShardMap } from "./map-format.ts";

/** The first version whose mounts take `backlog`. */
export const sessionVersionWithBacklog = 14;

/** The time of the cluster. */
export interface PongTime extends TimeBounds {
  /** One of the two bounds. New files must not look much older. */
  readonly stampMs: number;
}

export type ServerMessage =
  /** `seq`: the last command of this client that the server has; 0 for a new session. */
  | {
      readonly type: "welcome";
      readonly version: number;
      readonly clusterId: string;
      readonly seq: number;
      readonly availableBytes: number;
      /** How the file system is divided. */
      readonly placement: Placement;
      readonly map: ShardMap;
      /** Only the coordinator says so. Others may have taken what the client had. */
      readonly isSuspended: boolean;
      /**
       * The last command in each shard of this server, if the client has not seen it acknowledged.
       */
      readonly applied: readonly { readonly shard: number; readonly seq: number }[];
      /** Every node knows these rules. Servers before version 14 do not say it. */
      readonly rulesVersion?: number;
      /** Only for a tenant, and only with `rulesVersion`: its directory, with the path as bytes. */
      readonly top?: { readonly root: InodeNumber; readonly path: string };
    }
  /** Before the welcome, and after each change. See also earlier/fixed-lanes.ts. */
  | ({ readonly type: "routes" } & Routes)
  /** Others wait for the claim of this session in these shards. */
  | { readonly type: "summon"; readonly shards: readonly number[] }
  /** The answer to `resume`: the session is not suspended any more, also after a crash. */
  | { readonly type: "resumed" }
  | { readonly type: "progress"; readonly durableSeq: number; readonly availableBytes: number }
  | { readonly type: "rejected"; readonly seq: number; readonly errno: number; readonly ino: number; readonly message: string }
  /** `leases`: what the session may use from now on. */
  | {
      readonly type: "reply";
      readonly id: number;
      readonly errno: number;
      readonly leases: readonly GrantedLease[];
      readonly body: Uint8Array;
    }
  /** The session gives the lease back, but for what `mode` says. */
  | { readonly type: "recall"; readonly lease: Recall }
  | { readonly type: "recallDelegation"; readonly file: LockedFile }
  /**
   * The answer to a claim: what the session has of it, with new numbers, and where it has lost its
   * locks.
   */
  | {
      readonly type: "leased";
      readonly leases: readonly GrantedLease[];
      readonly lostLocks: readonly LockedFile[] | "all";
      readonly shards?: readonly number[];
    }
  /** Rules can rise after the welcome. Older releases neither send nor read them here. */
  | { readonly type: "pong"; readonly sentMs: number; readonly rulesVersion?: number; readonly time?: PongTime }
  /** The server is about to stop, and waits a moment for what the client has. */
  | { readonly type: "leaving" }
  /** A snapshot is about to be made. With `holds` the mount sends no later change before `goOn`. */
  | { readonly type: "flush"; readonly id: number; readonly holds: boolean }
  | { readonly type: "goOn" }
  /** Somebody watches the load. The mount answers with `load`. */
  | { readonly type: "askLoad" }
  /** Only for a client whose hello has offered it. The client answers with `version`. */
  | { readonly type: "askVersion" }
  /** Only from the coordinator: before the welcome, and after each change. */
  | ({ readonly type: "quotas" } & QuotaNews)
  /** The mount has a rate limit, and should have at most so much under way. 0 sets no bound. */
  | { readonly type: "backlog"; readonly bytes: number; readonly operations: number }
  /**
   * Where the servers of the cluster are, HOST:PORT. From one that does not serve: `serving` is the
   * one that does, empty where nobody is known.
   */
  | { readonly type: "servers"; readonly serving: string; readonly all: readonly string[] };

/**
 * One for the process: encoding is synchronous, and an ArrayBuffer for each message costs more than
 * the message.
 */
const shared = new ByteWriter(8192);

export function encodeServerMessage(message: ServerMessage): Uint8Array {
  const writer = shared.begin();
  switch (message.type) {
    case "welcome":
      writer
        .u8(1)
        .u16(message.version)
        .latin1(message.clusterId)
        .varint(message.seq)
        .varint(message.availableBytes)
        .varint(message.placement.shardCount)
        .u8(message.placement.isScattered ? 1 : 0);
      writeMap(writer, message.map)
        .u8(message.isSuspended ? 1 : 0)
        .varint(message.applied.length);
      for (const { shard, seq } of message.applied) writer.varint(shard).varint(seq);
      if (message.rulesVersion !== undefined) writer.varint(message.rulesVersion);
      if (message.top !== undefined) writer.varint(message.top.root).latin1(message.top.path);
      return writer.take();
    case "routes":
      return writeMap(writer.u8(90), message.map).utf8(message.coordinator).varints(message.served).take();
    case "summon":
      return writer.u8(91).varints(message.shards).take();
    case "resumed":
      return writer.u8(11).take();
    case "progress":
      return writer.u8(2).varint(message.durableSeq).varint(message.availableBytes).take();
    case "rejected":
      return writer.u8(3).varint(message.seq).u16(message.errno).varint(message.ino).utf8(message.message).take();
    case "reply":
      return writeLeases(writer.u8(4).varint(message.id).u16(message.errno), message.leases).raw(message.body).take();
    case "recall":
      return writeLease(writer.u8(5), message.lease).take();
    case "pong":
      return writePong(writer.u8(6), message).take();
    case "leased": {
      const { leases, lostLocks } = message;
      writeLeases(writer.u8(7), leases).varint(lostLocks === "all" ? 0 : lostLocks.length + 1);
      if (lostLocks !== "all") for (const file of lostLocks) writeLockedFile(writer, file);
      if (message.shards !== undefined) writer.varints(message.shards);
      return writer.take();
    }
    case "flush":
      return writer.u8(12).varint(message.id).u8(Number(message.holds)).take();
    case "goOn":
      return writer.u8(13).take();
    case "askLoad":
      return writer.u8(30).take();
    case "askVersion":
      return writer.u8(80).take();
    case "backlog":
      return writer.u8(31).varint(message.bytes).varint(message.operations).take();
    case "quotas":
      return writer
        .u8(60)
        .u8(Number(message.hasQuotas))
        .u8(Number(message.hasTrees) + (message.hasDedupe === true ? 2 : 0) + (message.hasTrash === true ? 4 : 0))
        .take();
    case "leaving":
      return writer.u8(8).take();
    case "servers":
      writer.u8(9).utf8(message.serving).varint(message.all.length);
      for (const address of message.all) writer.utf8(address);
      return writer.take();
    case "recallDelegation":
      return writeLockedFile(writer.u8(10), message.file).take();
    default:
      return unreachable(message, "server message");
  }
}

export function decodeServerMessage(head: Uint8Array): ServerMessage {
  const reader = new ByteReader(head, "server message");
  const type = reader.u8();
  switch (type) {
    case 1:
      return {
        type: "welcome",
        version: reader.u16(),
        clusterId: reader.latin1(),
        seq: reader.varint(),
        availableBytes: reader.varint(),
        placement: { shardCount: Math.max(1, reader.varint()), isScattered: reader.u8() === 1 },
        map: readMap(reader),
        isSuspended: reader.u8() === 1,
        applied: readList(reader, reader.varint(), () => ({ shard: reader.varint(), seq: reader.varint() })),
        ...(reader.remaining > 0 && { rulesVersion: reader.varint() }),
        ...(reader.remaining > 0 && { top: { root: reader.varint() as InodeNumber, path: reader.latin1() } }),
      };
    case 90:
      return { type: "routes", map: readMap(reader), coordinator: reader.utf8(), served: reader.varints() };
    case 91:
      return { type: "summon", shards: reader.varints() };
    case 11:
      reader.end();
      return { type: "resumed" };
    case 2:
      return { type: "progress", durableSeq: reader.varint(), availableBytes: reader.varint() };
    case 3:
      return { type: "rejected", seq: reader.varint(), errno: reader.u16(), ino: reader.varint(), message: reader.utf8() };
    case 4:
      return {
        type: "reply",
        id: reader.varint(),
        errno: reader.u16(),
        leases: readLeases(reader),
        body: reader.raw(reader.remaining),
      };
    case 5:
      return { type: "recall", lease: readLease(reader) };
    case 6:
      return readPong(reader);
    case 7:
      return readLeased(reader);
    case 8:
      reader.end();
      return { type: "leaving" };
    case 12:
      return { type: "flush", id: reader.varint(), holds: reader.u8() === 1 };
    case 13:
      reader.end();
      return { type: "goOn" };
    case 30:
      reader.end();
      return { type: "askLoad" };
    case 80:
      return { type: "askVersion" };
    case 31:
      return { type: "backlog", bytes: reader.varint(), operations: reader.varint() };
    case 60:
      return readQuotaNews(reader);
    case 9:
      return { type: "servers", serving: reader.utf8(), all: readList(reader, reader.varint(), () => reader.utf8()) };
    case 10:
      return { type: "recallDelegation", file: readLockedFile(reader) };
    default:
      throw new CfsError("CORRUPT", `server message of unknown type ${type}`);
  }
}

function writePong(writer: ByteWriter, { sentMs, rulesVersion, time }: ServerMessage & { type: "pong" }): ByteWriter {
  writer.varint(sentMs);
  if (rulesVersion === undefined) return writer;
  writer.varint(rulesVersion);
  if (time === undefined) return writer;
  return writer
    .varint(time.earliestMs)
    .varint(time.latestMs - time.earliestMs)
    .u8(Number(time.stampMs > time.earliestMs));
}

function readPong(reader: ByteReader): ServerMessage {
  const pong = { type: "pong", sentMs: reader.varint(), ...(reader.remaining > 0 && { rulesVersion: reader.varint() }) } as const;
  if (reader.remaining === 0) return pong;
  const earliestMs = reader.varint();
  const latestMs = earliestMs + reader.varint();
  return { ...pong, time: { earliestMs, latestMs, stampMs: reader.u8() === 1 ? latestMs : earliestMs } };
}

function readQuotaNews(reader: ByteReader): ServerMessage {
  const [hasQuotas, flags] = [reader.u8() === 1, reader.u8()];
  const features = { ...((flags & 2) !== 0 && { hasDedupe: true }), ...((flags & 4) !== 0 && { hasTrash: true }) };
  return { type: "quotas", hasQuotas, hasTrees: (flags & 1) !== 0, ...features };
}

function readLeased(reader: ByteReader): ServerMessage {
  const [leases, count] = [readLeases(reader), reader.varint()];
  const lostLocks = count === 0 ? "all" : readList(reader, count - 1, readLockedFile);
  return { type: "leased", leases, lostLocks, ...(reader.remaining > 0 && { shards: reader.varints() }) };
}
