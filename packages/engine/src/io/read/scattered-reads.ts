/**
 * Reads a range that consists of many small pieces, as random writes leave it. A request to a drive
 * costs more than a copy of some blocks. So pieces that lie near each other in a segment share one
 * request, in whatever order the file has them, and all pieces are copied into one buffer.
 *
 * Invariant: a buffer of the pool is held only until its own pieces are copied.
 */
import { allEnded } from "@cfs/core";
import type { ChunkRecord, Segment } from "@cfs/namespace";
import { ByteBudget, cutViews, storedSpanOf } from "@cfs/storage";
import type { SegmentStore } from "@cfs/storage";

/** The bytes from `fromBytes` on of a chunk or a payload, and their place in the result. */
interface Part {
  readonly fromBytes: number;
  readonly lengthBytes: number;
  readonly atBytes: number;
}

export interface ChunkPart extends Part {
  readonly segment: Segment;
  readonly chunk: ChunkRecord;
}

export interface PayloadPart extends Part {
  readonly entryIndex: number;
}

export interface ScatteredRange {
  readonly lengthBytes: number;
  readonly chunks: readonly ChunkPart[];
  readonly payloads: readonly PayloadPart[];
  readonly readPayload: (entryIndex: number) => Promise<Uint8Array>;
}

export interface ScatteredReadsParts {
  readonly store: Pick<SegmentStore, "read">;
  /** Limits what all reads take of the pool. */
  readonly budget: ByteBudget;
  /** The result is borrowed until the next call. */
  readonly unpack: (segment: Segment, chunk: ChunkRecord, stored: readonly Uint8Array[]) => Uint8Array;
}

/** One request to the store. */
interface Span {
  readonly segment: Segment;
  readonly beginBytes: number;
  endBytes: number;
  readonly parts: ChunkPart[];
}

/** To read so many unused bytes costs about as much as a further request. */
const gapBytesMax = 32 << 10;
const spanBytesMax = 1 << 20;
/** Of the results that are being filled. More waiting pieces only burden the garbage collector. */
const resultBytesMax = 4 << 20;
/** The log reads a payload with the blocks around it. */
const payloadCostBytes = 32 << 10;

export class ScatteredReads {
  readonly #parts: ScatteredReadsParts;
  readonly #results = new ByteBudget(resultBytesMax);

  constructor(parts: ScatteredReadsParts) {
    this.#parts = parts;
  }

  /** What no part covers is zeros. */
  read({ lengthBytes, chunks, payloads, readPayload }: ScatteredRange): Promise<Uint8Array> {
    const { budget } = this.#parts;
    return this.#results.run(lengthBytes, async () => {
      const result = Buffer.alloc(lengthBytes);
      const copies = spansOf(chunks).map((span) => budget.run(4096 + span.endBytes - span.beginBytes, () => this.#copySpan(span, result)));
      for (const [entryIndex, parts] of Map.groupBy(payloads, (part) => part.entryIndex)) {
        const copy = async (): Promise<void> => {
          const payload = await readPayload(entryIndex);
          for (const part of parts) copyPart(payload, part, result);
        };
        copies.push(budget.run(payloadCostBytes, copy));
      }
      await allEnded(copies);
      return result;
    });
  }

  async #copySpan({ segment, beginBytes, endBytes, parts }: Span, result: Uint8Array): Promise<void> {
    const stored = await this.#parts.store.read(segment, beginBytes, endBytes - beginBytes);
    try {
      let unpacked: { readonly chunk: ChunkRecord; readonly bytes: Uint8Array } | null = null;
      for (const part of parts) {
        const { chunk } = part;
        const views = cutViews(stored.parts, beginOf(part) - beginBytes, storedBytesOf(part));
        if (chunk.codec === 0) {
          let at = part.atBytes;
          for (const view of views) {
            result.set(view, at);
            at += view.length;
          }
        } else {
          if (unpacked === null || unpacked.chunk !== chunk) unpacked = { chunk, bytes: this.#parts.unpack(part.segment, chunk, views) };
          copyPart(unpacked.bytes, part, result);
        }
      }
    } finally {
      stored.release();
    }
  }
}

function spansOf(chunks: readonly ChunkPart[]): Span[] {
  const spans: Span[] = [];
  for (const part of chunks.toSorted((one, other) => one.segment.id - other.segment.id || beginOf(one) - beginOf(other))) {
    const [last, beginBytes] = [spans.at(-1), beginOf(part)];
    const endBytes = beginBytes + storedBytesOf(part);
    if (last?.segment.id === part.segment.id && beginBytes - last.endBytes <= gapBytesMax && endBytes - last.beginBytes <= spanBytesMax) {
      last.endBytes = Math.max(last.endBytes, endBytes);
      last.parts.push(part);
    } else spans.push({ segment: part.segment, beginBytes, endBytes, parts: [part] });
  }
  return spans;
}

/** A compressed chunk is read as a whole. */
function beginOf({ segment, chunk, fromBytes }: ChunkPart): number {
  return chunk.codec === 0 ? chunk.storedOffsetBytes + fromBytes : storedSpanOf(segment, chunk).beginBytes;
}

function storedBytesOf({ segment, chunk, lengthBytes }: ChunkPart): number {
  return chunk.codec === 0 ? lengthBytes : storedSpanOf(segment, chunk).lengthBytes;
}

function copyPart(source: Uint8Array, { fromBytes, lengthBytes, atBytes }: Part, result: Uint8Array): void {
  result.set(source.subarray(fromBytes, fromBytes + lengthBytes), atBytes);
}
