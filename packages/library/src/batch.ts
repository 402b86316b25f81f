/** The items of one batch. They share the walks of their directories. */
import { constants } from "node:fs";
import type { Awaitable } from "@cfs/vfs";
import type { FileRange, Path, ReadFilesOptions, Stats } from "./api.ts";
import { integerOf, pathBytes, viewOf } from "./arguments.ts";
import { exactAttributes } from "./attribute-calls.ts";
import type { Calls } from "./calls.ts";
import { KnownDirectories } from "./known-directories.ts";
import { bufferFor, openFound } from "./open-file.ts";
import type { OpenFile } from "./open-file.ts";
import type { Found, PathWalk } from "./path-walk.ts";
import { statsOf } from "./stats.ts";

export class Batch implements Disposable {
  readonly #calls: Calls;
  readonly #directories: KnownDirectories;

  constructor(calls: Calls) {
    this.#calls = calls;
    this.#directories = new KnownDirectories(calls.vfs, calls.caller);
  }

  read(range: FileRange, index: number, { allocate, signal }: ReadFilesOptions): Promise<Buffer> {
    const given = range.buffer === undefined ? null : viewOf(range.buffer, 0, range.length);
    return this.withFile(range, async (file, position, length) => {
      const into = given ?? (allocate === undefined ? bufferFor(length) : viewOf(await allocate(length, index), 0, length));
      return into.subarray(0, await file.read(into, position, signal));
    });
  }

  /** `work` gets the part of the range that the file has. */
  async withFile<Result>(range: FileRange, work: (file: OpenFile, position: number, length: number) => Awaitable<Result>): Promise<Result> {
    const position = integerOf("position", range.position ?? 0);
    const lengthMax = integerOf("length", range.length ?? Number.MAX_SAFE_INTEGER);
    let sizeBytes = 0;
    const file = await this.#at(range.path, true, (walk, { attributes }) => {
      sizeBytes = attributes.sizeBytes;
      return openFound(this.#calls, walk, attributes, constants.O_RDONLY);
    });
    try {
      file.mustBeReadable();
      await this.#calls.pace();
      return await work(file, position, Math.max(0, Math.min(lengthMax, sizeBytes - position)));
    } finally {
      await file.close();
    }
  }

  stat(path: Path, follows: boolean): Promise<Stats> {
    return this.#at(path, follows, async (_, { attributes }) => statsOf(await exactAttributes(this.#calls, attributes)));
  }

  #at<Result>(path: Path, follows: boolean, work: (walk: PathWalk, found: Found) => Awaitable<Result>): Promise<Result> {
    const bytes = pathBytes(path);
    let isFirst = true;
    return this.#calls.walk(async (walk) => {
      // A second walk follows a removal, perhaps that of a known directory.
      const finding = isFirst ? this.#directories.find(walk, bytes, follows) : walk.find(bytes, follows);
      isFirst = false;
      return work(walk, await finding);
    });
  }

  /** Call it when all items have ended. */
  [Symbol.dispose](): void {
    this.#directories[Symbol.dispose]();
  }
}
