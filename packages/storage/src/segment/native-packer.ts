/**
 * SegmentPacker by the native addon: one call per segment on a thread of Node's pool.
 *
 * A piece's origin, kept beside the data for salvage and for the compactor: | inode number u64 | offset in the file u64 |, little-endian.
 */
import { assert, ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { ClusterId, SegmentId } from "@cfs/core";
import { decompressChunk, decompressDelta, packedChunkAt, packedChunkCount, packOutputBytes, packSegment, surveyChunks } from "@cfs/native";
import { bufferBytesMax } from "../device/buffer-pool.ts";
import type { BufferPool } from "../device/buffer-pool.ts";
import type { PackedChunk, PackedSegment, PackPiece, PackTarget, SegmentPacker } from "./segment-packer.ts";

const pageBytes = 4096;
/** One for the process: encoding is synchronous. */
const shared = new ByteWriter(16);

export function encodeOrigin(ino: number, offsetBytes: number): Uint8Array {
  return shared.begin().i64(ino).i64(offsetBytes).take();
}

export function decodeOrigin(bytes: Uint8Array): { ino: number; offsetBytes: number } {
  const reader = new ByteReader(bytes, "origin of a piece");
  const origin = { ino: reader.i64(), offsetBytes: reader.i64() };
  reader.end();
  return origin;
}

function nativePieces(pieces: readonly PackPiece[]): Parameters<typeof packSegment>[0] {
  return pieces.map(({ views, ino, offsetBytes }) => ({ views, phase: offsetBytes % pageBytes, origin: encodeOrigin(ino, offsetBytes) }));
}

export class NativePacker implements SegmentPacker {
  readonly #pool: Pick<BufferPool, "takeOrWait" | "give">;
  readonly #clusterId: string;

  /** Of the largest buffer that the pool gives. */
  outBytesMax: number = bufferBytesMax;
  readonly #pack: typeof packSegment;
  readonly survey: typeof surveyChunks;

  /** The simulator gives a `pack` and a `survey` that use no other thread. */
  constructor(
    pool: Pick<BufferPool, "takeOrWait" | "give">,
    clusterId: string,
    pack: typeof packSegment = packSegment,
    survey: typeof surveyChunks = surveyChunks,
  ) {
    this.survey = survey;
    this.#pack = pack;
    this.#pool = pool;
    this.#clusterId = clusterId;
  }

  fits(pieces: readonly PackPiece[], { k, m }: Pick<PackTarget, "k" | "m">): boolean {
    return packOutputBytes(nativePieces(pieces), k, m) <= this.outBytesMax;
  }

  async pack(pieces: readonly PackPiece[], target: PackTarget): Promise<PackedSegment> {
    const native = nativePieces(pieces);
    const outBytes = packOutputBytes(native, target.k, target.m);
    // A drive can have been lost since the caller collected the pieces.
    if (outBytes > this.outBytesMax && !target.isLarge)
      throw new CfsError("IO", `the data does not fit one segment of ${target.k}+${target.m}`);
    const out = target.isLarge ? Buffer.allocUnsafeSlow(outBytes) : await this.#pool.takeOrWait(outBytes);
    try {
      const leftBytes = pieces.map(({ views }) => views.reduce((sum, { length }) => sum + length, 0));
      const packed = await this.#pack(native, {
        dataCount: target.k,
        parityCount: target.m,
        clusterId: this.#clusterId as ClusterId,
        segmentId: target.id as SegmentId,
        generation: target.generation,
        isHashed: target.isHashed ?? true,
        codec: target.isCold === true ? "zstd" : "lz4",
        out,
      });
      const chunks: PackedChunk[] = [];
      for (let index = 0; index < packedChunkCount(packed); index++) {
        const { piece, rawBytes, storedOffset, storedBytes, codec } = packedChunkAt(packed, index);
        leftBytes[piece] = (leftBytes[piece] ?? 0) - rawBytes;
        chunks.push({ piece, rawBytes, storedOffsetBytes: storedOffset, storedBytes, codec });
      }
      assert(!leftBytes.some((bytes) => bytes !== 0), "the chunks of each piece are as long as the piece");
      return { fragmentBytes: packed.fragmentBytes, segmentBytes: packed.segmentBytes, fragments: out, chunks };
    } catch (reason) {
      if (!target.isLarge) this.#pool.give(out);
      throw reason;
    }
  }

  async tryCold(contents: readonly Uint8Array[]): Promise<Pick<PackedSegment, "chunks">> {
    const pieces = contents.map((bytes) => ({ views: [bytes], lengthBytes: bytes.length, ino: 0, offsetBytes: 0 }));
    const { chunks, fragments } = await this.pack(pieces, { id: 1, generation: 1, k: 4, m: 0, isCold: true });
    this.#pool.give(fragments);
    return { chunks };
  }

  unpackDelta(stored: readonly Uint8Array[], base: Uint8Array, target: Uint8Array): void {
    decompressDelta(Buffer.concat(stored), base, target);
  }

  unpackChunk(codec: number, stored: readonly Uint8Array[], target: Uint8Array): void {
    const [only] = stored;
    decompressChunk(codec, stored.length === 1 && only ? only : Buffer.concat(stored), target.length, target);
  }
}
