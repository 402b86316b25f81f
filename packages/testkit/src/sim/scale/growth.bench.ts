/**
 * How costs grow with the cluster (scale-run.ts), or with --speed its speed (speed-run.ts).
 *
 *     pnpm sim:growth [--nodes 50,200] [--mounts 10000] [--shards 256] [--until PHASE] [--trace]
 *     pnpm sim:growth --speed [--nodes 5,30] [--mounts 255] [--shards 256] [--files 512]
 *
 * Each size has a process of its own, and garbage is collected in whole pauses. Otherwise the heap
 * would blur the CPU times.
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import { parseArgs } from "node:util";
import { assert } from "@cfs/core";
import { Simulation } from "../engine/simulation.ts";
import { Trace } from "../engine/trace.ts";
import { roles } from "./cost-meter.ts";
import type { ClusterSize } from "./large-cluster.ts";
import { totalOf } from "./message-counts.ts";
import { runAtScale } from "./scale-run.ts";
import { measureSpeed } from "./speed-run.ts";

const { values } = parseArgs({
  options: {
    speed: { type: "boolean", default: false },
    nodes: { type: "string" },
    mounts: { type: "string" },
    shards: { type: "string", default: "256" },
    files: { type: "string", default: "512" },
    until: { type: "string" },
    trace: { type: "boolean", default: false },
  },
});
const { speed, nodes = speed ? "5,30" : "50,200", mounts = speed ? "255" : "10000" } = values;
const serverCounts = nodes.split(",").map(Number);
const [mountCount, shardCount, fileCount] = [Number(mounts), Number(values.shards), Number(values.files)];
assert(
  [...serverCounts, mountCount, shardCount, fileCount].every((count) => Number.isInteger(count) && count > 0),
  "the options are whole numbers above 0",
);

// Each of the many connections that end makes an error.
Error.stackTraceLimit = 1;

type Figures = Map<string, number>;
let firstFigures: Figures = new Map();

/** From the second size on, with its ratio to that of the first size. */
function figure(subject: string, value: number, unit: string): string {
  const first = firstFigures.get(subject + unit);
  if (first === undefined) firstFigures.set(subject + unit, value);
  return `${value.toFixed(value < 100 ? 1 : 0)} ${unit}${first === undefined ? "" : ` (${(value / first).toFixed(2)} times)`}`;
}

function spent(sim: Simulation): string {
  const { userCPUTime, systemCPUTime, maxRSS } = process.resourceUsage();
  return `so far ${sim.queue.runCount} events, ${Math.round((userCPUTime + systemCPUTime) / 1e6)} s of CPU, ${maxRSS >> 10} MiB, ${Math.round(process.memoryUsage().heapUsed / 2 ** 20)} of them heap`;
}

async function printCosts(sim: Simulation, size: ClusterSize): Promise<void> {
  for await (const { name, durationUs, costs, messages: counts } of runAtScale(sim, size)) {
    console.log(`  ${name}: ${(durationUs / 1e6).toFixed(1)} s (${spent(sim)})`);
    if (counts) console.log(`    ${figure(name, totalOf(counts), "messages")}: ${[...counts].map((one) => one.join(" ")).join(", ")}`);
    for (const role of roles) {
      if (costs === undefined || costs[role].messages === 0) continue;
      const { messages, bytes, cpuUs } = costs[role];
      console.log(
        `    ${role}: ${figure(role, messages, "messages")}, ${figure(role, bytes / 1024, "KiB")}, ${figure(role, cpuUs / 1000, "ms")}`,
      );
    }
    if (name === values.until) return;
  }
}

async function printSpeed(sim: Simulation, size: ClusterSize): Promise<void> {
  const { operationCount, nodes: costs, coordinator } = await measureSpeed(sim, size, fileCount);
  const timesMs = costs.map(({ cpuUs }) => Math.round(cpuUs / 1000));
  console.log(`  ${figure("speed", (1000 * operationCount) / Math.max(...timesMs), "operations")} for a CPU second of the busiest node`);
  console.log(`  CPU ms of each node: ${timesMs.join(" ")}; of the coordinator: ${Math.round(coordinator.cpuUs / 1000)}`);
  console.log(`  messages of each node: ${costs.map(({ messages }) => messages).join(" ")} (${spent(sim)})`);
}

if (process.send === undefined) {
  for (const serverCount of serverCounts) {
    const child = fork(import.meta.filename, process.argv.slice(2), { serialization: "advanced" });
    child.send([serverCount, firstFigures]);
    child.on("message", (figures) => (firstFigures = figures as Figures));
    const [code] = (await once(child, "close")) as [number | null];
    assert(code === 0, `the run with ${serverCount} nodes succeeds`);
  }
} else {
  const [[serverCount, figures]] = (await once(process, "message")) as [[number, Figures]];
  firstFigures = figures;
  const sim = new Simulation({ seed: 1, trace: new Trace({ isTold: values.trace, print: (line) => console.error(line) }) });
  console.log(`${serverCount} nodes, ${mountCount} mounts, ${shardCount} shards`);
  await (speed ? printSpeed : printCosts)(sim, { serverCount, mountCount, shardCount });
  process.send(firstFigures);
}
