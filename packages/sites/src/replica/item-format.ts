/**
 * The items of a round. They state what the sender has, and never how it came about. Inode numbers
 * are the sender's, and `rootInode` stands for the shared directory.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import {
  fileKinds,
  fileSizeMax,
  hasXattrNamespace,
  isOwnXattr,
  nameError,
  targetBytesMax,
  xattrNameBytesMax,
  xattrValueBytesMax,
} from "@cfs/namespace";
import type { FileKind, FileSpan, Moment } from "@cfs/namespace";
import { bytes, checked, choice, count, flag, latin1, listOf, orNull, record, signed, union, upTo, utf8 } from "./shape-format.ts";
import type { Shape } from "./shape-format.ts";

export interface Place {
  readonly parent: InodeNumber;
  readonly name: Name;
}

export interface Xattr {
  readonly name: string;
  readonly value: Uint8Array;
}

/** What replicates of an inode, besides names and content. */
export interface Node {
  readonly kind: FileKind;
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
  readonly rdev: number;
  /** 0 unless it is a file. */
  readonly sizeBytes: number;
  readonly atime: Moment;
  readonly mtime: Moment;
  /** Its ctime, which decides conflicts. */
  readonly changedMs: number;
  readonly target: Uint8Array | null;
  readonly xattrs: readonly Xattr[];
}

export interface Put extends Place {
  readonly type: "put";
  readonly ino: InodeNumber;
  readonly node: Node;
  /** Against the receiver's base. For a "whole" directory, the round has all its entries. */
  readonly content: "same" | "spans" | "whole";
  readonly spans: readonly FileSpan[];
  readonly isOnlyName: boolean;
  /** What had this name before lives on under another one. */
  readonly displaces: boolean;
}

export interface Loser extends Pick<Put, "name" | "ino" | "node" | "spans"> {
  readonly type: "loser";
}

export type Item =
  | Put
  /** The name is gone, with all below it. */
  | ({ readonly type: "drop" } & Place)
  /** `ino` is the copy of the receiver's inode `yours`. */
  | { readonly type: "pair"; readonly ino: InodeNumber; readonly yours: InodeNumber }
  /** A put or a loser of the last round has not arrived. The numbers are those of that item. */
  | ({ readonly type: "missed"; readonly ino: InodeNumber; readonly wasRemoved: boolean } & Place)
  | Loser
  /** `isUpheld`: an administrator of the sender has chosen the winner. */
  | { readonly type: "resolved"; readonly name: Name; readonly isUpheld: boolean };

/** The place in the put of the shared directory itself. */
export const topPlace: Place = { parent: rootInode, name: "top" as Name };
export const pageItemsMax = 1_024;
export const spansMax = 32_768;

export function isConflictId(text: string): boolean {
  return /^[0-9a-f]{12}$/.test(text);
}

export const nameShape: Shape<Name> = checked(latin1 as Shape<Name>, (text) => nameError(text) === null, "a wrong name");
export const offsetShape: Shape<number> = upTo(fileSizeMax);
export const inoShape: Shape<InodeNumber> = checked(count as Shape<InodeNumber>, (number) => number >= rootInode, "a wrong inode number");

const ino = inoShape;
const conflictId = checked(nameShape, isConflictId, "a wrong id of a conflict");
const id = upTo(0xffff_ffff);
const moment = record<Moment>({ sec: signed, nsec: upTo(999_999_999) });
const xattr = checked(
  record<Xattr>({ name: utf8, value: bytes }),
  ({ name, value }) =>
    hasXattrNamespace(name) && !isOwnXattr(name) && name.length <= xattrNameBytesMax && value.length <= xattrValueBytesMax,
  "a wrong extended attribute",
);

export const nodeShape: Shape<Node> = checked(
  record<Node>({
    kind: choice(fileKinds),
    mode: upTo(0o7777),
    uid: id,
    gid: id,
    rdev: id,
    sizeBytes: offsetShape,
    atime: moment,
    mtime: moment,
    changedMs: signed,
    target: orNull(bytes),
    xattrs: listOf(xattr, 16_384),
  }),
  ({ kind, target, sizeBytes }) =>
    (kind === "symlink") === (target !== null) && (target?.length ?? 0) <= targetBytesMax && (kind === "file" || sizeBytes === 0),
  "a wrong inode",
);

export function endOf(span: FileSpan | undefined): number {
  return span === undefined ? 0 : span.offsetBytes + span.lengthBytes;
}

export function dataBytesOf(spans: readonly FileSpan[]): number {
  return spans.reduce((sum, { lengthBytes, isHole }) => (isHole ? sum : sum + lengthBytes), 0);
}

export const spansShape: Shape<readonly FileSpan[]> = checked(
  listOf(record<FileSpan>({ offsetBytes: offsetShape, lengthBytes: offsetShape, isHole: flag }), spansMax),
  (spans) => spans.every((span, index) => span.lengthBytes > 0 && (index === 0 || span.offsetBytes >= endOf(spans[index - 1]))),
  "ranges out of order",
);

const place = { parent: ino, name: nameShape };
const file = { ino, node: nodeShape, spans: spansShape };
const item = union<Item>({
  put: { ...place, ...file, content: choice(["same", "spans", "whole"]), isOnlyName: flag, displaces: flag },
  drop: place,
  pair: { ino, yours: ino },
  missed: { ...place, ino, wasRemoved: flag },
  loser: { name: conflictId, ...file },
  resolved: { name: conflictId, isUpheld: flag },
});

export const pageShape: Shape<readonly Item[]> = listOf(
  checked(item, (one) => !("spans" in one) || endOf(one.spans.at(-1)) <= one.node.sizeBytes, "a range behind the end of its file"),
  pageItemsMax,
);

/** At least the size of its encoding. */
export function weightOf({ xattrs, target }: Node): number {
  return xattrs.reduce((sum, { name, value }) => sum + 3 * name.length + value.length + 8, 400 + (target?.length ?? 0));
}
