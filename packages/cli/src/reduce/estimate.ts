/**
 * Reads all files below a path for `cfs admin reduce estimate`. It needs no server, and writes
 * nothing.
 */
import { constants, existsSync } from "node:fs";
import type { Stats } from "node:fs";
import { lstat, open, opendir, realpath } from "node:fs/promises";
import { CfsError } from "@cfs/core";
import type { ServerAddress } from "@cfs/core";
import { Estimator } from "@cfs/storage";
import type { Savings } from "@cfs/storage";
import { localPath } from "../input/cluster-path.ts";
import { fromNodeError } from "../node-error.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";

export interface Estimate extends Savings {
  readonly path: string;
  readonly fileCount: number;
  readonly unreadableCount: number;
  readonly isSampled: boolean;
}

const blockBytes = 4 << 20;
const problemsShown = 10;
/** Further files with several names count once for each name. */
const linkedFilesMax = 1 << 20;

/** A path that this machine lacks can be one from the root of a mounted file system. */
async function existingPath(path: string, server: ServerAddress): Promise<string> {
  try {
    return await realpath(path);
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== "ENOENT") throw fromNodeError(cause, `cannot read ${path}`);
    const local = await localPath(path, server);
    if (existsSync(local)) return local;
    const details = { next: "the estimate reads the files here; for a directory of cfs, give its path inside a mount" };
    throw new CfsError("NOT_FOUND", `${path} does not exist on this machine`, { cause, details });
  }
}

/** Each regular file once. Paths are bytes, because a name need not be UTF-8. */
async function* filesBelow(top: string, onProblem: (path: Buffer, reason: unknown) => void): AsyncGenerator<[Buffer, Stats]> {
  const { dev } = await lstat(top);
  const linked = new Set<number>();
  async function* visit(path: Buffer): AsyncGenerator<[Buffer, Stats]> {
    try {
      const stats = await lstat(path);
      if (stats.isDirectory() && stats.dev === dev) {
        for await (const { name } of await opendir(path, { encoding: "latin1" }))
          yield* visit(Buffer.concat([path, Buffer.from(`/${name}`, "latin1")]));
      } else if (stats.isFile() && !linked.has(stats.ino)) {
        if (stats.nlink > 1 && linked.size < linkedFilesMax) linked.add(stats.ino);
        yield [path, stats];
      }
    } catch (reason) {
      onProblem(path, reason);
    }
  }
  yield* visit(Buffer.from(top));
}

/**
 * Each block is borrowed until the next. The name may have become a link or a pipe since the walk.
 */
async function* blocksOf(path: Buffer, sizeBytes: number, onRead: (bytes: number) => void): AsyncGenerator<Uint8Array> {
  await using file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  const block = Buffer.allocUnsafe(Math.min(sizeBytes, blockBytes));
  for (let at = 0; at < sizeBytes;) {
    const { bytesRead } = await file.read(block, 0, block.length, at);
    if (bytesRead === 0) return;
    at += bytesRead;
    onRead(bytesRead);
    yield block.subarray(0, bytesRead);
  }
}

export async function estimate(given: string, server: ServerAddress, ui: Ui): Promise<Estimate> {
  const path = await existingPath(given, server);
  let [listedCount, fileCount, unreadableCount, totalBytes, doneBytes] = [0, 0, 0, 0, 0];
  const show = (bar: Progress, done: number, total?: number): void => {
    ui.signal.throwIfAborted();
    bar.update(done, total);
  };
  using listing = new Progress(ui, { label: "listing", unit: "items", total: null });
  for await (const [, { size }] of filesBelow(path, () => undefined)) {
    totalBytes += size;
    show(listing, ++listedCount);
  }
  using reading = new Progress(ui, { label: "reading", unit: "bytes", total: totalBytes });
  const onProblem = (file: Buffer, reason: unknown): void => {
    ui.signal.throwIfAborted();
    reading.end();
    if (++unreadableCount <= problemsShown) ui.note(`left out ${file.toString()}: ${CfsError.from(reason).text}`);
  };
  const estimator = new Estimator();
  for await (const [file, { size }] of filesBelow(path, onProblem)) {
    try {
      await estimator.addFile(blocksOf(file, size, (bytes) => show(reading, (doneBytes += bytes))));
      fileCount++;
    } catch (reason) {
      onProblem(file, reason);
    }
  }
  using packing = new Progress(ui, { label: "compressing", unit: "bytes", total: null });
  const savings = await estimator.finish((done, total) => show(packing, done, total));
  return { path, ...savings, fileCount, unreadableCount, isSampled: estimator.isSampled };
}
