/**
 * Reading: from a range of a file to its bytes, wherever they are: inline, in the log, in segments,
 * nowhere (zeros).
 *
 * The pieces are looked up in one turn, so they are of one moment; the bytes come later. What is
 * looked up may meanwhile be moved by the packer (then the old place is still good for the grace
 * time) or the payload may be gone from the log (then the lookup is made again).
 */
import { assert, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isBacked, live, locate } from "@cfs/namespace";
import type { ChunkRecord, ExtentSource, Piece, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { FileRange } from "@cfs/session/server";
import { baseOf, ByteBudget, cutViews, isDelta, storedSpanOf } from "@cfs/storage";
import type { BufferPool, SegmentPacker, SegmentStore } from "@cfs/storage";
import type { Shards } from "../../shards/shards.ts";
import type { OriginHooks } from "../origin-hooks.ts";
import { ScatteredReads } from "./scattered-reads.ts";
import type { ChunkPart, PayloadPart } from "./scattered-reads.ts";

export type { FileRange };

export interface ReadPathParts {
  readonly shards: Pick<Shards, "segment"> & { ofInode(ino: InodeNumber): Pick<Shard, "state" | "readPayload"> };
  readonly store: Pick<SegmentStore, "read">;
  readonly packer: SegmentPacker;
  readonly pool: BufferPool;
  /** Hears where a range of a live file lies. */
  readonly onLocated?: (ino: InodeNumber, pieces: readonly Piece[]) => void;
  /** Without it, a read fails where only a bucket has the bytes. */
  readonly origin?: () => Pick<OriginHooks, "read"> | null;
}

const zeroBytes = 1 << 20;
const zeros = Buffer.alloc(zeroBytes);
const nothing = (): void => undefined;
/** A lookup that lost a race with the packer is made again this often. */
const attemptsMax = 5;
/** A range is scattered if it has so many pieces, and they are smaller than this on average. */
const scatteredPiecesMin = 4;
const scatteredPieceBytes = 32 << 10;
/** Reads under way hold this, or a quarter of a larger pool. Rebuilds and other nodes need more. */
const busyBytesMin = 16 << 20;
/** Takes the longest chunk. One for the process: unpacking is synchronous. */
const scratch = Buffer.allocUnsafeSlow(256 << 10);
const baseScratch = Buffer.allocUnsafeSlow(scratch.length);

/** Pieces that one access to the store serves. */
interface Run {
  readonly lengthBytes: number;
  readonly source: ExtentSource | { readonly kind: "hole" };
  /** For plain chunks side by side: the range of the segment's payload. */
  readonly range: {
    readonly segment: Segment;
    readonly beginBytes: number;
    readonly views: { beginBytes: number; lengthBytes: number }[];
  } | null;
}

export class ReadPath {
  readonly #parts: ReadPathParts;
  readonly #busyBytesMax: number;
  readonly #budget: ByteBudget;
  readonly #scattered: ScatteredReads;
  /** Reads chunks for background work, which yields to users and has budgets of its own. */
  readonly #background: ReadPath;

  constructor(parts: ReadPathParts, isBackground = false) {
    const read: SegmentStore["read"] = (segment, offsetBytes, lengthBytes) => parts.store.read(segment, offsetBytes, lengthBytes, true);
    this.#parts = parts;
    this.#busyBytesMax = isBackground ? busyBytesMin : Math.max(busyBytesMin, parts.pool.statistics.sizeBytes / 4);
    this.#budget = new ByteBudget(isBackground ? busyBytesMin / 4 : this.#busyBytesMax);
    this.#background = isBackground ? this : new ReadPath({ ...parts, store: { read } }, true);
    this.#scattered = new ScatteredReads({
      store: parts.store,
      budget: this.#budget,
      unpack: (segment, chunk, stored) => this.#unpack(segment, chunk, stored),
    });
  }

  /** Bytes [offset, offset+length) of the file, cut at its size. */
  async read(ino: InodeNumber, offsetBytes: number, lengthBytes: number, cut: number = live): Promise<FileRange> {
    for (let attempt = 1; ; attempt++) {
      const pieces = this.#lookUp(ino, offsetBytes, lengthBytes, cut);
      if (!Array.isArray(pieces)) return pieces;
      if (pieces.some(({ source }) => source.kind === "origin")) return this.#readAroundOrigin(ino, pieces, cut);
      if (cut === live) this.#parts.onLocated?.(ino, pieces);
      try {
        if (this.#isScattered(pieces)) return await this.#fetchScattered(pieces, ino);
        const range = await this.#fetch(this.#runs(pieces), ino);
        // A mount may never take its reply, so replies do not get the second half of the pool.
        const { usedBytes, sizeBytes } = this.#parts.pool.statistics;
        return usedBytes > sizeBytes / 2 ? copyOf(range) : range;
      } catch (reason) {
        const error = CfsError.from(reason);
        if (attempt >= attemptsMax || error.code === "NO_MEMORY") {
          const fetched = error.code === "NO_MEMORY" ? null : this.#readAnew(ino, offsetBytes, pieces, cut);
          if (fetched !== null) return fetched;
          throw new CfsError(error.code, `inode ${ino}, bytes ${offsetBytes} to ${offsetBytes + lengthBytes}: ${error.message}`, {
            cause: error,
          });
        }
      }
    }
  }

  /** What the drives have lost of an origin, its bucket still has. Null for any other file. */
  #readAnew(ino: InodeNumber, offsetBytes: number, pieces: readonly Piece[], cut: number): Promise<FileRange> | null {
    const origin = this.#parts.origin?.() ?? null;
    const inode = origin && this.#parts.shards.ofInode(ino).state.at(cut).inode(ino);
    if (origin === null || inode === null || !isBacked(inode)) return null;
    return origin.read({ ino, offsetBytes, lengthBytes: pieces.reduce((sum, piece) => sum + piece.lengthBytes, 0) }, cut);
  }

  /** The bucket can take long, so the stored bytes wait for it in plain memory. */
  #readAroundOrigin(ino: InodeNumber, pieces: readonly Piece[], cut: number): Promise<FileRange> {
    const origin = this.#parts.origin?.() ?? null;
    if (origin === null) throw new CfsError("IO", `inode ${ino} has bytes that only the bucket of its origin has`);
    const reads: Promise<FileRange>[] = [];
    let storedBytes = 0;
    for (const [at, { offsetBytes, lengthBytes, source }] of pieces.entries()) {
      storedBytes = source.kind === "origin" ? 0 : storedBytes + lengthBytes;
      if (source.kind === "origin") reads.push(origin.read({ ino, offsetBytes, lengthBytes }, cut));
      else if ((pieces[at + 1]?.source.kind ?? "origin") === "origin")
        reads.push(this.read(ino, offsetBytes + lengthBytes - storedBytes, storedBytes, cut).then(copyOf));
    }
    return joined(reads);
  }

  /** A range of one chunk, whoever points at it. */
  readChunk(source: ExtentSource & { readonly kind: "chunk" }, lengthBytes: number): Promise<FileRange> {
    return this.#background.#fetch(this.#runs([{ offsetBytes: 0, lengthBytes, source }]), null);
  }

  /** Exactly these ranges of chunks, one after the other, whatever the file has by now. */
  readChunks(ino: InodeNumber, pieces: readonly Piece[]): Promise<FileRange> {
    const background = this.#background;
    return this.#isScattered(pieces) ? background.#fetchScattered(pieces, ino) : background.#fetch(this.#runs(pieces), ino);
  }

  #lookUp(ino: InodeNumber, offsetBytes: number, lengthBytes: number, cut: number): FileRange | Piece[] {
    const state = this.#parts.shards.ofInode(ino).state.at(cut);
    const inode = state.inode(ino);
    if (!inode) throw new CfsError("STALE_HANDLE", `inode ${ino} no longer exists`);
    const length = Math.min(lengthBytes, inode.sizeBytes - offsetBytes);
    if (length <= 0) return { lengthBytes: 0, parts: [], release: nothing };
    if (inode.inlineBytes > 0) return inlineRange(state.inline(inode) as Uint8Array, offsetBytes, length);
    return locate(state, inode, offsetBytes, length);
  }

  #isScattered(pieces: readonly Piece[]): boolean {
    if (pieces.length < scatteredPiecesMin) return false;
    const lengthBytes = pieces.reduce((sum, piece) => sum + piece.lengthBytes, 0);
    return lengthBytes < pieces.length * scatteredPieceBytes && !pieces.some((piece) => this.#isEvicted(piece));
  }

  async #fetchScattered(pieces: readonly Piece[], ino: InodeNumber): Promise<FileRange> {
    const chunks: ChunkPart[] = [];
    const payloads: PayloadPart[] = [];
    let atBytes = 0;
    for (const { lengthBytes, source } of pieces) {
      if (source.kind === "log")
        payloads.push({ entryIndex: source.entryIndex, fromBytes: source.payloadOffsetBytes, lengthBytes, atBytes });
      else if (source.kind === "chunk") {
        const { segment, chunk } = this.#chunk(source);
        chunks.push({ segment, chunk, fromBytes: source.rawOffsetBytes, lengthBytes, atBytes });
      }
      atBytes += lengthBytes;
    }
    const readPayload = (entryIndex: number): Promise<Uint8Array> => this.#parts.shards.ofInode(ino).readPayload(entryIndex);
    const bytes = await this.#scattered.read({ lengthBytes: atBytes, chunks, payloads, readPayload });
    return { lengthBytes: atBytes, parts: [bytes], release: nothing };
  }

  /** The result is borrowed until the next call. */
  #unpack(segment: Segment, chunk: ChunkRecord, stored: readonly Uint8Array[]): Uint8Array {
    const { rawBytes } = chunk;
    const whole = rawBytes <= scratch.length ? scratch.subarray(0, rawBytes) : Buffer.allocUnsafeSlow(rawBytes);
    this.#unpackInto(segment, chunk, stored, whole);
    return whole;
  }

  /** `stored` is the `storedSpanOf` the chunk. */
  #unpackInto(segment: Segment, chunk: ChunkRecord, stored: readonly Uint8Array[], target: Uint8Array): void {
    const { packer } = this.#parts;
    if (!isDelta(chunk)) return packer.unpackChunk(chunk.codec, stored, target);
    const base = baseOf(segment, chunk);
    const raw = baseScratch.subarray(0, base.rawBytes);
    packer.unpackChunk(base.codec, cutViews(stored, 0, base.storedBytes), raw);
    packer.unpackDelta(cutViews(stored, chunk.storedOffsetBytes - base.storedOffsetBytes, chunk.storedBytes), raw, target);
  }

  #runs(pieces: readonly Piece[]): Run[] {
    const runs: Run[] = [];
    for (const { lengthBytes, source } of pieces) {
      assert(source.kind !== "origin", "the bytes of a bucket are read apart");
      if (source.kind !== "chunk") {
        runs.push({ lengthBytes, source, range: null });
        continue;
      }
      const { segment, chunk } = this.#chunk(source);
      if (chunk.codec !== 0) {
        runs.push({ lengthBytes, source, range: null });
        continue;
      }
      const beginBytes = chunk.storedOffsetBytes + source.rawOffsetBytes;
      const last = runs.at(-1);
      const end = last?.range ? lastEnd(last.range.views) : 0;
      // Chunks lie side by side but for alignment: a gap of less than a block is read along.
      if (last?.range && last.range.segment === segment && beginBytes >= end && beginBytes - end < 4096) {
        last.range.views.push({ beginBytes, lengthBytes });
        runs[runs.length - 1] = { ...last, lengthBytes: last.lengthBytes + lengthBytes };
      } else {
        runs.push({ lengthBytes, source, range: { segment, beginBytes, views: [{ beginBytes, lengthBytes }] } });
      }
    }
    return runs;
  }

  #chunk(source: ExtentSource & { kind: "chunk" }): { segment: Segment; chunk: ChunkRecord } {
    const segment = this.#parts.shards.segment(source.segment);
    const chunk = segment?.chunks[source.chunkIndex];
    if (!segment || !chunk)
      throw new CfsError("CORRUPT", `segment ${source.segment} chunk ${source.chunkIndex} is in use but does not exist; run: cfs fsck`);
    return { segment, chunk };
  }

  /** `ino`: whose bytes they are; null where none of them are in the log. */
  #fetch(runs: readonly Run[], ino: InodeNumber | null): Promise<FileRange> {
    if (runs.some((run) => this.#isEvicted(run))) return joined(runs.map((run) => this.#fetchBesidePool(run, ino)));
    const costBytes = this.#costBytes(runs);
    return costBytes === 0 ? this.#fetchNow(runs, ino) : this.#budget.run(costBytes, () => this.#fetchNow(runs, ino));
  }

  #isEvicted({ source }: Pick<Piece, "source">): boolean {
    return source.kind === "chunk" && this.#chunk(source).segment.places.length === 0;
  }

  /** The bucket can take long. Meanwhile a read holds neither buffers nor a part of the budget. */
  #fetchBesidePool(run: Run, ino: InodeNumber | null): Promise<FileRange> {
    return this.#isEvicted(run) ? this.#fetchRun(run, ino) : this.#fetch([run], ino).then(copyOf);
  }

  /** About what the runs take of the pool. */
  #costBytes(runs: readonly Run[]): number {
    let costBytes = 0;
    for (const { source, range } of runs) {
      if (source.kind !== "chunk") continue;
      const { segment, chunk } = this.#chunk(source);
      costBytes += 4096 + (range ? lastEnd(range.views) - range.beginBytes : storedSpanOf(segment, chunk).lengthBytes + chunk.rawBytes);
    }
    // One read of very many pieces leaves room for others.
    return Math.min(costBytes, this.#busyBytesMax / 2);
  }

  #fetchNow(runs: readonly Run[], ino: InodeNumber | null): Promise<FileRange> {
    return runs.length === 1 ? this.#fetchRun(runs[0] as Run, ino) : joined(runs.map((run) => this.#fetchRun(run, ino)));
  }

  #fetchRun(run: Run, ino: InodeNumber | null): Promise<FileRange> {
    if (run.range) return this.#fetchPlain(run.range, run.lengthBytes);
    const { source, lengthBytes } = run;
    switch (source.kind) {
      case "hole":
      case "reserved":
        return Promise.resolve({ lengthBytes, parts: zeroParts(lengthBytes), release: nothing });
      case "log":
        return this.#fetchPayload(source, lengthBytes, ino);
      default:
        return this.#fetchPacked(source, lengthBytes);
    }
  }

  async #fetchPlain(range: NonNullable<Run["range"]>, lengthBytes: number): Promise<FileRange> {
    const end = lastEnd(range.views);
    const stored = await this.#parts.store.read(range.segment, range.beginBytes, end - range.beginBytes);
    const whole = end - range.beginBytes === lengthBytes;
    const parts = whole
      ? stored.parts
      : range.views.flatMap((view) => cutViews(stored.parts, view.beginBytes - range.beginBytes, view.lengthBytes));
    return { lengthBytes, parts, release: () => stored.release() };
  }

  async #fetchPayload(
    { entryIndex, payloadOffsetBytes }: ExtentSource & { kind: "log" },
    lengthBytes: number,
    ino: InodeNumber | null,
  ): Promise<FileRange> {
    assert(ino !== null, "bytes in the log are read for a file");
    const payload = await this.#parts.shards.ofInode(ino).readPayload(entryIndex);
    return { lengthBytes, parts: [payload.subarray(payloadOffsetBytes, payloadOffsetBytes + lengthBytes)], release: nothing };
  }

  /** A compressed chunk is read and unpacked as a whole. */
  async #fetchPacked(source: ExtentSource & { kind: "chunk" }, lengthBytes: number): Promise<FileRange> {
    const { pool, store } = this.#parts;
    const { segment, chunk } = this.#chunk(source);
    const span = storedSpanOf(segment, chunk);
    const reading = store.read(segment, span.beginBytes, span.lengthBytes);
    // Small pieces are copied. With a whole chunk for each, one read could use up the pool.
    if (4 * lengthBytes <= chunk.rawBytes || segment.places.length === 0) {
      const stored = await reading;
      try {
        const part = this.#unpack(segment, chunk, stored.parts).subarray(source.rawOffsetBytes, source.rawOffsetBytes + lengthBytes);
        return { lengthBytes, parts: [Buffer.from(part)], release: nothing };
      } finally {
        stored.release();
      }
    }
    // A read asks for all its buffers in one turn. Later it could stand behind a caller that needs
    // the buffers which it holds.
    const [stored, taken] = await Promise.allSettled([reading, pool.takeOrWait(chunk.rawBytes)]);
    try {
      if (stored.status === "rejected") throw stored.reason;
      if (taken.status === "rejected") throw taken.reason;
      const raw = taken.value;
      this.#unpackInto(segment, chunk, stored.value.parts, raw);
      const parts = [raw.subarray(source.rawOffsetBytes, source.rawOffsetBytes + lengthBytes)];
      return { lengthBytes, parts, release: () => pool.give(raw) };
    } catch (reason) {
      if (taken.status === "fulfilled") pool.give(taken.value);
      throw reason;
    } finally {
      if (stored.status === "fulfilled") stored.value.release();
    }
  }
}

/** If one fails, the others are released. */
async function joined(fetches: readonly Promise<FileRange>[]): Promise<FileRange> {
  const results = await Promise.allSettled(fetches);
  const ranges: FileRange[] = [];
  let failed: PromiseRejectedResult | null = null;
  for (const result of results) {
    if (result.status === "fulfilled") ranges.push(result.value);
    else failed ??= result;
  }
  const release = (): void => {
    for (const range of ranges) range.release();
  };
  if (failed) {
    release();
    throw CfsError.from(failed.reason);
  }
  let lengthBytes = 0;
  for (const range of ranges) lengthBytes += range.lengthBytes;
  return { lengthBytes, parts: ranges.flatMap((range) => range.parts), release };
}

/** Moves the bytes to plain memory. */
function copyOf(range: FileRange): FileRange {
  const parts = [Buffer.concat(range.parts)];
  range.release();
  return { lengthBytes: range.lengthBytes, parts, release: nothing };
}

function inlineRange(inline: Uint8Array, offsetBytes: number, lengthBytes: number): FileRange {
  const data = offsetBytes < inline.length ? [inline.subarray(offsetBytes, Math.min(inline.length, offsetBytes + lengthBytes))] : [];
  const tail = lengthBytes - (data[0]?.length ?? 0);
  return { lengthBytes, parts: tail > 0 ? [...data, ...zeroParts(tail)] : data, release: nothing };
}

function zeroParts(lengthBytes: number): Uint8Array[] {
  const parts: Uint8Array[] = [];
  for (let left = lengthBytes; left > 0; left -= zeroBytes) parts.push(zeros.subarray(0, Math.min(left, zeroBytes)));
  return parts;
}

function lastEnd(views: readonly { beginBytes: number; lengthBytes: number }[]): number {
  const last = views.at(-1);
  return last ? last.beginBytes + last.lengthBytes : 0;
}
