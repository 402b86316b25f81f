/**
 * The `FileHandle` of `node:fs/promises`.
 *
 * Invariant: calls take effect in the order in which they were made. Only reads at a given position
 * run beside later calls, and `close` waits for them too.
 */
import { CfsError } from "@cfs/core";
import type { AttributeChange } from "@cfs/vfs";
import type { Abortable, BufferRange, FileHandle, WriteFileOptions } from "./api.ts";
import { chunksOf, lengthOf, modeOf, optionsOf, ownerChange, positionOf, timesChange, viewOf } from "./arguments.ts";
import { changeAttributes } from "./attribute-calls.ts";
import type { Calls } from "./calls.ts";
import { FileCursor } from "./file-cursor.ts";
import { checkAborted } from "./node-errors.ts";
import type { OpenFile } from "./open-file.ts";
import { statsAs } from "./stats.ts";
import { readStream, writeStream } from "./streams.ts";

const defaultReadBytes = 16_384;

/** For file-keys.ts and replacements.ts. */
export const filesOfHandles: WeakMap<FileHandle, OpenFile> = new WeakMap();

class HandleQueue {
  readonly #calls: Calls;
  readonly #reads = new Set<Promise<unknown>>();
  #last: Promise<unknown> | null = null;
  #closing: Promise<void> | null = null;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  run<Result>(syscall: string, work: () => Promise<Result>, isParallel = false): Promise<Result> {
    return this.#calls.run([syscall], () => {
      if (this.#closing !== null) throw new CfsError("BAD_HANDLE", "the file is closed");
      const result = this.#last?.then(work) ?? work();
      const end = (): boolean => this.#reads.delete(ended);
      const ended: Promise<unknown> = result.then(end, end);
      if (isParallel) this.#reads.add(ended);
      else this.#last = ended;
      return result;
    });
  }

  close(file: OpenFile): Promise<void> {
    // Its error was reported once. And the end of the connection closes all files.
    if (this.#closing !== null || this.#calls.ending.aborted) return Promise.allSettled([this.#closing]).then(() => undefined);
    return (this.#closing = this.run("close", () => Promise.all(this.#reads).then(() => file.close())));
  }
}

function rangeOf(buffer: unknown, [first, length, position]: readonly unknown[]): [Buffer, number | null] {
  const range = typeof first === "object" && first !== null ? (first as BufferRange) : { offset: first, length, position };
  return [viewOf(buffer, range.offset, range.length), positionOf(range.position)];
}

function transfers(queue: HandleQueue, cursor: FileCursor): Pick<FileHandle, "read" | "readv" | "write" | "writev"> {
  const read = (into: Buffer, at: number | null): Promise<number> => queue.run("read", () => cursor.read(into, at), at !== null);
  const write = (data: Buffer, at: number | null): Promise<number> => queue.run("write", () => cursor.write(data, at));
  return {
    read: async (first?: unknown, ...rest: unknown[]) => {
      const isRange = first === undefined || (typeof first === "object" && !ArrayBuffer.isView(first));
      const buffer = isRange ? ((first as { buffer?: unknown } | null)?.buffer ?? Buffer.alloc(defaultReadBytes)) : first;
      return { bytesRead: await read(...rangeOf(buffer, isRange ? [first] : rest)), buffer };
    },
    write: (async (buffer: unknown, ...rest: unknown[]) => {
      if (typeof buffer !== "string") return { bytesWritten: await write(...rangeOf(buffer, rest)), buffer };
      return { bytesWritten: await write(Buffer.from(buffer, rest[1] as BufferEncoding), positionOf(rest[0])), buffer };
    }) as FileHandle["write"],
    async readv(buffers, position) {
      const views = buffers.map((buffer) => viewOf(buffer));
      const all = Buffer.allocUnsafe(views.reduce((sum, { length }) => sum + length, 0));
      const bytesRead = await read(all, positionOf(position));
      let at = 0;
      for (const view of views) at += all.copy(view, 0, at, bytesRead);
      return { bytesRead, buffers };
    },
    // As one write, so that no append of another client comes between the buffers.
    writev: async (buffers, position) => ({
      bytesWritten: await write(Buffer.concat(buffers.map((one) => viewOf(one))), positionOf(position)),
      buffers,
    }),
  };
}

export function fileHandleOf(calls: Calls, file: OpenFile): FileHandle {
  const [queue, cursor] = [new HandleQueue(calls), new FileCursor(file)];
  const change = (syscall: string, wanted: () => AttributeChange): Promise<void> =>
    queue.run(syscall, async () => changeAttributes(calls, file.ino, wanted()).then(() => file.commit()));
  const writeFile: FileHandle["writeFile"] = (data, options) =>
    queue.run("write", () => cursor.writeAll(chunksOf(data), optionsOf<WriteFileOptions>(options)));
  const handle: FileHandle = {
    ...transfers(queue, cursor),
    readFile: ((options?: WriteFileOptions) => queue.run("read", () => cursor.readRest(optionsOf(options)))) as FileHandle["readFile"],
    writeFile,
    appendFile: writeFile,
    createReadStream: (options) => readStream("", () => Promise.resolve(handle), options),
    createWriteStream: (options) => writeStream("", () => Promise.resolve(handle), calls.waitsForCommits, options),
    stat: ((options?: Abortable & { bigint?: boolean }) =>
      queue.run("fstat", async () => {
        checkAborted(options?.signal);
        return statsAs(await file.attributes(true), options);
      })) as FileHandle["stat"],
    truncate: (length) => queue.run("ftruncate", () => file.truncate(lengthOf(length))),
    chmod: (mode) => change("fchmod", () => ({ mode: modeOf(mode) })),
    chown: (uid, gid) => change("fchown", () => ownerChange(uid, gid)),
    utimes: (atime, mtime) => change("futime", () => timesChange(atime, mtime)),
    sync: () => queue.run("fsync", () => file.sync()),
    datasync: () => queue.run("fdatasync", () => file.sync()),
    close: () => queue.close(file),
    [Symbol.asyncDispose]: () => queue.close(file),
  };
  filesOfHandles.set(handle, file);
  return handle;
}
