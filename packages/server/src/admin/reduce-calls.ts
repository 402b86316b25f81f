/** The admin calls about dedupe and compression, on the coordinator. */
import type { ReduceDirectory, ReduceListReply, ReduceSetRequest } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { rootInode } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { shownName } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import type { Policies } from "../policies/policies.ts";

export type ReducePorts = Ports<"shards" | "snapshots" | "reduction" | "recompressor" | "savings">;

interface Directory {
  readonly root: InodeNumber;
  readonly path: string;
  readonly strayBytes?: number;
  readonly isCounted?: boolean;
}

/** With the longest paths, a reply stays below 1 MiB. */
const listedMax = 200;
const progressMs = 200;

async function recordOf(
  { reduction }: Ports<"reduction">,
  { root, path, strayBytes = 0, isCounted = true }: Directory,
): Promise<ReduceDirectory> {
  const { isDeduped, compress, afterSec } = await reduction.of(root);
  return { path: shownName(path), dedupe: isDeduped ? "on" : "off", compress, afterSec, strayBytes, isCounting: !isCounted };
}

async function set(
  engine: Ports<"snapshots" | "reduction">,
  policies: Policies,
  { path: text, dedupe, compress, afterSec }: ReduceSetRequest,
): Promise<ReduceDirectory> {
  const { reduction, snapshots } = engine;
  const { root, path } = await snapshots.directoryNow(text);
  const given = {
    dedupe: dedupe && { on: true, off: false, inherit: null }[dedupe],
    compress: compress === "inherit" ? null : compress,
    "compress.after": afterSec ?? (compress === "inherit" ? null : undefined),
  };
  await policies.put("reduction", { root, path }, given);
  // Each mount has then heard where new directories belong.
  await snapshots.flushMounts();
  return recordOf(engine, { ...(await reduction.list()).find((one) => one.root === root), root, path });
}

async function list(engine: ReducePorts): Promise<ReduceListReply> {
  const { reduction, recompressor, savings, shards } = engine;
  if (!shards.first.state.dedupe.wasEverSet)
    return { directories: [], directoryCount: 0, savings: null, waitingBytes: 0, doneBytes: 0, isSettled: true };
  // In the order in which data passes them.
  const [all, pending, cold] = [await reduction.list(), await reduction.pending(), await recompressor.work()];
  const first = all.sort((one, other) => (one.path < other.path ? -1 : 1)).slice(0, listedMax);
  return {
    directories: await Promise.all(first.map((directory) => recordOf(engine, directory))),
    directoryCount: all.length,
    savings: savings.latest,
    waitingBytes: Math.min(Number.MAX_SAFE_INTEGER, pending.bytes + cold.waitingBytes),
    doneBytes: cold.doneBytes,
    isSettled: all.every(({ isCounted }) => isCounted) && pending.files === 0 && !pending.isSearching && cold.busyShards === 0,
  };
}

export function reduceCalls(
  engine: ReducePorts,
  policies: Policies,
  clock: Clock,
): Pick<ServingCalls, "reduceSet" | "reduceList" | "reduceStatus"> {
  return {
    reduceSet: (request, context) => set(engine, policies.as(context), request),
    reduceList: () => list(engine),
    async *reduceStatus(request, { signal }) {
      await engine.snapshots.flushMounts();
      const { root, path } = await engine.snapshots.directoryNow(request.path || "/");
      const directory = await recordOf(engine, { ...(await engine.reduction.list()).find((one) => one.root === root), root, path });
      let [savings, nextMs]: [ReduceListReply["savings"], number] = [null, 0];
      for await (savings of root === rootInode ? engine.savings.ofAll() : engine.savings.below(root)) {
        if (signal.aborted) return;
        if (clock.monotonicMs() < nextMs) continue;
        nextMs = clock.monotonicMs() + progressMs;
        yield { directory, savings };
      }
      if (savings) yield { directory, savings };
    },
  };
}
