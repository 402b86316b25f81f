/**
 * The containers of one drive that the event loop has open, and their folder, in which drive
 * threads open their own. Invariant: a file is not closed while it is in use.
 */
import { CfsError, ChurnMap } from "@cfs/core";
import { openPlain } from "../device/io.ts";
import type { Io, IoFile } from "../device/io.ts";

export interface ContainerFilesParts {
  readonly io: Io;
  /** How many more files than its own the drive may keep open. */
  readonly spareFiles: () => number;
  readonly mustStayOpen: (container: number) => boolean;
}

/** Open files that each drive may have, and the most that spare descriptors add to them. */
const ownFilesMax = 48;
const spareFilesMax = 4_048;

/** Drive threads make this name too: native/crates/drive/src/container.rs. */
export function containerName(number: number): string {
  return `c${String(number).padStart(8, "0")}.cfs`;
}

/** For `catch`: null if the file does not exist. */
export function nullIfMissing(reason: unknown): null {
  if (CfsError.from(reason).code !== "NOT_FOUND") throw reason;
  return null;
}

/** The sizes of a file as they are now; null if it does not exist. */
export async function sizesOf(io: Io, path: string): Promise<Pick<IoFile, "sizeBytes" | "allocatedBytes"> | null> {
  const file = await io.open(path, { ...openPlain, readOnly: true }).catch(nullIfMissing);
  if (file !== null) await io.close(file);
  return file;
}

export class ContainerFiles {
  readonly directory: string;
  readonly #parts: ContainerFilesParts;
  /** Insertion order is use order: the first is the least recently used. */
  readonly #files = new Map<number, Promise<IoFile>>();
  readonly #users = new ChurnMap<number, number>();
  /** They have lost their names while in use. */
  readonly #removed = new Set<number>();
  #folder: Promise<IoFile> | null = null;
  #isClosed = false;

  constructor(parts: ContainerFilesParts, directory: string) {
    this.#parts = parts;
    this.directory = directory;
  }

  pathOf(container: number): string {
    return `${this.directory}/${containerName(container)}`;
  }

  add(container: number, file: IoFile): void {
    this.#files.set(container, Promise.resolve(file));
  }

  /** It can be closed at any time. */
  ifOpen(container: number): Promise<IoFile> | undefined {
    return this.#files.get(container);
  }

  /** It stays open until `close`. */
  folder(): Promise<IoFile> {
    if (this.#isClosed) return Promise.reject(new CfsError("BAD_HANDLE", `${this.directory} is closed`));
    // With the dot, the folder may be a link.
    this.#folder ??= this.#parts.io.open(`${this.directory}/.`, { ...openPlain, readOnly: true }).catch((reason: unknown) => {
      this.#folder = null;
      throw reason;
    });
    return this.#folder;
  }

  async use<T>(container: number, action: (file: IoFile) => Promise<T>): Promise<T> {
    this.#users.set(container, (this.#users.get(container) ?? 0) + 1);
    try {
      return await action(await this.#file(container));
    } finally {
      const users = (this.#users.get(container) ?? 1) - 1;
      if (users === 0) this.#users.delete(container);
      else this.#users.set(container, users);
      if (users === 0 && this.#removed.delete(container)) await this.#close(container);
    }
  }

  #file(container: number): Promise<IoFile> {
    const known = this.#files.get(container);
    if (known) {
      if (this.#files.size > ownFilesMax / 2) {
        this.#files.delete(container);
        this.#files.set(container, known);
      }
      return known;
    }
    const opened = this.#parts.io.open(this.pathOf(container), { ...openPlain, direct: true });
    this.#files.set(container, opened);
    opened.catch(() => this.#files.delete(container));
    this.evict();
    return opened;
  }

  evict(): void {
    const filesMax = ownFilesMax + Math.min(this.#parts.spareFiles(), spareFilesMax);
    for (const container of this.#files.keys()) {
      if (this.#files.size <= filesMax) return;
      if (!this.#users.has(container) && !this.#parts.mustStayOpen(container)) void this.#close(container).catch(() => undefined);
    }
  }

  async remove(container: number): Promise<void> {
    await this.#parts.io.unlink(this.pathOf(container));
    if (this.#users.has(container)) this.#removed.add(container);
    else await this.#close(container);
  }

  #close(container: number): Promise<void> {
    const file = this.#files.get(container);
    this.#files.delete(container);
    return this.#closeFile(file);
  }

  async #closeFile(file: Promise<IoFile> | undefined): Promise<void> {
    try {
      if (file !== undefined) await this.#parts.io.close(await file);
    } catch (reason) {
      // A container on a drive that failed: nothing is left to lose by not closing it.
      if (!(reason instanceof CfsError)) throw reason;
    }
  }

  async close(): Promise<void> {
    const folder = this.#folder ?? undefined;
    [this.#folder, this.#isClosed] = [null, true];
    await this.#closeFile(folder);
    for (const container of Array.from(this.#files.keys())) await this.#close(container);
  }
}
