/**
 * The names of blocks of many files, for the cache of a client. Only with `rulesWithStamps`.
 *
 *     request   | count v | cut v, ino v, firstBlock v, count v | …
 *     reply     | isSecret 1 | for each file: count v, names | …
 *     name      | 0 | or | 16 | 16 bytes |
 *
 * A file can get fewer names than it has asked for. Its other blocks have none.
 */
import { blockNameBytes, blockNamesMax, ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { BlockName, InodeNumber } from "@cfs/core";
import { readList } from "@cfs/namespace";

export interface WantedBlocks {
  readonly cut: number;
  readonly ino: InodeNumber;
  readonly firstBlock: number;
  readonly count: number;
}

export interface BlockNamesRequest {
  readonly kind: "blockNames";
  readonly files: readonly WantedBlocks[];
}

export interface BlockNamesReply {
  readonly isSecret: boolean;
  readonly files: readonly (readonly (BlockName | null)[])[];
}

/** Of all files in one request. */
export const requestBlocksMax: number = 512;

export function writeBlockNamesRequest(writer: ByteWriter, { files }: BlockNamesRequest): void {
  writer.varint(files.length);
  for (const { cut, ino, firstBlock, count } of files) writer.varint(cut).varint(ino).varint(firstBlock).varint(count);
}

export function readBlockNamesRequest(reader: ByteReader): BlockNamesRequest {
  let blockCount = 0;
  const files = readList(reader, reader.varint(), (): WantedBlocks => {
    const file = { cut: reader.varint(), ino: reader.varint() as InodeNumber, firstBlock: reader.varint(), count: reader.varint() };
    blockCount += file.count;
    if (file.count < 1 || file.count > blockNamesMax || blockCount > requestBlocksMax)
      throw new CfsError("CORRUPT", `a request may name 1 to ${blockNamesMax} blocks of a file, and ${requestBlocksMax} in all`);
    return file;
  });
  return { kind: "blockNames", files };
}

export function encodeBlockNames({ isSecret, files }: BlockNamesReply): Uint8Array {
  const writer = new ByteWriter(1024).u8(Number(isSecret));
  for (const names of files) {
    writer.varint(names.length);
    for (const name of names) writer.latin1(name ?? "");
  }
  return writer.lend();
}

function readName(reader: ByteReader): BlockName | null {
  const name = reader.latin1();
  if (name === "") return null;
  if (name.length !== blockNameBytes) throw new CfsError("CORRUPT", `the name of a block has ${name.length} bytes`);
  return name;
}

export function decodeBlockNames(body: Uint8Array): BlockNamesReply {
  const reader = new ByteReader(body, "names of blocks");
  const isSecret = reader.u8() !== 0;
  const files: (BlockName | null)[][] = [];
  while (reader.remaining > 0) files.push(readList(reader, reader.varint(), readName));
  return { isSecret, files };
}
