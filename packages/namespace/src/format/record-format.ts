/**
 * Binary form of inodes, directory entries and orphans: the values of keys I, D and O, and the parts of replies on the wire.
 *
 * Inode, version 1 (v = varint, i8 = 8 bytes signed, little-endian):
 *
 *     | version 1 | kind 1 | flags 1 | ino v | generation v | mode 2 | uid v | gid v | nlink v | size v | allocated v | inlineBytes v |
 *     | 4 times (access, change of data, change of inode, birth): sec i8, nsec 4 |
 *     | device: rdev v | directory: parent v, entryCount v | symlink: target |   by kind
 *     | xattr count v, names | inline bytes, if flagged |
 *
 * flags: 1 the content is in extents; 2 the inline bytes are included (never in the store; on the wire when asked for); 4 and up: four
 * times the inode flags.
 * The store adds | born v | home's directory v, or 0 | its name | if the inode has either. Mounts never get them.
 * An inode that is charged has these three, and then | counts for its owners 1 | tree v, or 0 |.
 * With 2 added to the first of these, | xattrChargeBytes v | follows the tree.
 * An inode with a second count of its names has these five, and then | nameCount v |.
 * An inode that lists its links has these six, with 0 for no second count, and then
 * | count v | directory v, tree v, names v … | tree of the rest v | the rest is mixed 1 |.
 * Dirent: | kind 1 | ino v |. Orphan: | owner's client id |. The kinds' numbers are positions in `fileKinds`.
 * Invariant: a decoder gives a record whose every field is in range, or throws CORRUPT.
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import { fileKinds, inlineBytesMax, inodeFlagsMax } from "../state/records.ts";
import type { Dirent, FileKind, Inode } from "../state/records.ts";
import { linkPlacesMax } from "../trees/tree-records.ts";
import type { LinkPlace, Links } from "../trees/tree-records.ts";

const inodeVersion = 1;
const flagExtents = 1;
const flagInline = 2;
const inodeFlagsShift = 2;
const noBytes: Uint8Array = new Uint8Array(0);
const noNames: readonly string[] = Object.freeze([]);
const kindNumbers: Readonly<Record<FileKind, number>> = Object.fromEntries(fileKinds.map((kind, index) => [kind, index])) as Record<
  FileKind,
  number
>;
/** One for the process: encoding is synchronous and `take` empties it. */
const shared = new ByteWriter(8192);

export function corrupt(what: string): never {
  throw new CfsError("CORRUPT", what);
}

export function writeKind(writer: ByteWriter, kind: FileKind): void {
  writer.u8(kindNumbers[kind]);
}

export function readKind(reader: ByteReader): FileKind {
  return fileKinds[reader.u8()] ?? corrupt("a file kind is out of range");
}

export function readInodeNumber(reader: ByteReader): InodeNumber {
  const ino = reader.varint();
  if (ino === 0) corrupt("an inode number is 0");
  return ino as InodeNumber;
}

export function readNanoseconds(reader: ByteReader): number {
  const nsec = reader.u32();
  if (nsec >= 1_000_000_000) corrupt("nanoseconds are a second or more");
  return nsec;
}

export function readSeconds(reader: ByteReader): number {
  return reader.i64();
}

/** 32-bit ids of users and groups. */
export function readId(reader: ByteReader): number {
  const id = reader.varint();
  if (id > 0xffff_ffff) corrupt("a user or group id is past 32 bits");
  return id;
}

export function readMode(reader: ByteReader): number {
  const mode = reader.u16();
  if (mode > 0o7777) corrupt("mode bits are out of range");
  return mode;
}

function writeTimes(writer: ByteWriter, inode: Inode): void {
  writer.i64(inode.atimeSec).u32(inode.atimeNsec).i64(inode.mtimeSec).u32(inode.mtimeNsec);
  writer.i64(inode.ctimeSec).u32(inode.ctimeNsec).i64(inode.birthSec).u32(inode.birthNsec);
}

/** Appends an inode; with `withInline` false its inline bytes stay out (the count of them does not). */
export function writeInode(writer: ByteWriter, inode: Inode, withInline: boolean): void {
  const inline = withInline ? inode.inline : null;
  writer.u8(inodeVersion);
  writeKind(writer, inode.kind);
  writer.u8((inode.hasExtents ? flagExtents : 0) | (inline === null ? 0 : flagInline) | (inode.flags << inodeFlagsShift));
  writer.varint(inode.ino).varint(inode.generation).u16(inode.mode).varint(inode.uid).varint(inode.gid).varint(inode.nlink);
  writer.varint(inode.sizeBytes).varint(inode.allocatedBytes).varint(inode.inlineBytes);
  writeTimes(writer, inode);
  if (inode.kind === "directory") writer.varint(inode.parent).varint(inode.entryCount);
  else if (inode.kind === "character" || inode.kind === "block") writer.varint(inode.rdev);
  else if (inode.kind === "symlink") writer.bytes(inode.target ?? noBytes);
  writer.varint(inode.xattrNames.length);
  for (const name of inode.xattrNames) writer.utf8(name);
  if (inline !== null) writer.raw(inline);
}

/** For the store, which keeps inline data under a key of its own. */
export function encodeInode(inode: Inode): Uint8Array {
  writeInode(shared.begin(), inode, false);
  const { born = 0, home, tree, links, nameCount = links && 0 } = inode;
  const charges = (inode.isOwnerCharged === true ? 1 : 0) | (inode.xattrChargeBytes === undefined ? 0 : 2);
  const hasCharges = tree !== undefined || charges > 0 || nameCount !== undefined;
  if (born > 0 || home !== undefined || hasCharges)
    shared
      .varint(born)
      .varint(home?.parent ?? 0)
      .latin1(home?.name ?? "");
  if (hasCharges) shared.u8(charges).varint(tree ?? 0);
  if (inode.xattrChargeBytes !== undefined) shared.varint(inode.xattrChargeBytes);
  if (nameCount !== undefined) shared.varint(nameCount);
  if (links !== undefined) writeLinks(shared, links);
  return shared.take();
}

function writeLinks(writer: ByteWriter, { places, restTree, isRestMixed }: Links): void {
  writer.varint(places.length);
  for (const { directory, tree, nameCount } of places) writer.varint(directory).varint(tree).varint(nameCount);
  writer.varint(restTree).u8(Number(isRestMixed));
}

function readLinks(reader: ByteReader): Links {
  const length = reader.varint();
  if (length > linkPlacesMax) corrupt("an inode lists too many directories");
  const readPlace = (): LinkPlace => ({
    directory: readInodeNumber(reader),
    tree: reader.varint() as InodeNumber,
    nameCount: reader.varint(),
  });
  const [places, restTree, mixed] = [Array.from({ length }, readPlace), reader.varint() as InodeNumber, reader.u8()];
  if (mixed > 1 || places.some(({ nameCount }) => nameCount === 0)) corrupt("the list of an inode's links is out of range");
  return { places, restTree, isRestMixed: mixed === 1 };
}

function readXattrNames(reader: ByteReader): readonly string[] {
  const count = reader.varint();
  if (count === 0) return noNames;
  const names: string[] = [];
  for (let index = 0; index < count; index++) {
    const name = reader.utf8();
    if (index > 0 && name <= (names[index - 1] as string)) corrupt("names of extended attributes are out of order");
    names.push(name);
  }
  return names;
}

function readByKind(reader: ByteReader, inode: Inode): Inode {
  if (inode.kind === "directory") {
    inode.parent = readInodeNumber(reader);
    inode.entryCount = reader.varint();
    return inode;
  }
  if (inode.kind === "character" || inode.kind === "block") return { ...inode, rdev: reader.varint() };
  if (inode.kind === "symlink") return { ...inode, target: Uint8Array.from(reader.bytes()) };
  return inode;
}

/** Reads one inode where the reader stands. The inline bytes are a view of the input, or null when they are not included. */
export function readInode(reader: ByteReader): Inode {
  if (reader.u8() !== inodeVersion) corrupt("an inode record has an unknown version");
  const kind = readKind(reader);
  const flags = reader.u8();
  if (flags >>> inodeFlagsShift > inodeFlagsMax) corrupt("an inode record has unknown flags");
  const fixed: Inode = {
    ino: readInodeNumber(reader),
    generation: reader.varint(),
    kind,
    mode: readMode(reader),
    flags: flags >>> inodeFlagsShift,
    uid: readId(reader),
    gid: readId(reader),
    nlink: reader.varint(),
    rdev: 0,
    sizeBytes: reader.varint(),
    allocatedBytes: reader.varint(),
    isAllocatedStale: false,
    inlineBytes: reader.varint(),
    atimeSec: readSeconds(reader),
    atimeNsec: readNanoseconds(reader),
    mtimeSec: readSeconds(reader),
    mtimeNsec: readNanoseconds(reader),
    ctimeSec: readSeconds(reader),
    ctimeNsec: readNanoseconds(reader),
    birthSec: readSeconds(reader),
    birthNsec: readNanoseconds(reader),
    parent: 0,
    entryCount: 0,
    target: null,
    inline: null,
    hasExtents: (flags & flagExtents) !== 0,
    xattrNames: noNames,
  };
  const inode = readByKind(reader, fixed);
  inode.xattrNames = readXattrNames(reader);
  if (inode.inlineBytes > inlineBytesMax) corrupt(`inode ${inode.ino} has ${inode.inlineBytes} inline bytes`);
  if (inode.inlineBytes > 0 && (inode.hasExtents || kind !== "file")) corrupt(`inode ${inode.ino} has inline bytes where none can be`);
  if ((flags & flagInline) !== 0) {
    if (inode.inlineBytes === 0) corrupt(`inode ${inode.ino} includes inline bytes but has none`);
    inode.inline = reader.raw(inode.inlineBytes);
  }
  return inode;
}

export function decodeInode(bytes: Uint8Array): Inode {
  const reader = new ByteReader(bytes, "an inode record");
  const inode = readInode(reader);
  if (reader.remaining > 0) {
    const [born, parent, name] = [reader.varint(), reader.varint() as InodeNumber, reader.latin1() as Name];
    if (born > 0) inode.born = born;
    if (parent > 0) inode.home = { parent, name };
    const [charges, tree] = reader.remaining > 0 ? [reader.u8(), reader.varint() as InodeNumber] : [0, 0 as const];
    if (charges > 3) corrupt("an inode has an unknown field");
    if ((charges & 1) !== 0) inode.isOwnerCharged = true;
    if ((charges & 2) !== 0) inode.xattrChargeBytes = reader.varint();
    if (tree !== 0) inode.tree = tree;
    const nameCount = reader.remaining > 0 ? reader.varint() : 0;
    if (nameCount > 0) inode.nameCount = nameCount;
    if (reader.remaining > 0) inode.links = readLinks(reader);
  }
  reader.end();
  return inode;
}

export function encodeDirent(dirent: Dirent): Uint8Array {
  writeKind(shared.begin(), dirent.kind);
  return shared.varint(dirent.ino).take();
}

export function decodeDirent(bytes: Uint8Array): Dirent {
  const reader = new ByteReader(bytes, "a directory entry");
  const kind = readKind(reader);
  const ino = readInodeNumber(reader);
  reader.end();
  return { ino, kind };
}

export function readClientId(reader: ByteReader): ClientId {
  const id = reader.latin1();
  if (!/^[0-9a-f]{32}$/.test(id)) corrupt("a client id is not 32 hex digits");
  return id as ClientId;
}

export function encodeOrphan(owner: ClientId): Uint8Array {
  return shared.begin().latin1(owner).take();
}

export function decodeOrphan(bytes: Uint8Array): ClientId {
  const reader = new ByteReader(bytes, "an orphan record");
  const owner = readClientId(reader);
  reader.end();
  return owner;
}
