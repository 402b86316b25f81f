/**
 * A filter over any Io by which a drive that hangs holds up nobody once it is out of service
 * (abandonment.ts).
 *
 * A request that was sent may fill its buffer, or read from it, until the drive answers: so the
 * memory is pinned in the pool. A file that opens late is closed; files that are closed go in their
 * own time.
 */
import type { CfsError } from "@cfs/core";
import type { HeldFragment } from "@cfs/native";

import { Abandonment } from "./abandonment.ts";
import type { BufferPool } from "./buffer-pool.ts";
import type { Devices } from "./devices.ts";
import { writeHeld } from "./io.ts";
import type { Io, IoFile, IoKind, OpenOptions } from "./io.ts";

export class AbandonableIo implements Io {
  /** Without the filter: for a look at whether a drive answers again. */
  readonly below: Io;
  readonly #waits = new Abandonment();

  constructor(io: Io) {
    this.below = io;
  }

  /** Gives up all requests below the directory, and those to come until `restore`. */
  abandon(directory: string, reason: CfsError): void {
    this.#waits.abandon(directory, reason);
  }

  /** The drive there is used again. */
  restore(directory: string): void {
    this.#waits.restore(directory);
  }

  get kind(): IoKind {
    return this.below.kind;
  }

  get description(): string {
    return this.below.description;
  }

  get pool(): BufferPool {
    return this.below.pool;
  }

  get devices(): Devices | undefined {
    const [{ devices }, waits] = [this.below, this.#waits];
    return (
      devices && {
        check: (folder, wish) => waits.run(folder, () => devices.check(folder, wish)),
        format: (folder, wish, ids) => waits.run(folder, () => devices.format(folder, wish, ids)),
        attach: (folder, name, isEncrypted) =>
          waits.run(folder, () => devices.attach(folder, name, isEncrypted), { onLate: (device) => device?.close() }),
      }
    );
  }

  open(path: string, options: OpenOptions): Promise<IoFile> {
    return this.#waits.run(path, () => this.below.open(path, options), {
      onLate: (file) => {
        if (file !== null) this.below.close(file).catch(() => undefined);
      },
    });
  }

  read(file: IoFile, target: Uint8Array, offsetBytes: number): Promise<number> {
    return this.#move(file, [target], () => this.below.read(file, target, offsetBytes));
  }

  write(file: IoFile, views: readonly Uint8Array[], offsetBytes: number): Promise<void> {
    return this.#move(file, views, () => this.below.write(file, views, offsetBytes));
  }

  /** The thread keeps the memory until the drive answers. */
  writeHeld(file: IoFile, fragments: readonly HeldFragment[], offsetBytes: number): Promise<void> {
    return this.#waits.run(file.path, () => writeHeld(this.below, file, fragments, offsetBytes));
  }

  syncData(file: IoFile): Promise<void> {
    return this.#waits.run(file.path, () => this.below.syncData(file));
  }

  allocate(file: IoFile, offsetBytes: number, lengthBytes: number): Promise<void> {
    return this.#waits.run(file.path, () => this.below.allocate(file, offsetBytes, lengthBytes));
  }

  punch(file: IoFile, offsetBytes: number, lengthBytes: number): Promise<void> {
    return this.#waits.run(file.path, () => this.below.punch(file, offsetBytes, lengthBytes));
  }

  truncate(file: IoFile, sizeBytes: number): Promise<void> {
    return this.#waits.run(file.path, () => this.below.truncate(file, sizeBytes));
  }

  /** Begins in any case: what is left is waited for only while the drive is in service. */
  close(file: IoFile): Promise<void> {
    const closing = this.below.close(file);
    closing.catch(() => undefined); // Told below, unless nobody waits any more.
    return this.#waits
      .run(file.path, () => closing)
      .catch((reason: unknown) => {
        if (this.#waits.reasonFor(file.path) === null) throw reason;
      });
  }

  unlink(path: string): Promise<void> {
    return this.#waits.run(path, () => this.below.unlink(path));
  }

  rename(from: string, to: string): Promise<void> {
    return this.#waits.run(from, () => this.below.rename(from, to));
  }

  list(path: string): Promise<string[]> {
    return this.#waits.run(path, () => this.below.list(path));
  }

  makeDirectory(path: string): Promise<void> {
    return this.#waits.run(path, () => this.below.makeDirectory(path));
  }

  syncDirectory(path: string): Promise<void> {
    return this.#waits.run(path, () => this.below.syncDirectory(path));
  }

  freeBytes(path: string): Promise<number> {
    return this.#waits.run(path, () => this.below.freeBytes(path));
  }

  shutDown(): Promise<void> {
    return this.below.shutDown();
  }

  #move<T>(file: IoFile, views: readonly Uint8Array[], begin: () => Promise<T>): Promise<T> {
    const { pool } = this;
    const inPool = (): readonly Uint8Array[] => views.filter(({ buffer }) => buffer === pool.memory);
    return this.#waits.run(file.path, begin, {
      onGivenUp: () => inPool().forEach((view) => pool.pin(view)),
      onLate: () => inPool().forEach((view) => pool.unpin(view)),
    });
  }
}
