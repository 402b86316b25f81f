/**
 * Measures two sites that are 100 ms apart, as root:
 *
 *     node --conditions=cfs-source sites.ts [--files N] [--many N] [--mib N]
 *       [--megabits N] [--chunks "A C"] [ROW…]
 *
 * The rows are first, large, lag, round and paused; the default is all. With --chunks, "paused"
 * runs these chunks of run-workloads.sh instead of its own short steps.
 */
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { access, mkdir, readdir, readFile, writeFile } from "node:fs/promises";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { mustAdmin, share, statusOf, withTwoSites } from "../../sites/two-sites.ts";
import type { TwoSites } from "../../sites/two-sites.ts";
import { environmentOf } from "../../troubles/site.ts";
import type { Mount } from "../../troubles/site.ts";

const option = (usual: string) => ({ type: "string", default: usual }) as const;
const options = { files: option("5000"), many: option("20000"), mib: option("384"), megabits: option("200"), chunks: option("") };
const { values, positionals } = parseArgs({ options, allowPositionals: true });
const [fileCount, manyCount, mib, megabitsPerSec] = [
  Number(values.files),
  Number(values.many),
  Number(values.mib),
  Number(values.megabits),
];

interface Bench extends TwoSites {
  readonly here: Mount;
  readonly there: Mount;
}

const median = (list: readonly number[]): number => list.toSorted((one, other) => one - other)[list.length >> 1] ?? 0;
const fileAt = (top: string, index: number): string => `${top}/${Math.floor(index / 100)}/${index}`;

function print(what: string, value: number, base: number): void {
  process.stdout.write(`${what}: ${value.toFixed(2)} against ${base.toFixed(2)}, ratio ${(value / base).toFixed(2)}\n`);
}

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const beginMs = performance.now();
  await work();
  return (performance.now() - beginMs) / 1000;
}

/** Half of each file is random, so the link can compress it by two. */
async function fill(top: string, count: number): Promise<void> {
  for (let first = 0; first < count; first += 100) {
    await mkdir(`${top}/${first / 100}`, { recursive: true });
    await Promise.all(Array.from({ length: 100 }, (_, at) => writeFile(fileAt(top, first + at), randomBytes(1024).toString("hex"))));
  }
  await writeFile(`${top}/last`, "", { flush: true });
}

async function writeLarge(path: string): Promise<void> {
  const noise = randomBytes(32 << 20);
  await writeFile(
    path,
    Array.from({ length: Math.ceil(mib / 32) }, () => noise),
    { flush: true },
  );
}

async function untilSynced({ far }: Bench, path: string): Promise<void> {
  while ((await statusOf(far, path))?.state !== "synced") await setTimeout(1_000);
}

/** From the end of `site add` to the snapshot of the first round. */
async function firstCopy(bench: Bench, path: string): Promise<number> {
  await share(bench, path);
  // A command for each look would take a core.
  const seconds = await secondsOf(async () => {
    while ((await readdir(`${bench.there.path}${path}/.snapshots`).catch(() => [])).length === 0) await setTimeout(250);
  });
  await untilSynced(bench, path);
  return seconds;
}

async function first(bench: Bench): Promise<void> {
  const { near, here, there } = bench;
  await fill(`${here.path}/first`, fileCount);
  await here.remount();
  const config = `${near.base}/rsyncd.conf`;
  await writeFile(config, `log file = ${near.base}/rsyncd.log\n[far]\npath = ${there.path}\nread only = no\nuid = 0\ngid = 0\n`);
  spawn("nsenter", there.host.enter(["rsync", "--daemon", "--no-detach", `--config=${config}`]), {
    env: environmentOf(near.base),
    stdio: "ignore",
  }).unref();
  await near.until("rsync listens", () =>
    access(`${near.base}/rsyncd.log`).then(
      () => true,
      () => false,
    ),
  );
  const rsyncSec = await secondsOf(async () => {
    await near.must("nsenter", ...here.host.enter(["rsync", "-aHAXSz", `${here.path}/first/`, `${there.host.address}::far/rsync`]));
    await writeFile(`${there.path}/rsync/last`, "", { flush: true });
  });
  print(`seconds for ${fileCount} small files, rsync against sites`, rsyncSec, await firstCopy(bench, "/first"));
}

async function large(bench: Bench): Promise<void> {
  await mkdir(`${bench.here.path}/large/in`, { recursive: true });
  await writeLarge(`${bench.here.path}/large/in/file`);
  const megabits = (Math.ceil(mib / 32) * 32 * 2 ** 20 * 8) / 1e6;
  print("Mbit/s of a large file, against the path", megabits / (await firstCopy(bench, "/large")), megabitsPerSec);
}

/** From the sync of the changes until the other site shows all of them; the median of five. */
async function roundSeconds(bench: Bench, path: string, count: number, changeCount: number): Promise<number> {
  await fill(bench.here.path + path, count);
  await firstCopy(bench, path);
  const paths = Array.from({ length: changeCount }, (_, at) => fileAt(path, Math.floor((at * count) / changeCount)));
  const times: number[] = [];
  for (const text of ["a", "b", "c", "d", "e"]) {
    await setTimeout(1_000 * Math.random());
    await Promise.all(paths.map((one) => writeFile(bench.here.path + one, text, { flush: true })));
    const arrive = async (): Promise<void> => {
      for (const one of paths) while ((await readFile(bench.there.path + one, "utf8")) !== text) await setTimeout(50);
    };
    times.push(await secondsOf(arrive));
    await untilSynced(bench, path);
  }
  await unshare(bench, path);
  return median(times);
}

async function unshare({ near, far }: Bench, path: string): Promise<void> {
  for (const site of [near, far]) if ((await statusOf(site, path)) !== undefined) await mustAdmin(site, `site remove ${path}`);
}

async function lag(bench: Bench): Promise<void> {
  process.stdout.write(`seconds until a small change has arrived: ${(await roundSeconds(bench, "/lag", 100, 1)).toFixed(2)}\n`);
}

async function round(bench: Bench): Promise<void> {
  const fewCount = Math.max(100, manyCount / 100);
  const fewSec = await roundSeconds(bench, "/few", fewCount, 100);
  print(`seconds for 100 changes in ${manyCount} files, against ${fewCount}`, await roundSeconds(bench, "/many", manyCount, 100), fewSec);
}

async function paused(bench: Bench): Promise<void> {
  const { near, here } = bench;
  const script = fileURLToPath(new URL("../run-workloads.sh", import.meta.url));
  const work = async (name: string): Promise<number[]> => {
    const top = `${here.path}/paused/${name}`;
    await mkdir(top, { recursive: true });
    if (values.chunks !== "") {
      process.stdout.write(`${name}:\n${await near.must(script, top, ...values.chunks.split(" "))}`);
      await near.must("rm", "-r", top);
      return [];
    }
    return [
      await secondsOf(() => fill(top, fileCount)),
      await secondsOf(() => writeLarge(`${top}/large`)),
      await secondsOf(() => near.must("rm", "-r", top)),
    ];
  };
  await work("warm-up");
  const alone = await work("no-site");
  await firstCopy(bench, "/paused");
  await mustAdmin(near, "site pause");
  for (const [at, seconds] of (await work("paused")).entries())
    print(`seconds to ${["create", "write", "remove"][at]}, no site against paused`, alone[at] ?? 0, seconds);
}

await withTwoSites({ roundTripMs: 100, lostPerMillion: 0, megabitsPerSec }, async (sites) => {
  await Promise.all([sites.near.growTo(1), sites.far.growTo(1)]);
  const bench = { ...sites, here: await sites.near.mount(), there: await sites.far.mount() };
  for (const row of [first, large, lag, round, paused].filter(({ name }) => positionals.length === 0 || positionals.includes(name))) {
    await row(bench);
    await unshare(bench, `/${row.name}`);
  }
});
