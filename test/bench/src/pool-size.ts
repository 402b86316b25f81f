/**
 * Start, memory and status of a large pool: pool-size.ts [--files N] [--blocks N] [--json]
 *
 * It generates the catalog of four data and two parity drives, and a second process opens it. Each
 * file has `--blocks` blocks of 256 KiB. The drives stay empty: a clean start reads no file.
 */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir, totalmem } from "node:os";
import { parseArgs } from "node:util";
import { rootInode, silentLogger, systemClock } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { blankInode } from "@cfs/namespace";
import type { Catalog } from "../../../packages/pool/src/catalog/catalog.ts";
import { encodeStripe } from "../../../packages/pool/src/catalog/stripe-format.ts";
import type { Item } from "../../../packages/pool/src/catalog/tree.ts";
import { readConfig } from "../../../packages/pool/src/config.ts";
import { loadStore } from "../../../packages/pool/src/load-store.ts";
import { closePool, openPool } from "../../../packages/pool/src/pool.ts";
import { poolStatus } from "../../../packages/pool/src/status.ts";

const columns = [0, 1, 2, 3];
const spareSlots = 4_096;
const filesPerDirectory = 100;
const lengthBytes = 256 << 10;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { files: { type: "string", default: "500000" }, blocks: { type: "string", default: "1" }, json: { type: "boolean" } },
});
const [fileCount, blockCount] = [Number(values.files), Number(values.blocks)];
if (![fileCount, blockCount].every((count) => Number.isSafeInteger(count) && count > 0))
  throw new Error("--files and --blocks take whole numbers above 0");

function add(catalog: Catalog, parent: InodeNumber, kind: "file" | "directory"): Item {
  const item = catalog.tree.addInode(Object.assign(blankInode(catalog.newInodeNumber(), kind), { mode: 0o755, nlink: 1 }));
  item.links = [{ parent, name: `${kind}-${catalog.nextInode}` as Name }];
  if (kind === "directory") item.columns = columns;
  return item;
}

async function generate(path: string): Promise<void> {
  await closePool(await openPool(readConfig(path), systemClock(), silentLogger, false));
  const { catalog, content, config } = await loadStore(readConfig(path), systemClock(), silentLogger);
  for (let [count, slot, parent] = [0, 0, rootInode]; count < fileCount; count += columns.length) {
    if (count % filesPerDirectory === 0) parent = add(catalog, rootInode, "directory").inode.ino;
    const bodies = columns.map((column) => {
      const item = add(catalog, parent, "file");
      item.body = catalog.newBody(column);
      item.inode.sizeBytes = item.body.storedBytes = blockCount * lengthBytes;
      return item.body;
    });
    for (let block = 0; block < blockCount; block++, slot++) {
      const pieces = bodies.map(({ id, column }) => ({ bodyId: id, block, column, atBytes: 0, lengthBytes, crc: slot, isCovered: true }));
      catalog.stripes.records.set(slot, encodeStripe({ slot, lengthBytes, crcs: [slot, slot], pieces }));
    }
    catalog.tree.changed.clear();
    catalog.changedBodies.clear();
  }
  // Holes, because a start would allocate all that a parity file lacks.
  for (const parity of config.parity) truncateSync(parity, (catalog.stripes.records.count + spareSlots) * lengthBytes);
  content.rewriteAll();
  await content.begin()(catalog.seq + 1);
}

async function timed<Result>(work: () => Promise<Result>): Promise<[result: Result, times: { ms: number; cpuMs: number }]> {
  const [beganMs, before] = [performance.now(), process.cpuUsage()];
  const result = await work();
  const { user, system } = process.cpuUsage(before);
  return [result, { ms: Math.round(performance.now() - beganMs), cpuMs: Math.round((user + system) / 1000) }];
}

async function measure(path: string): Promise<void> {
  const [pool, start] = await timed(() => openPool(readConfig(path), systemClock(), silentLogger, false));
  const running = { commits: pool.commits, mountpoint: null, hasPassthrough: false, job: null };
  const [{ drives, health }, status] = await timed(() => poolStatus(pool, running));
  const memoryBytes = process.resourceUsage().maxRSS * 1024;
  pool.content.rewriteAll();
  const [, rewrite] = await timed(() => pool.commits.commit());
  await closePool(pool);
  const sum = (name: "files" | "usedBytes"): number => drives.reduce((all, drive) => all + (drive.role === "data" ? drive[name] : 0), 0);
  const figures = { files: sum("files"), dataBytes: sum("usedBytes"), health, memoryBytes, start, status, rewrite };
  console.log(values.json ? JSON.stringify(figures) : figures);
}

function runBoth(): void {
  const base = mkdtempSync(`${tmpdir()}/cfs-pool-size-`);
  try {
    for (const column of columns) mkdirSync(`${base}/d${column}`);
    const lines = ["content content", "blocksize 256", "parity 1 p1", "parity 2 p2", ...columns.map((at) => `data d${at} d${at}`)];
    writeFileSync(`${base}/conf`, lines.join("\n"));
    // The process of a real pool has these flags.
    const heap = [`--max-old-space-size=${Math.floor(totalmem() / 2 ** 20)}`, "--initial-old-space-size=256", "--max-semi-space-size=16"];
    const program = [...process.execArgv, ...heap, ...process.argv.slice(1)];
    for (const step of ["generate", "measure"]) execFileSync(process.execPath, [...program, step, `${base}/conf`], { stdio: "inherit" });
  } finally {
    rmSync(base, { recursive: true });
  }
}

const [step, path] = positionals;
if (path === undefined) runBoth();
else await (step === "generate" ? generate(path) : measure(path));
