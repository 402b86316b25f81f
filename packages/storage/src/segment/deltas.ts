/**
 * Deltas in the record of a segment (docs/internals/fragments.md).
 *
 * Invariant: the base of a delta is the nearest chunk before it that is no delta. Only other deltas
 * of that base lie between them. Segments are freed as a whole, so a base needs no reference.
 */
import { CfsError } from "@cfs/core";
import { chunkCodec } from "@cfs/native";
import type { PackedChunk } from "./segment-packer.ts";

type Shape = Pick<PackedChunk, "codec" | "rawBytes" | "storedBytes" | "storedOffsetBytes">;

interface Chunked<Chunk extends Shape> {
  readonly chunks: readonly Chunk[];
}

export function isDelta({ codec }: Pick<Shape, "codec">): boolean {
  return codec === chunkCodec.delta;
}

/** Whether the segment was packed as cold, with some success. */
export function isCold({ chunks }: Chunked<Shape>): boolean {
  return chunks.some(({ codec }) => codec >= chunkCodec.zstd);
}

export function baseOf<Chunk extends Shape>({ chunks }: Chunked<Chunk>, delta: Chunk): Chunk {
  const own = chunks.findIndex(({ storedOffsetBytes }) => storedOffsetBytes === delta.storedOffsetBytes);
  for (let index = own - 1; index >= 0; index--) {
    const chunk = chunks[index] as Chunk;
    if (!isDelta(chunk)) return chunk;
  }
  throw new CfsError("CORRUPT", "a delta has no base in its segment");
}

/** What a reader needs of the segment to unpack the chunk. */
export function storedSpanOf(segment: Chunked<Shape>, chunk: Shape): { beginBytes: number; lengthBytes: number } {
  const beginBytes = (isDelta(chunk) ? baseOf(segment, chunk) : chunk).storedOffsetBytes;
  return { beginBytes, lengthBytes: chunk.storedOffsetBytes + chunk.storedBytes - beginBytes };
}
