/**
 * A filter over any Io that encrypts journal files and containers. Sizes and offsets stay as they
 * are, and so do the checksums inside: a changed or moved sector decrypts to noise, and fails them.
 *
 * The other files that pass an Io hold nothing of users: identity, term, probe and ballast.
 */
import { CfsError } from "@cfs/core";
import type { HeldFragment } from "@cfs/native";

import type { BufferPool } from "../device/buffer-pool.ts";
import type { Devices } from "../device/devices.ts";
import { writeHeld } from "../device/io.ts";
import type { Io, IoFile, IoKind, OpenOptions } from "../device/io.ts";
import { containerName } from "../segment/container-files.ts";
import type { EncryptedDrive } from "./encrypted-drive.ts";
import { EncryptedFile } from "./encrypted-file.ts";

/** A drive may be called "journal" itself, so the names of the files count too. */
const encryptedPattern = /^(.*)\/(?:journal\/(?:\d+|\w+-\w+)\.(?:log|tmp)|segments\/c(\d+)\.cfs)$/s;
const folderEnd = "/segments/.";

export class EncryptedIo implements Io {
  readonly kind: IoKind;
  readonly pool: BufferPool;
  readonly devices: Devices | undefined;
  readonly #io: Io;
  readonly #driveAt: (path: string) => EncryptedDrive | undefined;

  constructor(io: Io, driveAt: (path: string) => EncryptedDrive | undefined) {
    this.kind = io.kind;
    this.pool = io.pool;
    this.devices = io.devices;
    this.#io = io;
    this.#driveAt = driveAt;
  }

  get description(): string {
    return this.#io.description;
  }

  #unlocked(path: string): EncryptedDrive {
    const drive = this.#driveAt(path);
    if (drive === undefined) throw new CfsError("NO_KEY", `${path} is no drive that this server has unlocked`);
    return drive;
  }

  async open(path: string, options: OpenOptions): Promise<IoFile> {
    if (path.endsWith(folderEnd)) return this.#unlocked(path.slice(0, -folderEnd.length)).openFolder(path, options);
    const [, drivePath, container] = encryptedPattern.exec(path) ?? [];
    if (drivePath === undefined) return this.#io.open(path, options);
    const drive = this.#unlocked(drivePath);
    return container === undefined ? drive.openJournal(path, options) : drive.openContainer(Number(container), options);
  }

  read(file: IoFile, target: Uint8Array, offsetBytes: number): Promise<number> {
    return file instanceof EncryptedFile ? file.read(target, offsetBytes) : this.#io.read(file, target, offsetBytes);
  }

  write(file: IoFile, views: readonly Uint8Array[], offsetBytes: number): Promise<void> {
    return file instanceof EncryptedFile ? file.write(views, offsetBytes) : this.#io.write(file, views, offsetBytes);
  }

  writeHeld(file: IoFile, fragments: readonly HeldFragment[], offsetBytes: number): Promise<void> {
    return file instanceof EncryptedFile ? file.writeHeld(fragments, offsetBytes) : writeHeld(this.#io, file, fragments, offsetBytes);
  }

  syncData(file: IoFile): Promise<void> {
    return change(file, (below) => this.#io.syncData(below));
  }

  allocate(file: IoFile, offsetBytes: number, lengthBytes: number): Promise<void> {
    return change(file, (below) => this.#io.allocate(below, offsetBytes, lengthBytes));
  }

  punch(file: IoFile, offsetBytes: number, lengthBytes: number): Promise<void> {
    return change(file, (below) => this.#io.punch(below, offsetBytes, lengthBytes));
  }

  truncate(file: IoFile, sizeBytes: number): Promise<void> {
    return change(file, (below) => this.#io.truncate(below, sizeBytes));
  }

  close(file: IoFile): Promise<void> {
    return file instanceof EncryptedFile ? file.close() : this.#io.close(file);
  }

  async unlink(path: string): Promise<void> {
    const [, drivePath = "", container] = encryptedPattern.exec(path) ?? [];
    return container === undefined ? this.#io.unlink(path) : this.#unlocked(drivePath).unlinkContainer(Number(container));
  }

  async list(path: string): Promise<string[]> {
    const drive = path.endsWith("/segments") ? this.#driveAt(path.slice(0, -"/segments".length)) : undefined;
    // These first, so that a container which is converted meanwhile is in one of the two lists.
    const plain = drive?.plainContainers().map(containerName) ?? [];
    return [...new Set([...plain, ...(await this.#io.list(path))])].toSorted();
  }

  rename(from: string, to: string): Promise<void> {
    return this.#io.rename(from, to);
  }

  makeDirectory(path: string): Promise<void> {
    return this.#io.makeDirectory(path);
  }

  syncDirectory(path: string): Promise<void> {
    return this.#io.syncDirectory(path);
  }

  freeBytes(path: string): Promise<number> {
    return this.#io.freeBytes(path);
  }

  shutDown(): Promise<void> {
    return this.#io.shutDown();
  }
}

function change(file: IoFile, work: (below: IoFile) => Promise<void>): Promise<void> {
  return file instanceof EncryptedFile ? file.change(work) : work(file);
}
