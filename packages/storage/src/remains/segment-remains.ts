/**
 * Reads as much of a segment as its remaining fragments give. A server fails a whole read for one
 * lost block. Here each block counts by itself, and a data fragment needs no other one.
 *
 * Invariant: each returned byte has passed its checksum, or was rebuilt from such bytes.
 */
import { CfsError, RecentMap } from "@cfs/core";
import type { ChunkShape, FragmentPlace, Segment } from "@cfs/namespace";
import { decompressChunk, decompressDelta } from "@cfs/native";
import { baseOf, isDelta } from "../segment/deltas.ts";
import type { FragmentHeader } from "../segment/fragment-codec.ts";
import { blockBytes, fragmentRanges } from "../segment/fragment-format.ts";
import { nativeCodec } from "../segment/native-codec.ts";
import type { DriveRemains, RemainingFile } from "./drive-remains.ts";

export interface StoredSegment extends Pick<Segment, "generation" | "k" | "m" | "fragmentBytes"> {
  readonly id: number;
  readonly places: readonly (FragmentPlace | undefined)[];
  readonly chunks: readonly ChunkShape[];
}

export interface FoundBytes {
  /** From the beginning of the range that was asked for. */
  readonly atBytes: number;
  readonly bytes: Uint8Array;
}

interface Fragment {
  readonly file: RemainingFile;
  readonly payloadAt: number;
  readonly checksums: Uint8Array;
}

const searchBytes = 64 << 10;

function headerIn(page: Buffer): FragmentHeader | null {
  try {
    return page.toString("latin1", 0, 4) === "CFSF" ? nativeCodec.decodeHeader(page) : null;
  } catch (reason) {
    if (CfsError.from(reason).code === "CORRUPT") return null;
    throw reason;
  }
}

export class SegmentRemains {
  readonly #clusterId: string | null;
  readonly #drivesAt: (index: number) => readonly DriveRemains[];
  readonly #fragments = new RecentMap<string, Promise<Fragment | null>>(8_192);

  /** `drivesAt`: the drives that may have this index in the table. The headers decide. */
  constructor(clusterId: string | null, drivesAt: (index: number) => readonly DriveRemains[]) {
    this.#clusterId = clusterId;
    this.#drivesAt = drivesAt;
  }

  #isOwn(header: FragmentHeader | null): header is FragmentHeader {
    return header !== null && header.clusterId === (this.#clusterId ?? header.clusterId);
  }

  /** Finds the fragments of a container without any record of them. */
  async *search(file: RemainingFile): AsyncGenerator<{ readonly header: FragmentHeader; readonly offsetBytes: number }> {
    for (let offsetBytes = 0; offsetBytes < file.sizeBytes;) {
      const [begin, window] = [offsetBytes, await file.read(offsetBytes, searchBytes)];
      for (; offsetBytes < begin + searchBytes; offsetBytes += blockBytes) {
        const header = headerIn(window.subarray(offsetBytes - begin, offsetBytes - begin + blockBytes));
        if (!this.#isOwn(header)) continue;
        yield { header, offsetBytes };
        offsetBytes += header.fragmentBytes;
      }
    }
  }

  async #find({ id, generation, k, m, fragmentBytes, places }: StoredSegment, index: number): Promise<Fragment | null> {
    const place = places[index];
    if (place === undefined) return null;
    for (const drive of this.#drivesAt(place.drive)) {
      const file = await drive.container(place.container);
      if (file === null) continue;
      const header = headerIn(await file.read(place.offsetBytes, blockBytes));
      if (!this.#isOwn(header) || header.segment !== id || header.generation !== generation || header.index !== index) continue;
      if (header.k === k && header.m === m && header.fragmentBytes === fragmentBytes)
        return { file, payloadAt: place.offsetBytes + blockBytes, checksums: header.checksums };
    }
    return null;
  }

  async #ownBlocks(segment: StoredSegment, index: number, first: number, count: number): Promise<(Uint8Array | null)[]> {
    const key = JSON.stringify([segment.id, index, segment.places[index]]);
    const fragment = await (this.#fragments.get(key) ?? this.#fragments.set(key, this.#find(segment, index)));
    if (fragment === null) return Array.from({ length: count }, () => null);
    const bytes = await fragment.file.read(fragment.payloadAt + first * blockBytes, count * blockBytes);
    const isWhole = nativeCodec.verifyBlocks(bytes, fragment.checksums, first, count);
    return Array.from({ length: count }, (_, at) => {
      const block = bytes.subarray(at * blockBytes, (at + 1) * blockBytes);
      return isWhole || nativeCodec.verifyBlocks(block, fragment.checksums, first + at, 1) ? block : null;
    });
  }

  async #blocks(segment: StoredSegment, index: number, first: number, count: number): Promise<(Uint8Array | null)[]> {
    const { k, m } = segment;
    const own = await this.#ownBlocks(segment, index, first, count);
    if (!own.includes(null)) return own;
    const all = await Promise.all(
      Array.from({ length: k + m }, async (_, other) => (other === index ? own : this.#ownBlocks(segment, other, first, count))),
    );
    return own.map((block, at) => {
      const present = all.map((blocks) => blocks[at] ?? null);
      if (block !== null || present.filter((one) => one !== null).length < k) return block;
      const rebuilt = Buffer.alloc(blockBytes);
      nativeCodec.rebuild(k, m, present, index, rebuilt);
      return rebuilt;
    });
  }

  /** The readable stretches of a range of the payload, in order. Neighbours are joined. */
  async #read(segment: StoredSegment, offsetBytes: number, lengthBytes: number): Promise<FoundBytes[]> {
    const ranges = fragmentRanges(segment.fragmentBytes, offsetBytes, lengthBytes).map(({ index, offset, length }) => {
      const first = Math.floor(offset / blockBytes);
      return this.#blocks(segment, index, first, Math.ceil((offset + length) / blockBytes) - first);
    });
    const found: FoundBytes[] = [];
    const run: Uint8Array[] = [];
    for (const [at, block] of [...(await Promise.all(ranges)).flat(), null].entries()) {
      if (block !== null) run.push(block);
      if (block !== null || run.length === 0) continue;
      const begin = (at - run.length) * blockBytes - (offsetBytes % blockBytes);
      found.push({ atBytes: Math.max(0, begin), bytes: Buffer.concat(run.splice(0)).subarray(Math.max(0, -begin), lengthBytes - begin) });
    }
    return found;
  }

  /** A range of the payload; null if any of it is lost. */
  async readWhole(segment: StoredSegment, offsetBytes: number, lengthBytes: number): Promise<Uint8Array | null> {
    const [found] = await this.#read(segment, offsetBytes, lengthBytes);
    return found?.bytes.length === lengthBytes ? found.bytes : null;
  }

  /** The readable stretches of a range of a chunk's raw bytes. */
  async readChunk(segment: StoredSegment, chunk: ChunkShape, offsetBytes: number, lengthBytes: number): Promise<FoundBytes[]> {
    if (chunk.codec === 0) return this.#read(segment, chunk.storedOffsetBytes + offsetBytes, lengthBytes);
    const raw = await this.#unpack(segment, chunk);
    return raw === null ? [] : [{ atBytes: 0, bytes: raw.subarray(offsetBytes, offsetBytes + lengthBytes) }];
  }

  async #unpack(segment: StoredSegment, chunk: ChunkShape): Promise<Uint8Array | null> {
    const stored = await this.readWhole(segment, chunk.storedOffsetBytes, chunk.storedBytes);
    const base = isDelta(chunk) ? await this.#unpack(segment, baseOf(segment, chunk)) : undefined;
    if (stored === null || base === null) return null;
    const raw = Buffer.alloc(chunk.rawBytes);
    try {
      if (base === undefined) decompressChunk(chunk.codec, stored, raw.length, raw);
      else decompressDelta(stored, base, raw);
      return raw;
    } catch (reason) {
      if (CfsError.from(reason).code === "CORRUPT") return null;
      throw reason;
    }
  }
}
