/**
 * An open journal file or container of an encrypted drive, or the folder of its containers.
 *
 * Reads decrypt in place. Writes must leave their views as they are, so they encrypt into scratch
 * memory. That is not the shared pool: callers hold its buffers, and would wait for each other.
 */
import { assert, CfsError } from "@cfs/core";
import type { HeldFragment, SectorCipher } from "@cfs/native";

import type { BufferPool } from "../device/buffer-pool.ts";
import { lengthOf, writeHeld } from "../device/io.ts";
import type { Borrower, Io, IoFile, OpenOptions } from "../device/io.ts";
import { cutViews } from "../segment/stored-range.ts";

export const pieceBytes: number = 1 << 20;

export interface Backing {
  readonly file: IoFile;
  /** Undefined for a container that is not converted yet. */
  readonly cipher: SectorCipher | undefined;
}

export interface EncryptedFileParts {
  readonly io: Io;
  readonly scratch: BufferPool;
  /** Runs a change of the file, but not during its conversion. */
  readonly inTurn: (work: () => Promise<void>) => Promise<void>;
  readonly onClosed: () => void;
  /** Default: always. */
  readonly mayLend?: () => boolean;
}

export class EncryptedFile implements IoFile {
  readonly path: string;
  readonly sizeBytes: number;
  readonly allocatedBytes: number | undefined;
  readonly options: OpenOptions;
  /** A conversion replaces it. */
  backing: Backing;
  readonly #parts: EncryptedFileParts;
  readonly #number: number;
  readonly #writes = new Set<Promise<unknown>>();
  #isClosing = false;

  /** `number` is a part of the tweak. */
  constructor(parts: EncryptedFileParts, path: string, number: number, backing: Backing) {
    this.#parts = parts;
    this.#number = number;
    this.path = path;
    this.sizeBytes = backing.file.sizeBytes;
    this.allocatedBytes = backing.file.allocatedBytes;
    this.options = backing.file.options;
    this.backing = backing;
  }

  lend(borrow: Borrower): void {
    const { file, cipher } = this.backing;
    if (this.#parts.mayLend?.() !== false) file.lend?.((fd, _plain, maps) => borrow(fd, cipher, maps));
  }

  /** A part of a sector at the end of the file cannot be decrypted, and does not count. */
  async read(target: Uint8Array, offsetBytes: number): Promise<number> {
    const { file, cipher } = this.backing;
    const count = await this.#parts.io.read(file, target, offsetBytes);
    if (cipher === undefined) return count;
    const sectors = target.subarray(0, count - (count % cipher.sectorBytes));
    await cipher.decrypt(sectors, this.#number, offsetBytes);
    return sectors.length;
  }

  async write(views: readonly Uint8Array[], offsetBytes: number): Promise<void> {
    if (this.#isClosing) throw new CfsError("BAD_HANDLE", `write ${this.path}: the file is closed`);
    const pieces: Promise<void>[] = [];
    for (let at = 0, end = lengthOf(views); at < end; at += pieceBytes)
      pieces.push(this.#writePiece(cutViews(views, at, pieceBytes), offsetBytes + at));
    // Also after a failure, the views are borrowed until all pieces have ended.
    const ended = Promise.allSettled(pieces);
    this.#writes.add(ended);
    const outcomes = await ended;
    this.#writes.delete(ended);
    for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
  }

  async #writePiece(views: readonly Uint8Array[], offsetBytes: number): Promise<void> {
    const [{ io, scratch }, { file, cipher }, sizeBytes] = [this.#parts, this.backing, lengthOf(views)];
    assert(cipher !== undefined, "only containers that were begun after the drive was opened take fragments");
    const sectors = scratch.tryTake(sizeBytes) ?? (await scratch.takeOrWait(sizeBytes));
    try {
      await cipher.encrypt(views, sectors, this.#number, offsetBytes);
      await io.write(file, [sectors], offsetBytes);
    } finally {
      scratch.give(sectors);
    }
  }

  /** The thread encrypts in its own memory. */
  async writeHeld(fragments: readonly HeldFragment[], offsetBytes: number): Promise<void> {
    if (this.#isClosing) throw new CfsError("BAD_HANDLE", `write ${this.path}: the file is closed`);
    const { file, cipher } = this.backing;
    assert(cipher !== undefined, "only containers that were begun after the drive was opened take fragments");
    await writeHeld(this.#parts.io, file, fragments, offsetBytes, { cipher, container: this.#number });
  }

  /** For requests that move no bytes. */
  change(work: (file: IoFile) => Promise<void>): Promise<void> {
    return this.#parts.inTurn(() => work(this.backing.file));
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    await Promise.all(this.#writes);
    await this.change((file) => {
      this.#parts.onClosed();
      return this.#parts.io.close(file);
    });
  }
}
