/**
 * The file with the blocks of all volumes of a directory. It bypasses the page cache where the file
 * system allows that: a client has a cache of its own, and a second one costs more CPU time than
 * the transfer. All offsets and lengths are whole blocks.
 *
 * Invariants: no access uses the page cache while others bypass it, because Linux reports an I/O
 * error when both meet in one cached page. No access begins before an early write has ended, and
 * none succeeds after one has failed.
 */
import { CfsError } from "@cfs/core";
import type { Io, IoFile } from "@cfs/storage";
import { ByteBudget } from "@cfs/storage/device";
import { openExisting } from "./write-ahead-log.ts";

/** The pool rounds up to powers of two, so it needs twice as much. Further transfers wait. */
const busyBytesMax = 8 << 20;

export class DataFile {
  readonly #io: Io;
  readonly #file: IoFile;
  /** The same file. Its writes are durable when they end. */
  readonly #durableFile: IoFile;
  readonly #budget = new ByteBudget(busyBytesMax);
  /** A write that its client has got the reply for. It stays if it fails. */
  #early: Promise<void> | null = null;
  /** A killed gateway leaves writes in the cache of the disk, which the next sync must cover. */
  #isDirty = true;

  private constructor(io: Io, file: IoFile, durableFile: IoFile) {
    this.#io = io;
    this.#file = file;
    this.#durableFile = durableFile;
  }

  static async open(io: Io, path: string, create: boolean): Promise<DataFile> {
    const file = await io.open(path, { ...openExisting, create, direct: true }).catch((reason: unknown) => {
      if (CfsError.from(reason).code !== "INVALID") throw reason;
      return io.open(path, { ...openExisting, create });
    });
    try {
      return new DataFile(io, file, await io.open(path, { ...file.options, create: false, dataSync: true }));
    } catch (reason) {
      await io.close(file);
      throw reason;
    }
  }

  /** When it was opened. */
  get sizeBytes(): number {
    return this.#file.sizeBytes;
  }

  read(target: Uint8Array, offsetBytes: number): Promise<void> {
    return this.#withBuffer(target.length, async (buffer) => {
      const count = await this.#io.read(this.#file, buffer, offsetBytes);
      if (count < target.length) throw new CfsError("CORRUPT", `${this.#file.path} is shorter than its map says`);
      target.set(buffer);
    });
  }

  write(data: Uint8Array, offsetBytes: number): Promise<void> {
    return this.#withBuffer(data.length, async (buffer) => {
      buffer.set(data);
      await this.#io.write(this.#file, [buffer], offsetBytes);
      this.#isDirty = true;
    });
  }

  /**
   * Copies the data and begins a durable write of it. The caller can reply at once, so the disk
   * works while the reply and the flush cross the network. False: the caller must use `write`.
   */
  writeEarly(data: Uint8Array, offsetBytes: number): boolean {
    const { pool } = this.#io;
    const buffer = this.#early === null ? pool.tryTake(data.length) : null;
    if (buffer === null) return false;
    buffer.set(data);
    this.#early = this.#io.write(this.#durableFile, [buffer], offsetBytes);
    this.#early.then(
      () => {
        this.#early = null;
        pool.give(buffer);
      },
      // The next access reports the reason.
      () => pool.give(buffer),
    );
    return true;
  }

  async punch(offsetBytes: number, lengthBytes: number): Promise<void> {
    await this.#early;
    await this.#io.punch(this.#file, offsetBytes, lengthBytes);
  }

  /** Makes all writes durable that have ended, and the early one. One call at a time. */
  async sync(): Promise<void> {
    await this.#early;
    if (!this.#isDirty) return;
    this.#isDirty = false;
    await this.#io.syncData(this.#file);
  }

  async close(): Promise<void> {
    await Promise.all([this.#io.close(this.#file), this.#io.close(this.#durableFile)]);
  }

  async #withBuffer(lengthBytes: number, transfer: (buffer: Uint8Array) => Promise<void>): Promise<void> {
    const { pool } = this.#io;
    if (this.#early !== null) await this.#early;
    await this.#budget.run(lengthBytes, async () => {
      const buffer = pool.tryTake(lengthBytes) ?? (await pool.takeOrWait(lengthBytes));
      try {
        await transfer(buffer);
      } finally {
        pool.give(buffer);
      }
    });
  }
}
