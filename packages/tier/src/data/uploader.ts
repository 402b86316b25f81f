/**
 * Packs segments into blobs and uploads them. A record names its copy only after the store has
 * confirmed the blob.
 */
import { CfsError, inParallel, pause, Serial } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { noteProgress } from "@cfs/engine";
import type { Shards } from "@cfs/engine";
import { isCacheOnly } from "@cfs/namespace";
import type { BlobCopy, Segment } from "@cfs/namespace";
import { BlobBuilder, blobBytesMax, blobKey } from "../bucket/blob.ts";
import type { TierContext } from "../tier-context.ts";

/** Callers hand over about so many at a time. */
export const segmentsPerUpload: number = 4_096;
/** One is filled while the others travel. */
const blobsAtOnce = 3;
/** While programs write faster than this, uploads are held to `politeBytesPerSecond`. */
const busyBytesPerSecond = 48 << 20;
const politeBytesPerSecond = 8 << 20;
const lookMs = 250;
/** A fast writer that waits for the drives still counts for so long. */
const busyMs = 750;

export interface UploadOrder {
  /** Throws when the upload is not wanted any more. */
  readonly check: () => void;
  /** Default: segments without a copy. */
  readonly isDue?: (segment: Segment) => boolean;
  /** Programs that write fast go first. Default: false. */
  readonly isPolite?: () => boolean;
}

/** What the blobs of one upload share. */
interface Line {
  /** The collector of a later roster may not have asked this node for its open blobs. */
  readonly shards: Shards;
  /** Of blobs that have arrived. */
  readonly memory: ArrayBufferLike[];
  travellingCount: number;
  /** Of the blob that has arrived last. */
  msPerByte: number;
  /** The blob that has left last. */
  last: { readonly atMs: number; readonly sizeBytes: number };
}

const readBytesMax = 3 << 20;

export class Uploader {
  readonly #tier: TierContext;
  readonly #turns = new Serial();
  readonly #fills = new Serial();
  #foreground = { atMs: 0, writtenBytes: 0 };
  #busyUntilMs = 0;
  #paidMs = 0;
  /** Blobs that may be in the bucket, and that no record names yet. */
  readonly unnamed: Set<string> = new Set();
  /** Segments that were left out, because they cannot be read. */
  readonly unreadable: Set<SegmentId> = new Set();
  /** That list was full, so only a search finds them all. */
  hasLeftOutMore = false;

  constructor(tier: TierContext) {
    this.#tier = tier;
  }

  async upload(ids: readonly SegmentId[], order: UploadOrder): Promise<void> {
    const line: Line = {
      shards: this.#tier.engine.shards.pinned,
      memory: [],
      travellingCount: 0,
      msPerByte: 0,
      last: { atMs: 0, sizeBytes: 0 },
    };
    if (ids.length > 0)
      await this.#turns.run(() => inParallel(this.#batches(ids, order), blobsAtOnce, (batch) => this.#uploadBlob(batch, order, line)));
  }

  *#batches(ids: readonly SegmentId[], { isDue = ({ copy }) => copy === undefined }: UploadOrder): Generator<Segment[]> {
    let [batch, sizeBytes, count]: [Segment[], number, number] = [[], 0, 0];
    for (const id of ids) {
      // First, or a segment whose shard has left would fail each later set.
      this.unreadable.delete(id);
      const segment = this.#tier.engine.shards.segment(id);
      if (segment === null || !isDue(segment) || isCacheOnly(segment)) continue;
      // A blob travels at full speed, so a limit needs small ones. Small first ones start early.
      const bytesMax = Math.min(
        blobBytesMax * Math.min(1, (count + 1) / (blobsAtOnce + 1)),
        this.#tier.settings.options.uploadBytesPerSecond || blobBytesMax,
      );
      if (batch.length > 0 && sizeBytes + segment.segmentBytes > bytesMax) {
        yield batch;
        [batch, sizeBytes, count] = [[], 0, count + 1];
      }
      batch.push(segment);
      sizeBytes += segment.segmentBytes;
    }
    if (batch.length > 0) yield batch;
  }

  async #uploadBlob(segments: readonly Segment[], order: UploadOrder, line: Line): Promise<void> {
    const { bucket } = this.#tier;
    line.shards.team.mustLast();
    const blob = new BlobBuilder(bucket, segments, line.memory.pop());
    const changes: { kind: "copy"; segment: SegmentId; copy: BlobCopy }[] = [];
    await this.#fills.run(() =>
      inParallel(segments, 2, async ({ id, segmentBytes }) => {
        await this.pace(segmentBytes, order);
        const copy = await this.#add(blob, id);
        if (copy !== null) changes.push({ kind: "copy", segment: id, copy });
      }),
    );
    if (changes.length === 0) return;
    this.unnamed.add(blob.id);
    try {
      await this.#send(blob, line);
      this.#tier.mustBeActive();
      await this.#tier.commit(changes, line.shards);
    } finally {
      this.unnamed.delete(blob.id);
    }
  }

  /**
   * Blobs that leave together arrive together, and the line is idle until the next ones are filled.
   * So they leave at even distances.
   */
  async #send(blob: BlobBuilder, line: Line): Promise<void> {
    const { bucket, clock } = this.#tier;
    const bytes = blob.finish();
    const dueMs = (): number => line.last.atMs + (line.last.sizeBytes * line.msPerByte) / blobsAtOnce;
    while (line.travellingCount > 0 && clock.monotonicMs() < dueMs()) await pause(clock, 10);
    const atMs = clock.monotonicMs();
    line.last = { atMs, sizeBytes: bytes.length };
    line.travellingCount++;
    await bucket.put(blobKey(blob.id), bytes).finally(() => line.travellingCount--);
    line.msPerByte = (clock.monotonicMs() - atMs) / bytes.length;
    line.memory.push(bytes.buffer);
  }

  async #add(blob: BlobBuilder, id: SegmentId): Promise<BlobCopy | null> {
    const { engine, bucket, logger } = this.#tier;
    const segment = engine.shards.segment(id);
    if (segment === null) return null;
    try {
      const tableBytes = await engine.segments.tableBytes(segment);
      if (segment.places.length === 0 && segment.copy !== undefined)
        return blob.add(segment, tableBytes, [await bucket.readSegment(segment, segment.copy)]);
      using stack = new DisposableStack();
      const parts: Uint8Array[] = [];
      // Wide segments would use up the pool, so only their last part stays there.
      for (let at = 0; at < segment.segmentBytes; at += readBytesMax) {
        const range = await engine.segments.read(segment, at, Math.min(readBytesMax, segment.segmentBytes - at), true);
        const isLast = at + readBytesMax >= segment.segmentBytes;
        parts.push(...(isLast ? range.parts : [Buffer.concat(range.parts)]));
        if (isLast) stack.defer(() => range.release());
        else range.release();
      }
      return blob.add(segment, tableBytes, parts);
    } catch (reason) {
      this.#tier.mustBeOpen();
      const { code, message } = CfsError.from(reason);
      if (engine.others.isAnyAway || (code !== "IO" && code !== "CORRUPT")) throw reason;
      // Data that is lost must not keep all other data out of the bucket.
      logger.warn("a segment cannot be read for its upload", { segment: id, reason: message });
      if (this.unreadable.size >= segmentsPerUpload) this.hasLeftOutMore = true;
      else if (segment.copy === undefined) this.unreadable.add(id);
      return null;
    }
  }

  /** Waits until so many bytes fit the rate. A new rate takes effect at once. */
  async pace(bytes: number, { check, isPolite }: UploadOrder): Promise<void> {
    const { clock } = this.#tier;
    for (; ; await pause(clock, lookMs / 5)) {
      check();
      // A wait for the rate is no hang.
      noteProgress();
      const limit = this.#tier.settings.options.uploadBytesPerSecond || Number.POSITIVE_INFINITY;
      const costMs = (bytes * 1000) / (this.#isForegroundBusy() && isPolite?.() === true ? Math.min(limit, politeBytesPerSecond) : limit);
      const nowMs = clock.monotonicMs();
      if (costMs > 0 && this.#paidMs > nowMs) continue;
      this.#paidMs = costMs === 0 ? 0 : Math.max(this.#paidMs, nowMs - lookMs) + costMs;
      return;
    }
  }

  #isForegroundBusy(): boolean {
    const [atMs, writtenBytes] = [this.#tier.clock.monotonicMs(), this.#tier.engine.figures.bytesWritten];
    const last = this.#foreground;
    // No mean over the time since the last look: after an idle hour it would hide any writer.
    const isBusy = writtenBytes - last.writtenBytes > (busyBytesPerSecond * lookMs) / 1000;
    if (isBusy) this.#busyUntilMs = atMs + busyMs;
    if (isBusy || atMs - last.atMs >= lookMs) this.#foreground = { atMs, writtenBytes };
    return atMs < this.#busyUntilMs;
  }
}
