/**
 * Compares work in `/` with work in a subdirectory of a new cluster:
 * `node --conditions=cfs-source root-files.ts [SERVERS [ROUNDS]]`, as root.
 *
 * The places take short turns, so a busy machine slows both alike. Each figure is a median.
 */
import { randomBytes } from "node:crypto";
import { closeSync, fdatasyncSync, mkdirSync, openSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { NodeCluster } from "@cfs/testkit";

const [serverCount = 6, roundCount = 15] = process.argv.slice(2).map(Number);
const block = randomBytes(8192);

/** Returns operations in a second. */
type Step = (path: string) => number;

function rateOf(count: number, operation: (at: number) => void): number {
  const beginMs = performance.now();
  for (let at = 0; at < count; at++) operation(at);
  return (1000 * count) / (performance.now() - beginMs);
}

const steps: Readonly<Record<string, Step>> = {
  "synced writes": (path) => {
    writeFileSync(path, block, { flush: true });
    const file = openSync(path, "a");
    const rate = rateOf(300, () => {
      writeSync(file, block, 0, 4096);
      fdatasyncSync(file);
    });
    closeSync(file);
    return rate;
  },
  "single synced creates": (path) => rateOf(1, () => writeFileSync(path, "text", { flush: true })),
  "bursts of 1,000 creates": (path) => rateOf(1_000, (at) => writeFileSync(`${path}-${at}`, "text", { flush: at === 999 })),
};

function median(values: readonly number[]): number {
  return values.toSorted((one, other) => one - other)[values.length >> 1] ?? 0;
}

async function compare(name: string, step: Step, top: string): Promise<void> {
  const rounds: { readonly root: number; readonly sub: number }[] = [];
  for (let round = 0; round < roundCount; round++) {
    const rates = { root: 0, sub: 0 };
    for (const place of round % 2 === 0 ? (["root", "sub"] as const) : (["sub", "root"] as const)) {
      // Without it the rounds together would be a burst.
      await setTimeout(250);
      rates[place] = step(join(top, place === "root" ? "" : "sub", `${name} ${round}`));
    }
    rounds.push(rates);
  }
  const ratio = median(rounds.map(({ root, sub }) => root / sub));
  const rateIn = (place: "root" | "sub"): number => Math.round(median(rounds.map((rates) => rates[place])));
  process.stdout.write(`${name}: ${ratio.toFixed(2)} (${rateIn("root")}/s in /, ${rateIn("sub")}/s in /sub)\n`);
}

await using cluster = await NodeCluster.start({ nodes: serverCount, drives: 1 });
// Shards that still move would disturb the first rounds.
await cluster.until((nodes) => {
  const counts = nodes.filter(({ role }) => role !== "ROLE_LEARNS").map(({ leads }) => leads);
  // The sixth server can take shards only from those that lead one of its own.
  return Math.max(...counts) - Math.min(...counts) <= (serverCount === 6 ? 2 : 1);
});
const mount = await cluster.mount();
mkdirSync(join(mount.path, "sub"));
for (const [name, step] of Object.entries(steps)) await compare(name, step, mount.path);
