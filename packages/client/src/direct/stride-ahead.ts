/**
 * Fetches records before a reader asks for them that takes every n-th of a file.
 *
 * The records of one writer lie side by side in its segments. So a batch of them takes few large
 * reads, and the bytes between them stay on the drives.
 *
 * Invariant: bytes are used only with the version of the file for which they were asked. A failure
 * here is ignored: the read itself meets it again.
 */
import type { Clock } from "@cfs/core";
import { cutViews } from "@cfs/storage/reading";
import type { StoredRange } from "@cfs/storage/reading";
import type { FileVersion } from "@cfs/vfs";

export interface Span {
  readonly offsetBytes: number;
  readonly lengthBytes: number;
}

export interface FetchedSpans {
  /** The bytes of each span. Null where some are missing. */
  readonly spans: readonly (readonly Uint8Array[] | null)[];
  release(): void;
}

export interface StrideAheadParts {
  /** Gets one span or more, all of one length. Does not reject. */
  readonly fetch: (version: FileVersion, spans: readonly Span[]) => Promise<FetchedSpans>;
  readonly clock: Pick<Clock, "after">;
}

interface Batch {
  /** Of its first span, counted from the first read of the stride. */
  readonly firstIndex: number;
  readonly spans: readonly Span[];
  readonly sizeBytes: number;
  readonly fetched: Promise<FetchedSpans>;
  /** The reads that borrow the bytes, and the stride. */
  userCount: number;
}

/** Reads of about the same length and distance, without a change of the file between them. */
interface Stride {
  readonly version: FileVersion;
  readonly seq: number;
  readonly first: Span;
  /** The mean so far; 0 before the second read. */
  strideBytes: number;
  readCount: number;
  /** False if the page cache rounds the reads. */
  isExact: boolean;
  readonly batches: Batch[];
  cancelExpiry: () => void;
}

const readersMax = 64;
const readsMin = 8;
/** The fourth read would fetch the plan of its window, with the records of all writers. */
const exactReadsMin = 3;
/** Rounding moves a read by up to a page, and its forecast by as much again. */
const slackBytes = 8192;
const batchBytesMax = 4 << 20;
const batchSpansMax = 64;
const heldBytesMax = 48 << 20;
const lifeMs = 5_000;

export class StrideAhead {
  readonly #parts: StrideAheadParts;
  /** By reader. The oldest comes first. */
  readonly #strides = new Map<number, Stride>();
  /** Also for reads that have not released their bytes. */
  #heldBytes = 0;

  constructor(parts: StrideAheadParts) {
    this.#parts = parts;
  }

  /**
   * Notes a read. Returns null, or resolves with null, unless its bytes were fetched ahead.
   * `reader` tells the programs of one machine apart, each of which has its own stride.
   */
  read(reader: number, version: FileVersion, span: Span): Promise<StoredRange | null> | null {
    const stride = this.#strides.get(reader);
    if (stride?.version !== version || stride.seq !== version.seq || !continues(stride, span)) {
      this.#begin(reader, version, span);
      return null;
    }
    const index = stride.readCount++;
    const strideBytes = (span.offsetBytes - stride.first.offsetBytes) / index;
    stride.isExact &&= span.lengthBytes === stride.first.lengthBytes && (index === 1 || strideBytes === stride.strideBytes);
    stride.strideBytes = strideBytes;
    const taken = this.#take(stride, index, span);
    if (stride.readCount >= (stride.isExact ? exactReadsMin : readsMin) && stride.batches.length < 2) this.#fetch(reader, stride, span);
    return taken;
  }

  #begin(reader: number, version: FileVersion, first: Span): void {
    const last = this.#strides.get(reader);
    if (last !== undefined) this.#empty(last);
    this.#strides.set(reader, {
      version,
      seq: version.seq,
      first,
      strideBytes: 0,
      readCount: 1,
      isExact: true,
      batches: [],
      cancelExpiry: nothing,
    });
    if (this.#strides.size > readersMax) this.#end(this.#strides.keys().next().value as number);
  }

  #take({ batches }: Stride, index: number, { offsetBytes, lengthBytes }: Span): Promise<StoredRange | null> | null {
    const [batch] = batches;
    if (batch === undefined) return null;
    const at = index - batch.firstIndex;
    const span = batch.spans[at] as Span;
    const skipBytes = offsetBytes - span.offsetBytes;
    const isInside = skipBytes >= 0 && skipBytes + lengthBytes <= span.lengthBytes;
    if (isInside) batch.userCount++;
    if (at === batch.spans.length - 1) this.#leave(batches.shift() as Batch);
    if (!isInside) return null;
    const release = (): void => this.#leave(batch);
    return batch.fetched.then(({ spans }) => {
      const parts = spans[at] ?? null;
      if (parts === null) release();
      return parts && { parts: cutViews(parts, skipBytes, lengthBytes), release };
    });
  }

  /** A stride reaches as far ahead as it has held, and an exact one four times as far. */
  #fetch(reader: number, stride: Stride, read: Span): void {
    const { version, batches, readCount, strideBytes, isExact } = stride;
    const [last, marginBytes] = [batches.at(-1), isExact ? 0 : slackBytes];
    const firstIndex = last === undefined ? readCount : last.firstIndex + last.spans.length;
    const lengthBytes = read.lengthBytes + 2 * marginBytes;
    const length = Math.min(
      batchSpansMax,
      isExact ? 2 * readCount : readCount >>> 1,
      Math.floor(Math.min(batchBytesMax, heldBytesMax - this.#heldBytes) / lengthBytes),
    );
    const spans = Array.from({ length }, (_, at): Span => {
      const offsetBytes = read.offsetBytes + Math.round((firstIndex + at - readCount + 1) * strideBytes) - marginBytes;
      return { offsetBytes: Math.max(0, offsetBytes), lengthBytes };
    }).filter(({ offsetBytes }) => offsetBytes + lengthBytes <= (version.inode?.sizeBytes ?? Number.MAX_SAFE_INTEGER));
    if (spans.length === 0) return;
    this.#heldBytes += spans.length * lengthBytes;
    batches.push({ firstIndex, spans, sizeBytes: spans.length * lengthBytes, fetched: this.#parts.fetch(version, spans), userCount: 1 });
    stride.cancelExpiry();
    stride.cancelExpiry = this.#parts.clock.after(lifeMs, () => this.#end(reader));
  }

  #end(reader: number): void {
    this.#empty(this.#strides.get(reader) as Stride);
    this.#strides.delete(reader);
  }

  #empty(stride: Stride): void {
    stride.cancelExpiry();
    for (const batch of stride.batches) this.#leave(batch);
  }

  #leave(batch: Batch): void {
    if (--batch.userCount > 0) return;
    const release = (fetched: FetchedSpans | null): void => {
      fetched?.release();
      this.#heldBytes -= batch.sizeBytes;
    };
    batch.fetched.then(release, () => release(null));
  }

  close(): void {
    for (const reader of this.#strides.keys()) this.#end(reader);
  }
}

function nothing(): void {}

/** Dense reads are left to read-ahead.ts. */
function continues({ first, strideBytes, readCount }: Stride, { offsetBytes, lengthBytes }: Span): boolean {
  const distanceBytes = offsetBytes - first.offsetBytes;
  if (Math.abs(lengthBytes - first.lengthBytes) > slackBytes || 2 * distanceBytes < 3 * readCount * lengthBytes) return false;
  return readCount === 1 || Math.abs(distanceBytes - readCount * strideBytes) <= slackBytes;
}
