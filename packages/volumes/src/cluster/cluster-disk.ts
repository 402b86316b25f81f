/**
 * An open image in a cluster: one sparse file.
 *
 * The writer has a mark on the file. The vfs checks that mark in the same step in which it makes a
 * change, while it has the write lease. To remove the mark, another process needs that lease. It
 * gets the lease behind all changes of the writer, or after the server has ended the writer's
 * session. So no change can follow a fence.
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

export class ClusterDisk implements Disk {
  readonly #parts: ClusterDiskParts;
  readonly #image: string;
  /** By the marks that tie the file to other images: the pieces that are free of them, or soon. */
  #ties = new Map<string, Map<number, PieceState>>();
  readonly #borrowed = new CfsError("AGAIN", "a copy borrows this piece");
  #isComplete = false;

  /** `writerMark` is null for a reader. */
  constructor(parts: ClusterDiskParts, image: string, writerMark: string | null) {
    this.#parts = parts;
    this.#image = image;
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
    // mkfs discards the whole volume, which is one hole.
    const nextData = async (holder: VolumeFile, limitBytes: number): Promise<number> =>
      Math.min(await files.next("data", holder, offsetBytes), limitBytes, endBytes - 1);
    const first = lengthBytes > pieceBytes ? await this.#look(offsetBytes, nextData) : offsetBytes;
    await this.#change(first, endBytes, pieceBytes, (begin, end) => files.vfs.allocate(file.handle, punchHole, begin, end - begin, root));
  }

  /** The caller must ask `takeLoss` afterwards. */
  async flush(): Promise<void> {
    await this.#parts.files.vfs.whenDurable();
  }

  /** Reports once that a change was lost after it had succeeded. */
  takeLoss(): CfsError | null {
    return this.#parts.files.vfs.takeError(this.#parts.file.handle);
  }

  async extents(offsetBytes: number, lengthBytes: number, countMax: number): Promise<Extent[]> {
    const { files } = this.#parts;
    const endBytes = offsetBytes + lengthBytes;
    const extents: Extent[] = [];
    for (let at = offsetBytes; at < endBytes && extents.length < Math.min(countMax, extentsMax);) {
      const extent = await this.#look(at, async (file, limitBytes) => {
        const data = await files.next("data", file, at);
        const holeEnd = Math.floor(data / blockBytes) * blockBytes;
        const isHole = holeEnd > at;
        const end = isHole ? holeEnd : Math.ceil(Math.max(data + 1, await files.next("hole", file, data)) / blockBytes) * blockBytes;
        return { lengthBytes: Math.min(end, endBytes, limitBytes) - at, isHole };
      });
      extents.push(extent);
      at += extent.lengthBytes;
    }
    return extents;
  }

  async close(): Promise<void> {
    await this.#parts.file[Symbol.asyncDispose]();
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

  /** Runs `look` on the file that has the bytes from the offset up to `limitBytes`. */
  #look<T>(offsetBytes: number, look: (file: VolumeFile, limitBytes: number) => Promise<T>): Promise<T> {
    const { files, file, copies } = this.#parts;
    files.checkLeases();
    if (this.#isComplete) return look(file, Infinity);
    return copies.sourceOf(this.#image).then((source) => {
      this.#isComplete = source === null;
      if (source === null) return look(file, Infinity);
      copies.completeSoon(source, this.#image);
      const piece = Math.floor(offsetBytes / pieceBytes);
      return copies.through(this.#image, piece, (holder) => look(holder, (piece + 1) * pieceBytes));
    });
  }
}
