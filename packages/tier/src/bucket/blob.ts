/**
 * A blob: whole segments in one object. The chunks of a segment are compressed already.
 *
 *     blob    | "CFSB" | version u32 | offset of the index u32 | sealed segments | sealed index |
 *     index   | segment v | offset v | segmentBytes v | tableBytes v | …            v = varint
 *
 * Each segment is sealed by itself, so one ranged GET fetches and verifies it. The state names its
 * offset. The index makes a blob readable without the state; its tag covers the header too.
 */
import { assert, ByteReader, ByteWriter } from "@cfs/core";
import type { Random, SegmentId } from "@cfs/core";
import type { BlobCopy, BlobEntry, Segment } from "@cfs/namespace";
import { randomHex, sealOverheadBytes } from "./keyring.ts";
import type { Keyring } from "./keyring.ts";

export const blobBytesMax: number = 64 << 20;
/** Large blobs get equal memory, so that the next one can use it. New pages are expensive. */
const [largeBytes, memoryBytes] = [blobBytesMax / 8, blobBytesMax + (1 << 20)];
const magic = 0x4253_4643;
const version = 1;
export const headerBytes: number = 12;
const indexEntryBytesMax = 24;

type SegmentSize = Pick<Segment, "id" | "segmentBytes">;

export function blobKey(blob: string): string {
  return `blobs/${blob}`;
}

export function segmentName(blob: string, id: number): string {
  return `segment ${id} of ${blobKey(blob)}`;
}

export function indexName(blob: string, header: Uint8Array): string {
  return `index ${Buffer.from(header).toString("hex")} of ${blobKey(blob)}`;
}

export function indexOffsetOf(header: Uint8Array): number {
  return new ByteReader(header.subarray(8), "the header of a blob").u32();
}

export function decodeIndex(blob: string, bytes: Uint8Array): BlobEntry[] {
  const entries: BlobEntry[] = [];
  for (const reader = new ByteReader(bytes, `the index of ${blobKey(blob)}`); reader.remaining > 0; reader.varint())
    entries.push({ blob, id: reader.varint() as SegmentId, offsetBytes: reader.varint(), segmentBytes: reader.varint() });
  return entries;
}

export function sealedBytesOf({ segmentBytes }: Pick<Segment, "segmentBytes">): number {
  return segmentBytes + sealOverheadBytes;
}

/**
 * Frees large bytes that nobody else uses. Left to the garbage collector, each few dozen MiB of
 * them make it mark the whole heap.
 */
export function freeBytes({ buffer, length }: Uint8Array): void {
  if (length > Buffer.poolSize && length === buffer.byteLength && buffer instanceof ArrayBuffer) buffer.transfer(0);
}

export class BlobBuilder {
  /** Random, so no blob ever replaces another one. */
  readonly id: string;
  readonly #keyring: Keyring;
  readonly #bytes: Buffer;
  readonly #index = new ByteWriter();
  #lengthBytes = headerBytes;

  /** The blob has space for `segments`. It uses `memory` if that is large enough. */
  constructor(
    { keyring, random }: { readonly keyring: Keyring; readonly random: Random },
    segments: readonly SegmentSize[],
    memory?: ArrayBufferLike,
  ) {
    this.id = randomHex(random, 16);
    this.#keyring = keyring;
    const sizeBytes = segments.reduce((sum, one) => sum + sealedBytesOf(one) + indexEntryBytesMax, headerBytes + sealOverheadBytes);
    const fits = memory !== undefined && memory.byteLength >= sizeBytes;
    this.#bytes = fits
      ? Buffer.from(memory)
      : Buffer.allocUnsafeSlow(sizeBytes > largeBytes ? Math.max(sizeBytes, memoryBytes) : sizeBytes);
  }

  add({ id, segmentBytes }: SegmentSize, tableBytes: number, parts: readonly Uint8Array[]): BlobCopy {
    const offsetBytes = this.#lengthBytes;
    this.#append(segmentName(this.id, id), parts);
    assert(this.#lengthBytes - offsetBytes === sealedBytesOf({ segmentBytes }), "a blob gets whole segments");
    this.#index.varint(id).varint(offsetBytes).varint(segmentBytes).varint(tableBytes);
    return { blob: this.id, offsetBytes, tableBytes };
  }

  finish(): Uint8Array {
    this.#bytes.set(new ByteWriter().u32(magic).u32(version).u32(this.#lengthBytes).take());
    this.#append(indexName(this.id, this.#bytes.subarray(0, headerBytes)), [this.#index.take()]);
    return this.#bytes.subarray(0, this.#lengthBytes);
  }

  #append(name: string, parts: readonly Uint8Array[]): void {
    for (const piece of this.#keyring.seal(name, parts)) {
      this.#bytes.set(piece, this.#lengthBytes);
      this.#lengthBytes += piece.length;
      freeBytes(piece);
    }
  }
}
