/** The calls that open a file by its path. */
import { constants } from "node:fs";
import { CfsError, unless } from "@cfs/core";
import type { NodeCalls, Path, WriteFileOptions } from "./api.ts";
import { chunksOf, flagsOf, integerOf, lengthOf, modeOf, optionsOf, pathBytes, switchOf } from "./arguments.ts";
import { changeAttributes } from "./attribute-calls.ts";
import type { Calls } from "./calls.ts";
import { FileCursor } from "./file-cursor.ts";
import { fileHandleOf } from "./file-handle.ts";
import { checkAborted, nodeError, pathText } from "./node-errors.ts";
import { openFile } from "./open-file.ts";
import type { OpenFile } from "./open-file.ts";
import { readStream, writeStream } from "./streams.ts";

const { COPYFILE_EXCL, COPYFILE_FICLONE_FORCE, O_CREAT, O_EXCL, O_RDONLY, O_TRUNC, O_WRONLY } = constants;
const sharedBytesMax = 1 << 30;
const copiedBytesMax = 8 << 20;

async function copyContent(calls: Calls, from: OpenFile, to: OpenFile, sizeBytes: number, mustShare: boolean): Promise<void> {
  let buffer: Buffer | undefined;
  for (let at = 0, count = -1; at < sizeBytes && count !== 0; at += count) {
    await calls.pace();
    const shared = await unless(mustShare ? [] : ["CROSS_DEVICE"], () =>
      calls.vfs.copyRange(from.handle, at, to.handle, at, sharedBytesMax, calls.caller),
    );
    if (shared === null) {
      buffer ??= Buffer.allocUnsafeSlow(Math.min(sizeBytes, copiedBytesMax));
      count = await to.write(buffer.subarray(0, await from.read(buffer, at)), at);
    } else count = shared;
  }
}

async function copyFile(calls: Calls, source: string, target: string, how: number): Promise<void> {
  const from = await openFile(calls, source, O_RDONLY);
  await from.use(async () => {
    const { mode, kind, sizeBytes } = await from.attributes();
    if (kind !== "file") throw new CfsError("IS_DIRECTORY", "the source is a directory");
    const to = await openFile(calls, target, O_WRONLY | O_CREAT | ((how & COPYFILE_EXCL) === 0 ? 0 : O_EXCL), mode);
    await to.use(async () => {
      if (to.ino === from.ino) return;
      // First, so that a refusal leaves the target as it was.
      await changeAttributes(calls, to.ino, { mode });
      await to.truncate(0);
      await copyContent(calls, from, to, sizeBytes, (how & COPYFILE_FICLONE_FORCE) !== 0);
    });
  });
}

type ContentCall = "open" | "readFile" | "writeFile" | "appendFile" | "createReadStream" | "createWriteStream" | "copyFile" | "truncate";

export function contentCalls(calls: Calls): Pick<NodeCalls, ContentCall> {
  // A stream confirms nothing before its end.
  const opener =
    (isForStream: boolean): NodeCalls["open"] =>
    (path, flags, mode) =>
      calls.run(["open", path], async () => {
        const file = await openFile(calls, pathBytes(path), flagsOf(flags ?? "r"), modeOf(mode ?? 0o666));
        return fileHandleOf(calls, isForStream || (file.flags & (O_CREAT | O_TRUNC)) === 0 ? file : await file.committed());
      });
  const openStream = opener(true);
  const withFile = <Result>(
    syscall: string,
    path: Path,
    options: WriteFileOptions,
    work: (file: OpenFile) => Promise<Result>,
  ): Promise<Result> =>
    calls.run(["open", path], async () => {
      checkAborted(options.signal);
      const file = await openFile(calls, pathBytes(path), flagsOf(options.flag ?? "r"), modeOf(options.mode ?? 0o666));
      return file.use(work).catch((reason: unknown) => Promise.reject(nodeError(reason, [syscall, path])));
    });
  const writer =
    (flag: string): NodeCalls["writeFile"] =>
    async (path, data, given) => {
      // A wrong argument must not truncate the file.
      const [chunks, options] = [chunksOf(data), optionsOf<WriteFileOptions>(given)];
      switchOf("flush", options.flush);
      await withFile("write", path, { ...options, flag: options.flag ?? flag }, (file) => new FileCursor(file).writeAll(chunks, options));
    };
  return {
    open: opener(false),
    readFile: (async (path: Path, given?: WriteFileOptions) => {
      const options = optionsOf(given);
      return withFile("read", path, options, (file) => new FileCursor(file).readRest(options));
    }) as NodeCalls["readFile"],
    writeFile: writer("w"),
    appendFile: writer("a"),
    createReadStream: (path, options) => readStream(pathText(path), (flags, mode) => openStream(path, flags, mode), options),
    createWriteStream: (path, options) =>
      writeStream(pathText(path), (flags, mode) => openStream(path, flags, mode), calls.waitsForCommits, options),
    copyFile: (source, target, mode) =>
      calls.run(["copyfile", source, target], () =>
        copyFile(calls, pathBytes(source), pathBytes(target), integerOf("mode", mode ?? 0, 0, 7)),
      ),
    truncate: (path, length) => withFile("ftruncate", path, { flag: "r+" }, (file) => file.truncate(lengthOf(length))),
  };
}
