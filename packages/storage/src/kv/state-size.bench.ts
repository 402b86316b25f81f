/**
 * What one copy of the state costs as it grows: its opening, random reads, and memory.
 *
 *   node --conditions=cfs-source state-size.bench.ts [--memory 1G] [--ordered] RECORDS...
 *
 * Each size is read by a new process, from the page cache. 256 shards write in turn. `--ordered`
 * writes in the order of the keys, which is much quicker, but leaves no tables that overlap.
 */
import { execFileSync } from "node:child_process";
import { mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { assert, budgetOf, parseCount, parseSize } from "@cfs/core";

import { encodeBatch, RocksEngine } from "./rocks-engine.ts";
import { StateMemory } from "./state-memory.ts";

const options = { memory: { type: "string", default: "1G" }, ordered: { type: "boolean" }, read: { type: "string" } } as const;
const { values, positionals } = parseArgs({ options, allowPositionals: true });
const budget = budgetOf(parseSize(values.memory));
const memory = new StateMemory(null, { ...budget, openTablesMax: 1024 });
const batchRecords = 100_000;
const key = Buffer.alloc(13, "s");

function putKey(target: Buffer, at: number, number: number): Buffer {
  target[at + 2] = values.ordered === true ? 0 : number % 256;
  target.writeUInt32BE(number, at + 9);
  return target;
}

async function fill(directory: string, begin: number, end: number): Promise<void> {
  const engine = await RocksEngine.open(directory, { memory });
  const newValue = (): Uint8Array => Uint8Array.from({ length: 64 }, (_, at) => (at < 24 ? 256 * Math.random() : 0));
  const [list] = encodeBatch(Array.from({ length: batchRecords }, () => ({ key: key.toString("latin1"), value: newValue() }))) as [Buffer];
  for (let first = begin; first < end; first += batchRecords) {
    for (let at = 0; at < batchRecords; at++) putKey(list, (at * list.length) / batchRecords + 4, first + at);
    await engine.write([list], { storeId: "bench", batchNumber: 1, isComplete: true });
  }
  await engine.close();
}

/** CPU time, which other load on the machine changes least. */
function usSince(before: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(before);
  return user + system;
}

async function read(directory: string, recordCount: number): Promise<void> {
  const before = process.cpuUsage();
  const engine = await RocksEngine.open(directory, { memory });
  const openMs = usSince(before) / 1000;
  const [firstGetUs, , getUs] = [12_000, 100_000, 50_000].map((count) => {
    const begun = process.threadCpuUsage();
    for (let done = 0; done < count; done++)
      assert(engine.get(putKey(key, 0, Math.floor(Math.random() * recordCount)).toString("latin1")) !== null, "each record is there");
    const { user, system } = process.threadCpuUsage(begun);
    return Number(((user + system) / count).toFixed(1));
  });
  const tableCount = (await readdir(directory)).filter((name) => name.endsWith(".sst")).length;
  const [tablesMib, cacheMib, residentMib] = [memory.tableBytes, memory.cacheUsedBytes, process.memoryUsage.rss()].map((bytes) =>
    Math.round(bytes / 2 ** 20),
  );
  console.log(JSON.stringify({ recordCount, tableCount, tablesMib, openMs, firstGetUs, getUs, cacheMib, residentMib }));
  await engine.close();
}

async function grow(counts: readonly number[]): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), "cfs-state-size-"));
  const flags = ["--memory", values.memory, "--read", directory, ...(values.ordered === true ? ["--ordered"] : [])];
  try {
    for (const [at, count] of counts.entries()) {
      await fill(directory, counts[at - 1] ?? 0, count);
      execFileSync(process.execPath, [...process.execArgv, import.meta.filename, ...flags, `${count}`], { stdio: "inherit" });
    }
  } finally {
    await rm(directory, { recursive: true });
  }
}

const counts = (positionals.length > 0 ? positionals : ["400k", "4M"]).map((text) => parseCount(text));
await (values.read === undefined ? grow(counts) : read(values.read, counts[0] ?? 0));
