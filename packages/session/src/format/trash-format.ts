/**
 * What a mount asks about the trash, from session version 14 on. No answer comes with a lease.
 *
 *     request  | action 1 | caller | path | parent v | has a cursor 1 | id |
 *     reply    | count v | entries | leftCount v | isUnset 1 | has a cursor 1 | id |
 *     entry    | id | kind 1 | flags 1 | uid v | removerUid v | size v | held v | expiresMs v | path |
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { readCaller, readKind, readList, readTrashId, writeCaller, writeKind, writeTrashId } from "@cfs/namespace";
import type { Caller, FileKind, TrashId } from "@cfs/namespace";

const actions = ["list", "empty", "purge"] as const;

export interface TrashQuery {
  /** "empty" purges what the caller owns, and answers with that. "purge": only `after`. */
  readonly action: (typeof actions)[number];
  readonly caller: Caller;
  /** Only entries at or below this path, as bytes. Empty: all. */
  readonly path: string;
  /** Not 0: only those of this directory, the newest first and without paths. */
  readonly parent: InodeNumber | 0;
  readonly after: TrashId | null;
}

export interface ListedTrash extends TrashId {
  readonly kind: FileKind;
  readonly uid: number;
  readonly removerUid: number;
  readonly sizeBytes: number;
  /** What only the trash keeps of it. The names of one inode share that. */
  readonly heldBytes: number;
  /** 0 in the first moment. */
  readonly expiresMs: number;
  /** As bytes. Empty if its directory is gone, or closed to the caller. */
  readonly path: string;
  /** Its directory has a name. False without a path. */
  readonly isParentLive: boolean;
}

/** It may be empty before the end. */
export interface TrashPage {
  readonly entries: readonly ListedTrash[];
  /** Entries that the caller sees, and that "empty" has left. */
  readonly leftCount: number;
  /** On the last page of a list by path: no trash is set there, above it or below it. */
  readonly isUnset: boolean;
  readonly next: TrashId | null;
}

function writeCursor(writer: ByteWriter, id: TrashId | null): ByteWriter {
  return id === null ? writer.u8(0) : writeTrashId(writer.u8(1), id);
}

function readCursor(reader: ByteReader): TrashId | null {
  return reader.u8() === 0 ? null : readTrashId(reader);
}

export function writeTrashQuery(writer: ByteWriter, { action, caller, path, parent, after }: TrashQuery): void {
  writeCaller(writer.u8(actions.indexOf(action)), caller);
  writeCursor(writer.latin1(path).varint(parent), after);
}

export function readTrashQuery(reader: ByteReader): TrashQuery {
  const action = actions[reader.u8()];
  if (action === undefined) throw new CfsError("CORRUPT", "a request about the trash has an unknown action");
  return { action, caller: readCaller(reader), path: reader.latin1(), parent: reader.varint() as InodeNumber, after: readCursor(reader) };
}

export function encodeTrashPage({ entries, leftCount, isUnset, next }: TrashPage): Uint8Array {
  const writer = new ByteWriter(4096).varint(entries.length);
  for (const entry of entries) {
    writeKind(writeTrashId(writer, entry), entry.kind);
    writer.u8(entry.isParentLive ? 1 : 0);
    for (const number of [entry.uid, entry.removerUid, entry.sizeBytes, entry.heldBytes, entry.expiresMs]) writer.varint(number);
    writer.latin1(entry.path);
  }
  return writeCursor(writer.varint(leftCount).u8(Number(isUnset)), next).take();
}

export function decodeTrashPage(body: Uint8Array): TrashPage {
  const reader = new ByteReader(body, "trash reply");
  const entries = readList(reader, reader.varint(), () => ({
    ...readTrashId(reader),
    kind: readKind(reader),
    isParentLive: reader.u8() !== 0,
    uid: reader.varint(),
    removerUid: reader.varint(),
    sizeBytes: reader.varint(),
    heldBytes: reader.varint(),
    expiresMs: reader.varint(),
    path: reader.latin1(),
  }));
  const page = { entries, leftCount: reader.varint(), isUnset: reader.u8() !== 0, next: readCursor(reader) };
  reader.end();
  return page;
}
