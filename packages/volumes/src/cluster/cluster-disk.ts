/**
 * An open image in a cluster: one sparse file.
 *
 * The writer has a mark on the file. The vfs checks that mark in the same step in which it makes a
 * change, while it has the write lease. To remove the mark, another process needs that lease. It
 * gets the lease behind all changes of the writer, or after the server has ended the writer's
 * session. So no change can follow a fence.
 */
import { CfsError } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import { blockBytes, fenced } from "../backend.ts";
import type { Disk, Extent } from "../backend.ts";
import { copyMark, pieceBytes, savePiece } from "./live-copy.ts";
import { plainWrite, punchHole, root } from "./volume-files.ts";
import type { VolumeFile, VolumeFiles } from "./volume-files.ts";

export interface ClusterDiskParts {
  readonly files: VolumeFiles;
  readonly file: VolumeFile;
  readonly checkLeases: () => void;
}

const transferBytesMax = 1 << 20;
/** Each extent costs a request to the server. */
const extentsMax = 64;

export class ClusterDisk implements Disk {
  readonly #parts: ClusterDiskParts;
  readonly #image: string;
  /** The last copy that this writer has met, and the pieces that it saves or has saved for it. */
  #copy = { mark: "", pieces: new Map<number, Promise<void> | "saved">() };
  readonly #mustSave = new CfsError("AGAIN", "a copy needs the old data");

  /** `writerMark` is null for a reader. */
  constructor(parts: ClusterDiskParts, image: string, writerMark: string | null) {
    this.#parts = parts;
    this.#image = image;
    parts.files.vfs.guardChanges(parts.file.handle, (marks, offsetBytes) => {
      if (writerMark === null || !marks.includes(writerMark)) throw fenced();
      const mark = marks.find((name) => name.startsWith(copyMark));
      if (mark === undefined) return;
      if (mark !== this.#copy.mark) this.#copy = { mark, pieces: new Map() };
      if (this.#copy.pieces.get(Math.floor(offsetBytes / pieceBytes)) !== "saved") throw this.#mustSave;
    });
  }

  async read(offsetBytes: number, target: Uint8Array): Promise<void> {
    const { files, file, checkLeases } = this.#parts;
    checkLeases();
    for (let at = 0; at < target.length;) {
      const result = await files.vfs.read(file.handle, offsetBytes + at, Math.min(transferBytesMax, target.length - at));
      for (const part of result.parts) {
        target.set(part, at);
        at += part.length;
      }
      result.release();
      if (result.lengthBytes === 0) at = target.fill(0, at).length;
    }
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
    this.#parts.checkLeases();
    // mkfs discards the whole volume, which is one hole.
    const first = lengthBytes > pieceBytes ? Math.min(await files.next("data", file, offsetBytes), endBytes - 1) : offsetBytes;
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
    const { files, file, checkLeases } = this.#parts;
    checkLeases();
    const endBytes = offsetBytes + lengthBytes;
    const extents: Extent[] = [];
    for (let at = offsetBytes; at < endBytes && extents.length < Math.min(countMax, extentsMax);) {
      const data = await files.next("data", file, at);
      const holeEnd = Math.floor(data / blockBytes) * blockBytes;
      const isHole = holeEnd > at;
      const end = isHole ? holeEnd : Math.ceil(Math.max(data + 1, await files.next("hole", file, data)) / blockBytes) * blockBytes;
      extents.push({ lengthBytes: Math.min(end, endBytes) - at, isHole });
      at = end;
    }
    return extents;
  }

  async close(): Promise<void> {
    await this.#parts.file[Symbol.asyncDispose]();
  }

  /** No step crosses the border of a piece. */
  async #change(begin: number, end: number, stepBytes: number, step: (begin: number, end: number) => Awaitable<unknown>): Promise<void> {
    this.#parts.checkLeases();
    for (let at = begin; at < end;) {
      const piece = Math.floor(at / pieceBytes);
      const stepEnd = Math.min(end, at + stepBytes, (piece + 1) * pieceBytes);
      try {
        await step(at, stepEnd);
        at = stepEnd;
      } catch (reason) {
        if (reason !== this.#mustSave) throw reason;
        await this.#save(piece);
      }
    }
  }

  async #save(piece: number): Promise<void> {
    const { mark, pieces } = this.#copy;
    if (pieces.has(piece)) return void (await pieces.get(piece));
    const { files, file } = this.#parts;
    // A write matters more than a copy. Without its mark, the copy fails.
    const saving = savePiece(files, this.#image, file, mark, piece).catch(() => files.removeXattrs(file.ino, [mark]));
    pieces.set(piece, saving);
    try {
      await saving;
      pieces.set(piece, "saved");
    } catch (reason) {
      pieces.delete(piece);
      throw reason;
    }
  }
}
