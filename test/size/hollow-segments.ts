/**
 * Computes the bytes of the segments of a bed, with their headers, chunk tables and parity.
 *
 * All segments have the same bytes, but for a window at the same place of each fragment. In the
 * last data fragment it has the chunk table, and in the others the number of the segment. The code
 * works byte by byte, so only the window needs new parity and new checksums.
 */
import { createHash } from "node:crypto";
import { ByteWriter } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { blake3, crc32c, encodeFragmentHeader, encodeParity } from "@cfs/native";
import { code, dataBytes, files, fragmentBytes, slotBytes, width } from "./layout.ts";
import type { Layout, Piece } from "./layout.ts";

const blockBytes = 4096;
const chunkBytes = 64 << 10;
const windowAtBytes = dataBytes - (code.k - 1) * fragmentBytes;
const windowBytes = 2 * blockBytes;
const rememberedCount = 61;
const noise = createHash("shake128", { outputLength: dataBytes }).update("hollow").digest();

interface Computed {
  turn: number;
  /** The windows of all fragments. */
  readonly windows: Buffer;
  readonly tableHash: Uint8Array;
}

const chunkCountOf = (pieces: readonly Piece[]): number => pieces.reduce((sum, one) => sum + Math.ceil(one.lengthBytes / chunkBytes), 0);
const cut = (bytes: Buffer, index: number, sizeBytes: number): Buffer => bytes.subarray(index * sizeBytes, (index + 1) * sizeBytes);

function addParity(all: Buffer): void {
  const sizeBytes = all.length / width;
  const data = Array.from({ length: code.k }, (_, index) => cut(all, index, sizeBytes));
  encodeParity(data, code.m, all.subarray(code.k * sizeBytes));
}

export function tableBytesOf(pieces: readonly Piece[]): number {
  return 36 + 24 * pieces.length + 64 * chunkCountOf(pieces);
}

/** Of a file in the state: 16 to 3,000 bytes, and most are short. */
export function inlineBytesOf(album: number, file: number): Buffer {
  const begin = (album * 7_919 + file * 4_099) % (dataBytes - blockBytes);
  return noise.subarray(begin, begin + Math.floor(16 * 1.255 ** (file - files.inline)));
}

export class HollowSegments {
  readonly layout: Layout;
  readonly #clusterId: Buffer;
  readonly #payloads = Buffer.alloc(width * fragmentBytes);
  readonly #checksums: Uint32Array[];
  readonly #remembered: Computed[] = [];
  readonly #page = Buffer.alloc(blockBytes);
  readonly #writer = new ByteWriter(windowBytes);

  constructor(layout: Layout, clusterId: string) {
    this.layout = layout;
    this.#clusterId = Buffer.from(clusterId, "hex");
    this.#payloads.set(noise);
    addParity(this.#payloads);
    const length = fragmentBytes / blockBytes;
    this.#checksums = Array.from({ length: width }, (_, index) =>
      Uint32Array.from({ length }, (_unused, block) => crc32c(cut(this.#payloads, index * length + block, blockBytes))),
    );
  }

  /** As storage/src/segment/table-format.ts draws it. */
  #tableOf(turn: number): Uint8Array {
    const { id, album, pieces } = this.layout.segmentAt(turn);
    const writer = this.#writer.begin().u32(0x5453_4643).u16(1).u16(64).i64(id);
    writer
      .u32(pieces.length)
      .u32(chunkCountOf(pieces))
      .u32(16 * pieces.length)
      .u32(dataBytes);
    for (const piece of pieces)
      writer
        .u32(piece.lengthBytes)
        .u16(chunkCountOf([piece]))
        .u16(16);
    const [noHash, noCodec] = [new Uint8Array(32), new Uint8Array(20)];
    for (const { storedOffsetBytes, lengthBytes } of pieces) {
      const sizeBytes = Math.min(chunkBytes, lengthBytes);
      for (let at = 0; at < lengthBytes; at += chunkBytes)
        writer
          .raw(noHash)
          .u32(storedOffsetBytes + at)
          .u32(sizeBytes)
          .u32(sizeBytes)
          .raw(noCodec);
    }
    for (const { file, offsetBytes } of pieces) writer.i64(this.layout.inodeOf(album, file)).i64(offsetBytes);
    return writer.lend();
  }

  #compute(turn: number): Computed {
    const computed = (this.#remembered[turn % rememberedCount] ??= {
      turn: -1,
      windows: Buffer.alloc(width * windowBytes),
      tableHash: new Uint8Array(32),
    });
    if (computed.turn === turn) return computed;
    const { windows, tableHash } = computed;
    for (let index = 0; index < code.k - 1; index++) windows.writeDoubleLE(turn * width + index, index * windowBytes);
    const [table, window] = [this.#tableOf(turn), cut(windows, code.k - 1, windowBytes)];
    window.fill(0).set(table);
    blake3(window.subarray(0, window.writeUInt32LE(crc32c(table), table.length)), tableHash);
    addParity(windows);
    computed.turn = turn;
    return computed;
  }

  /** Header and payload, good until the next call. */
  #viewsOf(fragment: number): readonly Buffer[] {
    const [turn, index] = [Math.floor(fragment / width), fragment % width];
    const { id: segmentId, pieces } = this.layout.segmentAt(turn);
    const { windows, tableHash } = this.#compute(turn);
    const [window, payload] = [cut(windows, index, windowBytes), cut(this.#payloads, index, fragmentBytes)];
    const [checksums, tableBytes] = [this.#checksums[index] as Uint32Array, tableBytesOf(pieces)];
    payload.set(window, windowAtBytes);
    for (const block of [0, 1]) checksums[windowAtBytes / blockBytes + block] = crc32c(cut(window, block, blockBytes));
    encodeFragmentHeader(
      {
        clusterId: this.#clusterId,
        segmentId,
        generation: 1,
        index,
        dataCount: code.k,
        parityCount: code.m,
        fragmentBytes,
        segmentBytes: dataBytes + tableBytes,
        tableBytes,
        tableHash,
      },
      checksums,
      this.#page,
    );
    return [this.#page, payload];
  }

  /**
   * Copies what overlaps. `beginBytes` is where the fragment begins in `target`, also before it.
   */
  copy(fragment: number, target: Uint8Array, beginBytes: number): number {
    let [atBytes, copiedBytes] = [beginBytes, 0];
    for (const view of this.#viewsOf(fragment)) {
      if (atBytes < target.length && atBytes + view.length > 0)
        copiedBytes += view.copy(target, Math.max(0, atBytes), Math.max(0, -atBytes));
      atBytes += view.length;
    }
    return copiedBytes;
  }

  /** The fragment with which these bytes begin. Null unless each of its bytes is right. */
  recognize(view: Uint8Array): number | null {
    const bytes = Buffer.from(view.buffer, view.byteOffset, view.length);
    if (bytes.length < slotBytes || bytes.toString("latin1", 0, 4) !== "CFSF") return null;
    const turn = this.layout.turnOfId(Number(bytes.readBigUInt64LE(24)) as SegmentId);
    if (turn === null) return null;
    const fragment = turn * width + bytes.readUInt8(36);
    const [page, payload] = this.#viewsOf(fragment);
    return page?.equals(bytes.subarray(0, blockBytes)) && payload?.equals(bytes.subarray(blockBytes, slotBytes)) ? fragment : null;
  }

  /** The content of a file, piece by piece. */
  *contentOf(album: number, file: number): Generator<Buffer> {
    if (file >= files.inline) yield inlineBytesOf(album, file);
    for (const [number, pieces] of this.layout.pieces.entries()) {
      const piece = pieces.find((one) => one.file === (file === files.clone ? files.large : file));
      if (piece === undefined) continue;
      for (let index = 0; index < code.k; index++) this.#viewsOf(this.layout.turnOf(album, number) * width + index);
      yield Buffer.copyBytesFrom(this.#payloads, piece.storedOffsetBytes, piece.lengthBytes);
    }
  }
}
