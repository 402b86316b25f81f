/**
 * A pack is one object with the bytes of many writes. Its table is in the metadata.
 *
 * Table: | version 1 | object name | count 4 | blocks |
 * Block: | entry index | inode | offset in the file | length | crc32c |
 * The object is the bytes of the blocks in this order, and nothing else.
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";

/** A part of one write. It is the unit of reading, checking and freeing. */
export interface Block {
  readonly entryIndex: number;
  readonly ino: InodeNumber;
  readonly fileOffsetBytes: number;
  readonly lengthBytes: number;
  readonly checksum: number;
}

export interface PlacedBlock extends Block {
  readonly packOffsetBytes: number;
}

export interface Pack {
  readonly object: string;
  readonly sizeBytes: number;
  readonly blocks: readonly PlacedBlock[];
  readonly blocksByEntry: ReadonlyMap<number, readonly PlacedBlock[]>;
}

const version = 1;

export function encodePack(object: string, blocks: readonly Block[]): Uint8Array {
  const writer = new ByteWriter().u8(version).latin1(object).u32(blocks.length);
  for (const block of blocks)
    writer.i64(block.entryIndex).i64(block.ino).i64(block.fileOffsetBytes).u32(block.lengthBytes).u32(block.checksum);
  return writer.take();
}

export function decodePack(bytes: Uint8Array): Pack {
  const reader = new ByteReader(bytes, "the table of a pack");
  if (reader.u8() !== version) throw new CfsError("NOT_SUPPORTED", "a newer cfs has written this store; start that one");
  const object = reader.latin1();
  const blocks: PlacedBlock[] = [];
  let sizeBytes = 0;
  for (let left = reader.u32(); left > 0; left--) {
    const block = {
      entryIndex: reader.i64(),
      ino: reader.i64() as InodeNumber,
      fileOffsetBytes: reader.i64(),
      lengthBytes: reader.u32(),
      checksum: reader.u32(),
      packOffsetBytes: sizeBytes,
    };
    blocks.push(block);
    sizeBytes += block.lengthBytes;
  }
  reader.end();
  return { object, sizeBytes, blocks, blocksByEntry: Map.groupBy(blocks, ({ entryIndex }) => entryIndex) };
}
