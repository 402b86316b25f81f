/**
 * DRIVE/segments/term: for which epoch the drive works.
 *
 *   block 0 and block 1, 4096 bytes apart   | term 8 | first container 8 | crc32c of both 4 |
 *
 * The nodes that serve change while the drive goes on. Their epoch is the term of the drive, and
 * the number of the first container of that term tells what is older. A restart of the node that
 * has the drive changes neither.
 * The blocks are written in turns and in place: a torn write leaves the other one, and a full drive
 * needs no space for it. The first term is written to both. So a block that is wrong or missing
 * may have had a later term than the other one.
 */
import { ByteReader, ByteWriter } from "@cfs/core";
import { crc32c } from "@cfs/native";
import { openPlain } from "../device/io.ts";
import type { Io, IoFile } from "../device/io.ts";
import { nullIfMissing } from "./container-files.ts";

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

/** The latest term that can be read; term 0 if there is none. */
export async function readServingTerm(io: Io, directory: string): Promise<ServingTerm & { readonly isWhole: boolean }> {
  const file = await io.open(`${directory}/term`, openPlain).catch(nullIfMissing);
  if (file === null) return { ...noTerm, isWhole: false };
  try {
    const [one, other] = [await readBlock(io, file, 0), await readBlock(io, file, 1)];
    return { ...(one.term > other.term ? one : other), isWhole: one !== noTerm && other !== noTerm };
  } finally {
    await io.close(file);
  }
}

async function readBlock(io: Io, file: IoFile, block: 0 | 1): Promise<ServingTerm> {
  const bytes = Buffer.alloc(recordBytes);
  await io.read(file, bytes, block * blockBytes);
  const reader = new ByteReader(bytes, "the serving term of a drive");
  if (crc32c(bytes.subarray(0, fieldBytes)) !== bytes.readUInt32LE(fieldBytes)) return noTerm;
  return { term: reader.i64(), firstContainer: reader.i64(), block };
}

/** Durable when it resolves. `block` is not the one of the term before. */
export async function writeServingTerm(
  io: Io,
  directory: string,
  { term, firstContainer, block }: ServingTerm,
  isFirst: boolean,
): Promise<void> {
  const fields = new ByteWriter(recordBytes).i64(term).i64(firstContainer).take();
  const record = new ByteWriter(recordBytes).raw(fields).u32(crc32c(fields)).take();
  const file = await io.open(`${directory}/term`, { ...openPlain, create: true });
  try {
    for (const at of isFirst ? [0, 1] : [block]) await io.write(file, [record], at * blockBytes);
    await io.syncData(file);
  } finally {
    await io.close(file);
  }
  await io.syncDirectory(directory);
}
