/**
 * Measures the longest stall of a program when a server is killed or stopped on purpose, beside
 * another release: `node --conditions=cfs-source stalls.ts OTHER_CFS [SERVERS [ROUNDS]]`, as root.
 *
 * A release without maintenance stops its server with SIGTERM alone. If OTHER_CFS is the program of
 * this checkout, there is no comparison.
 */
import { readFileSync } from "node:fs";
import { mkdir, open } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { setTimeout } from "node:timers/promises";
import { NodeCluster, run, scriptArguments } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";

const [other, nodes = "3", rounds = "1"] = process.argv.slice(2);
const faults = ["killed", "planned"] as const;
const roles = ["other", "coordinator"] as const;
const block = Buffer.alloc(8192, 1);

/** The longest write with its sync, in files of all servers, from before `fault` until after it. */
async function stallMs(paths: readonly string[], fault: () => Promise<void>): Promise<number> {
  const state = { longestMs: 0, isOver: false };
  await using files = new AsyncDisposableStack();
  const handles = await Promise.all(paths.map(async (path) => files.use(await open(path, "w"))));
  // The first sync would wait for the set-up.
  for (const file of handles) await file.sync();
  const write = async (): Promise<void> => {
    while (!state.isOver) {
      for (const file of handles) {
        const beginMs = performance.now();
        await file.write(block, 0, block.length, 0);
        await file.datasync();
        state.longestMs = Math.max(state.longestMs, performance.now() - beginMs);
        await setTimeout(5);
      }
    }
  };
  const disturb = async (): Promise<void> => {
    await setTimeout(300);
    state.longestMs = 0;
    await fault();
    await setTimeout(1_000);
  };
  await Promise.all([write(), disturb().finally(() => (state.isOver = true))]);
  return state.longestMs;
}

/** Resolves when the last epoch has all servers, and no shard waits for another leader. */
async function settled(cluster: NodeCluster): Promise<void> {
  const isSettled = new RegExp(String.raw`all shards have their replicas.*"up":"\d+(,\d+){${cluster.nodes.length - 1}}"`);
  await cluster.until((all) => {
    const lines = cluster.nodes.flatMap(({ logPath }) => readFileSync(logPath, "utf8").match(/^.*"epoch":.*$/gm) ?? []);
    return isSettled.test(lines.toSorted().at(-1) ?? "") && all.every(({ role, leads }) => role === "ROLE_LEARNS" || leads > 0);
  });
}

async function measure(checkout: string): Promise<Map<string, number[]>> {
  const program = scriptArguments(join(checkout, "packages/cli/src/main.ts"), []);
  await using cluster = await NodeCluster.start({ nodes: Number(nodes), drives: 1, prepare: (node) => void (node.program = program) });
  const cfs = async (...words: string[]): Promise<string> => {
    const env = { ...cluster.environment, CFS_SERVER: cluster.nodes[0]?.address };
    const { code, stdout, stderr } = await run(join(checkout, "cfs"), words, { env, timeoutMs: 90_000 });
    if (code !== 0) throw new Error(`cfs ${words.join(" ")} failed: ${stdout}${stderr}`);
    return stdout;
  };
  const hasMaintenance = /^ +maintenance /m.test(await cfs("admin", "--help"));
  const mountpoint = join(cluster.base, "mnt");
  await mkdir(mountpoint);
  await settled(cluster);
  await cfs("mount", "--log", `${mountpoint}.log`, mountpoint);
  for (let index = 0; index < 256; index++) await mkdir(join(mountpoint, String(index)));
  // Directories that are made one after the other can all be on one server.
  const paths = Array.from({ length: 24 }, (_, index) => join(mountpoint, String((index * 97) % 256), "file"));
  const results = new Map<string, number[]>();
  const cases = faults.flatMap((fault) => roles.map((role) => ({ fault, role })));
  const steps = Array.from({ length: Number(rounds) }, () => cases).flat();
  const note = (name: string, ms: number): unknown => results.set(name, [...(results.get(name) ?? []), ms]);
  for (const { fault, role } of steps) {
    // A server is unsure after its start. A fault at that time could stop all for five minutes.
    await cluster.untilOneMayFail().catch((reason: unknown) => process.stderr.write(`before ${fault}, ${role}: ${String(reason)}\n`));
    const wanted = (await cluster.list()).filter((node) => node.role === (role === "other" ? "ROLE_VOTES" : "ROLE_COORDINATES"));
    const victim = cluster.nodes[(wanted.at(fault === "killed" ? -1 : 0)?.number ?? 0) - 1] as TestNode;
    const isPrepared = fault === "planned" && hasMaintenance;
    const tookMs = await stallMs(paths, async () => {
      // Under a steady writer, 0.2.0 may never believe that all writes have their copies.
      if (isPrepared) await cfs("admin", "maintenance", "start", "--force", String(victim.number));
      await victim.end(fault === "killed" ? "SIGKILL" : "SIGTERM");
    });
    note(`${fault}, ${role}`, tookMs);
    await cluster.restart(victim);
    if (isPrepared) await cfs("admin", "maintenance", "stop", String(victim.number));
    note("balanced after a return", await stallMs(paths, () => settled(cluster)));
  }
  return results;
}

function median(values: readonly number[] = []): number {
  return Math.round(values.toSorted((one, next) => one - next)[values.length >> 1] ?? 0);
}

if (other === undefined) throw new Error("name the program `cfs` in the checkout of another release");
const [ownCheckout, otherCheckout] = [resolve(import.meta.dirname, "../../.."), dirname(resolve(other))];
const own = await measure(ownCheckout);
const base = otherCheckout === ownCheckout ? null : await measure(otherCheckout);
for (const [name, values] of own) {
  const against = (key: string): string => `${(median(values) / median(base?.get(key))).toFixed(2)} of ${median(base?.get(key))} ms`;
  const ofKill = name.startsWith("planned") ? `; ${against(name.replace("planned", "killed"))} for a kill` : "";
  const comparison = base === null ? "" : `, ${against(name)}${ofKill}`;
  process.stdout.write(`${name}: ${median(values)} ms, longest ${Math.max(...values).toFixed(0)} ms${comparison}\n`);
}
