/**
 * Replaces the state of stopped, empty servers by that of a bed.
 *
 * The records go into one database in the order of their keys. All copies on all servers share its
 * tables by hard links. Each server keeps its own marker and its place in its journal.
 */
import { once } from "node:events";
import { copyFileSync, existsSync, linkSync, mkdirSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { Worker } from "node:worker_threads";
import { assert, usableCoreCount } from "@cfs/core";
import { appliedKey, decodeSuperblock, superblockKey } from "@cfs/namespace";
import type { KvEntry, Superblock } from "@cfs/namespace";
import { readStateHead, statePrefix } from "@cfs/replication";
import { smallFileRule } from "../../packages/server/src/small-file-rule.ts";
import { dataFilePattern, encodeBatch, keyEnd, RocksEngine } from "../../packages/storage/src/kv/rocks-engine.ts";
import type { Marker } from "../../packages/storage/src/kv/rocks-engine.ts";
import type { ShardBatches, ShardOrder } from "./history-thread.ts";
import { addTops } from "./history.ts";
import type { Records } from "./history.ts";
import type { Layout } from "./layout.ts";
import type { Progress } from "./progress.ts";

export interface Generated {
  readonly superblock: Superblock;
  readonly recordCount: number;
  /** Of one copy. */
  readonly stateBytes: number;
}

interface EmptyState {
  readonly copies: readonly string[];
  readonly marker: Marker;
  readonly valueRule: ReturnType<typeof smallFileRule>;
  readonly shards: readonly Records[];
  /** What other servers do not have alike. */
  readonly own: readonly KvEntry[];
}

const threadsMax = 8;

/** Tables never change, so a link is as good as a copy. */
export function cloneTree(source: string, target: string): void {
  mkdirSync(target, { recursive: true, mode: 0o700 });
  for (const entry of readdirSync(source, { withFileTypes: true })) {
    const clone = entry.isDirectory() ? cloneTree : dataFilePattern.test(entry.name) ? linkSync : copyFileSync;
    clone(join(source, entry.name), join(target, entry.name));
  }
}

async function readEmpty(drives: readonly string[], shardCount: number): Promise<EmptyState> {
  const copies = drives.map((drive) => join(drive, "state/kv")).filter((path) => existsSync(join(path, "CURRENT")));
  const engine = await RocksEngine.open(copies[0] ?? "");
  const [entries, marker, valueRule] = [await engine.scan("", keyEnd, 1_000_000), engine.marker(), smallFileRule(engine)];
  assert(marker?.isComplete === true, "a stopped server has a whole state");
  // Without its head "m", a shard has generation 0 on all servers.
  const own = entries.filter(({ key }) => !/^[sm]/.test(key));
  const shards = Array.from({ length: shardCount }, (_, shard) => {
    const prefix = statePrefix(shard + 1, readStateHead(engine, shard + 1).generation);
    const found = entries.filter(({ key }) => key.startsWith(prefix));
    const records: Records = new Map(found.map(({ key, value }) => [key.slice(prefix.length), Uint8Array.from(value)]));
    own.push({ key: statePrefix(shard + 1, 0) + appliedKey, value: records.get(appliedKey) as Uint8Array });
    assert(records.delete(appliedKey), "each server has a replica of each shard");
    return records;
  });
  await engine.close();
  return { copies, marker, valueRule, shards, own };
}

/** In order. Each thread is one shard ahead of the reader. */
async function* batchesOf(layout: Layout, shards: readonly Records[]): AsyncGenerator<ShardBatches> {
  const length = Math.max(1, Math.min(threadsMax, usableCoreCount(), Math.floor(layout.segmentCount / 100_000)));
  const resourceLimits = { maxYoungGenerationSizeMb: 192, maxOldGenerationSizeMb: 2_048 };
  const options = {
    workerData: layout.shape,
    resourceLimits,
    execArgv: ["--conditions=cfs-source", "--disable-warning=ExperimentalWarning"],
  };
  await using stack = new AsyncDisposableStack();
  const threads = Array.from({ length }, () => stack.use(new Worker(new URL("./history-thread.ts", import.meta.url), options)));
  const coming: Promise<unknown[]>[] = [];
  const order = (shard: number): void => {
    const [thread, records] = [threads[shard % length] as Worker, shards[shard]];
    if (records === undefined) return;
    thread.postMessage({ shard, records } satisfies ShardOrder, []);
    coming.push(once(thread, "message"));
  };
  for (const shard of threads.keys()) order(shard);
  for (const shard of shards.keys()) {
    const [batches] = (await coming.shift()) as [ShardBatches];
    order(shard + length);
    yield batches;
  }
}

/** `servers` has the drives of each. `scratch` is a new directory on their file system. */
export async function generate(
  layout: Layout,
  servers: readonly (readonly string[])[],
  scratch: string,
  progress: Progress,
): Promise<Generated> {
  const states = await Promise.all(servers.map((drives) => readEmpty(drives, layout.shape.shardCount)));
  const { shards, marker, valueRule } = states[0] as EmptyState;
  assert(
    states.every((one) => isDeepStrictEqual(one.shards, shards)),
    "the empty servers have stopped with equal states",
  );
  addTops(layout, shards);
  const bulk = await RocksEngine.open(scratch, { valueRuleOf: () => valueRule });
  let [recordCount, shardCount] = [0, 0];
  progress.show("generating shards", 0, shards.length);
  for await (const made of batchesOf(layout, shards)) {
    for (const { buffer, byteOffset, length } of made.batches) await bulk.write([Buffer.from(buffer, byteOffset, length)], marker);
    recordCount += made.recordCount;
    progress.show("generating shards", ++shardCount, shards.length);
  }
  await bulk.close();
  const stateBytes = readdirSync(scratch).reduce((sum, name) => sum + statSync(join(scratch, name)).size, 0);
  for (const state of states) {
    const [first = "", ...others] = state.copies;
    for (const copy of state.copies) rmSync(copy, { recursive: true });
    cloneTree(scratch, first);
    const engine = await RocksEngine.open(first);
    await engine.write(encodeBatch(state.own), state.marker);
    await engine.close();
    for (const copy of others) cloneTree(first, copy);
  }
  rmSync(scratch, { recursive: true });
  return { superblock: decodeSuperblock(shards[0]?.get(superblockKey) as Uint8Array), recordCount, stateBytes };
}
