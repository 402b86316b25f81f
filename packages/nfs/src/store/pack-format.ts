/**
 * A pack is one object with the bytes of many writes. Its table is in the metadata.
 *
 * Table: | version 1 | object name | count 4 | blocks |
 * Block: | entry index | inode | offset in the file | length | crc32c |
 * The blocks are sorted by entry index. The object is their bytes in this order, and nothing else.
 */
import { ByteReader, ByteWriter, CfsError, firstNotBefore } from "@cfs/core";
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

export const version = 1;
const recordBytes = 32;
const lengthAt = 24;

export function encodePack(object: string, blocks: readonly Block[]): Uint8Array {
  const writer = new ByteWriter().u8(version).latin1(object).u32(blocks.length);
  for (const block of blocks)
    writer.i64(block.entryIndex).i64(block.ino).i64(block.fileOffsetBytes).u32(block.lengthBytes).u32(block.checksum);
  return writer.take();
}

/** One read can need the tables of hundreds of packs. So a table decodes only the wanted blocks. */
export class Pack {
  readonly object: string;
  readonly #records: Buffer;
  /** Where each block begins in the object, and where the last one ends. */
  readonly #offsets: Uint32Array;

  constructor(table: Uint8Array) {
    const reader = new ByteReader(table, "the table of a pack");
    if (reader.u8() !== version) throw new CfsError("NOT_SUPPORTED", "a newer cfs has written this store; start that one");
    this.object = reader.latin1();
    const count = reader.u32();
    if (reader.remaining !== count * recordBytes) throw new CfsError("CORRUPT", `the table of the pack ${this.object} has a wrong length`);
    this.#records = Buffer.from(table.subarray(table.length - reader.remaining));
    this.#offsets = new Uint32Array(count + 1);
    for (let index = 0, sum = 0; index < count; index++)
      this.#offsets[index + 1] = sum += this.#records.readUInt32LE(index * recordBytes + lengthAt);
  }

  get sizeBytes(): number {
    return this.#offsets.at(-1) as number;
  }

  /** An estimate of the memory that this table takes. */
  get memoryBytes(): number {
    return 512 + this.#records.length + this.#offsets.byteLength;
  }

  blocks(): PlacedBlock[] {
    return this.#between(0, this.#offsets.length - 1);
  }

  blocksOf(entryIndex: number): PlacedBlock[] {
    return this.#between(this.#countBefore(entryIndex), this.#countBefore(entryIndex + 1));
  }

  #countBefore(entryIndex: number): number {
    return firstNotBefore(this.#offsets.length - 1, (at) => this.#numberAt(at * recordBytes) < entryIndex);
  }

  #between(begin: number, end: number): PlacedBlock[] {
    const blocks: PlacedBlock[] = [];
    for (let index = begin, at = begin * recordBytes; index < end; index++, at += recordBytes) {
      blocks.push({
        entryIndex: this.#numberAt(at),
        ino: this.#numberAt(at + 8) as InodeNumber,
        fileOffsetBytes: this.#numberAt(at + 16),
        lengthBytes: this.#records.readUInt32LE(at + lengthAt),
        checksum: this.#records.readUInt32LE(at + 28),
        packOffsetBytes: this.#offsets[index] as number,
      });
    }
    return blocks;
  }

  #numberAt(at: number): number {
    return this.#records.readInt32LE(at + 4) * 2 ** 32 + this.#records.readUInt32LE(at);
  }
}
