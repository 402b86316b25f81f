/**
 * Reads and stats of many files. Their requests are under way together, so they share round trips.
 *
 * Invariant: the failure of one item touches no other. When a batch ends, all its items have ended.
 */
import { inParallel } from "@cfs/core";
import type { FileError, FileRange, FileSystem, Outcome, Path } from "./api.ts";
import { integerOf, switchOf } from "./arguments.ts";
import { Batch } from "./batch.ts";
import type { Calls } from "./calls.ts";
import { argumentError, checkAborted, nodeError } from "./node-errors.ts";

const itemsMax = 1_000_000;
const itemsAtOnce = 64;

function rangeOf(item: Path | FileRange): FileRange {
  return typeof item === "object" && item !== null && "path" in item ? item : { path: item };
}

export function batchCalls(calls: Calls): Pick<FileSystem, "readFiles" | "statFiles"> {
  const run = <Value>(
    syscall: string,
    items: readonly (Path | FileRange)[],
    signal: AbortSignal | undefined,
    work: (batch: Batch, range: FileRange, index: number) => Promise<Value>,
  ): Promise<Outcome<Value>[]> =>
    calls.run([syscall], async () => {
      if (!Array.isArray(items)) throw argumentError("ERR_INVALID_ARG_TYPE", "items", "an array", items);
      const outcomes = Array.from<Outcome<Value>>({ length: integerOf("items.length", items.length, 0, itemsMax) });
      using batch = new Batch(calls);
      await inParallel(items.map(rangeOf).entries(), Math.min(itemsAtOnce, items.length), async ([index, range]) => {
        checkAborted(signal);
        try {
          outcomes[index] = { status: "fulfilled", value: await work(batch, range, index) };
        } catch (reason) {
          outcomes[index] = { status: "rejected", reason: nodeError(reason, [syscall, range.path]) as FileError };
        }
      });
      checkAborted(signal);
      return outcomes;
    });
  return {
    readFiles: (items, options = {}) => run("read", items, options.signal, (batch, range, index) => batch.read(range, index, options)),
    async statFiles(paths, { signal, follow } = {}) {
      const follows = switchOf("follow", follow, true);
      return run(follows ? "stat" : "lstat", paths, signal, (batch, { path }) => batch.stat(path, follows));
    },
  };
}
