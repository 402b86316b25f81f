/**
 * An open image in a cluster: one sparse file.
 *
 * The writer has a mark on the file. The vfs checks that mark in the same step in which it makes a
 * change, while it has the write lease. To remove the mark, another process needs that lease. It
 * gets the lease behind all changes of the writer, or after the server has suspended the writer's
 * session. Then the removal changes the ctime, so the late changes conflict and stay out of the
 * file. So no change can follow a fence.
 *
 * The same check stops a change of a piece that a copy still borrows (lazy-copies.ts).
 */
import { CfsError } from "@cfs/core";
import type { Awaitable, ReadResult } from "@cfs/vfs";
import { blockBytes, fenced } from "../backend.ts";
import type { Disk, Extent } from "../backend.ts";
import { copyMark, pieceBytes, sourceMark } from "./lazy-copies.ts";
import type { LazyCopies } from "./lazy-copies.ts";
import { plainWrite, punchHole, root } from "./volume-files.ts";
import type { VolumeFile, VolumeFiles } from "./volume-files.ts";

export interface ClusterDiskParts {
  readonly files: VolumeFiles;
  readonly file: VolumeFile;
  readonly copies: LazyCopies;
}

type PieceState = Promise<void> | "free";

const transferBytesMax = 1 << 20;
/** Each extent costs a request to the server. */
const extentsMax = 64;
/** After so many short holes in a row, block status calls the next `fragmentedBytes` data. */
const shortHolesMax = 3;
const shortHoleBytes = 128 << 10;
const fragmentedBytes = 4 << 20;

const roundDown = (offsetBytes: number): number => Math.floor(offsetBytes / blockBytes) * blockBytes;
const roundUp = (offsetBytes: number): number => Math.ceil(offsetBytes / blockBytes) * blockBytes;

export class ClusterDisk implements Disk {
  readonly #parts: ClusterDiskParts;
  readonly #image: string;
  readonly #writerMark: string | null;
  /** By the marks that tie the file to other images: the pieces that are free of them, or soon. */
  #ties = new Map<string, Map<number, PieceState>>();
  readonly #borrowed = new CfsError("AGAIN", "a copy borrows this piece");
  #isComplete = false;

  /** `writerMark` is null for a reader. */
  constructor(parts: ClusterDiskParts, image: string, writerMark: string | null) {
    this.#parts = parts;
    this.#image = image;
    this.#writerMark = writerMark;
    parts.files.vfs.guardChanges(parts.file.handle, (marks, offsetBytes) => {
      if (writerMark === null || !marks.includes(writerMark)) throw fenced();
      if (marks.length === 1) return;
      const ties = marks.filter((mark) => mark.startsWith(copyMark) || mark.startsWith(sourceMark));
      if (ties.every((mark) => this.#ties.get(mark)?.get(Math.floor(offsetBytes / pieceBytes)) === "free")) return;
      this.#ties = new Map(ties.map((mark) => [mark, this.#ties.get(mark) ?? new Map<number, PieceState>()]));
      throw this.#borrowed;
    });
  }

  async read(offsetBytes: number, target: Uint8Array): Promise<void> {
    const { vfs } = this.#parts.files;
    for (let done = 0; done < target.length;) {
      done = await this.#look(offsetBytes + done, async ({ handle }, limitBytes) => {
        const end = Math.min(target.length, done + transferBytesMax, limitBytes - offsetBytes);
        const result = await vfs.read(handle, offsetBytes + done, end - done);
        let at = done;
        for (const part of result.parts) {
          target.set(part, at);
          at += part.length;
        }
        result.release();
        if (at > done) return at;
        target.fill(0, done, end);
        return end;
      });
    }
  }

  async lend(offsetBytes: number, lengthBytes: number): Promise<ReadResult | null> {
    const { files, file } = this.#parts;
    if (!this.#isComplete || lengthBytes > transferBytesMax) return null;
    files.checkLeases();
    const result = await files.vfs.read(file.handle, offsetBytes, lengthBytes);
    if (result.lengthBytes === lengthBytes) return result;
    result.release();
    return null;
  }

  write(offsetBytes: number, data: Uint8Array): Promise<void> {
    const { files, file } = this.#parts;
    return this.#change(offsetBytes, offsetBytes + data.length, transferBytesMax, (begin, end) =>
      files.vfs.write(file.handle, begin, data.subarray(begin - offsetBytes, end - offsetBytes), plainWrite),
    );
  }

  async zero(offsetBytes: number, lengthBytes: number): Promise<void> {
    const { files, file } = this.#parts;
    const endBytes = offsetBytes + lengthBytes;
    const punch = (begin: number, end: number): Promise<void> =>
      this.#change(begin, end, pieceBytes, (from, to) => files.vfs.allocate(file.handle, punchHole, from, to - from, root));
    if (lengthBytes <= pieceBytes) return punch(offsetBytes, endBytes);
    // mkfs and fstrim discard terabytes, and most of that is a hole already.
    for (let at = offsetBytes; at < endBytes && (at = await this.#nextData(at)) < endBytes;) {
      const end = Math.min(endBytes, (Math.floor(at / pieceBytes) + 1) * pieceBytes);
      await punch(at, end);
      at = end;
    }
    // A fenced writer must fail, also if it has found nothing to change.
    if (this.#writerMark === null || (await files.xattrNames(file.ino, this.#writerMark)).length === 0) throw fenced();
  }

  /** The caller must ask `takeLoss` afterwards. */
  async flush(): Promise<void> {
    await this.#parts.files.vfs.whenDurable(this.#parts.file.ino);
  }

  /** Reports once that a change was lost after it had succeeded. */
  takeLoss(): CfsError | null {
    return this.#parts.files.vfs.takeError(this.#parts.file.handle);
  }

  async extents(offsetBytes: number, lengthBytes: number, countMax: number): Promise<Extent[]> {
    const endBytes = offsetBytes + lengthBytes;
    const extents: Extent[] = [];
    for (let at = offsetBytes; at < endBytes && extents.length < Math.min(countMax, extentsMax);) {
      const holeEnd = this.#isComplete ? at : roundDown(await this.#nextData(at));
      const [end, isHole] = holeEnd > at ? [holeEnd, true] : await this.#look(at, (file, limit) => this.#extentAt(file, at, limit));
      const stop = Math.min(end, endBytes);
      const before = extents.at(-1)?.isHole === isHole ? (extents.pop() as Extent).lengthBytes : 0;
      extents.push({ lengthBytes: before + stop - at, isHole });
      at = stop;
    }
    return extents;
  }

  async close(): Promise<void> {
    await this.#parts.file[Symbol.asyncDispose]();
  }

  /** There is no data between the offset and the result. */
  async #nextData(offsetBytes: number): Promise<number> {
    const { files, file, copies } = this.#parts;
    files.checkLeases();
    const isComplete = this.#isComplete || (await this.#checkComplete());
    return isComplete ? files.next("data", file, offsetBytes) : copies.nextData(this.#image, offsetBytes);
  }

  /** NBD allows to call a hole data. An exact map of a fragmented GiB would take a minute. */
  async #extentAt(file: VolumeFile, offsetBytes: number, limitBytes: number): Promise<[end: number, isHole: boolean]> {
    const { files } = this.#parts;
    const data = await files.next("data", file, offsetBytes);
    if (roundDown(data) > offsetBytes) return [Math.min(roundDown(data), limitBytes), true];
    const holeAfter = async (at: number): Promise<number> => roundUp(Math.max(at + 1, await files.next("hole", file, at)));
    const end = await holeAfter(data);
    let hole = end;
    for (let count = 0; count < shortHolesMax; count++) {
      const next = hole - data < fragmentedBytes ? await files.next("data", file, hole) : Infinity;
      if (next >= hole + shortHoleBytes) return [Math.min(end, limitBytes), false];
      hole = await holeAfter(next);
    }
    return [Math.min(Math.max(hole, roundUp(data + fragmentedBytes)), limitBytes), false];
  }

  /** No step crosses the border of a piece. */
  async #change(begin: number, end: number, stepBytes: number, step: (begin: number, end: number) => Awaitable<unknown>): Promise<void> {
    this.#parts.files.checkLeases();
    for (let at = begin; at < end;) {
      const piece = Math.floor(at / pieceBytes);
      const stepEnd = Math.min(end, at + stepBytes, (piece + 1) * pieceBytes);
      try {
        await step(at, stepEnd);
        at = stepEnd;
      } catch (reason) {
        if (reason !== this.#borrowed) throw reason;
        await Promise.all([...this.#ties].map(([mark, pieces]) => this.#free(mark, pieces, piece)));
      }
    }
  }

  async #free(mark: string, pieces: Map<number, PieceState>, piece: number): Promise<void> {
    if (pieces.has(piece)) return void (await pieces.get(piece));
    const { copies } = this.#parts;
    const [source, copy] = mark.startsWith(copyMark)
      ? [this.#image, mark.slice(copyMark.length)]
      : [mark.slice(sourceMark.length), this.#image];
    const owning = copies.own(copy, piece);
    pieces.set(piece, owning);
    try {
      await owning;
      pieces.set(piece, "free");
      copies.completeSoon(source, copy);
    } catch (reason) {
      pieces.delete(piece);
      throw reason;
    }
  }

  /** An incomplete copy gets its extents in the background. */
  async #checkComplete(): Promise<boolean> {
    const { copies } = this.#parts;
    const source = await copies.sourceOf(this.#image);
    if (source !== null) copies.completeSoon(source, this.#image);
    return (this.#isComplete = source === null);
  }

  /** Runs `look` on the file that has the bytes from the offset up to `limitBytes`. */
  #look<T>(offsetBytes: number, look: (file: VolumeFile, limitBytes: number) => Promise<T>): Promise<T> {
    const { files, file, copies } = this.#parts;
    files.checkLeases();
    if (this.#isComplete) return look(file, Infinity);
    return this.#checkComplete().then((isComplete) => {
      if (isComplete) return look(file, Infinity);
      const piece = Math.floor(offsetBytes / pieceBytes);
      return copies.through(this.#image, piece, (holder) => look(holder, (piece + 1) * pieceBytes));
    });
  }
}
