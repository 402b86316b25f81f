/**
 * Packs as the files of a `DirectoryStore`. A pack is written in place, because no metadata names
 * it before it is durable. Recent packs stay open, so the page cache answers reads at once.
 */
import { open } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { dirname, join } from "node:path";
import { CfsError, syncPath } from "@cfs/core";
import { descriptorCalls } from "@cfs/native";
import type { DirectoryStore } from "@cfs/object-store";
import type { Io } from "@cfs/storage";
import type { Awaitable } from "@cfs/vfs";
import { writeDirectFile } from "./direct-file.ts";
import { bytesOf } from "./log-format.ts";
import type { PackStore } from "./pack-store.ts";

const openFilesMax = 128;
/** Smaller packs stay in the page cache. */
const directBytesMin = 8 << 20;

export class PackFiles implements PackStore {
  readonly location: string;
  readonly gapBytesMax: number = 16 << 10;
  readonly #objects: DirectoryStore;
  readonly #calls = descriptorCalls();
  readonly #files = new Map<string, FileHandle>();
  #ring: Promise<Io> | null = null;
  #deleteCount = 0;

  constructor(objects: DirectoryStore) {
    this.location = objects.location;
    this.#objects = objects;
  }

  async put(name: string, views: readonly Uint8Array[]): Promise<void> {
    const path = join(this.location, name);
    const sizeBytes = bytesOf(views);
    if (sizeBytes >= directBytesMin && (await writeDirectFile(await (this.#ring ??= openRing()), path, views))) return;
    await using file = await open(path, "wx", 0o600);
    const [{ bytesWritten }] = await Promise.all([file.writev(views), syncPath(dirname(path))]);
    if (bytesWritten < sizeBytes) throw new CfsError("NO_SPACE", `the disk took only a part of ${path}`);
    await file.sync();
  }

  read(name: string, offsetBytes: number, target: Uint8Array): Awaitable<number | null> {
    const file = this.#files.get(name);
    if (file === undefined) return this.#openAndRead(name, offsetBytes, target);
    if (this.#calls.fdReadCached(file.fd, target, offsetBytes) === target.length) return target.length;
    return file.read(target, 0, target.length, offsetBytes).then(({ bytesRead }) => bytesRead);
  }

  async #openAndRead(name: string, offsetBytes: number, target: Uint8Array): Promise<number | null> {
    const deleteCount = this.#deleteCount;
    const file = await open(join(this.location, name)).catch((reason: unknown) =>
      (reason as NodeJS.ErrnoException).code === "ENOENT" ? null : Promise.reject(reason),
    );
    if (file === null) return null;
    try {
      return (await file.read(target, 0, target.length, offsetBytes)).bytesRead;
    } finally {
      // A deleted pack would keep its space while it is open.
      if (this.#files.has(name) || deleteCount !== this.#deleteCount) await file.close();
      else if (this.#files.set(name, file).size > openFilesMax) await this.forget(this.#files.keys().next().value ?? name);
    }
  }

  /** Node closes the file when its reads have ended. */
  async forget(name: string): Promise<void> {
    const file = this.#files.get(name);
    this.#files.delete(name);
    await file?.close();
  }

  async delete(name: string): Promise<void> {
    await this.#objects.delete(name);
    this.#deleteCount++;
    await this.forget(name);
  }

  async close(): Promise<void> {
    for (const name of this.#files.keys()) await this.forget(name);
    await (await this.#ring)?.shutDown();
  }
}

async function openRing(): Promise<Io> {
  const { RingIo } = await import("@cfs/storage");
  return RingIo.open({ slots: 16, poolBytes: 8 << 20 });
}
