/**
 * The answer of a mount to `askLoad`. v = varint.
 *
 *     | elapsed ms v | counts | users | directories | strays | files |
 *     counts = | operations v | read bytes v | written bytes v |
 *     list   = | length v | (uid v | inode v | counts) … |
 */
import { CfsError, loadRowsMax } from "@cfs/core";
import type { ByteReader, ByteWriter, LoadCounts, LoadReport, LoadRow } from "@cfs/core";
import { readList } from "@cfs/namespace";

/** The first version whose mounts answer `askLoad`. */
export const sessionVersionWithLoad = 14;

const uidMax = 2 ** 32 - 1;

function writeCounts(writer: ByteWriter, { operations, readBytes, writtenBytes }: LoadCounts): void {
  writer.varint(operations).varint(readBytes).varint(writtenBytes);
}

export function writeLoad(writer: ByteWriter, { elapsedMs, total, users, directories, strays, files }: LoadReport): ByteWriter {
  writeCounts(writer.varint(elapsedMs), total);
  for (const rows of [users, directories, strays, files]) {
    writer.varint(rows.length);
    for (const row of rows) writeCounts(writer.varint(row.uid).varint(row.ino), row);
  }
  return writer;
}

function readCounts(reader: ByteReader): LoadCounts {
  return { operations: reader.varint(), readBytes: reader.varint(), writtenBytes: reader.varint() };
}

function readRows(reader: ByteReader): readonly LoadRow[] {
  const length = reader.varint();
  if (length > loadRowsMax) throw new CfsError("CORRUPT", `a list of loads has ${length} rows, and the limit is ${loadRowsMax}`);
  const rows = readList(reader, length, () => ({ uid: reader.varint(), ino: reader.varint(), ...readCounts(reader) }));
  if (rows.some(({ uid }) => uid > uidMax)) throw new CfsError("CORRUPT", "a list of loads has a user id of more than 32 bits");
  return rows;
}

export function readLoad(reader: ByteReader): LoadReport {
  const head = { elapsedMs: reader.varint(), total: readCounts(reader) };
  return { ...head, users: readRows(reader), directories: readRows(reader), strays: readRows(reader), files: readRows(reader) };
}
