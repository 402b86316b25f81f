/**
 * Measures snapshots on a new server, as root:
 *
 *     node --conditions=cfs-source snapshots.ts time [FILES]    create, diff and delete
 *     node --conditions=cfs-source snapshots.ts memory [COUNT]  the server with and without snapshots
 *
 * It calls the API, because the start of a command takes longer than a snapshot.
 */
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { adminService } from "@cfs/api";
import { systemClock } from "@cfs/core";
import { UnaryClient } from "@cfs/rpc";
import { Cluster } from "@cfs/testkit";

const filesPerDirectory = 100;
const smallTreeFiles = 1_000;
const roundCount = 11;
const patient = { timeoutMs: 600_000 };
/** The workers have had their turn after this. */
const calmMs = 5_000;
const sweepMs = 1_000;

const print = (line: string): boolean => process.stdout.write(`${line}\n`);
const median = (all: readonly number[]): number => all.toSorted((one, other) => one - other)[all.length >> 1] ?? 0;
const pathOf = (top: string, index: number): string => join(top, `tree/${Math.floor(index / filesPerDirectory)}/${index}`);

function connect({ port }: Cluster): Promise<UnaryClient> {
  return UnaryClient.open({ clock: systemClock() }, { host: "127.0.0.1", port }, patient);
}

function grow(top: string, from: number, to: number): void {
  for (let index = from; index < to; index++) {
    if (index % filesPerDirectory === 0) mkdirSync(join(pathOf(top, index), ".."), { recursive: true });
    writeFileSync(pathOf(top, index), "first");
  }
}

async function msOf(work: () => Promise<unknown>): Promise<number> {
  const beginMs = performance.now();
  await work();
  return performance.now() - beginMs;
}

/** Deleting only removes the name, so this is what the server's main thread works afterwards. */
async function sweepCpuMs({ serverPid }: Cluster): Promise<number> {
  const cpuMs = (): number => Number.parseInt(readFileSync(`/proc/${serverPid}/schedstat`, "utf8")) / 1e6;
  const beginMs = cpuMs();
  await setTimeout(sweepMs);
  return cpuMs() - beginMs;
}

async function measure(cluster: Cluster, top: string, fileCount: number, changeCount: number): Promise<void> {
  await using client = await connect(cluster);
  const times = { create: [] as number[], diff: [] as number[], delete: [] as number[], sweep: [] as number[] };
  const sync = () => cluster.run("sync", ["-f", top], patient.timeoutMs);
  const diff = async (): Promise<void> => {
    let count = 0;
    for await (const { changes } of client.stream(adminService.snapshotDiff, { from: "s", to: "" }, patient)) count += changes.length;
    if (count !== changeCount) throw new Error(`the diff has ${count} of ${changeCount} changes`);
  };
  for (let round = 0; round < roundCount; round++) {
    await sync();
    times.create.push(await msOf(() => client.call(adminService.snapshotCreate, { path: "/tree", name: "s" }, patient)));
    for (let change = 0; change < changeCount; change++) appendFileSync(pathOf(top, Math.floor((change * fileCount) / changeCount)), "+");
    await sync();
    times.diff.push(await msOf(diff));
    times.delete.push(await msOf(() => client.call(adminService.snapshotDelete, { name: "s" }, patient)));
    times.sweep.push(await sweepCpuMs(cluster));
  }
  const cells = Object.values(times).map((all) => median(all).toFixed(1));
  print(`| ${fileCount} | ${changeCount} | ${cells.join(" | ")} | ${loadavg()[0]} |`);
}

async function compareTimes(largeTreeFiles: number): Promise<void> {
  await using cluster = await Cluster.start();
  const { path } = await cluster.mount();
  print("| files | changes | create, ms | diff, ms | delete, ms | CPU behind it, ms | load |\n|---|---|---|---|---|---|---|");
  let madeCount = 0;
  for (const fileCount of [smallTreeFiles, Math.max(largeTreeFiles, smallTreeFiles)]) {
    grow(path, madeCount, fileCount);
    madeCount = fileCount;
    await setTimeout(calmMs);
    for (const changeCount of [100, smallTreeFiles]) await measure(cluster, path, fileCount, changeCount);
  }
}

/** Both runs make the same changes: ten files of 10,000 in each round. */
async function residentMiB(rounds: number, hasSnapshots: boolean): Promise<number> {
  const fileCount = 10 * smallTreeFiles;
  await using cluster = await Cluster.start();
  const { path } = await cluster.mount();
  await using client = await connect(cluster);
  grow(path, 0, fileCount);
  for (let round = 0; round < rounds; round++) {
    for (let change = 0; change < 10; change++)
      appendFileSync(pathOf(path, (round * 7 + change * smallTreeFiles) % fileCount), "+", { flush: change === 9 });
    if (hasSnapshots) await client.call(adminService.snapshotCreate, { path: "/tree", name: `s${round}` }, patient);
  }
  await setTimeout(calmMs);
  return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${cluster.serverPid}/status`, "utf8"))?.[1]) / 1024;
}

async function compareMemory(count: number): Promise<void> {
  const [without, within] = [await residentMiB(count, false), await residentMiB(count, true)];
  print(`server: ${without.toFixed(0)} MiB without, ${within.toFixed(0)} MiB with ${count} snapshots: ${(within / without).toFixed(2)}`);
}

const [what, size] = process.argv.slice(2);
if (what === "time") await compareTimes(Number(size ?? 1_000_000));
else if (what === "memory") await compareMemory(Number(size ?? 1_000));
else throw new Error('the first argument is "time" or "memory"');
