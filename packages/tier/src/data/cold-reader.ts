/**
 * Reads evicted data: fetches whole segments by ranged requests, reads ahead of a program that
 * reads in sequence, and stores the segments on the drives again.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import type { FileRange } from "@cfs/engine";
import { RateLimit } from "@cfs/engine";
import { live, locate } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import { ByteBudget } from "@cfs/storage";
import type { StoredRange } from "@cfs/storage";
import { fullness } from "../tier-context.ts";
import type { TierContext } from "../tier-context.ts";
import type { Evictor } from "./evictor.ts";
import { storeAgain } from "./recall.ts";

/** In memory, also those on their way. */
const cachedBytesMax = 80 << 20;
const cachedMs = 10_000;
const fetchBytesMax = 32 << 20;
/**
 * Of all files together. It is more than is under way, so a slow moment of a reader costs nothing.
 */
const aheadBytesMax = 56 << 20;
const aheadSegmentsMax = 32;
/** The kernel sends the reads of a sequence a little out of order. */
const disorderBytes = 8 << 20;
const sequencesMax = 32;
/** Of the segments that are being stored. */
const storeBytesMax = 7 << 20;
const storesMax = 64;

interface Sequence {
  endBytes: number;
  readBytes: number;
  aheadEndBytes: number;
  atMs: number;
}

export class ColdReader {
  readonly #tier: TierContext;
  readonly #placement: Pick<Evictor, "isForced" | "noteUse" | "noteDamage">;
  readonly #rate: RateLimit;
  readonly #fetches = new ByteBudget(fetchBytesMax);
  readonly #stores = new ByteBudget(storeBytesMax);
  /** The oldest goes first. If a use counted, read segments would push out those ahead. */
  readonly #cached = new Map<SegmentId, { readonly bytes: Promise<Uint8Array>; readonly sizeBytes: number; atMs: number }>();
  readonly #storing = new Map<SegmentId, Promise<void>>();
  readonly #sequences = new Map<InodeNumber, Sequence>();
  #cachedBytes = 0;
  #readCount = 0;

  constructor(tier: TierContext, placement: Pick<Evictor, "isForced" | "noteUse" | "noteDamage">) {
    this.#tier = tier;
    this.#placement = placement;
    this.#rate = new RateLimit(tier.clock, () => tier.settings.options.downloadBytesPerSecond || Number.POSITIVE_INFINITY);
  }

  /** A read of a mount. */
  read(ino: InodeNumber, offsetBytes: number, lengthBytes: number, cut: number = live): Promise<FileRange> {
    const before = this.#readCount;
    // It looks up its segments, and calls `readCopy`, before it returns.
    const reading = this.#tier.engine.reads.read(ino, offsetBytes, lengthBytes, cut);
    if (this.#readCount > before || this.#sequences.has(ino)) this.#readAhead(ino, offsetBytes, lengthBytes, cut);
    return reading;
  }

  async readCopy(segment: Segment, offsetBytes: number, lengthBytes: number): Promise<StoredRange> {
    this.#readCount++;
    const bytes = await this.#load(segment);
    if (segment.places.length > 0) this.#placement.noteDamage(segment.id);
    return { parts: [bytes.subarray(offsetBytes, offsetBytes + lengthBytes)], release: () => undefined };
  }

  #readAhead(ino: InodeNumber, offsetBytes: number, lengthBytes: number, cut: number): void {
    const { state } = this.#tier.engine.shards.ofInode(ino);
    const known = this.#sequences.get(ino);
    if (known === undefined && this.#sequences.size >= sequencesMax) return;
    const isNext = known !== undefined && Math.abs(offsetBytes - known.endBytes) <= disorderBytes;
    const sequence = isNext ? known : { endBytes: 0, readBytes: 0, aheadEndBytes: 0, atMs: 0 };
    sequence.endBytes = Math.max(sequence.endBytes, offsetBytes + lengthBytes);
    sequence.readBytes += lengthBytes;
    sequence.atMs = this.#tier.clock.monotonicMs();
    if (cut !== live && !state.versions.cuts.kept.includes(cut)) return;
    const inode = state.at(cut).inode(ino);
    if (inode?.hasExtents !== true || sequence.endBytes >= inode.sizeBytes) return void this.#sequences.delete(ino);
    this.#sequences.set(ino, sequence);
    const beginBytes = Math.max(sequence.aheadEndBytes, sequence.endBytes);
    const endBytes = Math.min(
      inode.sizeBytes,
      sequence.endBytes + Math.min(4 * sequence.readBytes, Math.floor(aheadBytesMax / this.#sequences.size)),
    );
    if (endBytes <= beginBytes) return;
    sequence.aheadEndBytes = endBytes;
    const ids = locate(state.at(cut), inode, beginBytes, endBytes - beginBytes).flatMap(({ source }) =>
      source.kind === "chunk" ? source.segment : [],
    );
    for (const id of [...new Set(ids)].slice(0, aheadSegmentsMax)) {
      const segment = state.segment(id);
      // The read that needs it reports a failure.
      if (segment?.copy !== undefined && segment.places.length === 0) this.#load(segment).catch(() => undefined);
    }
  }

  #load(segment: Segment): Promise<Uint8Array> {
    const { id, segmentBytes: sizeBytes } = segment;
    const bytes = this.#cached.get(id)?.bytes ?? this.#fetchAndKeep(segment);
    if (!this.#cached.has(id)) this.#cachedBytes += sizeBytes;
    this.#cached.set(id, { bytes, sizeBytes, atMs: this.#tier.clock.monotonicMs() });
    while (this.#cachedBytes > cachedBytesMax) this.#forget(this.#cached.keys().next().value as SegmentId);
    return bytes;
  }

  #fetchAndKeep(segment: Segment): Promise<Uint8Array> {
    const { id } = segment;
    const fetching = this.#fetch(segment);
    const hasRoom = (): boolean => this.#storing.size < storesMax && this.#tier.fullness < fullness.recallEnds;
    fetching
      .then(
        async (bytes) => (hasRoom() && !(await this.#placement.isForced(id)) && hasRoom() ? this.#store(id, bytes) : undefined),
        () => this.#forget(id),
      )
      .catch((reason: unknown) =>
        this.#tier.logger.debug("a fetched segment was not kept", { segment: id, reason: CfsError.from(reason).message }),
      );
    return fetching;
  }

  #fetch(segment: Segment): Promise<Uint8Array> {
    const { bucket, engine } = this.#tier;
    return this.#fetches.run(segment.segmentBytes, async () => {
      await this.#rate.take(segment.segmentBytes);
      const copy = engine.shards.segment(segment.id)?.copy ?? segment.copy;
      if (copy === undefined) throw new CfsError("IO", `segment ${segment.id} is neither on the drives nor in S3`);
      return bucket.readSegment(segment, copy).catch((cause: unknown) => {
        // A program must not take a missing bucket for a missing file.
        throw new CfsError("IO", CfsError.from(cause).text, { cause });
      });
    });
  }

  #store(id: SegmentId, bytes: Uint8Array): Promise<void> {
    this.#placement.noteUse(id);
    const storing =
      this.#storing.get(id) ??
      this.#stores.run(bytes.length, () => storeAgain(this.#tier, id, bytes)).finally(() => this.#storing.delete(id));
    this.#storing.set(id, storing);
    return storing;
  }

  /** Brings a segment to the drives. False when they are fuller than `fullnessMax`. */
  async recall(id: SegmentId, fullnessMax: number): Promise<boolean> {
    const segment = this.#tier.engine.shards.segment(id);
    if (segment === null || segment.places.length > 0 || segment.liveBytes === 0) return true;
    if (this.#tier.fullness >= fullnessMax) return false;
    const bytes = await this.#fetch(segment);
    if (this.#tier.fullness >= fullnessMax) return false;
    await this.#store(id, bytes);
    return true;
  }

  /** For a queue: data that the bucket has lost must not hold up the rest. */
  recallUnlessLost(id: SegmentId, fullnessMax: number): Promise<boolean> {
    return this.recall(id, fullnessMax).catch((reason: unknown) => {
      const { cause, text } = CfsError.from(reason);
      if (!(cause instanceof CfsError) || cause.code !== "CORRUPT") throw reason;
      this.#tier.logger.warn("a segment cannot be fetched", { segment: id, reason: text });
      return true;
    });
  }

  #forget(id: SegmentId): void {
    this.#cachedBytes -= this.#cached.get(id)?.sizeBytes ?? 0;
    this.#cached.delete(id);
  }

  /** Frees the memory of reads that have ended. */
  trim(): void {
    const oldMs = this.#tier.clock.monotonicMs() - cachedMs;
    for (const [id, { atMs }] of this.#cached) if (atMs < oldMs) this.#forget(id);
    for (const [ino, { atMs }] of this.#sequences) if (atMs < oldMs) this.#sequences.delete(ino);
  }

  async close(): Promise<void> {
    this.#rate.close();
    for (const id of this.#cached.keys()) this.#forget(id);
    await Promise.allSettled(this.#storing.values());
  }
}
