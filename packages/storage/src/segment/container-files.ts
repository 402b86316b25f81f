/**
 * The open containers of one drive. Invariant: a file is not closed while it is in use.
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
const ownFilesMax = 64;
const spareFilesMax = 4_032;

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

  /**
   * Reads by drive threads do not show in the order of use, so a busy container can be closed.
   * Closing no more than the excess bounds that loss: one more opening for a whole round of others.
   */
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

  async #close(container: number): Promise<void> {
    const file = this.#files.get(container);
    this.#files.delete(container);
    try {
      if (file !== undefined) await this.#parts.io.close(await file);
    } catch (reason) {
      // A container on a drive that failed: nothing is left to lose by not closing it.
      if (!(reason instanceof CfsError)) throw reason;
    }
  }

  async close(): Promise<void> {
    for (const container of Array.from(this.#files.keys())) await this.#close(container);
  }
}
