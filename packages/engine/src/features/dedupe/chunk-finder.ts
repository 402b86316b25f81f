/**
 * Cuts windows of files into chunks, and finds stored chunks with the same bytes.
 *
 * Invariant: two chunks count as equal only after this server has read both and compared them. So
 * no hash is trusted, and a sound copy is never given up for one that cannot be read.
 */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { regionBytes } from "@cfs/namespace";
import type { Fingerprint, KvState, QueuedFile } from "@cfs/namespace";
import type { SegmentPacker } from "@cfs/storage";
import type { Goals } from "../../io/placement/goals.ts";
import type { ReadPath } from "../../io/read/read-path.ts";
import { hasRoomForUsers } from "../../upkeep/reclaim/back-references.ts";
import type { ChunkSource } from "../../upkeep/reclaim/moves.ts";
import type { Stretch } from "../../upkeep/reclaim/stretches.ts";
import { partOf } from "./file-windows.ts";
import type { FileWindow } from "./file-windows.ts";

export interface ChunkFinderParts {
  readonly reads: Pick<ReadPath, "readChunks">;
  readonly goals: Pick<Goals, "parityOf">;
  readonly packer: Pick<SegmentPacker, "survey">;
  /** Then a read that fails says nothing about the data. */
  readonly isTroubled: () => boolean;
  readonly logger: Logger;
}

export interface FoundChunk {
  readonly fingerprint: Fingerprint;
  readonly bytes: Buffer;
  /** The places that have these bytes. */
  readonly uses: [Stretch, ...Stretch[]];
}

export interface CutWindow {
  readonly chunks: readonly FoundChunk[];
  /** What of the file still waits. */
  readonly rest: QueuedFile;
}

/** The first 52 bits. */
function shortHash(hash: Uint8Array): number {
  const view = new DataView(hash.buffer, hash.byteOffset, 8);
  return view.getUint32(0) * 2 ** 20 + (view.getUint32(4) >>> 12);
}

export class ChunkFinder {
  readonly #parts: ChunkFinderParts;

  constructor(parts: ChunkFinderParts) {
    this.#parts = parts;
  }

  async cut({ file, tenant, stretches, endBytes }: FileWindow): Promise<CutWindow> {
    const chunks: FoundChunk[] = [];
    let beginBytes = endBytes;
    for (const stretch of stretches) {
      const bytes = await this.#read(stretch);
      if (bytes === null) continue;
      const cuts = [...(await this.#parts.packer.survey(bytes))];
      // The end of a window is no border of the content, so the next window has that chunk.
      const isCutShort = endBytes < file.endBytes && stretch.offsetBytes + stretch.lengthBytes === endBytes;
      if (isCutShort && (cuts.length > 1 || stretch.offsetBytes > file.beginBytes)) beginBytes -= cuts.pop()?.lengthBytes ?? 0;
      for (const { offsetBytes, lengthBytes, hash } of cuts) {
        const [fingerprint, use] = [{ tenant, hash: shortHash(hash) }, partOf(stretch, offsetBytes, lengthBytes)];
        chunks.push({ fingerprint, bytes: bytes.subarray(offsetBytes, offsetBytes + lengthBytes), uses: [use] });
      }
    }
    return { chunks, rest: { ...file, beginBytes } };
  }

  /** Joins equal chunks, and keeps the order. */
  distinct(chunks: readonly FoundChunk[]): FoundChunk[] {
    const firsts = new Map<string, FoundChunk>();
    const found: FoundChunk[] = [];
    for (const chunk of chunks) {
      const key = `${chunk.fingerprint.tenant} ${chunk.fingerprint.hash}`;
      const first = firsts.get(key);
      if (first === undefined) firsts.set(key, chunk);
      if (first !== undefined && this.areEqual(first.bytes, chunk.bytes)) first.uses.push(...chunk.uses);
      else found.push(chunk);
    }
    return found;
  }

  /** A live chunk on the drives with these bytes, and with no less parity than their files need. */
  async storedCopy(state: KvState, { fingerprint, bytes, uses }: FoundChunk): Promise<ChunkSource | null> {
    const id = state.dedupe.lookUp(fingerprint);
    const segment = id !== null && state.dedupe.isAlive(id) ? state.segment(id.segment) : null;
    if (id === null || segment === null || segment.places.length === 0 || !hasRoomForUsers(segment, id.chunkIndex)) return null;
    const chunk = segment.chunks[id.chunkIndex];
    if (chunk?.rawBytes !== bytes.length || chunk.fingerprint?.tenant !== fingerprint.tenant) return null;
    if (this.#parts.goals.parityOf(uses.flatMap(({ references }) => references)) > segment.m) return null;
    const source = { kind: "chunk", ...id, rawOffsetBytes: 0 } as const;
    const [use] = uses;
    const stored = await this.#read({ ...use, references: [{ ...use, source }] });
    return stored !== null && this.areEqual(stored, bytes) ? source : null;
  }

  areEqual(one: Buffer, other: Buffer): boolean {
    return one.equals(other);
  }

  /** Exactly the chunks that the swaps will name. Null if they are damaged, or were freed. */
  async #read(stretch: Stretch): Promise<Buffer | null> {
    const { reads, isTroubled, logger } = this.#parts;
    const bytes = Buffer.allocUnsafeSlow(stretch.lengthBytes);
    try {
      for (let at = 0; at < bytes.length;) {
        const range = await reads.readChunks(stretch.ino, partOf(stretch, at, regionBytes).references);
        for (const part of range.parts) {
          bytes.set(part, at);
          at += part.length;
        }
        range.release();
      }
      return bytes;
    } catch (reason) {
      if (!(reason instanceof CfsError) || isTroubled() || (reason.code !== "CORRUPT" && reason.code !== "IO")) throw reason;
      logger.warn("data that cannot be read is not deduplicated", { ino: stretch.ino, reason: reason.message });
      return null;
    }
  }
}
