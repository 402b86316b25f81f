/**
 * Records of the shared group log, version 1: what the heads of the log's records are made of, one after the other. Checksums are the log's.
 *
 * | kind u8 | group varint | … |, then by kind:
 *   1 entry      | index varint | term varint | entryKind u8 | data (varint length, bytes) |   cuts the log at its index and follows it
 *   2 moved      as entry: a copy of what is in the log, written again before an old file goes; cuts nothing
 *   3 hardState  | term varint | vote varint | commit varint |
 *   4 compacted  | index varint | term varint | configuration |                                entries up to index go
 *   5 installed  as compacted, then | cutFrom varint |: all entries go; payloads below cutFrom stay
 *   6 payload    | index varint | term varint |          its bytes are the payload of this record of the log; before its entry, or later
 *   7 removed    nothing more: the group is not here any more
 *   8 placed     | fileId varint | count varint | index, term, offsetBytes, sizeBytes: varints … |    payloads in a file that is not read at a start
 * Configuration: | flags u8 (1 autoLeave) | voters | votersOutgoing | learners | learnersNext |, each: | count varint | ids varint … |
 */
import { assert, ByteReader, CfsError } from "@cfs/core";
import type { ByteWriter } from "@cfs/core";
import type { Configuration, Entry, EntryKind, HardState, SnapshotMeta } from "./group-types.ts";

/** 9 begins a compressed head (group-log/compressed-head.ts). */
const kinds = { entry: 1, moved: 2, hardState: 3, compacted: 4, installed: 5, payload: 6, removed: 7, placed: 8 } as const;

/** Replicas of one role in a configuration at most: bounds what a damaged count can ask for. */
export const configurationNodesMax = 1024;

/** Bytes of any record beyond the data of an entry and the replicas of a configuration, and of one row of `placed`. */
export const recordOverheadBytes = 64;

export interface PlacedPayload {
  readonly index: number;
  readonly term: number;
  readonly offsetBytes: number;
  readonly sizeBytes: number;
}

export type GroupRecord =
  | { readonly type: "entry" | "moved"; readonly group: number; readonly entry: Entry }
  | { readonly type: "hardState"; readonly group: number; readonly hardState: HardState }
  | { readonly type: "compacted"; readonly group: number; readonly meta: SnapshotMeta }
  | { readonly type: "installed"; readonly group: number; readonly meta: SnapshotMeta; readonly cutFrom: number }
  | { readonly type: "payload"; readonly group: number; readonly index: number; readonly term: number }
  | { readonly type: "removed"; readonly group: number }
  | { readonly type: "placed"; readonly group: number; readonly fileId: number; readonly payloads: readonly PlacedPayload[] };

export function writeEntry(writer: ByteWriter, group: number, { index, term, kind, data }: Entry, isMoved: boolean): void {
  writer
    .u8(isMoved ? kinds.moved : kinds.entry)
    .varint(group)
    .varint(index)
    .varint(term)
    .u8(kind)
    .bytes(data);
}

export function writeHardState(writer: ByteWriter, group: number, { term, vote, commit }: HardState): void {
  writer.u8(kinds.hardState).varint(group).varint(term).varint(vote).varint(commit);
}

/** `cutFrom`: null for a compaction; else the snapshot was installed. */
export function writeSnapshot(
  writer: ByteWriter,
  group: number,
  { index, term, configuration }: SnapshotMeta,
  cutFrom: number | null,
): void {
  writer
    .u8(cutFrom === null ? kinds.compacted : kinds.installed)
    .varint(group)
    .varint(index)
    .varint(term);
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = configuration;
  writer.u8(autoLeave ? 1 : 0);
  for (const nodes of [voters, votersOutgoing, learners, learnersNext]) {
    assert(nodes.length <= configurationNodesMax, "a configuration is small");
    writer.varints(nodes);
  }
  if (cutFrom !== null) writer.varint(cutFrom);
}

export function writePayloadHead(writer: ByteWriter, group: number, index: number, term: number): void {
  writer.u8(kinds.payload).varint(group).varint(index).varint(term);
}

export function writeRemoved(writer: ByteWriter, group: number): void {
  writer.u8(kinds.removed).varint(group);
}

export function writePlaced(writer: ByteWriter, group: number, fileId: number, payloads: readonly PlacedPayload[]): void {
  writer.u8(kinds.placed).varint(group).varint(fileId).varint(payloads.length);
  for (const { index, term, offsetBytes, sizeBytes } of payloads) writer.varint(index).varint(term).varint(offsetBytes).varint(sizeBytes);
}

function readConfiguration(reader: ByteReader): Configuration {
  const flags = reader.u8();
  const lists: number[][] = [];
  for (let list = 0; list < 4; list++) {
    const count = reader.varint();
    if (count > configurationNodesMax) throw new CfsError("CORRUPT", `a configuration in the group log has ${count} replicas of one role`);
    lists.push(Array.from({ length: count }, () => reader.varint()));
  }
  const [voters, votersOutgoing, learners, learnersNext] = lists as [number[], number[], number[], number[]];
  return { voters, votersOutgoing, learners, learnersNext, autoLeave: flags === 1 };
}

/** Visits every record of a head. Data of entries is copied: entries outlive the buffer that the log is read through. */
export function decodeGroupRecords(head: Uint8Array, visit: (record: GroupRecord) => void): void {
  const reader = new ByteReader(head, "record of the group log");
  while (reader.remaining > 0) visit(readRecord(reader));
}

function readRecord(reader: ByteReader): GroupRecord {
  const kind = reader.u8();
  const group = reader.varint();
  switch (kind) {
    case kinds.entry:
    case kinds.moved:
      return { type: kind === kinds.entry ? "entry" : "moved", group, entry: readEntry(reader) };
    case kinds.hardState:
      return { type: "hardState", group, hardState: { term: reader.varint(), vote: reader.varint(), commit: reader.varint() } };
    case kinds.compacted:
    case kinds.installed: {
      const meta = { index: reader.varint(), term: reader.varint(), configuration: readConfiguration(reader) };
      return kind === kinds.compacted ? { type: "compacted", group, meta } : { type: "installed", group, meta, cutFrom: reader.varint() };
    }
    case kinds.payload:
      return { type: "payload", group, index: reader.varint(), term: reader.varint() };
    case kinds.removed:
      return { type: "removed", group };
    case kinds.placed:
      return { type: "placed", group, fileId: reader.varint(), payloads: readPlaces(reader) };
    default:
      throw new CfsError("CORRUPT", `the group log holds a record of kind ${kind}`);
  }
}

function readPlaces(reader: ByteReader): PlacedPayload[] {
  const count = reader.varint();
  if (count > reader.remaining) throw new CfsError("CORRUPT", `the group log places ${count} payloads in ${reader.remaining} bytes`);
  const payloads: PlacedPayload[] = [];
  while (payloads.length < count) {
    payloads.push({ index: reader.varint(), term: reader.varint(), offsetBytes: reader.varint(), sizeBytes: reader.varint() });
  }
  return payloads;
}

function readEntry(reader: ByteReader): Entry {
  const index = reader.varint();
  const term = reader.varint();
  const kind = reader.u8();
  if (kind > 2 || index < 1 || term < 1)
    throw new CfsError("CORRUPT", `the group log holds an entry ${index} of kind ${kind}, term ${term}`);
  return { index, term, kind: kind as EntryKind, data: Buffer.from(reader.bytes()) };
}
