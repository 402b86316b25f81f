/**
 * Counts what a server is sent after an absence, while a mount keeps writing. As root:
 * `node --conditions=cfs-source catch-up.ts [--shard-mb 10000] [--missed-mb 1000] [--json]`.
 *
 * One shard on three servers gets files of 4,000 bytes, which lie in its state. Its leader restarts
 * during the absence. Arguments after `--` go to all servers.
 */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { parseArgs } from "node:util";
import { freePort, withNodes } from "@cfs/testkit";
import type { NodeCluster, TestNode } from "@cfs/testkit";

const { values, positionals } = parseArgs({
  options: { "shard-mb": { type: "string", default: "200" }, "missed-mb": { type: "string", default: "20" }, json: { type: "boolean" } },
  allowPositionals: true,
});
const [shardBytes, missedBytes] = [1e6 * Number(values["shard-mb"]), 1e6 * Number(values["missed-mb"])];
if (!(missedBytes > 0 && shardBytes >= missedBytes)) throw new Error("--missed-mb must be above 0, and at most --shard-mb");
const fileBytes = 4_000;
/** Ten times in a second. */
const steadyBytes = 10 * fileBytes;
const httpAddresses = new Map<TestNode, string>();
let fileCount = 0;

function write(folder: string, sizeBytes: number): void {
  for (let left = sizeBytes; left > 0; left -= fileBytes)
    writeFileSync(`${folder}/${fileCount++}`, randomBytes(fileBytes), { flush: left <= fileBytes });
}

/** As the kernel counts it, so with the steady writes and all overhead. */
function receivedBytes({ pid }: TestNode): number {
  const sockets = execFileSync("ss", ["-tinpOH"], { encoding: "utf8" }).split("\n");
  return sockets
    .filter((line) => line.includes(`pid=${pid},`))
    .reduce((sum, line) => sum + Number(/bytes_received:(\d+)/.exec(line)?.[1] ?? 0), 0);
}

async function sentAs(kind: string): Promise<number> {
  const texts = await Promise.all([...httpAddresses.values()].map(async (address) => (await fetch(`http://${address}/metrics`)).text()));
  const pattern = new RegExp(`^cfs_catch_up_sent_bytes_total{kind="${kind}"} (.*)`, "m");
  return texts.reduce((sum, text) => sum + Number(pattern.exec(text)?.[1]), 0);
}

/** Another server may stop only when all voters have caught up. */
async function awaitCatchUp(cluster: NodeCluster, { number, address }: TestNode): Promise<void> {
  await cluster.until((nodes) => nodes.length === 3 && nodes.every(({ state }) => state === "NODE_UP"));
  for (;;) {
    const { code, stderr } = await cluster.cfs(["admin", "maintenance", "start", String(number), "--server", address]);
    if (code === 0) return;
    if (cluster.nodes.some(({ isRunning }) => !isRunning)) throw new Error(`a server has ended: ${stderr}`);
  }
}

async function prepare(node: TestNode): Promise<void> {
  const address = `127.0.0.1:${await freePort()}`;
  httpAddresses.set(node, address);
  node.flags = ["--http", address, "--rebuild-after", "24h", ...positionals];
}

await withNodes({ drives: 1, host: "127.0.0.2", serverFlags: ["--shards", "1"], prepare }, async (cluster) => {
  const { path } = await cluster.mount();
  write(path, shardBytes - missedBytes);
  const leader = await cluster.serving();
  const absent = cluster.nodes.findLast((node) => node !== leader) as TestNode;
  await absent.end("SIGKILL");
  write(path, missedBytes / 2);
  await leader.end("SIGTERM");
  await cluster.restart(leader);
  write(path, missedBytes / 2);
  await cluster.restart(absent);
  const [beginMs, countBefore] = [performance.now(), fileCount];
  const caughtUp = awaitCatchUp(cluster, leader).then(() => true);
  while (!(await Promise.race([caughtUp, setTimeout(100, false)]))) write(path, steadyBytes);
  const figures = {
    shardBytes,
    missedBytes,
    sentBytes: receivedBytes(absent),
    backlogBytes: await sentAs("backlog"),
    copyBytes: await sentAs("copy"),
    steadyBytes: (fileCount - countBefore) * fileBytes,
    durationMs: Math.round(performance.now() - beginMs),
  };
  const lines = Object.entries(figures).map(([name, value]) => `${name}: ${value}`);
  process.stdout.write(`${values.json === true ? JSON.stringify(figures) : lines.join("\n")}\n`);
});
