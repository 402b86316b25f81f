/**
 * Binary form of the records and the command of trees (v = varint). Their keys are in keys.ts.
 *
 *     walk      | version 1 | round v | cookie v |
 *     head      | version 1 | number v |
 *     tree      | version 1 | root v | outer v | path | one bit for each use v |
 *               | 1 is counted + 2 has a setting | dedupe 1 | compress 1 | afterSec v |
 *               The last three are the setting: each is its value + 1, or 0 if it is inherited.
 *               With the flag 4, storage follows.
 *     storage   | 0 inherited, 1 auto, or k + 1 | m 1 | restSec + 1 v | class | old class |
 *               | afterSec v |   A class that is absent is empty.
 *     command   | kind 1 | directory v | adopt: tree v, count v, ino v … | advance: walk |
 *               | kind 1 | number v | count v | tree … | count v | dropped root v … |
 *               | kind 1 | event 1 | cursor |   "found" has the form of "adopt".
 *     search    | version 1 | is asked 1 | first 1 | cursor |
 *     cursor    | 0 |, or | 1 | key |
 */
import type { ByteReader, ByteWriter, InodeNumber, StorageSetting } from "@cfs/core";
import { readFlags } from "../format/command-parts.ts";
import { readUpTo, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt, readInodeNumber } from "../format/record-format.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { compressions, firstSearchStates, searchEvents, treeItemsMax, treeUses } from "./tree-records.ts";
import type { ChangeTrees, NameSearchState, ReduceSetting, Tree, TreeWalk } from "./tree-records.ts";

/** The numbers are on disk: never changed. */
const changeKinds = ["plant", "adopt", "advance", "table", "found", "search"] as const;

function writeSetting(writer: ByteWriter, { dedupe, compress, afterSec = -1 }: ReduceSetting): void {
  writer.u8(dedupe === undefined ? 0 : Number(dedupe) + 1);
  writer.u8(compress === undefined ? 0 : compressions.indexOf(compress) + 1).varint(afterSec + 1);
}

function readSetting(reader: ByteReader): ReduceSetting {
  const [dedupe, compress, after] = [reader.u8(), reader.u8(), reader.varint()];
  return {
    ...(dedupe > 0 && { dedupe: [false, true][dedupe - 1] ?? corrupt("a tree has an unknown setting for dedupe") }),
    ...(compress > 0 && { compress: compressions[compress - 1] ?? corrupt("a tree has an unknown compression") }),
    ...(after > 0 && { afterSec: after - 1 }),
  };
}

function writeStorage(writer: ByteWriter, { redundancy, restSec = -1, placement }: StorageSetting): void {
  const { k, m } = typeof redundancy === "object" ? redundancy : { k: redundancy === "auto" ? 0 : -1, m: 0 };
  writer.u8(k + 1).u8(m);
  writer.varint(restSec + 1).utf8(placement?.driveClass ?? "");
  writer.utf8(placement?.old?.driveClass ?? "").varint(placement?.old?.afterSec ?? 0);
}

function readStorage(reader: ByteReader): StorageSetting {
  const [k, m, restSec, driveClass] = [reader.u8() - 1, reader.u8(), reader.varint() - 1, reader.utf8()];
  const old = { driveClass: reader.utf8(), afterSec: reader.varint() };
  return {
    ...(k >= 0 && { redundancy: k === 0 ? "auto" : { k, m } }),
    ...(restSec >= 0 && { restSec }),
    ...(driveClass !== "" && { placement: { driveClass, ...(old.driveClass !== "" && { old }) } }),
  };
}

function writeTree(writer: ByteWriter, { root, outer, path, uses, isCounted, reduce, storage }: Tree): void {
  const useBits = treeUses.reduce((bits, use, at) => (uses.includes(use) ? bits | (1 << at) : bits), 0);
  writer
    .varint(root)
    .varint(outer)
    .latin1(path)
    .varint(useBits)
    .u8(Number(isCounted) + (reduce === undefined ? 0 : 2) + (storage === undefined ? 0 : 4));
  if (reduce !== undefined) writeSetting(writer, reduce);
  if (storage !== undefined) writeStorage(writer, storage);
}

function readTree(reader: ByteReader): Tree {
  const [root, outer, path, useBits] = [readInodeNumber(reader), reader.varint() as InodeNumber | 0, reader.latin1(), reader.varint()];
  if (useBits >= 1 << treeUses.length) corrupt("a tree has an unknown use");
  const flags = reader.u8();
  if (flags > 7) corrupt("a tree has unknown flags");
  const tree = { root, outer, path, uses: treeUses.filter((_, at) => (useBits & (1 << at)) !== 0), isCounted: (flags & 1) !== 0 };
  return { ...tree, ...((flags & 2) !== 0 && { reduce: readSetting(reader) }), ...((flags & 4) !== 0 && { storage: readStorage(reader) }) };
}

export const treeCodec: RecordCodec<Tree> = recordCodec("a tree", writeTree, readTree);

export const treesHeadCodec: RecordCodec<number> = recordCodec<number>(
  "the head of the table of trees",
  (writer, number) => writer.varint(number),
  (reader) => reader.varint(),
);

function writeWalk(writer: ByteWriter, { round, cookie }: TreeWalk): void {
  writer.varint(round).varint(cookie);
}

function readWalk(reader: ByteReader): TreeWalk {
  return { round: reader.varint(), cookie: reader.varint() };
}

export const treeWalkCodec: RecordCodec<TreeWalk> = recordCodec("the walk of a tree", writeWalk, readWalk);

function writeCursor(writer: ByteWriter, cursor: KvKey | null): void {
  if (cursor === null) writer.u8(0);
  else writer.u8(1).latin1(cursor);
}

function readCursor(reader: ByteReader): KvKey | null {
  return readFlags(reader, 1) === 1 ? reader.latin1() : null;
}

export const nameSearchCodec: RecordCodec<NameSearchState> = recordCodec<NameSearchState>(
  "the search for names",
  (writer, { isAsked, first, cursor }) => writeCursor(writer.u8(Number(isAsked)).u8(firstSearchStates.indexOf(first)), cursor),
  (reader) => ({
    isAsked: readFlags(reader, 1) === 1,
    first: firstSearchStates[reader.u8()] ?? corrupt("the search for names has an unknown state"),
    cursor: readCursor(reader),
  }),
);

export function writeChangeTrees(writer: ByteWriter, { change }: ChangeTrees): void {
  writer.u8(changeKinds.indexOf(change.kind));
  if (change.kind === "table") {
    writer.varint(change.number).list(change.trees, writeTree);
    return void writer.varints(change.dropped);
  }
  if (change.kind === "search") return writeCursor(writer.u8(searchEvents.indexOf(change.event)), change.cursor);
  writer.varint(change.directory);
  if (change.kind === "advance") writeWalk(writer, change);
  if (change.kind === "adopt" || change.kind === "found") writer.varint(change.tree).varints(change.inos);
}

export function readChangeTrees(reader: ByteReader): ChangeTrees {
  const type = "changeTrees";
  const kind = changeKinds[reader.u8()] ?? corrupt("a change of trees has an unknown kind");
  if (kind === "table") {
    const [number, trees] = [reader.varint(), readUpTo(reader, treeItemsMax, readTree)];
    return { type, change: { kind, number, trees, dropped: readUpTo(reader, treeItemsMax, readInodeNumber) } };
  }
  if (kind === "search") {
    const event = searchEvents[reader.u8()] ?? corrupt("the search for names has an unknown event");
    return { type, change: { kind, event, cursor: readCursor(reader) } };
  }
  const directory = readInodeNumber(reader);
  if (kind === "plant") return { type, change: { kind, directory } };
  if (kind === "advance") return { type, change: { kind, directory, ...readWalk(reader) } };
  const tree = reader.varint() as InodeNumber | 0;
  return { type, change: { kind, directory, tree, inos: readUpTo(reader, treeItemsMax, readInodeNumber) } };
}
