/**
 * PUT and GET on cfs and its peers in turn, or the memory of a gateway for a large object:
 * `node --conditions=cfs-source s3.ts speed SYSTEM...`, `… s3.ts memory [MIB]`. It needs root.
 */
import { readFileSync } from "node:fs";
import { Site } from "../../nfs/site.ts";
import { loadProgram, mountCfs, s3Port, startCfs, startGateway, startRadosgw, startSeaweed } from "./s3-systems.ts";

const stepSeconds = Number(process.env["STEP_SECONDS"] ?? 3);
const roundCount = Number(process.env["ROUNDS"] ?? 1);
const largeMiB = Number(process.env["MB"] ?? 64);
const smallBytes = 4096;

interface Figure {
  readonly rate: number;
  readonly longestMs: number;
}

/** A start returns a directory if the load goes there. */
const systems: Readonly<Record<string, (site: Site) => Promise<unknown>>> = {
  cfs: startCfs,
  mount: (site) => startCfs(site).then(() => mountCfs(site)),
  seaweedfs: (site) => startSeaweed(site, true),
  "seaweedfs-unsynced": (site) => startSeaweed(site, false),
  radosgw: startRadosgw,
};

const say = (line: string): void => void process.stdout.write(`${line}\n`);

/** Of PUT and of GET. The rates are objects per second. */
async function load(site: Site, ...words: readonly (string | number)[]): Promise<Figure[]> {
  const lines = (await site.must(loadProgram(), ...words.map(String))).trim().split("\n");
  return lines.map((line) => line.split(" ").map(Number)).map(([rate = NaN, longestMs = NaN]) => ({ rate, longestMs }));
}

async function measure(name: string): Promise<Map<string, Figure>> {
  const start = systems[name];
  if (start === undefined) throw new Error(`there is no system ${name}; use ${Object.keys(systems).join(", ")}`);
  await using site = new Site();
  await site.isolate();
  const started = await start(site);
  const target = typeof started === "string" ? started : s3Port;
  const figures = new Map<string, Figure>();
  for (const sizeBytes of target === s3Port ? [smallBytes, largeMiB << 20] : [largeMiB << 20]) {
    const [size, unit, factor] = sizeBytes === smallBytes ? ["4 KiB", "per s", 1] : [`${largeMiB} MiB`, "MB/s", sizeBytes / 1e6];
    await load(site, target, `warm${sizeBytes}`, sizeBytes, 4, sizeBytes === smallBytes ? stepSeconds : 0);
    for (const clientCount of [1, 16]) {
      const results = await load(site, target, `${sizeBytes}-${clientCount}`, sizeBytes, clientCount, stepSeconds);
      const clients = clientCount === 1 ? "1 client" : `${clientCount} clients`;
      for (const [at, { rate, longestMs }] of results.entries())
        figures.set(`${at === 0 ? "PUT" : "GET"} ${size}, ${clients}, ${unit}`, { rate: rate * factor, longestMs });
    }
  }
  process.stderr.write(`${name}: ${[...figures.values()].map(({ rate }) => Math.round(rate)).join(" ")}\n`);
  return figures;
}

function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return ((sorted[(sorted.length - 1) >> 1] ?? NaN) + (sorted[sorted.length >> 1] ?? NaN)) / 2;
}

/** The ratio is that of the first system to the best of the others. */
async function compareSpeed(names: readonly string[]): Promise<void> {
  const rounds: Map<string, Figure>[][] = names.map(() => []);
  for (let round = 0; round < roundCount; round++) for (const [at, name] of names.entries()) rounds[at]?.push(await measure(name));
  say(`| step | ${names.map((name) => `${name} | longest call, ms`).join(" | ")} | ratio |\n${"|---".repeat(2 * names.length + 2)}|`);
  for (const step of rounds[0]?.[0]?.keys() ?? []) {
    const figures = rounds.map((runs) => median(runs.map((run) => run.get(step)?.rate ?? 0)));
    const longestMs = rounds.map((runs) => Math.max(...runs.map((run) => run.get(step)?.longestMs ?? 0)).toFixed(1));
    const [own = NaN, ...others] = figures;
    const cells = figures.map((figure, at) => (figure === 0 ? " | " : `${Math.round(figure).toLocaleString("en")} | ${longestMs[at]}`));
    say(`| ${step} | ${cells.join(" | ")} | ${others.some(Boolean) ? (own / Math.max(...others)).toFixed(2) : ""} |`);
  }
}

/** Each size gets a new gateway, which takes one object and gives it back. */
async function compareMemory(sizeMiB: number): Promise<void> {
  await using site = new Site();
  await site.isolate();
  await (await startCfs(site)).stop();
  const peaksMiB: number[] = [];
  for (const size of [100, sizeMiB]) {
    const gateway = await startGateway(site);
    await load(site, s3Port, `memory${size}`, size * 2 ** 20, 1, 0);
    peaksMiB.push(Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${gateway.pid}/status`, "utf8"))?.[1]) / 1024);
    await gateway.stop();
  }
  const [small = NaN, large = NaN] = peaksMiB;
  say(`peak memory: ${large.toFixed(0)} MiB for ${sizeMiB} MiB, ${small.toFixed(0)} MiB for 100 MiB, ${(large / small).toFixed(2)} times`);
}

const [mode, ...words] = process.argv.slice(2);
if (mode === "speed" && words.length > 0) await compareSpeed(words);
else if (mode === "memory") await compareMemory(Number(words[0] ?? 10_240));
else throw new Error("usage: s3.ts speed SYSTEM... | memory [MIB]");
