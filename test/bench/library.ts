/**
 * The library against a mount, on one local server. Needs root and FUSE.
 *
 *   node --conditions=cfs-source test/bench/library.ts [FILES]
 *
 * Each row has a new mount or connection, so no page cache of a mount helps. The CPU time of a
 * client is that of this process and of the mount's worker.
 */
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import local from "node:fs/promises";
import { join } from "node:path";
import { inParallel, parseCount, slicesOf } from "@cfs/core";
import { connect } from "@cfs/library";
import type { FileSystem, NodeCalls } from "@cfs/library";
import { Cluster } from "@cfs/testkit";

const paths = Array.from({ length: parseCount(process.argv[2] ?? "100000") }, (_, index) => `/set/${Math.floor(index / 1000)}/${index}`);
const [small, piece] = [randomBytes(100 << 10), randomBytes(8 << 20)];
const pieceCount = 64;
await using cluster = await Cluster.start({ drives: 1 });
const options = { server: cluster.address, home: cluster.base };
const cache = { directory: join(cluster.base, "cache"), sizeBytes: 2 ** 30 + 2 * paths.length * small.length };

function cpuSeconds(...pids: number[]): number {
  const ticks = pids.flatMap((pid) => readFileSync(`/proc/${pid}/stat`, "utf8").replace(/.*\) /, "").split(" ").slice(11, 13));
  return ticks.reduce((sum, count) => sum + Number(count), 0) / 100;
}

async function measure(name: string, pids: number[], work: () => unknown): Promise<void> {
  const now = (): number[] => [performance.now() / 1000, cpuSeconds(process.pid, ...pids), cpuSeconds(cluster.serverPid)];
  const before = now();
  await work();
  const [wall, client, server] = now().map((value, at) => (value - (before[at] ?? 0)).toFixed(2));
  console.log(`${name.padEnd(44)} ${wall} s; CPU of the client ${client} s, of the server ${server} s`);
}

async function byLibrary(name: string, isCached: boolean, work: (fs: FileSystem) => unknown): Promise<void> {
  await using fs = await connect({ ...options, writeBehind: true, cache: isCached ? cache : undefined });
  await measure(`library: ${name}`, [], () => work(fs));
}

async function byMount(name: string, isCached: boolean, work: (top: string) => unknown): Promise<void> {
  const mount = await cluster.mount({ flags: isCached ? ["--cache-dir", cache.directory, "--cache-size", String(cache.sizeBytes)] : [] });
  await measure(`mount: ${name}`, [mount.workerPid], () => work(mount.path));
  await mount.umount();
}

async function stream(fs: NodeCalls, path: string, flags: "r" | "w"): Promise<void> {
  await using file = await fs.open(path, flags);
  for (let count = 0; count < pieceCount; count++) await (flags === "r" ? file.read(piece) : file.write(piece));
  await file.sync();
}

await byLibrary("make the files", false, async (fs) => {
  for (const [index, path] of paths.entries()) {
    if (index % 1000 === 0) await fs.mkdir(join(path, ".."), { recursive: true });
    await fs.writeFile(path, small);
  }
  await fs.sync();
});
for (const flags of ["w", "r"] as const) {
  const name = `${flags === "w" ? "write" : "read"} 512 MiB`;
  await byLibrary(name, false, (fs) => stream(fs, "/large-1", flags));
  await byMount(name, false, (top) => stream(local as unknown as NodeCalls, `${top}/large-2`, flags));
}
await byLibrary("warm-up", true, (fs) => fs.warmup("/set"));
for (const isCached of [false, true]) {
  const name = `small files from the ${isCached ? "cache" : "server"}`;
  await byLibrary(name, isCached, async (fs) => {
    for (const batch of slicesOf(paths, 256)) for (const one of await fs.readFiles(batch)) if (one.status === "rejected") throw one.reason;
  });
  await byMount(`${name}, 1`, isCached, (top) => paths.forEach((path) => readFileSync(top + path)));
  await byMount(`${name}, 64`, isCached, (top) => inParallel(paths, 64, (path) => local.readFile(top + path)));
}
