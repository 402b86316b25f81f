/**
 * Reads and stats of many files. Their requests are under way together, so they share round trips.
 *
 * Invariant: the failure of one item touches no other. When a batch ends, all its items have ended.
 */
import { constants } from "node:fs";
import { inParallel } from "@cfs/core";
import type { FileError, FileRange, FileSystem, Outcome, Path, ReadFilesOptions } from "./api.ts";
import { integerOf, pathBytes, switchOf, viewOf } from "./arguments.ts";
import { exactAttributes } from "./attribute-calls.ts";
import type { Calls } from "./calls.ts";
import { argumentError, checkAborted, nodeError } from "./node-errors.ts";
import { bufferFor, openFile } from "./open-file.ts";
import { statsOf } from "./stats.ts";

const itemsMax = 1_000_000;
const itemsAtOnce = 64;

function rangeOf(item: Path | FileRange): FileRange {
  return typeof item === "object" && item !== null && "path" in item ? item : { path: item };
}

async function readRange(calls: Calls, range: FileRange, index: number, { allocate, signal }: ReadFilesOptions): Promise<Buffer> {
  const position = integerOf("position", range.position ?? 0);
  const lengthMax = integerOf("length", range.length ?? Number.MAX_SAFE_INTEGER);
  let into = range.buffer === undefined ? null : viewOf(range.buffer, 0, range.length);
  return (await openFile(calls, pathBytes(range.path), constants.O_RDONLY)).use(async (file) => {
    file.mustBeReadable();
    if (into === null) {
      const length = Math.max(0, Math.min(lengthMax, (await file.attributes()).sizeBytes - position));
      into = allocate === undefined ? bufferFor(length) : viewOf(await allocate(length, index), 0, length);
    }
    return into.subarray(0, await file.read(into, position, signal));
  });
}

export function batchCalls(calls: Calls): Pick<FileSystem, "readFiles" | "statFiles"> {
  const batch = <Value>(
    syscall: string,
    items: readonly (Path | FileRange)[],
    signal: AbortSignal | undefined,
    work: (range: FileRange, index: number) => Promise<Value>,
  ): Promise<Outcome<Value>[]> =>
    calls.run([syscall], async () => {
      if (!Array.isArray(items)) throw argumentError("ERR_INVALID_ARG_TYPE", "items", "an array", items);
      const outcomes = Array.from<Outcome<Value>>({ length: integerOf("items.length", items.length, 0, itemsMax) });
      await inParallel(items.map(rangeOf).entries(), Math.min(itemsAtOnce, items.length), async ([index, range]) => {
        checkAborted(signal);
        try {
          outcomes[index] = { status: "fulfilled", value: await work(range, index) };
        } catch (reason) {
          outcomes[index] = { status: "rejected", reason: nodeError(reason, [syscall, range.path]) as FileError };
        }
      });
      checkAborted(signal);
      return outcomes;
    });
  return {
    readFiles: (items, options = {}) => batch("read", items, options.signal, (range, index) => readRange(calls, range, index, options)),
    async statFiles(paths, { signal, follow } = {}) {
      const follows = switchOf("follow", follow, true);
      return batch(follows ? "stat" : "lstat", paths, signal, async ({ path }) =>
        statsOf(await calls.walk((walk) => exactAttributes(calls, walk, pathBytes(path), follows))),
      );
    },
  };
}
