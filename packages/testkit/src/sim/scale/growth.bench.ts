/**
 * How the costs of a mount and of a node grow with the cluster (scale-run.ts).
 *
 *     pnpm sim:growth [--nodes 200,50] [--mounts 1000] [--shards 256] [--trace]
 *
 * The script collects garbage on the main thread, because other threads would blur the CPU times.
 */
import { parseArgs } from "node:util";
import { assert } from "@cfs/core";
import { Simulation } from "../engine/simulation.ts";
import { Trace } from "../engine/trace.ts";
import { roles } from "./cost-meter.ts";
import { runAtScale } from "./scale-run.ts";
import type { Phase } from "./scale-run.ts";

const { values } = parseArgs({
  options: {
    nodes: { type: "string", default: "200,50" },
    mounts: { type: "string", default: "1000" },
    shards: { type: "string", default: "256" },
    trace: { type: "boolean", default: false },
  },
});
const [serverCounts, mountCount, shardCount] = [values.nodes.split(",").map(Number), Number(values.mounts), Number(values.shards)];
assert(
  [...serverCounts, mountCount, shardCount].every((count) => Number.isInteger(count) && count > 0),
  "the options are whole numbers above 0",
);

// Each of the many connections that end makes an error.
Error.stackTraceLimit = 1;

const firstPhases = new Map<string, Phase>();
for (const serverCount of serverCounts) {
  const sim = new Simulation({ seed: 1, trace: new Trace({ isTold: values.trace, print: (line) => console.error(line) }) });
  console.log(`${serverCount} nodes, ${mountCount} mounts, ${shardCount} shards`);
  for await (const phase of runAtScale(sim, { serverCount, mountCount, shardCount })) {
    const { userCPUTime, systemCPUTime, maxRSS } = process.resourceUsage();
    const spent = `${sim.queue.runCount} events, ${Math.round((userCPUTime + systemCPUTime) / 1e6)} s of CPU, ${maxRSS >> 10} MiB`;
    console.log(`  ${phase.name}: ${(phase.durationUs / 1e6).toFixed(1)} s (so far ${spent})`);
    const first = firstPhases.get(phase.name);
    if (first === undefined) firstPhases.set(phase.name, phase);
    // Nodes have no roles before they have joined.
    for (const role of phase.name === "join" ? [] : roles) {
      const [{ messages, bytes, cpuUs }, other] = [phase.costs[role], first?.costs[role]];
      if (messages === 0) continue;
      const cost = `${messages.toFixed(0)} messages, ${(bytes / 1024).toFixed(1)} KiB, ${(cpuUs / 1000).toFixed(1)} ms`;
      const ratios = other && [other.messages / messages, other.bytes / bytes, other.cpuUs / cpuUs].map((ratio) => ratio.toFixed(2));
      console.log(`    ${role}: ${cost}${ratios ? `; with ${serverCounts[0]} nodes ${ratios.join(", ")} times that` : ""}`);
    }
  }
}
