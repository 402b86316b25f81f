/**
 * The catalog has one checksum for a block, so a small read would have to fetch all of it. Once a
 * block is verified, the checksums of its pages stay here, and verify later small reads.
 *
 * Invariant: an entry counts only while the block has the checksum that it was made from.
 */
import { crc32c, crc32cBatch } from "@cfs/native";
import type { Piece } from "../catalog/stripe-format.ts";

export const pageBytes = 4096;
/** An entry takes about 200 bytes, and 4 for each page. These are for 18 GiB of default blocks. */
const bytesMax = 32 << 20;

type Block = Pick<Piece, "bodyId" | "block" | "crc">;

export class PageChecksums {
  readonly #entries = new Map<string, Uint32Array>();
  readonly #entriesMax: number;
  /** Offset and length of each page of a block. */
  readonly #ranges: Uint32Array;

  constructor(blockBytes: number) {
    const pageCount = blockBytes / pageBytes;
    this.#ranges = Uint32Array.from({ length: 2 * pageCount }, (_, at) => (at % 2 === 0 ? (at / 2) * pageBytes : pageBytes));
    this.#entriesMax = bytesMax / (200 + 4 * pageCount);
  }

  /** `bytes` is the whole block. They may be of another version of it, and are ignored then. */
  note(piece: Block, bytes: Uint8Array): void {
    if (crc32c(bytes) !== piece.crc) return;
    if (this.#entries.size >= this.#entriesMax) this.#entries.clear();
    const checksums = new Uint32Array(this.#ranges.length / 2);
    crc32cBatch(bytes, this.#ranges, checksums);
    this.#entries.set(keyOf(piece), checksums);
  }

  of(piece: Block): Uint32Array | undefined {
    return this.#entries.get(keyOf(piece));
  }
}

function keyOf({ bodyId, block, crc }: Block): string {
  return `${bodyId} ${block} ${crc}`;
}

/** `pages` begins at `beginBytes` of its block. */
export function arePagesSound(pages: Uint8Array, beginBytes: number, checksums: Uint32Array): boolean {
  for (let at = 0; at < pages.length; at += pageBytes)
    if (crc32c(pages.subarray(at, at + pageBytes)) !== checksums[(beginBytes + at) / pageBytes]) return false;
  return true;
}
