/** A thread of the generator. It turns the records of an empty shard into sorted batches. */
import { parentPort, workerData } from "node:worker_threads";
import { encodeRocksWrites } from "@cfs/native";
import { statePrefix } from "@cfs/replication";
import { ShardHistory } from "./history.ts";
import type { Records } from "./history.ts";
import { Layout } from "./layout.ts";
import type { Shape } from "./layout.ts";

export interface ShardOrder {
  readonly shard: number;
  readonly records: Records;
}

export interface ShardBatches {
  readonly recordCount: number;
  readonly batches: readonly Uint8Array[];
}

const recordsPerBatch = 100_000;
const layout = new Layout(workerData as Shape);

parentPort?.on("message", ({ shard, records }: ShardOrder) => {
  new ShardHistory(layout, shard, records).run();
  const [keys, prefix] = [[...records.keys()].sort(), statePrefix(shard + 1, 0)];
  const batches = [];
  for (let at = 0; at < keys.length; at += recordsPerBatch)
    batches.push(
      encodeRocksWrites(keys.slice(at, at + recordsPerBatch).map((key) => ({ key: prefix + key, value: records.get(key) ?? null }))),
    );
  parentPort?.postMessage({ recordCount: keys.length, batches } satisfies ShardBatches, []);
});
