/**
 * Direct writes of files that somebody reads through the kernel's page cache at the same time.
 *
 * The kernel drops the pages of a direct write before it sends it. Whoever reads them again before
 * we have written gets the old bytes. After a synchronous write the kernel therefore drops them
 * once more, but not after an asynchronous one (AIO, io_uring): there they would stay
 * (fuse_aio_complete in fs/fuse/file.c). A WRITE does not say which of the two it is. So a direct
 * write waits with its answer until the kernel has dropped the pages once more, where it has read
 * any for its cache since somebody opened the file for writing. Whole MiB are dropped: after a
 * backup that read everything, each costs one such wait, and where nobody mixes the two kinds there
 * is none.
 *
 * Invariant: at most `waitingMax` answers wait for the kernel. It waits for pages that are being
 * read, and a read may itself wait until one of the kernel's background requests is answered, which
 * direct writes are. Past that number the answer comes first and the pages go right after it.
 */
import type { InodeNumber } from "@cfs/core";
import type { Awaitable, Vfs } from "@cfs/vfs";

export interface DirectWritesParts {
  readonly vfs: Pick<Vfs, "isOpenForWriting">;
  /** Resolves when the kernel has no page of the range any more. Never rejects. */
  readonly dropPages: (ino: InodeNumber, offsetBytes: number, lengthBytes: number) => Promise<void>;
}

const chunkBytes = 1 << 20;
/** Of one file, 64 GiB. A file with that many counts as cached everywhere until it is closed. */
const chunksMax = 65_536;

export class DirectWrites {
  readonly #vfs: DirectWritesParts["vfs"];
  readonly #dropPages: DirectWritesParts["dropPages"];
  readonly #waitingMax: number;
  /**
   * By number of the chunk: which read for the page cache was the last one there. Only of files
   * that are open for writing.
   */
  readonly #cached: Map<InodeNumber, Map<number, number>> = new Map();
  /** The kernel may have any page of these, from the worker before. */
  #inherited: ReadonlySet<InodeNumber> = new Set();
  #reads = 0;
  #waiting = 0;

  constructor(parts: DirectWritesParts, options: { readonly waitingMax: number }) {
    this.#vfs = parts.vfs;
    this.#dropPages = parts.dropPages;
    this.#waitingMax = options.waitingMax;
  }

  mayLeavePages(ino: InodeNumber): boolean {
    return this.#cached.has(ino);
  }

  /** The kernel fills pages, with a read or a write. */
  cached(ino: InodeNumber, offsetBytes: number, lengthBytes: number): void {
    if (!this.#vfs.isOpenForWriting(ino)) return;
    this.#reads++;
    const chunks = this.#cached.get(ino) ?? new Map<number, number>();
    this.#cached.set(ino, chunks);
    const end = chunkAfter(offsetBytes + lengthBytes);
    for (let chunk = chunkAt(offsetBytes); chunk < end && chunks.size < chunksMax; chunk++) chunks.set(chunk, this.#reads);
  }

  /** Until the result is called. */
  inherit(inos: readonly InodeNumber[]): () => void {
    this.#inherited = new Set(inos);
    return () => void (this.#inherited = new Set());
  }

  /** A file was closed. */
  released(ino: InodeNumber): void {
    if (this.#cached.has(ino) && !this.#vfs.isOpenForWriting(ino)) this.#cached.delete(ino);
  }

  /**
   * The count of a direct write, when it may be answered. `placeOf` returns its offset once it is
   * written, or null when it may be anywhere in the file.
   */
  answer(ino: InodeNumber, placeOf: () => number | null, writing: Awaitable<number>): Awaitable<number> {
    // Until it is written others may still read old bytes.
    if (writing instanceof Promise) return writing.then((count) => this.#written(ino, placeOf(), count));
    return this.#written(ino, placeOf(), writing);
  }

  #written(ino: InodeNumber, offsetBytes: number | null, lengthBytes: number): Awaitable<number> {
    if (this.#inherited.size > 0 && this.#inherited.has(ino)) this.cached(ino, offsetBytes ?? 0, lengthBytes);
    const chunks = this.#cached.get(ino);
    if (chunks === undefined || lengthBytes === 0) return lengthBytes;
    const begin = chunkAt(offsetBytes ?? 0);
    const end = offsetBytes === null ? chunkPastAll(chunks) : chunkAfter(offsetBytes + lengthBytes);
    if (!hasAny(chunks, begin, end)) return lengthBytes;
    const reads = this.#reads;
    const dropped = this.#dropPages(ino, begin * chunkBytes, (end - begin) * chunkBytes).then(() => {
      // Not before: another write there must wait as well.
      forget(chunks, begin, end, reads);
    });
    if (this.#waiting >= this.#waitingMax) return lengthBytes;
    this.#waiting++;
    return dropped.then(() => {
      this.#waiting--;
      return lengthBytes;
    });
  }
}

function chunkAt(offsetBytes: number): number {
  return Math.floor(offsetBytes / chunkBytes);
}

function chunkAfter(endBytes: number): number {
  return Math.ceil(endBytes / chunkBytes);
}

function chunkPastAll(chunks: ReadonlyMap<number, number>): number {
  let last = -1;
  for (const chunk of chunks.keys()) last = Math.max(last, chunk);
  return last + 1;
}

/** A full map stands for all chunks. */
function hasAny(chunks: ReadonlyMap<number, number>, begin: number, end: number): boolean {
  if (chunks.size === chunksMax) return true;
  for (let chunk = begin; chunk < end; chunk++) if (chunks.has(chunk)) return true;
  return false;
}

/** Takes away the chunks that nobody has read since the read with number `last`. */
function forget(chunks: Map<number, number>, begin: number, end: number, last: number): void {
  if (chunks.size === chunksMax) return;
  for (let chunk = begin; chunk < end; chunk++) if ((chunks.get(chunk) ?? Number.POSITIVE_INFINITY) <= last) chunks.delete(chunk);
}
