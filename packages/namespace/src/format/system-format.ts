/**
 * Binary form of sessions, superblock and usage sums: the values of keys C, B and U.
 *
 * Every record begins with its version: 1 for usage, 2 for sessions, 4 for the superblock. Before
 * version 2 the superblock has no shards, and the session no failures. Before version 3 there is
 * one node, which is not in the table. Before version 4 the rules version is 1. A suspended session
 * has version 3, and its suspension at the end. `isAuto` adds 1 to the version of a superblock,
 * `areHoldersRecorded` adds 2, and a loan adds 4.
 * v = varint.
 *
 *     session     | clientId | seq v | count v | begin v, end v | … | count v | seq v, errno v | …
 *     suspension  | sinceSec v | host | mountpoint | count + 1 v, or 0 for all files | kind 1: 0 fcntl, 1 flock, ino v | …
 *     superblock  | formatVersion v | clusterId | shard v | shardCount v | nextInodeCount v | nextSegment v | mapEpoch v |
 *                 | node count v | nodes | drive count v | drives | rulesVersion v | loan: begin v, end v |
 *     node        | number v | id | address | state 1 | label count v | labels |
 *     drive       | index v | id | state 1, + 128 with a class | node v | class |
 *     spreading   | limit + 1, or 0 1 | 1 chosen + 2 balancing + 4 drains 1 | drive count v |   ends a superblock, and adds 8 to its version
 *     usage       | inodes | allocatedBytes | segmentLiveBytes | segmentStoredBytes | fragmentBytes | segments | journalLiveBytes | reservedBytes |   all v
 */
import { ByteReader, ByteWriter, safetyLimits } from "@cfs/core";
import type {
  DriveRecord,
  DriveState,
  NodeRecord,
  NodeState,
  Session,
  Superblock,
  Suspension,
  Usage,
  Spreading,
} from "../state/records.ts";
import { readList } from "./record-codec.ts";
import { corrupt, readClientId, readInodeNumber } from "./record-format.ts";

const version = 1;
const versionWithMore = 2;
const versionWithNodes = 3;
const versionWithRules = 4;
const [autoFlag, holdersFlag, loanFlag] = [1, 2, 4];
const versionWithSuspension = 3;
const spreadingFlag = 8;
const lockKinds = ["range", "whole"] as const;
const shared = new ByteWriter(1024);
/** The numbers are on disk: never changed. */
const driveStates: readonly DriveState[] = ["ok", "failed", "draining", "removed"];
const nodeStates: readonly NodeState[] = ["ok", "removed", "draining"];
/** In the state of a node: the end of its maintenance follows the labels. */
const maintenanceFlag = 0x80;
const classFlag = 0x80;
/** Of drives in records of before there were several. */
const onlyNode = 1;

function begin(bytes: Uint8Array, what: string, versionMax: number = version): { readonly reader: ByteReader; readonly found: number } {
  const reader = new ByteReader(bytes, what);
  const found = reader.u8();
  if (found < version || found > versionMax) corrupt(`${what} has an unknown version`);
  return { reader, found };
}

export function encodeSession(session: Session): Uint8Array {
  const { suspension } = session;
  shared.begin().u8(suspension === undefined ? versionWithMore : versionWithSuspension);
  shared.latin1(session.clientId).varint(session.seq).varint(session.grants.length);
  for (const grant of session.grants) shared.varint(grant.begin).varint(grant.end);
  shared.varint(session.failures.length);
  for (const { seq, errno } of session.failures) shared.varint(seq).varint(errno);
  if (suspension !== undefined) writeSuspension(shared, suspension);
  return shared.take();
}

export function writeSuspension(writer: ByteWriter, { sinceSec, host, mountpoint, takenLocks }: Suspension): void {
  writer.varint(sinceSec).utf8(host).utf8(mountpoint);
  writer.varint(takenLocks === "all" ? 0 : takenLocks.length + 1);
  if (takenLocks !== "all") for (const { kind, ino } of takenLocks) writer.u8(lockKinds.indexOf(kind)).varint(ino);
}

export function readSuspension(reader: ByteReader): Suspension {
  const [sinceSec, host, mountpoint, count] = [reader.varint(), reader.utf8(), reader.utf8(), reader.varint()];
  if (count === 0) return { sinceSec, host, mountpoint, takenLocks: "all" };
  const takenLocks = readList(reader, count - 1, () => ({
    kind: lockKinds[reader.u8()] ?? corrupt("the kind of a lock is out of range"),
    ino: readInodeNumber(reader),
  }));
  return { sinceSec, host, mountpoint, takenLocks };
}

function readGrant(reader: ByteReader): { begin: number; end: number } {
  const grant = { begin: reader.varint(), end: reader.varint() };
  if (grant.begin >= grant.end) corrupt("a grant of inode numbers is empty");
  return grant;
}

export function decodeSession(bytes: Uint8Array): Session {
  const { reader, found } = begin(bytes, "a session record", versionWithSuspension);
  const clientId = readClientId(reader);
  const seq = reader.varint();
  const grants = readList(reader, reader.varint(), readGrant);
  const failures =
    found >= versionWithMore ? readList(reader, reader.varint(), () => ({ seq: reader.varint(), errno: reader.varint() })) : [];
  const rest = found >= versionWithSuspension ? { suspension: readSuspension(reader) } : {};
  reader.end();
  return { clientId, seq, grants, failures, ...rest };
}

export function writeDrive(writer: ByteWriter, drive: DriveRecord): void {
  writer.varint(drive.index).utf8(drive.id);
  writer.u8(driveStates.indexOf(drive.state) | (drive.driveClass === undefined ? 0 : classFlag)).varint(drive.node);
  if (drive.driveClass !== undefined) writer.utf8(drive.driveClass);
}

export function readDrive(reader: ByteReader): DriveRecord {
  const [index, id, code, node] = [reader.varint(), reader.utf8(), reader.u8(), reader.varint()];
  const state = driveStates[code & ~classFlag] ?? corrupt("the state of a drive is out of range");
  return { index, id, node, state, ...((code & classFlag) !== 0 && { driveClass: reader.utf8() }) };
}

/** As it was written before there were several nodes. */
export function readLoneDrive(reader: ByteReader): DriveRecord {
  const [index, id] = [reader.varint(), reader.utf8()];
  return { index, id, node: onlyNode, state: driveStates[reader.u8()] ?? corrupt("the state of a drive is out of range") };
}

export function writeNode(writer: ByteWriter, { number, id, address, state, labels, maintenanceUntilSec }: NodeRecord): void {
  const code = nodeStates.indexOf(state) | (maintenanceUntilSec === undefined ? 0 : maintenanceFlag);
  writer.varint(number).utf8(id).utf8(address).u8(code).varint(labels.length);
  for (const label of labels) writer.utf8(label);
  if (maintenanceUntilSec !== undefined) writer.varint(maintenanceUntilSec);
}

export function readNode(reader: ByteReader): NodeRecord {
  const [number, id, address] = [reader.varint(), reader.utf8(), reader.utf8()];
  const code = reader.u8();
  const state = nodeStates[code & ~maintenanceFlag] ?? corrupt("the state of a node is out of range");
  const node = { number, id, address, state, labels: readList(reader, reader.varint(), () => reader.utf8()) };
  return (code & maintenanceFlag) === 0 ? node : { ...node, maintenanceUntilSec: reader.varint() };
}

export function writeSpreading(
  writer: ByteWriter,
  { safetyLimit, isChosen, judgedDriveCount, isBalancing, drainsFailingDisks }: Spreading,
): void {
  writer.u8(safetyLimit === null ? 0 : safetyLimits.indexOf(safetyLimit) + 1);
  writer.u8(Number(isChosen) + 2 * Number(isBalancing) + (drainsFailingDisks ? 4 : 0)).varint(judgedDriveCount);
}

export function readSpreading(reader: ByteReader): Spreading {
  const [limit, flags, judgedDriveCount] = [reader.u8(), reader.u8(), reader.varint()];
  if (limit > safetyLimits.length || flags > 7) corrupt("the spreading of data is out of range");
  return {
    safetyLimit: safetyLimits[limit - 1] ?? null,
    isChosen: (flags & 1) !== 0,
    judgedDriveCount,
    isBalancing: (flags & 2) !== 0,
    ...((flags & 4) !== 0 && { drainsFailingDisks: true }),
  };
}

export function encodeSuperblock(superblock: Superblock): Uint8Array {
  shared
    .begin()
    .u8(
      versionWithRules +
        (superblock.isAuto ? autoFlag : 0) +
        (superblock.areHoldersRecorded ? holdersFlag : 0) +
        (superblock.loan ? loanFlag : 0) +
        (superblock.spreading ? spreadingFlag : 0),
    )
    .varint(superblock.formatVersion)
    .utf8(superblock.clusterId)
    .varint(superblock.shard)
    .varint(superblock.shardCount)
    .varint(superblock.nextInodeCount)
    .varint(superblock.nextSegment)
    .varint(superblock.mapEpoch);
  shared.list(superblock.nodes, writeNode);
  shared.list(superblock.drives, writeDrive);
  shared.varint(superblock.rulesVersion);
  if (superblock.loan) shared.varint(superblock.loan.begin).varint(superblock.loan.end);
  if (superblock.spreading) writeSpreading(shared, superblock.spreading);
  return shared.take();
}

export function decodeSuperblock(bytes: Uint8Array): Superblock {
  const { reader, found } = begin(bytes, "the superblock", versionWithRules + autoFlag + holdersFlag + loanFlag + spreadingFlag);
  const hasShards = found >= versionWithMore;
  const hasNodes = found >= versionWithNodes;
  const formatVersion = reader.varint();
  const clusterId = reader.utf8();
  const shard = hasShards ? reader.varint() : 0;
  const shardCount = hasShards ? reader.varint() : 1;
  if (shard >= shardCount) corrupt("the superblock names a shard that the file system does not have");
  const nextInodeCount = reader.varint();
  const nextSegment = reader.varint();
  const mapEpoch = hasNodes ? reader.varint() : 1;
  const nodes = hasNodes ? readList(reader, reader.varint(), readNode) : [];
  const drives = readList(reader, reader.varint(), hasNodes ? readDrive : readLoneDrive);
  const rulesVersion = found >= versionWithRules ? reader.varint() : 1;
  const flags = Math.max(0, found - versionWithRules);
  const loan = (flags & loanFlag) !== 0 && { begin: reader.varint(), end: reader.varint() };
  const spreading = (flags & spreadingFlag) !== 0 && readSpreading(reader);
  reader.end();
  const superblock = { formatVersion, rulesVersion, clusterId, shard, shardCount, nextInodeCount, nextSegment, mapEpoch, nodes, drives };
  return {
    ...superblock,
    ...(loan && { loan }),
    ...((flags & autoFlag) !== 0 && { isAuto: true }),
    ...((flags & holdersFlag) !== 0 && { areHoldersRecorded: true }),
    ...(spreading && { spreading }),
  };
}

export function encodeUsage(usage: Usage): Uint8Array {
  shared
    .begin()
    .u8(version)
    .varint(usage.inodes)
    .varint(usage.allocatedBytes)
    .varint(usage.segmentLiveBytes)
    .varint(usage.segmentStoredBytes);
  return shared.varint(usage.fragmentBytes).varint(usage.segments).varint(usage.journalLiveBytes).varint(usage.reservedBytes).take();
}

export function decodeUsage(bytes: Uint8Array): Usage {
  const { reader } = begin(bytes, "the usage record");
  const usage = {
    inodes: reader.varint(),
    allocatedBytes: reader.varint(),
    segmentLiveBytes: reader.varint(),
    segmentStoredBytes: reader.varint(),
    fragmentBytes: reader.varint(),
    segments: reader.varint(),
    journalLiveBytes: reader.varint(),
    reservedBytes: reader.varint(),
  };
  reader.end();
  return usage;
}

export function emptyUsage(): Usage {
  return {
    inodes: 0,
    allocatedBytes: 0,
    segmentLiveBytes: 0,
    segmentStoredBytes: 0,
    fragmentBytes: 0,
    segments: 0,
    journalLiveBytes: 0,
    reservedBytes: 0,
  };
}
