/**
 * A stripe: blocks of files from different drives, and the parity over them.
 *
 *   | slot v | length v | levels 1 | per level: is current 1, crc 4 | pieces v | piece … |
 *   piece: | body v | block v | column 1 | at v | length v | crc 4 | is covered 1 |     v = varint
 *
 * The record is kept as a string, in memory as well: that takes a fifth of what objects would take.
 */
import { ByteReader, ByteWriter } from "@cfs/core";

/** One block of a file. Short pieces of one drive lie side by side in a stripe. */
export interface Piece {
  readonly bodyId: number;
  readonly block: number;
  readonly column: number;
  readonly atBytes: number;
  /** The rest of the block is a hole, or past the end of the file. */
  readonly lengthBytes: number;
  crc: number;
  /** False if it could be neither read nor recovered when the parity was encoded. */
  isCovered: boolean;
}

export interface Stripe {
  /** The place of its parity in each parity file, in blocks. */
  readonly slot: number;
  readonly lengthBytes: number;
  /** By level. Null or absent if that level has missed the last change. */
  readonly crcs: (number | null)[];
  readonly pieces: readonly Piece[];
}

const writer = new ByteWriter(4096);

export function encodeStripe({ slot, lengthBytes, crcs, pieces }: Stripe): string {
  writer.begin().varint(slot).varint(lengthBytes).u8(crcs.length);
  for (const crc of crcs) writer.u8(Number(crc !== null)).u32(crc ?? 0);
  writer.varint(pieces.length);
  for (const piece of pieces) {
    writer.varint(piece.bodyId).varint(piece.block).u8(piece.column).varint(piece.atBytes);
    writer.varint(piece.lengthBytes).u32(piece.crc).u8(Number(piece.isCovered));
  }
  return (writer.lend() as Buffer).toString("latin1");
}

export function decodeStripe(record: string): Stripe {
  const reader = new ByteReader(Buffer.from(record, "latin1"), "a stripe");
  const stripe = { slot: reader.varint(), lengthBytes: reader.varint(), crcs: [] as (number | null)[], pieces: [] as Piece[] };
  for (let count = reader.u8(); count > 0; count--) {
    const isCurrent = reader.u8() === 1;
    const crc = reader.u32();
    stripe.crcs.push(isCurrent ? crc : null);
  }
  for (let count = reader.varint(); count > 0; count--) {
    stripe.pieces.push({
      bodyId: reader.varint(),
      block: reader.varint(),
      column: reader.u8(),
      atBytes: reader.varint(),
      lengthBytes: reader.varint(),
      crc: reader.u32(),
      isCovered: reader.u8() === 1,
    });
  }
  reader.end();
  return stripe;
}

export function wholePages(bytes: number): number {
  return Math.ceil(bytes / 4096) * 4096;
}
