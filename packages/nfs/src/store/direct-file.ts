/**
 * Writes a large new file past the page cache. To get fresh pages for the cache costs more than to
 * write them, and a stream of packs would push everything else out of it.
 */
import { dirname } from "node:path";
import { CfsError } from "@cfs/core";
import type { Io, IoFile } from "@cfs/storage";
import { bytesOf } from "./log-format.ts";

const sliceBytes = 1 << 20;
const blockBytes = 4096;

/**
 * Resolves when the file and its name are durable. Zeros fill its last block. Returns false and
 * leaves no file if the file system has no direct writes.
 */
export async function writeDirectFile(io: Io, path: string, views: readonly Uint8Array[]): Promise<boolean> {
  let file: IoFile;
  try {
    file = await io.open(path, { direct: true, dataSync: false, create: true, exclusive: true, readOnly: false });
  } catch (reason) {
    if (CfsError.from(reason).code !== "INVALID") throw reason;
    await io.unlink(path).catch((missing: unknown) => CfsError.from(missing).code === "NOT_FOUND" || Promise.reject(missing));
    return false;
  }
  const running: Promise<void>[] = [];
  const start = (work: Promise<void>): void => {
    // The failure is reported below, when nothing runs any more.
    work.catch(() => undefined);
    running.push(work);
  };
  start(io.syncDirectory(dirname(path)));
  try {
    const sizeBytes = Math.ceil(bytesOf(views) / blockBytes) * blockBytes;
    // Writes that extend a file would run one after the other.
    await io
      .allocate(file, 0, sizeBytes)
      .catch((reason: unknown) => CfsError.from(reason).code === "NOT_SUPPORTED" || Promise.reject(reason));
    const fill = fillerOf(views);
    for (let offsetBytes = 0; offsetBytes < sizeBytes; offsetBytes += sliceBytes) {
      const slice = await io.pool.takeOrWait(Math.min(sliceBytes, sizeBytes - offsetBytes));
      start(io.write(file, [fill(slice)], offsetBytes).finally(() => io.pool.give(slice)));
    }
    await Promise.all(running);
    await io.syncData(file);
    return true;
  } finally {
    await Promise.allSettled(running);
    await io.close(file);
  }
}

/** Each call fills a slice with the next bytes of the views. */
function fillerOf(views: readonly Uint8Array[]): (slice: Uint8Array) => Uint8Array {
  let [index, skipBytes] = [0, 0];
  return (slice) => {
    let at = 0;
    for (let view = views[index]; view !== undefined && at < slice.length; view = views[index]) {
      const part = view.subarray(skipBytes, skipBytes + slice.length - at);
      slice.set(part, at);
      at += part.length;
      skipBytes += part.length;
      if (skipBytes === view.length) [index, skipBytes] = [index + 1, 0];
    }
    return slice.fill(0, at);
  };
}
