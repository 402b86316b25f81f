/**
 * What quotas cost on a new server: `node --conditions=cfs-source quotas.ts [FILES]`, as root. Each
 * figure is the best of its rounds. The many quotas are those of users.
 */
import { closeSync, fsyncSync, mkdirSync, openSync, rmSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { adminService } from "@cfs/api";
import { inParallel, systemClock } from "@cfs/core";
import { addressOf, UnaryClient } from "@cfs/rpc";
import { Cluster } from "@cfs/testkit";

const rounds = 3;
const block = crypto.getRandomValues(new Uint8Array(64 << 10));

function writeBlocks(path: string, count: number, bytes: number): void {
  const file = openSync(path, "w");
  for (let at = 0; at < count; at++) writeSync(file, block, 0, bytes);
  fsyncSync(file);
  closeSync(file);
}

function stepsIn(top: string, fileCount: number): Readonly<Record<string, () => void>> {
  return {
    "large file": () => writeBlocks(join(top, "large"), 2048, block.length),
    "4 KiB writes": () => writeBlocks(join(top, "blocks"), 8192, 4096),
    "small files": () => {
      for (let index = 0; index < fileCount; index++) {
        if (index % 20 === 0) mkdirSync(join(top, `${index / 20}`));
        writeFileSync(join(top, `${Math.floor(index / 20)}/${index}`), block.subarray(0, 2000));
      }
      writeBlocks(join(top, "end"), 1, 1);
    },
    remove: () => rmSync(top, { recursive: true }),
  };
}

/** The seconds of each step. */
function measure(directory: string, fileCount: number): Map<string, number> {
  const best = new Map<string, number>();
  for (let round = 0; round < rounds; round++) {
    mkdirSync(join(directory, "work"));
    for (const [name, step] of Object.entries(stepsIn(join(directory, "work"), fileCount))) {
      const beginMs = performance.now();
      step();
      best.set(name, Math.min(best.get(name) ?? Infinity, (performance.now() - beginMs) / 1000));
    }
  }
  return best;
}

function report(title: string, own: ReadonlyMap<string, number>, other: ReadonlyMap<string, number>): void {
  const ratios = [...own].map(([name, seconds]) => [name, (other.get(name) ?? 0) / seconds] as const);
  const mean = ratios.reduce((product, [, ratio]) => product * ratio, 1) ** (1 / ratios.length);
  process.stdout.write(`${title}: ${mean.toFixed(2)} (${ratios.map(([name, ratio]) => `${name} ${ratio.toFixed(2)}`).join(", ")})\n`);
}

async function compare(fileCount: number): Promise<void> {
  await using cluster = await Cluster.start();
  const { path } = await cluster.mount();
  const limitUsers = async (count: number): Promise<void> => {
    await using client = await UnaryClient.open({ clock: systemClock() }, addressOf(cluster.address), { timeoutMs: 30_000 });
    const limits = { bytes: { value: 2 ** 40 }, inodes: null, softBytes: null, softInodes: null, graceSec: null };
    await inParallel(Array(count).keys(), 32, (id) =>
      client.call(adminService.quotaSet, { target: { kind: "user", id, path: "" }, ...limits }, { timeoutMs: 600_000 }),
    );
  };
  measure(path, fileCount);
  const none = measure(path, fileCount);
  await cluster.cfsMust(["admin", "quota", "set", "--path", path, "--bytes", "10T", "--inodes", "50M", "--server", cluster.address]);
  report("speed under a quota, against none", measure(path, fileCount), none);
  await limitUsers(9);
  const few = measure(path, fileCount);
  await limitUsers(9_999);
  report("speed with 10,000 quotas, against 10", measure(path, fileCount), few);
}

await compare(Number(process.argv[2] ?? 2_000));
