/** Node's own file streams, which take their system calls from an option. */
import { createReadStream, createWriteStream } from "node:fs";
import type { ReadStream, WriteStream } from "node:fs";
import { callbackify } from "node:util";
import type { FileHandle, Position, ReadStreamOptions, WriteStreamOptions } from "./api.ts";
import { optionsOf } from "./arguments.ts";
import { argumentError } from "./node-errors.ts";

type Open = (flags: string, mode: number) => Promise<FileHandle>;
type Range = [buffer: Buffer, offset: number, length: number, position: Position];
type Done = (error: unknown, count?: number, buffer?: unknown) => void;

/** No process has it, so a program that gives it to `node:fs` harms no other file. */
const noDescriptor = 2 ** 31 - 1;

/** Outside of the promise, so that an error of a listener is an uncaught exception as usual. */
function report(count: Promise<number>, buffer: unknown, done: Done): void {
  callbackify(() => count)((error, result) => done(error, result, buffer));
}

function systemCalls(open: Open): object {
  let file: FileHandle;
  return {
    open: callbackify(async (_path: unknown, flags: string, mode: number) => {
      file = await open(flags, mode);
      return noDescriptor;
    }),
    read: (_fd: number, ...[buffer, offset, length, position, done]: [...Range, Done]) =>
      report(
        file.read(buffer, offset, length, position).then(({ bytesRead }) => bytesRead),
        buffer,
        done,
      ),
    write: (_fd: number, ...[buffer, offset, length, position, done]: [...Range, Done]) =>
      report(
        file.write(buffer, offset, length, position).then(({ bytesWritten }) => bytesWritten),
        buffer,
        done,
      ),
    fsync: callbackify((_fd: number) => file.sync()),
    close: callbackify((_fd: number) => file.close()),
  };
}

/** With these two, Node would use another file than that of the path. */
function streamOptionsOf(given: object | string | undefined): object {
  const options = optionsOf<{ fd?: unknown; fs?: unknown }>(given);
  for (const name of ["fd", "fs"] as const)
    if ((options[name] ?? null) !== null)
      throw argumentError("ERR_INVALID_ARG_VALUE", name, "left out; a handle has streams of its own", options[name]);
  return options;
}

export function readStream(path: string, open: Open, options?: ReadStreamOptions): ReadStream {
  return createReadStream(path, { highWaterMark: 4 << 20, ...streamOptionsOf(options), fd: undefined, fs: systemCalls(open) as never });
}

/** Programs end at the event "finish", which comes before the close. So that waits already. */
export function writeStream(path: string, open: Open, waitsForCommit: boolean, options?: WriteStreamOptions): WriteStream {
  let file: FileHandle;
  const fs = systemCalls(async (flags, mode) => (file = await open(flags, mode))) as never;
  const ending = waitsForCommit && { final: callbackify(() => file.sync()) };
  return createWriteStream(path, { highWaterMark: 1 << 20, ...streamOptionsOf(options), ...ending, fd: undefined, fs });
}
