/**
 * The port that turns pieces of files into the fragments of a segment; the native addon implements it (native-packer.ts).
 */
import type { ChunkShape } from "@cfs/namespace";
import type { SurveyedChunk, SurveyOptions } from "@cfs/native";

export interface PackPiece {
  readonly views: readonly Uint8Array[];
  readonly lengthBytes: number;
  readonly ino: number;
  readonly offsetBytes: number;
}

export interface PackedChunk extends ChunkShape {
  /** Index of the piece that the chunk is cut from; chunks come in piece order and in order of offset. */
  readonly piece: number;
}

export interface PackedSegment {
  readonly fragmentBytes: number;
  readonly segmentBytes: number;
  /** k+m times header page and payload, in pool memory: the caller gives it back. */
  readonly fragments: Uint8Array;
  readonly chunks: readonly PackedChunk[];
}

export interface PackTarget {
  readonly id: number;
  readonly generation: number;
  readonly k: number;
  readonly m: number;
  /** Default: true. Hashes, and borders that follow the content, are most of the work for a byte. */
  readonly isHashed?: boolean;
  /** Default: false, which is LZ4. True: zstd, and deltas between similar neighbours. */
  readonly isCold?: boolean;
  /** Default: false. True: the fragments lie outside the pool, and can be more than `fits`. */
  readonly isLarge?: boolean;
}

export interface SegmentPacker {
  /** Whether `pack` takes so much data in this layout. */
  fits(pieces: readonly PackPiece[], layout: Pick<PackTarget, "k" | "m">): boolean;
  /** The pieces are borrowed until the promise settles. */
  pack(pieces: readonly PackPiece[], target: PackTarget): Promise<PackedSegment>;
  /** Undoes a chunk's codec into `target`, which is exactly `rawBytes` long. CORRUPT when it does not come out so. */
  unpackChunk(codec: number, stored: readonly Uint8Array[], target: Uint8Array): void;
  /** The same for a delta, with the raw bytes of its base. */
  unpackDelta(stored: readonly Uint8Array[], base: Uint8Array, target: Uint8Array): void;
  /** What a cold `pack` would make of these pieces. */
  tryCold(contents: readonly Uint8Array[]): Promise<Pick<PackedSegment, "chunks">>;
  /** The chunks that a hashed `pack` would cut from a piece. */
  survey(bytes: Uint8Array, options?: SurveyOptions): Promise<SurveyedChunk[]>;
}
