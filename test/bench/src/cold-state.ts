/**
 * Measures calls with cached records while others wait for a cold state on a modelled hard disk:
 * `node --conditions=cfs-source cold-state.ts [--json]`, as root.
 *
 * The calls go straight to a real server, because a mount would answer the cached ones itself.
 * Rounds with and without cold calls take turns, so that other load affects both alike.
 */
import { execFileSync } from "node:child_process";
import { randomBytes, randomInt } from "node:crypto";
import { writeFileSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { parseArgs } from "node:util";
import { rootInode, silentLogger, systemClock } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { addressOf, NetworkTransport } from "@cfs/rpc";
import { SessionClient } from "@cfs/session/client";
import { mountSeekingDisk, NodeCluster } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";

const fileCount = 6000;
const [roundCount, roundMs] = [6, 1000];
const coldCallerCount = 4;
const nothing = (): undefined => undefined;

async function connect({ address }: TestNode): Promise<SessionClient> {
  const clock = systemClock();
  const transport = new NetworkTransport({ clock });
  const newClientId = (): ClientId => randomBytes(16).toString("hex") as ClientId;
  const parts = { clock, machineClock: clock, logger: silentLogger, give: nothing, newClientId, kept: null };
  const client = await SessionClient.open(
    { ...parts, connect: (signal) => transport.connect(addressOf(address), { timeoutMs: 30_000, signal }) },
    { server: address, host: "bench", mountpoint: "/mnt", retryMs: 100, isAlone: false },
  );
  const ignored = { onLeases: nothing, onLeasesExpired: nothing, onProgress: nothing, onRejected: nothing, onSessionLost: nothing };
  client.listener = { ...ignored, onRecall: (lease) => client.releaseLease(lease, []), claim: () => ({ leases: [], openFiles: [] }) };
  return client;
}

/** The bytes of such files lie in the state. */
async function fill(cluster: NodeCluster, node: TestNode): Promise<InodeNumber[]> {
  const mount = await cluster.mount();
  for (let number = 0; number < fileCount; number++) writeFileSync(join(mount.path, `${number}`), randomBytes(4000));
  await mount.umount();
  const client = await connect(node);
  const inos: InodeNumber[] = [];
  for (let cookie: number | undefined = 0; cookie !== undefined;) {
    const { entries }: Awaited<ReturnType<SessionClient["fetchDirectory"]>> = await client.fetchDirectory(rootInode, cookie, 1000, false);
    inos.push(...entries.map(({ ino }) => ino));
    cookie = entries.at(-1)?.cookie;
  }
  await client.close();
  return inos;
}

function dropPageCache({ data: [drive = ""] }: TestNode): void {
  const drop = ["-type", "f", "-exec", "dd", "if={}", "iflag=nocache", "count=0", "status=none", ";"];
  execFileSync("find", [join(drive, "state/kv"), `${drive}.image`, ...drop]);
}

async function timeRound(timesMs: number[], call: () => Promise<unknown>): Promise<void> {
  for (const endMs = performance.now() + roundMs; performance.now() < endMs; await setTimeout(1)) {
    const beginMs = performance.now();
    if ((await call()) === null) throw new Error("the server does not have a file");
    timesMs.push(performance.now() - beginMs);
  }
}

function percentile(times: readonly number[], share: number): number {
  return times.toSorted((one, other) => one - other)[Math.floor(share * times.length)] ?? Number.NaN;
}

async function measure(): Promise<Record<string, number>> {
  const prepare = ({ data: [drive = ""] }: TestNode): Promise<void> => mountSeekingDisk(drive);
  await using cluster = await NodeCluster.start({ nodes: 1, drives: 1, serverFlags: ["--memory", "512M", "--shards", "4"], prepare });
  const [node] = cluster.nodes as [TestNode];
  const inos = await fill(cluster, node);
  await node.end("SIGTERM");
  await cluster.restart(node);
  await using stack = new AsyncDisposableStack();
  const client = stack.adopt(await connect(node), (open) => open.close());
  const cached = (): Promise<unknown> => client.fetchInode(rootInode, false);
  const uncached = (): Promise<unknown> => client.fetchInode(inos[randomInt(fileCount)] as InodeNumber, true);
  const [alone, beside, cold]: [number[], number[], number[]] = [[], [], []];
  await timeRound([], cached);
  for (let round = 0; round < roundCount; round++) {
    dropPageCache(node);
    await timeRound(alone, cached);
    await Promise.all([timeRound(beside, cached), ...Array.from({ length: coldCallerCount }, () => timeRound(cold, uncached))]);
  }
  const [aloneMs, besideMs, coldMedianMs] = [percentile(alone, 0.99), percentile(beside, 0.99), percentile(cold, 0.5)];
  if (coldMedianMs < 2) throw new Error("the cold calls did not wait for the disk");
  const counts = { aloneCount: alone.length, besideCount: beside.length, coldCount: cold.length };
  return { ratio: besideMs / aloneMs, ratioMax: 2, aloneMs, besideMs, coldMedianMs, ...counts, load: loadavg()[0] ?? 0 };
}

const { values } = parseArgs({ options: { json: { type: "boolean" } } });
const figures = await measure();
const lines = Object.entries(figures).map(([name, value]) => `${name}: ${Number(value.toFixed(2))}`);
process.stdout.write(`${values.json === true ? JSON.stringify(figures) : lines.join("\n")}\n`);
