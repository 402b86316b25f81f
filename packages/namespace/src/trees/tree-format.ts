/**
 * Binary form of the records and the command of trees (v = varint). Their keys are in keys.ts.
 *
 *     walk      | version 1 | round v | cookie v |
 *     usage     | version 1 | bytes v | inodes v |
 *     command   | kind 1 | directory v | adopt: tree v, count v, ino v … | advance: walk |
 */
import type { ByteReader, ByteWriter, InodeNumber } from "@cfs/core";
import { readUpTo, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt, readInodeNumber } from "../format/record-format.ts";
import { treeItemsMax } from "./tree-records.ts";
import type { ChangeTrees, TreeUsage, TreeWalk } from "./tree-records.ts";

/** The numbers are on disk: never changed. */
const changeKinds = ["plant", "adopt", "advance"] as const;

function writeWalk(writer: ByteWriter, { round, cookie }: TreeWalk): void {
  writer.varint(round).varint(cookie);
}

function readWalk(reader: ByteReader): TreeWalk {
  return { round: reader.varint(), cookie: reader.varint() };
}

export const treeWalkCodec: RecordCodec<TreeWalk> = recordCodec("the walk of a tree", writeWalk, readWalk);

export const treeUsageCodec: RecordCodec<TreeUsage> = recordCodec<TreeUsage>(
  "the usage of a tree",
  (writer, { bytes, inodes }) => writer.varint(bytes).varint(inodes),
  (reader) => ({ bytes: reader.varint(), inodes: reader.varint() }),
);

export function writeChangeTrees(writer: ByteWriter, { change }: ChangeTrees): void {
  writer.u8(changeKinds.indexOf(change.kind)).varint(change.directory);
  if (change.kind === "advance") writeWalk(writer, change);
  if (change.kind !== "adopt") return;
  writer.varint(change.tree).varint(change.inos.length);
  for (const ino of change.inos) writer.varint(ino);
}

export function readChangeTrees(reader: ByteReader): ChangeTrees {
  const type = "changeTrees";
  const kind = changeKinds[reader.u8()] ?? corrupt("a change of trees has an unknown kind");
  const directory = readInodeNumber(reader);
  if (kind === "plant") return { type, change: { kind, directory } };
  if (kind === "advance") return { type, change: { kind, directory, ...readWalk(reader) } };
  const tree = reader.varint() as InodeNumber | 0;
  return { type, change: { kind, directory, tree, inos: readUpTo(reader, treeItemsMax, readInodeNumber) } };
}
