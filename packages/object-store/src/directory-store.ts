/**
 * An object store in a directory: each object is the file whose path is its key.
 *
 * `put` writes a file in a temporary directory, syncs it and renames it. The name of that directory
 * begins with a dot, which no key does. So what a crash leaves there is never an object.
 */
import { mkdir, mkdtemp, open, opendir, rename, rm, stat, writeFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { CfsError, syncPath } from "@cfs/core";
import { checkKey } from "./object-store.ts";
import type { ByteRange, ListedObject, ObjectStore } from "./object-store.ts";

export class DirectoryStore implements ObjectStore {
  readonly location: string;

  /** The directory must exist. */
  constructor(directory: string) {
    this.location = resolve(directory);
  }

  async get(key: string, range?: ByteRange): Promise<Uint8Array | null> {
    const path = join(this.location, checkKey(key));
    try {
      await using file = await open(path);
      const begin = range?.offsetBytes ?? 0;
      const bytes = new Uint8Array(Math.max(0, Math.min((await file.stat()).size - begin, range?.lengthBytes ?? Infinity)));
      const { bytesRead } = await file.read(bytes, 0, bytes.length, begin);
      if (bytesRead < bytes.length) throw new Error(`${path} returned only ${bytesRead} of ${bytes.length} bytes`);
      return bytes;
    } catch (reason) {
      return this.#absent(reason);
    }
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    const path = join(this.location, checkKey(key));
    const staging = await mkdtemp(join(this.location, ".put-")).catch((reason: unknown) => this.#fail(reason));
    try {
      await writeFile(join(staging, "object"), bytes, { flush: true, mode: 0o600 });
      await mkdir(dirname(path), { recursive: true });
      await rename(join(staging, "object"), path);
      for (let at = path; at !== this.location; at = dirname(at)) await syncPath(dirname(at));
    } catch (reason) {
      this.#fail(reason);
    } finally {
      await rm(staging, { recursive: true, force: true });
    }
  }

  async delete(key: string): Promise<void> {
    const path = join(this.location, checkKey(key));
    try {
      await rm(path);
      await syncPath(dirname(path));
    } catch (reason) {
      await this.#absent(reason);
    }
  }

  list(prefix: string): AsyncIterable<ListedObject> {
    return this.#walk("", prefix);
  }

  async *#walk(parent: string, prefix: string): AsyncIterable<ListedObject> {
    for await (const entry of await opendir(join(this.location, parent)).catch((reason: unknown) => this.#fail(reason))) {
      const key = parent + entry.name;
      if (entry.name.startsWith(".")) continue;
      if (entry.isDirectory()) {
        if (key.startsWith(prefix) || prefix.startsWith(`${key}/`)) yield* this.#walk(`${key}/`, prefix);
      } else if (key.startsWith(prefix)) {
        const found = await stat(join(this.location, key)).catch((reason: unknown) => this.#absent(reason));
        if (found !== null) yield { key, sizeBytes: found.size };
      }
    }
  }

  close(): void {}

  /** A missing file means a missing object only while the directory itself exists. */
  async #absent(reason: unknown): Promise<null> {
    if ((reason as NodeJS.ErrnoException).code !== "ENOENT") this.#fail(reason);
    await stat(this.location).catch((missing: unknown) => this.#fail(missing));
    return null;
  }

  #fail(cause: unknown): never {
    const { errno = -5, message } = cause as NodeJS.ErrnoException;
    throw CfsError.fromErrno(-errno, `the object store in ${this.location} failed: ${message}`, { cause });
  }
}
