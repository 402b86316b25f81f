/**
 * Measures NFSv3 with libnfs clients. It needs root, and "ganesha" needs nfs-ganesha-vfs.
 *
 *     node --conditions=cfs-source test/nfs/speed.bench.ts [--nodes 6] [--step create] TARGET…
 *
 * Targets: ganesha directory relaxed threaded disk disk-relaxed memory plain
 *          plain-strict fuse fuse-strict cluster cluster-relaxed
 *
 * "relaxed" is a directory with the durability level memory, and each "-relaxed" has that level
 * too. "fuse" does the same steps in a mount, and "plain" in a directory without any server.
 * Each "-strict" also syncs a new file before its first write, as NFS must.
 * "threaded" is a directory beside another share, so its disk has a thread.
 * The targets take turns in each step. The first turns warm up. The results are medians, also of
 * the ratio to the first target in the same turn. The longest call is that of all these turns.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { parseArgs } from "node:util";
import { buildC } from "@cfs/testkit/posix";
import { freePort, workerOf } from "@cfs/testkit";
import { startGanesha } from "./ganesha.ts";
import { libnfsLoad, Site } from "./site.ts";

interface Target {
  readonly name: string;
  readonly program: string;
  readonly place: string;
  readonly pid: number;
}

const warmUpCount = 3;
const turnCount = 7;
const steps = [
  ["write", 256, 1],
  ["read", 256, 1],
  ["small-read", 6000, 1],
  ["commit", 300, 8],
  ["commit", 1000, 1],
  ["create", 150, 8],
  ["create", 500, 1],
] as const;
const { positionals: targets, values: options } = parseArgs({
  allowPositionals: true,
  options: { nodes: { type: "string", default: "1" }, step: { type: "string", multiple: true } },
});
await using site = new Site();

async function start(name: string): Promise<{ readonly place: string; readonly pid: number }> {
  if (name === "ganesha") return { place: "nfs://127.0.0.1/ganesha", pid: (await startGanesha(site)).pid };
  if (name.startsWith("fuse")) return { place: site.directory(`mount/${name}`), pid: mountPid };
  if (name.startsWith("plain")) return { place: site.directory(name), pid: process.pid };
  const source = ["directory", "relaxed", "threaded"].includes(name)
    ? { directory: site.directory(name), durability: name === "relaxed" ? "memory" : "local" }
    : name.startsWith("cluster")
      ? { metadata: "cluster", path: `/${name}`, durability: name === "cluster" ? "replicated" : "memory" }
      : name === "disk-relaxed"
        ? { metadata: "disk", durability: "memory" }
        : { metadata: name };
  const stores = { memory: { type: "memory" }, disk: { type: "disk", path: `store-${name}` }, cluster: { type: "cluster" } };
  const [file, port] = [join(site.base, "speed.yaml"), await freePort()];
  writeFileSync(
    file,
    JSON.stringify({
      listen: port,
      stores,
      shares: [{ name, squash: "none", ...source }, ...(name === "threaded" ? [{ name: "other", metadata: "memory" }] : [])],
    }),
  );
  const { pid } = await site.service([cfs, "gateway", "nfs", "--config", file], port);
  return { place: `nfs://127.0.0.1/${name}?nfsport=${port}&mountport=${port}`, pid };
}

function cpuMicros(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(" ");
  return 10_000 * (Number(fields[13]) + Number(fields[14]));
}

async function compare(all: readonly Target[], [step, count, clients]: (typeof steps)[number]): Promise<void> {
  const [factor, unit] = step === "write" || step === "read" ? [1.048_576, "MB/s"] : [1, "per s"];
  const results = all.map((target) => ({ ...target, rates: [] as number[], longestMs: [] as number[], beganMicros: 0 }));
  for (let turn = -warmUpCount; turn < turnCount; turn++) {
    for (const one of results) {
      const output = await site.must(one.program, one.place, step, String(count), String(clients), "longest");
      const [rate = NaN, longestMs = NaN] = output.split(" ").map(Number);
      if (turn < 0) one.beganMicros = cpuMicros(one.pid);
      else {
        one.rates.push(Math.round(rate * factor));
        one.longestMs.push(longestMs);
      }
    }
  }
  for (const { name, pid, rates, longestMs, beganMicros } of results) {
    const ratio = medianOf(rates.map((rate, turn) => rate / (results[0]?.rates[turn] ?? NaN))).toFixed(2);
    const micros = Math.round((cpuMicros(pid) - beganMicros) / (turnCount * count * clients));
    const costs = `${micros} µs of CPU each, longest call ${Math.max(...longestMs).toFixed(1)} ms`;
    console.log(`${step} x${clients}, ${name}: ${medianOf(rates)} ${unit} (${rates.join(" ")}), ratio ${ratio}, ${costs}`);
  }
}

function medianOf(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? NaN;
}

/** The nodes have six drives together. */
async function startNodes(count: number): Promise<void> {
  for (let node = 0; node < count; node++) {
    const port = 9400 + 10 * node;
    const drives = Array.from({ length: Math.ceil(6 / count) }, (_, drive) => `--data=${site.directory(`drive${node}-${drive}`)}`);
    const command = node === 0 ? ["start"] : ["join", "--seed", "127.0.0.1:9400"];
    await site.service([cfs, "server", ...command, "--json", "--listen", `127.0.0.1:${port}`, ...drives], port);
  }
  // The shards move to the new nodes.
  if (count > 1) await setTimeout(15_000);
}

const cfs = join(import.meta.dirname, "../../cfs");
await site.isolate();
let mountPid = 0;
if (targets.some((name) => name.startsWith("cluster") || name.startsWith("fuse"))) {
  await startNodes(Number(options.nodes));
  const mounted = await site.must(cfs, "mount", site.directory("mount"), "--cache-mode", "none", "--json");
  mountPid = workerOf((JSON.parse(mounted) as { pid: number }).pid);
  // Each target gets a directory of its own, so that they do not compete for a lease.
  for (const name of targets) site.directory(`mount/${name}`);
}
const sources = [join(import.meta.dirname, "src/load.c")];
const running: Target[] = [];
for (const name of targets) {
  const flags = ["-DWITHOUT_NFS", `-DSYNCS_CREATES=${Number(name.endsWith("-strict"))}`, "-lnfs"];
  const program = /^(fuse|plain)/.test(name) ? buildC({ name: `load-${name}`, sources, flags }) : libnfsLoad();
  running.push({ name, program, ...(await start(name)) });
}
// The reads need this file.
for (const { program, place } of running) await site.must(program, place, "write", options.step?.includes("read") ? "256" : "16");
for (const step of steps) if (options.step?.includes(step[0]) ?? true) await compare(running, step);
