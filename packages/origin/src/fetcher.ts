/**
 * Fetches the blocks of files that only the bucket has, and reads ahead of streams.
 *
 * Invariant: a block is known here from its request until its fill is applied. So any number of
 * readers cause one request for it. A block that is not filled stays a while longer.
 */
import { CfsError, isDefect, RecentMap, shownName, withinMemory } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isBacked, live, locate, originMarkOf, regionBytes } from "@cfs/namespace";
import type { Inode, OriginMark, OriginRange, ReadableState } from "@cfs/namespace";
import type { FileRange } from "@cfs/session/server";
import { ByteBudget } from "@cfs/storage";
import type { Fills } from "./fills.ts";
import { errorForPrograms } from "./origin-node.ts";
import type { OriginNode } from "./origin-node.ts";
import { SpanBuffer, spanBytes } from "./span-memory.ts";

export interface FetcherParts {
  readonly node: OriginNode;
  readonly fills: Fills;
  /** The key of this live file has another object by now, or none. */
  readonly onChanged: (ino: InodeNumber) => void;
}

interface File {
  readonly ino: InodeNumber;
  readonly sizeBytes: number;
  readonly mark: OriginMark;
  /** False for one that only a snapshot has. */
  readonly isLive: boolean;
  /** These two are only for the turn in which the file was found. */
  readonly inode: Inode;
  readonly view: ReadableState;
}

interface Block {
  readonly bytes: Promise<Uint8Array>;
  /** Hold it before the first wait for the bytes. */
  readonly buffer: SpanBuffer;
  /** False if it has not got into the file. */
  readonly filled: Promise<boolean>;
}

const blockBytes = regionBytes;
/** The blocks of one request. */
const spanMax = spanBytes / blockBytes;
const aheadMax = 48;
/** A file of up to so many blocks comes whole. */
const wholeMax = 4;
const versionsMax = 4_096;
const warmStepBytes = 16 << 20;
export const largeWarmsAtOnce = 4;

const keyOf = ({ ino, mark }: File, index: number): string => `${ino} ${mark.serial} ${index}`;
const blockCountOf = ({ sizeBytes }: File): number => Math.ceil(sizeBytes / blockBytes);
const nothing = (): void => undefined;

export function* warmStepsOf(files: readonly { readonly ino: InodeNumber; readonly sizeBytes: number }[]): Generator<OriginRange> {
  for (const { ino, sizeBytes } of files)
    for (let at = 0; at < sizeBytes; at += warmStepBytes)
      yield { ino, offsetBytes: at, lengthBytes: Math.min(warmStepBytes, sizeBytes - at) };
}

export class Fetcher {
  readonly #parts: FetcherParts;
  /** For the blocks on their way. The same again for those that stay. */
  readonly #bytesMax = Math.max(2 * spanMax * blockBytes, withinMemory(256 << 20, 1 / 12));
  readonly #budget = new ByteBudget(this.#bytesMax);
  readonly #coming = new Map<string, Block>();
  #comingBytes = 0;
  /** The oldest first. */
  readonly #unfilled = new Map<string, Uint8Array>();
  #unfilledBytes = 0;
  /** Of files whose key has another object. Null: the bucket has not kept theirs. */
  readonly #versionIds = new RecentMap<string, string | null>(versionsMax);

  constructor(parts: FetcherParts) {
    this.#parts = parts;
  }

  #fileAt(ino: InodeNumber, cut: number): File {
    const view = this.#parts.node.parts.engine.shards.ofInode(ino).state.at(cut);
    const inode = view.inode(ino);
    const mark = inode?.kind === "file" && isBacked(inode) ? originMarkOf(view, inode) : null;
    if (inode === null || mark === null) throw new CfsError("STALE_HANDLE", `inode ${ino} no longer shows its object`);
    return { ino, sizeBytes: inode.sizeBytes, mark, isLive: cut === live, inode, view };
  }

  /** Null unless the live file has the same bytes. After a rename it has them under another key. */
  #liveMarkOf({ ino, mark }: File): OriginMark | null {
    const found = this.#parts.node.marked(ino);
    return found !== null && isBacked(found.inode) && found.mark.serial === mark.serial ? found.mark : null;
  }

  /** See `OriginHooks.read`. */
  async read({ ino, offsetBytes, lengthBytes }: OriginRange, cut: number): Promise<FileRange> {
    const { engine } = this.#parts.node.parts;
    const file = this.#fileAt(ino, cut);
    if (cut !== live && this.#liveMarkOf(file) !== null) {
      const range = await engine.reads.read(ino, offsetBytes, lengthBytes);
      if (this.#liveMarkOf(file) !== null) return range;
      range.release();
      return engine.reads.read(ino, offsetBytes, lengthBytes, cut);
    }
    const [first, end] = [Math.floor(offsetBytes / blockBytes), Math.ceil((offsetBytes + lengthBytes) / blockBytes)];
    if (blockCountOf(file) <= wholeMax) this.#request(file, 0, blockCountOf(file));
    else this.#request(file, first, end);
    this.#readAhead(file, first, end);
    const holds: (() => void)[] = [];
    const parts = Array.from({ length: end - first }, async (_, at) => {
      const key = keyOf(file, first + at);
      const block = this.#coming.get(key);
      if (block !== undefined) holds.push(block.buffer.hold());
      const bytes = this.#unfilled.get(key) ?? (await block?.bytes);
      // The drives have lost a block that the file has.
      const whole = bytes ?? (await this.#get(file, first + at, first + at + 1));
      const beginBytes = (first + at) * blockBytes;
      return whole.subarray(Math.max(0, offsetBytes - beginBytes), offsetBytes + lengthBytes - beginBytes);
    });
    return { lengthBytes, parts: await Promise.all(parts), release: () => holds.forEach((release) => release()) };
  }

  /** Resolves when the drives have the range. */
  async warm({ ino, offsetBytes, lengthBytes }: OriginRange): Promise<void> {
    const file = this.#fileAt(ino, live);
    const [first, end] = [
      Math.floor(offsetBytes / blockBytes),
      Math.min(blockCountOf(file), Math.ceil((offsetBytes + lengthBytes) / blockBytes)),
    ];
    const keys = Array.from({ length: Math.max(0, end - first) }, (_, at) => keyOf(file, first + at));
    for (const key of keys) this.#dropUnfilled(key);
    this.#request(file, first, end);
    const blocks = keys.flatMap((key) => this.#coming.get(key) ?? []);
    await Promise.all(blocks.map(({ bytes }) => bytes));
    if ((await Promise.all(blocks.map(({ filled }) => filled))).every(Boolean)) return;
    throw new CfsError("NO_SPACE", "the drives have not taken the fetched bytes", { details: { next: "see: cfs admin status" } });
  }

  #isKnown(file: File, index: number): boolean {
    const key = keyOf(file, index);
    if (this.#coming.has(key) || this.#unfilled.has(key)) return true;
    return locate(file.view, file.inode, index * blockBytes, blockBytes).every(({ source }) => source.kind !== "origin");
  }

  /** The runs of unknown blocks in [first, end), of at most `countMax` each. */
  *#spans(file: File, first: number, end: number, countMax: number): Generator<readonly [number, number]> {
    for (let begin = first; begin < end; begin++) {
      let stop = begin;
      while (stop < end && stop - begin < countMax && !this.#isKnown(file, stop)) stop++;
      if (stop === begin) continue;
      yield [begin, stop];
      begin = stop - 1;
    }
  }

  #request(file: File, first: number, end: number): void {
    for (const [begin, stop] of this.#spans(file, first, end, spanMax)) this.#begin(file, begin, stop);
  }

  /**
   * The known blocks before a read show how long its stream is. So this needs no record of each
   * reader, also where mounts read the filled blocks from the drives by themselves.
   */
  #readAhead(file: File, first: number, end: number): void {
    const isKept = file.isLive && this.#parts.fills.hasRoom;
    const countMax = isKept ? aheadMax : 2 * spanMax;
    let count = 0;
    for (let index = first - 1; index >= 0 && count < countMax && this.#isKnown(file, index); index--) count += 4;
    const [limit, spanCount] = [Math.min(end + count, blockCountOf(file)), Math.min(spanMax, count)];
    for (const [begin, stop] of this.#spans(file, end, limit, spanCount)) {
      // The next reads make a short span at the end of the window whole.
      const isCutShort = stop === limit && limit < blockCountOf(file) && stop - begin < spanCount;
      if (isCutShort || this.#comingBytes + (stop - begin) * blockBytes > this.#bytesMax) return;
      this.#begin(file, begin, stop);
    }
  }

  #begin(file: File, first: number, end: number): void {
    const { node, fills } = this.#parts;
    const costBytes = Math.min(end * blockBytes, file.sizeBytes) - first * blockBytes;
    const buffer = new SpanBuffer(node.memory);
    const release = buffer.hold();
    const blocks = Array.from({ length: end - first }, (_, at) => {
      const [bytes, filled, key] = [Promise.withResolvers<Uint8Array>(), Promise.withResolvers<boolean>(), keyOf(file, first + at)];
      // Nobody may wait for a block that is read ahead. The work below reports the failure.
      bytes.promise.catch(nothing);
      this.#coming.set(key, { bytes: bytes.promise, buffer, filled: filled.promise });
      return { key, bytes, filled, offsetBytes: (first + at) * blockBytes };
    });
    const fetchAndFill = async (): Promise<void> => {
      const span = await this.#get(file, first, end, buffer.take(costBytes));
      const fillings = blocks.map(async ({ key, bytes: fetched, filled, offsetBytes }, at) => {
        const bytes = span.subarray(at * blockBytes, (at + 1) * blockBytes);
        fetched.resolve(bytes);
        const isFilled =
          file.isLive &&
          (await fills.add(file.mark.id, { ino: file.ino, serial: file.mark.serial, offsetBytes, lengthBytes: bytes.length, bytes }));
        this.#coming.delete(key);
        if (!isFilled) this.#keepUnfilled(key, bytes);
        filled.resolve(isFilled);
        return isFilled;
      });
      // A block that stays keeps the buffer for good, and so does a request that has failed.
      if ((await Promise.all(fillings)).every(Boolean)) release();
    };
    const onError = (reason: unknown): never => {
      for (const { key, bytes, filled } of blocks) {
        this.#coming.delete(key);
        bytes.reject(reason);
        filled.resolve(false);
      }
      throw reason;
    };
    this.#comingBytes += costBytes;
    node.own(
      this.#budget
        .run(costBytes, fetchAndFill)
        .catch(onError)
        .finally(() => (this.#comingBytes -= costBytes)),
    );
  }

  async #get(file: File, first: number, end: number, into?: Uint8Array): Promise<Uint8Array> {
    const { ino, sizeBytes, mark, isLive } = file;
    const version = `${ino} ${mark.etag}`;
    const range = { offsetBytes: first * blockBytes, lengthBytes: Math.min(end * blockBytes, sizeBytes) - first * blockBytes };
    const object = { key: mark.key, etag: mark.etag, sizeBytes };
    try {
      const bucket = await this.#parts.node.bucketOf(mark.id);
      const known = this.#versionIds.get(version);
      const bytes = await bucket.read({ ...object, versionId: known ?? undefined }, range, into);
      if (bytes !== null) return bytes;
      const now = this.#liveMarkOf(file) ?? mark;
      if (now.key !== mark.key || now.etag !== mark.etag) return await this.#get({ ...file, mark: now }, first, end);
      if (isLive) this.#parts.onChanged(ino);
      const versionId = this.#versionIds.set(version, known === undefined ? await bucket.versionIdOf(object) : null);
      const older = versionId === null ? null : await bucket.read({ ...object, versionId }, range);
      if (older !== null) return older;
    } catch (reason) {
      throw isDefect(reason) ? reason : errorForPrograms(reason);
    }
    throw new CfsError("STALE_HANDLE", `${shownName(mark.key)} has been replaced or deleted in its bucket`);
  }

  #keepUnfilled(key: string, bytes: Uint8Array): void {
    this.#dropUnfilled(key);
    this.#unfilled.set(key, bytes);
    this.#unfilledBytes += costOf(bytes);
    for (const oldest of this.#unfilled.keys()) {
      if (this.#unfilledBytes <= this.#bytesMax) return;
      this.#dropUnfilled(oldest);
    }
  }

  #dropUnfilled(key: string): void {
    const bytes = this.#unfilled.get(key);
    if (bytes !== undefined) this.#unfilledBytes -= costOf(bytes);
    this.#unfilled.delete(key);
  }
}

/** A tiny file takes more memory than its bytes. */
function costOf(bytes: Uint8Array): number {
  return Math.max(bytes.length, 1024);
}
