/**
 * The descriptors of a file that clients use at the moment.
 *
 * Invariant: no descriptor is closed while another thread uses it. Syncs of the file run one after
 * the other, because the kernel reports an error to only one of them.
 */
import { chmodSync, close, closeSync, constants, ftruncate, read } from "node:fs";
import { constants as system } from "node:os";
import { promisify } from "node:util";
import { inPool } from "./pool-share.ts";
import { syncOnRing } from "./sync-ring.ts";
import { checked, pathOf, reopen, rethrow, statusOfFd } from "./system-calls.ts";

const readAsync = promisify(read);
const truncateAsync = promisify(ftruncate);
const closeAsync = promisify(close);

export class HostFile {
  /** It may be a descriptor that only names the file. */
  readonly fd: number;
  /** Bytes that were written since the last sync began. */
  dirtyBytes = 0;
  wasUsed = true;
  #reader: number | null = null;
  #writer: number | null = null;
  #userCount = 0;
  #isRetired = false;
  #runningSync: Promise<void> | null = null;
  #nextSync: Promise<void> | null = null;

  constructor(fd: number, isOpen = false) {
    this.fd = fd;
    if (isOpen) this.#reader = this.#writer = fd;
  }

  get isBusy(): boolean {
    return this.#userCount > 0 || this.#runningSync !== null || this.#nextSync !== null;
  }

  get reader(): number {
    return (this.#reader ??= checked(this.open(constants.O_RDONLY)));
  }

  get writer(): number {
    return (this.#writer ??= checked(this.open(constants.O_WRONLY)));
  }

  /**
   * Returns a new descriptor or a negative errno. Programs such as git write to files that they
   * created read-only. A gateway without root can open those only by a short change of the mode.
   */
  open(flags: number): number {
    const fd = reopen(this.fd, flags);
    if (fd !== -system.errno.EACCES) return fd;
    const { uid, mode } = statusOfFd(this.fd);
    if (uid !== process.geteuid?.()) return fd;
    try {
      chmodSync(pathOf(this.fd), mode | 0o600);
      const forced = reopen(this.fd, flags);
      chmodSync(pathOf(this.fd), mode);
      return forced;
    } catch (reason) {
      return rethrow(reason);
    }
  }

  async read(target: Uint8Array, offsetBytes: number): Promise<number> {
    return (await this.#use(inPool(() => readAsync(this.reader, target, 0, target.length, offsetBytes)))).bytesRead;
  }

  /** `finish` runs afterwards, while the file is still open. */
  truncate(sizeBytes: number, finish: () => void): Promise<void> {
    return this.#use(inPool(() => truncateAsync(this.writer, sizeBytes)).then(finish));
  }

  /** All callers that come during one sync share the next one. */
  sync(onFailure: () => void): Promise<void> {
    const fd = this.#writer ?? this.reader;
    const start = (): Promise<void> => {
      this.#nextSync = null;
      this.dirtyBytes = 0;
      return (this.#runningSync = syncOnRing(fd).then((result) => {
        this.#runningSync = null;
        if (this.#isRetired) this.retire();
        // Some file systems cannot sync a directory.
        if (result === 0 || (result === -system.errno.EINVAL && this.#writer === null)) return;
        onFailure();
        checked(result);
      }));
    };
    this.#nextSync ??= this.#runningSync?.then(start, start) ?? null;
    return this.#nextSync ?? start();
  }

  async #use<T>(work: Promise<T>): Promise<T> {
    this.#userCount++;
    try {
      return await work;
    } catch (reason) {
      return rethrow(reason);
    } finally {
      this.#userCount--;
      if (this.#isRetired) this.retire();
    }
  }

  /** Closes the file when nobody uses it. The last close of a large deleted file takes long. */
  retire(mayTakeLong = true): void {
    this.#isRetired = true;
    if (this.isBusy) return;
    for (const fd of new Set([this.#reader ?? this.fd, this.#writer ?? this.fd, this.fd])) {
      // A failed close loses nothing: a sync has reported every error that matters.
      if (mayTakeLong) inPool(() => closeAsync(fd)).catch(() => undefined);
      else closeSync(fd);
    }
  }
}
