/**
 * DRIVE/segments/term: for which epoch the drive works.
 *
 *   block 0 and block 1, 4096 bytes apart   | term 8 | first container 8 | crc32c of both 4 |
 *
 * The nodes that serve change while the drive goes on. Their epoch is the term of the drive, and
 * the number of the first container of that term tells what is older. A restart of the node that
 * has the drive changes neither.
 * The blocks are written in turns and in place: a torn write leaves the other one, and a full drive
 * needs no space for it. A damaged file counts as term 0 whose first container is 0: then nothing
 * is old until the next term begins.
 */
import { ByteReader, ByteWriter } from "@cfs/core";
import { openPlain } from "../device/io.ts";
import type { Io, IoFile } from "../device/io.ts";
import { crc32cTable } from "../journal/crc32c.ts";

export interface ServingTerm {
  readonly term: number;
  /** Containers below this number are of earlier terms. */
  readonly firstContainer: number;
  /** Which block says so. */
  readonly block: 0 | 1;
}

const blockBytes = 4096;
const recordBytes = 20;
const fieldBytes = 16;
const noTerm: ServingTerm = { term: 0, firstContainer: 0, block: 1 };

export async function readServingTerm(io: Io, directory: string): Promise<ServingTerm> {
  if (!(await io.list(directory)).includes("term")) return noTerm;
  const file = await io.open(`${directory}/term`, openPlain);
  try {
    const [one, other] = [await readBlock(io, file, 0), await readBlock(io, file, 1)];
    return one.term > other.term ? one : other;
  } finally {
    await io.close(file);
  }
}

async function readBlock(io: Io, file: IoFile, block: 0 | 1): Promise<ServingTerm> {
  const bytes = Buffer.alloc(recordBytes);
  await io.read(file, bytes, block * blockBytes);
  const reader = new ByteReader(bytes, "the serving term of a drive");
  if (crc32cTable(bytes.subarray(0, fieldBytes)) !== bytes.readUInt32LE(fieldBytes)) return noTerm;
  return { term: reader.i64(), firstContainer: reader.i64(), block };
}

/** Durable when it resolves. `block` is not the one of the term before. */
export async function writeServingTerm(io: Io, directory: string, { term, firstContainer, block }: ServingTerm): Promise<void> {
  const fields = new ByteWriter(recordBytes).i64(term).i64(firstContainer).take();
  const record = new ByteWriter(recordBytes).raw(fields).u32(crc32cTable(fields)).take();
  const file = await io.open(`${directory}/term`, { ...openPlain, create: true });
  try {
    await io.write(file, [record], block * blockBytes);
    await io.syncData(file);
  } finally {
    await io.close(file);
  }
  await io.syncDirectory(directory);
}
