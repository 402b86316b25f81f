/**
 * Copies of images that exist at once, and get their extents later. No step copies data.
 *
 *     trusted.cfs.source.IMAGE   on a copy that is not complete; the value is its allocated bytes
 *     trusted.cfs.copy.IMAGE     on its source; the copy shows the moment at which this was set
 *     COPY.NUMBER                an empty file, a note: the copy owns this piece of 32 MiB
 *
 * Invariant: no writer has changed a piece that a copy borrows, neither there nor in the source. So
 * a reader takes the piece from the source. Any process may share it with the copy, any number of
 * times, if it checks in the same step that the piece is still borrowed. Nothing here needs a lock.
 *
 * The extents are durable before the note is made, and before the copy loses its mark.
 */
import { CfsError, Serial } from "@cfs/core";
import type { Logger, Name } from "@cfs/core";
import { directoryOf, gone, nameOf, root, unless } from "./volume-files.ts";
import type { VolumeFile, VolumeFiles } from "./volume-files.ts";

export const sourceMark = "trusted.cfs.source.";
export const copyMark = "trusted.cfs.copy.";
const removalMark = "trusted.cfs.removal";
export const pieceBytes: number = 32 << 20;
/** A copier sends so many pieces before it waits for the server. */
const piecesPerStep = 8;
/** The incomplete copies of one image. Their marks must fit into its inode. */
const copiesMax = 256;

export class LazyCopies {
  readonly #files: VolumeFiles;
  readonly #logger: Logger;
  readonly #background = new Serial();
  readonly #planned = new Map<string, Promise<unknown>>();
  readonly #owned = new CfsError("EXISTS", "the copy owns this piece");
  #isClosed = false;

  constructor(files: VolumeFiles, logger: Logger) {
    this.#files = files;
    this.#logger = logger;
  }

  /** `copy` is an empty image. */
  async begin(source: string, copy: string): Promise<void> {
    for (const old of (await this.#marked(source, copyMark)).slice(copiesMax - 1)) await this.#separate(source, old);
    await this.#mark(copy, sourceMark + source, String(await this.allocatedBytes(source)));
    await this.#mark(source, copyMark + copy);
    // A remover sets its mark first and looks for copies then. So one of the two sees the other.
    if ((await this.#marked(source, removalMark)).length > 0) throw new CfsError("NOT_FOUND", "another command has deleted the source");
  }

  /** Completes the copies of the image first. */
  async remove(image: string): Promise<void> {
    const source = await unless(gone, () => this.sourceOf(image));
    await unless(gone, () => this.#mark(image, removalMark));
    await this.separateCopies(image);
    await this.#files.remove([image]);
    await this.#removeNotes(image);
    if (source !== null) await this.#unmark(source, copyMark + image);
  }

  async separateCopies(image: string): Promise<void> {
    for (const copy of (await unless(gone, () => this.#marked(image, copyMark))) ?? []) await this.#separate(image, copy);
  }

  /** An incomplete copy reports what its source had. */
  async allocatedBytes(image: string): Promise<number> {
    const { vfs } = this.#files;
    const [ino, source] = [await this.#files.find(image), await this.sourceOf(image)];
    const noted = source === null ? null : await unless(["NO_DATA"], () => vfs.getXattr(ino, sourceMark + source));
    return noted === null ? (await vfs.getAttributes(ino)).attributes.allocatedBytes : Number(Buffer.from(noted).toString());
  }

  /** Null for an image that is complete. */
  async sourceOf(image: string): Promise<string | null> {
    return (await this.#marked(image, sourceMark))[0] ?? null;
  }

  /** Runs `look` on the file that has the piece. It runs again if a writer has come in between. */
  async through<T>(image: string, piece: number, look: (file: VolumeFile) => Promise<T>): Promise<T> {
    const source = await this.#lenderOf(image, piece);
    if (source !== null) {
      const found = await unless(gone, async () => ({ value: await this.through(source, piece, look) }));
      if ((await this.#lenderOf(image, piece)) !== null) {
        if (found === null) throw missing(source, image);
        return found.value;
      }
    }
    await using file = await this.#files.open(image, "read");
    return await look(file);
  }

  /**
   * The image has no data between the offset and the result, which can be too low. This looks at
   * the source first: what a writer removes there meanwhile, the copy has by then.
   */
  async nextData(image: string, offsetBytes: number): Promise<number> {
    const source = await this.sourceOf(image);
    const borrowed = source === null ? Infinity : await unless(gone, () => this.nextData(source, offsetBytes));
    if (source !== null && borrowed === null && (await this.sourceOf(image)) !== null) throw missing(source, image);
    await using file = await this.#files.open(image, "read");
    return Math.min(borrowed ?? Infinity, await this.#files.next("data", file, offsetBytes));
  }

  /** Afterwards the copy does not borrow the piece, also after a crash. */
  async own(copy: string, piece: number): Promise<void> {
    const lender = (): Promise<string | null> => unless(gone, () => this.#lenderOf(copy, piece));
    for (;;) {
      const source = await lender();
      if (source === null) {
        // What this process sees can be a change of its own that is still on its way.
        await this.#files.vfs.whenDurable();
        if ((await lender()) === null) return;
        continue;
      }
      await this.own(source, piece);
      await this.#withFiles(source, copy, async (from, to) => {
        await this.#share(from, to, [piece]);
        await using _note = await this.#files.open(`${copy}.${piece}`, "create");
      });
    }
  }

  /** Afterwards the copy needs no other image. This takes time for each extent. */
  async complete(copy: string): Promise<void> {
    for (;;) {
      const source = await unless(gone, () => this.sourceOf(copy));
      if (source === null) return;
      await this.complete(source);
      await this.#withFiles(source, copy, async (from, to) => {
        for (let at = await this.#files.next("data", from, 0); at !== Infinity && (await this.sourceOf(copy)) !== null;) {
          if (this.#isClosed) throw new CfsError("INTERRUPTED", "the process stops");
          const pieces: number[] = [];
          while (at !== Infinity && pieces.length < piecesPerStep) {
            const piece = Math.floor(at / pieceBytes);
            pieces.push(piece);
            at = await this.#files.next("data", from, (piece + 1) * pieceBytes);
          }
          await this.#share(from, to, pieces);
        }
        await this.#unmark(copy, sourceMark + source);
      });
    }
  }

  /** Completes the copy in the background. After a failure, the next user of it tries again. */
  completeSoon(source: string, copy: string): void {
    if (this.#planned.has(copy) || this.#isClosed) return;
    const warn = (reason: unknown): void => {
      if (!this.#isClosed) this.#logger.warn("a copy still reads from its source", { copy, reason: CfsError.from(reason).text });
    };
    const work = this.#background.run(() => this.#separate(source, copy)).catch(warn);
    this.#planned.set(
      copy,
      work.then(() => this.#planned.delete(copy)),
    );
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#planned.values());
  }

  async #separate(source: string, copy: string): Promise<void> {
    do {
      await this.complete(copy);
      await this.#files.vfs.whenDurable();
    } while ((await unless(gone, () => this.sourceOf(copy))) !== null);
    await this.#unmark(source, copyMark + copy);
    await this.#removeNotes(copy);
  }

  /** The notes go after the mark, so this looks at them first. */
  async #lenderOf(image: string, piece: number): Promise<string | null> {
    return (await unless(gone, () => this.#files.find(`${image}.${piece}`))) === null ? this.sourceOf(image) : null;
  }

  /** Ends early if a file is gone meanwhile, so the caller must check the outcome. */
  async #withFiles(source: string, copy: string, work: (from: VolumeFile, to: VolumeFile) => Promise<void>): Promise<void> {
    const result = await unless(gone, async () => {
      const directory = await this.#files.directory(directoryOf(copy));
      await using from = await this.#files.open(source, "read");
      await using to = await this.#files.open(copy, "write");
      this.#files.vfs.guardChanges(to.handle, (marks, offsetBytes, names) => {
        const exists = (path: string): boolean => names.dirent(directory, nameOf(path) as Name) !== null;
        if (!marks.includes(sourceMark + source) || !exists(copy) || exists(`${copy}.${offsetBytes / pieceBytes}`)) throw this.#owned;
      });
      await work(from, to);
    });
    if (result !== null || (await unless(gone, () => this.#files.find(source))) !== null) return;
    if ((await unless(gone, () => this.sourceOf(copy))) !== null) throw missing(source, copy);
  }

  async #share(from: VolumeFile, to: VolumeFile, pieces: readonly number[]): Promise<void> {
    const { vfs } = this.#files;
    for (const at of pieces.map((piece) => piece * pieceBytes))
      await unless(["EXISTS"], () => vfs.copyRange(from.handle, at, to.handle, at, pieceBytes, root), 1);
    await vfs.sync(to.handle, false);
  }

  /** What follows the prefix in the marks of the image. */
  async #marked(image: string, prefix: string): Promise<string[]> {
    return (await this.#files.xattrNames(await this.#files.find(image), prefix)).map((name) => name.slice(prefix.length));
  }

  async #mark(image: string, mark: string, value = ""): Promise<void> {
    await using file = await this.#files.open(image, "write");
    await this.#files.mark(file.ino, mark, value);
    await this.#files.vfs.sync(file.handle, false);
    if ((await this.#marked(image, mark)).length === 0)
      throw new CfsError("AGAIN", "the cluster has ended the session of this command", { details: { next: "try again" } });
  }

  async #unmark(image: string, mark: string): Promise<void> {
    await using file = await unless(gone, () => this.#files.open(image, "write"));
    if (file === null) return;
    await this.#files.removeXattrs(file.ino, [mark]);
    await this.#files.vfs.sync(file.handle, false);
  }

  async #removeNotes(image: string): Promise<void> {
    const names = (await unless(gone, () => this.#files.list(directoryOf(image)))) ?? [];
    await this.#files.remove(names.map((name) => `${directoryOf(image)}/${name}`).filter((path) => path.startsWith(`${image}.`)));
  }
}

function missing(source: string, copy: string): CfsError {
  return new CfsError("CORRUPT", `/.volumes/${source} is missing, and /.volumes/${copy} needs it`, {
    details: { next: "if somebody has moved the file in a mount, move it back" },
  });
}
