/**
 * The basis of a command, as a mount keeps it beside the command (kept-changes.ts). v = varint.
 *
 *     basis   | named v | replaced v | count v | inode … |
 *     inode   | ino v | mode v | flags v | uid v | gid v | nlink v | sizeBytes v | mtime | ctime |
 *     time    | sec i64 | nsec u32 |
 */
import { ByteReader, ByteWriter } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { readList } from "@cfs/namespace";
import type { Basis, SeenInode } from "@cfs/vfs";

const shared = new ByteWriter(1024);

/** The result is borrowed until the next call. */
export function encodeBasis({ named, replaced, inodes }: Basis): Uint8Array {
  const writer = shared.begin().varint(named).varint(replaced).varint(inodes.length);
  for (const seen of inodes) {
    writer.varint(seen.ino).varint(seen.mode).varint(seen.flags).varint(seen.uid).varint(seen.gid).varint(seen.nlink);
    writer.varint(seen.sizeBytes).i64(seen.mtimeSec).u32(seen.mtimeNsec).i64(seen.ctimeSec).u32(seen.ctimeNsec);
  }
  return writer.lend();
}

/** Throws CORRUPT. */
export function decodeBasis(bytes: Uint8Array): Basis {
  const reader = new ByteReader(bytes, "the basis of a kept change");
  const [named, replaced] = [reader.varint() as InodeNumber | 0, reader.varint() as InodeNumber | 0];
  const inodes = readList(reader, reader.varint(), readSeen);
  reader.end();
  return { named, replaced, inodes };
}

function readSeen(reader: ByteReader): SeenInode {
  return {
    ino: reader.varint() as InodeNumber,
    mode: reader.varint(),
    flags: reader.varint(),
    uid: reader.varint(),
    gid: reader.varint(),
    nlink: reader.varint(),
    sizeBytes: reader.varint(),
    mtimeSec: reader.i64(),
    mtimeNsec: reader.u32(),
    ctimeSec: reader.i64(),
    ctimeNsec: reader.u32(),
  };
}
