/**
 * Binary form of the commands that only a server makes. Type numbers and rules as in
 * command-format.ts; layouts of their parts in content-format.ts (place, chunk, source) and
 * system-format.ts (drive, node).
 */
import type { ByteReader, ByteWriter } from "@cfs/core";
import type { ClientCommand, Command, Format, IntendTruncate, Publish, Relocate, WriteSegment } from "../commands.ts";
import { readChangeLedger, writeChangeLedger } from "../snapshots/ledger-format.ts";
import { readChangeDamage, writeChangeDamage } from "../damage/damage-format.ts";
import { readChangeFigures, writeChangeFigures } from "../figures/figure-format.ts";
import { readChangeRests, writeChangeRests } from "../rests/rest-format.ts";
import { readChangeSpreads, writeChangeSpreads } from "../spreads/spreads.ts";
import { readSetScrub, writeSetScrub } from "../content/scrub-progress.ts";
import { readDeriveKeys, writeDeriveKeys } from "../derived/derived-format.ts";
import { readChangeDedupe, writeChangeDedupe } from "../dedupe/dedupe-format.ts";
import { readChangeFeed, writeChangeFeed } from "../feed/feed-format.ts";
import { readChangeKeep, writeChangeKeep } from "../keep/keep-format.ts";
import { readChangeQuotas, writeChangeQuotas } from "../quotas/quota-format.ts";
import { readReclaim, writeReclaim } from "../references/reference-format.ts";
import { readChangeSnapshots, writeChangeSnapshots } from "../snapshots/snapshot-format.ts";
import { readChangeScreening, writeChangeScreening } from "../screening/screening-format.ts";
import { readCompareReplicas, writeCompareReplicas } from "../state/comparison.ts";
import { readStamp, writeStamp } from "../content/stamps.ts";
import { readChangeOrigin, writeChangeOrigin } from "../origins/origin-format.ts";
import { readChangeTier, writeChangeTier } from "../tier/tier-format.ts";
import { readCrossing, readFlag, readTransactionId, writeCrossing, writeTransactionId } from "../transaction/transaction-format.ts";
import { readChangeTrash, writeChangeTrash } from "../trash/trash-format.ts";
import { readChangeTrees, writeChangeTrees } from "../trees/tree-format.ts";
import { readChangeTrust, writeChangeTrust } from "../trust/trust-format.ts";
import { readMoment, readWrite, writeMoment, writeWrite } from "./command-parts.ts";
import { readPlace, readSegmentId, writePlace } from "./content-format.ts";
import type { Group } from "./group-format.ts";
import { readMend, writeMend } from "./mend-format.ts";
import { readNewSegment, readSwap, writeNewSegment, writeSwap } from "./publish-format.ts";
import { readList } from "./record-codec.ts";
import { corrupt, readClientId, readId, readInodeNumber } from "./record-format.ts";
import {
  readDrive,
  readLoneDrive,
  readNode,
  readSuspension,
  writeDrive,
  writeNode,
  writeSuspension,
  readSpreading,
  writeSpreading,
} from "./system-format.ts";

export type ServerCommand = Exclude<Command, ClientCommand | Group>;

/** On disk: never changed, never used again. */
const typeNumbers = {
  openSession: 32,
  closeSession: 33,
  grantInodes: 34,
  writeSegment: 35,
  publish: 36,
  relocate: 37,
  dropSegment: 38,
  dropContent: 39,
  mend: 42,
  intendTruncate: 43,
  refuse: 44,
  handOver: 45,
  prepare: 46,
  decide: 47,
  finish: 48,
  forget: 49,
  setNode: 51,
  setDrive: 52,
  format: 53,
  changeTrust: 60,
  raiseRules: 61,
  changeTier: 62,
  setSuspension: 63,
  changeSnapshots: 64,
  changeTrash: 65,
  changeFeed: 66,
  changeTrees: 70,
  changeQuotas: 71,
  lendInodes: 72,
  borrowInodes: 73,
  changeSpreads: 110,
  changeRests: 111,
  changeFigures: 125,
  changeLedger: 126,
  changeDamage: 127,
  changeScreening: 120,
  setScrub: 80,
  compareReplicas: 81,
  deriveKeys: 82,
  changeDedupe: 86,
  reclaim: 88,
  changeKeep: 90,
  changeOrigin: 141,
  setSpreading: 97,
  recordHolders: 95,
} as const;
/** As `setDrive` and `format`, of before there were several nodes. */
const setDriveOfOneNode = 40;
const formatOfOneNode = 50;
/** As that, without a word on shards: there is one. */
const formatOfOneShard = 41;
/** As `format`, with `isAuto`. */
const formatWithAuto = 54;
/** As `raiseRules`, with a salt. */
const raiseRulesWithSalt = 96;
/** As the steps of a transaction, with the field of a chain at the end. */
const chainNumbers = { prepare: 130, decide: 131, finish: 132, forget: 133 } as const;

function writeWriteSegment(writer: ByteWriter, command: WriteSegment): void {
  writeNewSegment(writer, command.segment);
  writer.list(command.writes, writeWrite);
}

function readWriteSegment(reader: ByteReader): WriteSegment {
  return { type: "writeSegment", segment: readNewSegment(reader), writes: readList(reader, reader.varint(), readWrite) };
}

function writePublish(writer: ByteWriter, command: Publish): void {
  writeNewSegment(writer, command.segment);
  writer.list(command.swaps, writeSwap);
}

function readPublish(reader: ByteReader): Publish {
  return { type: "publish", segment: readNewSegment(reader), swaps: readList(reader, reader.varint(), readSwap) };
}

function writeRelocate(writer: ByteWriter, command: Relocate): void {
  writer.varint(command.segment).u8(command.fragment);
  writePlace(writer, command.from);
  writePlace(writer, command.to);
}

function readRelocate(reader: ByteReader): Relocate {
  return { type: "relocate", segment: readSegmentId(reader), fragment: reader.u8(), from: readPlace(reader), to: readPlace(reader) };
}

function readIntendTruncate(reader: ByteReader): IntendTruncate {
  const ino = readInodeNumber(reader);
  const coded = reader.varint();
  return { type: "intendTruncate", ino, sizeBytes: coded === 0 ? null : coded - 1 };
}

function writeFormat(writer: ByteWriter, command: Format): void {
  writer.utf8(command.clusterId).varint(command.shard).varint(command.shardCount).list(command.drives, writeDrive);
  writer.varint(command.uid).varint(command.gid);
  writeMoment(writer, command.time);
}

function readFormat(reader: ByteReader, type: number): Format {
  const clusterId = reader.utf8();
  const hasShards = type !== formatOfOneShard;
  const shard = hasShards ? reader.varint() : 0;
  const shardCount = hasShards ? reader.varint() : 1;
  const drives = readList(reader, reader.varint(), type >= typeNumbers.format ? readDrive : readLoneDrive);
  const [uid, gid, time] = [readId(reader), readId(reader), readMoment(reader)];
  return { type: "format", clusterId, shard, shardCount, drives, uid, gid, time, ...(type === formatWithAuto && { isAuto: true }) };
}

type TransactionStep = ServerCommand & { readonly type: "prepare" | "decide" | "finish" | "forget" };

function writeTransactionStep(writer: ByteWriter, command: TransactionStep): void {
  switch (command.type) {
    case "prepare":
      writeCrossing(writer, command.crossing);
      return command.chained === undefined ? undefined : void writer.list(command.chained, writeCrossing);
    case "decide":
      writeCrossing(writer, command.crossing);
      return void writer.varints(command.participants);
    case "finish":
    case "forget":
      writeTransactionId(writer, command.id);
      if (command.type === "finish") writer.u8(command.isCommitted ? 1 : 0);
      if (command.count !== undefined) writer.varint(command.count);
  }
}

function typeNumberOf(command: ServerCommand): number {
  if (command.type === "prepare" && command.chained !== undefined) return chainNumbers.prepare;
  if (command.type === "decide" && command.isChained === true) return chainNumbers.decide;
  if ((command.type === "finish" || command.type === "forget") && command.count !== undefined) return chainNumbers[command.type];
  if (command.type === "raiseRules" && command.salt !== undefined) return raiseRulesWithSalt;
  return command.type === "format" && command.isAuto ? formatWithAuto : typeNumbers[command.type];
}

export function writeServerCommand(writer: ByteWriter, command: ServerCommand): void {
  writer.u8(typeNumberOf(command));
  switch (command.type) {
    case "openSession":
    case "closeSession":
      return void writer.latin1(command.clientId);
    case "setSuspension":
      writer.latin1(command.clientId).u8(command.suspension === null ? 0 : 1);
      return command.suspension === null ? undefined : writeSuspension(writer, command.suspension);
    case "lendInodes":
    case "borrowInodes":
      return void writer.varint(command.begin).varint(command.end);
    case "grantInodes":
      return void writer.latin1(command.clientId).varint(command.count);
    case "writeSegment":
      return writeWriteSegment(writer, command);
    case "publish":
      return writePublish(writer, command);
    case "relocate":
      return writeRelocate(writer, command);
    case "dropSegment":
      return void writer.varint(command.segment);
    case "deriveKeys":
      return writeDeriveKeys(writer, command);
    case "setScrub":
      return writeSetScrub(writer, command);
    case "compareReplicas":
      return writeCompareReplicas(writer, command);
    case "reclaim":
      return writeReclaim(writer, command);
    case "dropContent":
      return void writer.varint(command.ino).varint(command.regionsMax);
    case "intendTruncate":
      return void writer.varint(command.ino).varint(command.sizeBytes === null ? 0 : command.sizeBytes + 1);
    case "setDrive":
      return writeDrive(writer, command.drive);
    case "setSpreading":
      return writeSpreading(writer, command.spreading);
    case "recordHolders":
      return void writer.u8(Number(command.areRecorded));
    case "raiseRules":
      writer.varint(command.version);
      return command.salt === undefined ? undefined : void writeStamp(writer, command.salt);
    case "setNode":
      return writeNode(writer, command.node);
    case "format":
      return writeFormat(writer, command);
    case "mend":
      return writeMend(writer, command);
    case "handOver":
      return void writer.varint(command.ino).latin1(command.clientId);
    case "refuse":
      return void writer.u16(command.errno);
    case "prepare":
    case "decide":
    case "finish":
    case "forget":
      return writeTransactionStep(writer, command);
    default:
      return writeServiceChange(writer, command);
  }
}

type ServiceChange = Extract<ServerCommand, { readonly type: `change${string}` }>;

function writeServiceChange(writer: ByteWriter, command: ServiceChange): void {
  switch (command.type) {
    case "changeTrust":
      return writeChangeTrust(writer, command);
    case "changeTier":
      return writeChangeTier(writer, command);
    case "changeSpreads":
      return writeChangeSpreads(writer, command);
    case "changeDamage":
      return writeChangeDamage(writer, command);
    case "changeFigures":
      return writeChangeFigures(writer, command);
    case "changeLedger":
      return writeChangeLedger(writer, command);
    case "changeRests":
      return writeChangeRests(writer, command);
    case "changeOrigin":
      return writeChangeOrigin(writer, command);
    case "changeKeep":
      return writeChangeKeep(writer, command);
    case "changeSnapshots":
      return writeChangeSnapshots(writer, command);
    case "changeScreening":
      return writeChangeScreening(writer, command);
    case "changeFeed":
      return writeChangeFeed(writer, command);
    case "changeTrash":
      return writeChangeTrash(writer, command);
    case "changeQuotas":
      return writeChangeQuotas(writer, command);
    case "changeDedupe":
      return writeChangeDedupe(writer, command);
    case "changeTrees":
      return writeChangeTrees(writer, command);
  }
}

function readServiceChange(reader: ByteReader, type: number): ServiceChange | null {
  switch (type) {
    case typeNumbers.changeTrust:
      return readChangeTrust(reader);
    case typeNumbers.changeTier:
      return readChangeTier(reader);
    case typeNumbers.changeSpreads:
      return readChangeSpreads(reader);
    case typeNumbers.changeDamage:
      return readChangeDamage(reader);
    case typeNumbers.changeFigures:
      return readChangeFigures(reader);
    case typeNumbers.changeLedger:
      return readChangeLedger(reader);
    case typeNumbers.changeRests:
      return readChangeRests(reader);
    case typeNumbers.changeOrigin:
      return readChangeOrigin(reader);
    case typeNumbers.changeKeep:
      return readChangeKeep(reader);
    case typeNumbers.changeSnapshots:
      return readChangeSnapshots(reader);
    case typeNumbers.changeScreening:
      return readChangeScreening(reader);
    case typeNumbers.changeFeed:
      return readChangeFeed(reader);
    case typeNumbers.changeTrash:
      return readChangeTrash(reader);
    case typeNumbers.changeQuotas:
      return readChangeQuotas(reader);
    case typeNumbers.changeDedupe:
      return readChangeDedupe(reader);
    case typeNumbers.changeTrees:
      return readChangeTrees(reader);
    default:
      return null;
  }
}

function readTransactionStep(reader: ByteReader, type: number): TransactionStep {
  switch (type) {
    case typeNumbers.prepare:
      return { type: "prepare", crossing: readCrossing(reader) };
    case typeNumbers.decide:
      return { type: "decide", crossing: readCrossing(reader), participants: reader.varints() };
    case typeNumbers.finish:
      return { type: "finish", id: readTransactionId(reader), isCommitted: readFlag(reader) };
    case typeNumbers.forget:
      return { type: "forget", id: readTransactionId(reader) };
    case chainNumbers.prepare:
      return { type: "prepare", crossing: readCrossing(reader), chained: readList(reader, reader.varint(), readCrossing) };
    case chainNumbers.decide:
      return { type: "decide", crossing: readCrossing(reader), participants: reader.varints(), isChained: true };
    case chainNumbers.finish:
      return { type: "finish", id: readTransactionId(reader), isCommitted: readFlag(reader), count: reader.varint() };
    case chainNumbers.forget:
      return { type: "forget", id: readTransactionId(reader), count: reader.varint() };
    default:
      return corrupt(`a command has the unknown type ${type}`);
  }
}

export function readServerCommand(reader: ByteReader, type: number): ServerCommand {
  switch (type) {
    case typeNumbers.openSession:
      return { type: "openSession", clientId: readClientId(reader) };
    case typeNumbers.closeSession:
      return { type: "closeSession", clientId: readClientId(reader) };
    case typeNumbers.setSuspension:
      return { type: "setSuspension", clientId: readClientId(reader), suspension: readFlag(reader) ? readSuspension(reader) : null };
    case typeNumbers.lendInodes:
    case typeNumbers.borrowInodes:
      return { type: type === typeNumbers.lendInodes ? "lendInodes" : "borrowInodes", begin: reader.varint(), end: reader.varint() };
    case typeNumbers.grantInodes:
      return { type: "grantInodes", clientId: readClientId(reader), count: reader.varint() };
    case typeNumbers.writeSegment:
      return readWriteSegment(reader);
    case typeNumbers.publish:
      return readPublish(reader);
    case typeNumbers.relocate:
      return readRelocate(reader);
    case typeNumbers.dropSegment:
      return { type: "dropSegment", segment: readSegmentId(reader) };
    case typeNumbers.deriveKeys:
      return readDeriveKeys(reader);
    case typeNumbers.setScrub:
      return readSetScrub(reader);
    case typeNumbers.compareReplicas:
      return readCompareReplicas(reader);
    case typeNumbers.reclaim:
      return readReclaim(reader);
    case typeNumbers.dropContent:
      return { type: "dropContent", ino: readInodeNumber(reader), regionsMax: reader.varint() };
    case typeNumbers.intendTruncate:
      return readIntendTruncate(reader);
    case typeNumbers.setDrive:
      return { type: "setDrive", drive: readDrive(reader) };
    case setDriveOfOneNode:
      return { type: "setDrive", drive: readLoneDrive(reader) };
    case typeNumbers.setSpreading:
      return { type: "setSpreading", spreading: readSpreading(reader) };
    case typeNumbers.recordHolders:
      return { type: "recordHolders", areRecorded: readFlag(reader) };
    case typeNumbers.raiseRules:
    case raiseRulesWithSalt:
      return { type: "raiseRules", version: reader.varint(), ...(type === raiseRulesWithSalt && { salt: readStamp(reader) }) };
    case typeNumbers.setNode:
      return { type: "setNode", node: readNode(reader) };
    case formatOfOneShard:
    case formatOfOneNode:
    case formatWithAuto:
    case typeNumbers.format:
      return readFormat(reader, type);
    case typeNumbers.mend:
      return readMend(reader);
    case typeNumbers.handOver:
      return { type: "handOver", ino: readInodeNumber(reader), clientId: readClientId(reader) };
    case typeNumbers.refuse:
      return { type: "refuse", errno: reader.u16() || corrupt("a refusal has no errno") };
    default:
      return readServiceChange(reader, type) ?? readTransactionStep(reader, type);
  }
}
