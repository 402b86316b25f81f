/** Files of missing drives are read from parity. The drives are directories. */
import { randomBytes } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { type Name, rootInode, silentLogger, systemClock } from "@cfs/core";
import { FileBatch } from "@cfs/native/files";
import { expect, onTestFinished, test, vi } from "vitest";
import type { Item } from "../catalog/tree.ts";
import { readConfig } from "../config.ts";
import { Names } from "../files/names.ts";
import { closePool, openPool, type Pool } from "../pool.ts";

const caller = { uid: 0, gid: 0, pid: 1, groups: null };
const node = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const;

/** File number N has the name "N", and the files go to the drives in turn. */
async function poolWith(dataCount: number, levelCount: number, blockKiB: number, contents: readonly Buffer[]): Promise<Pool> {
  const base = mkdtempSync(`${tmpdir()}/cfs-recovery-`);
  const lines = ["content content", `blocksize ${blockKiB}`, "placement roundrobin"];
  for (let column = 0; column < dataCount; column++) {
    mkdirSync(`${base}/d${column}`);
    lines.push(`data d${column} d${column}`);
  }
  for (let level = 1; level <= levelCount; level++) lines.push(`parity ${level} p${level}`);
  writeFileSync(`${base}/conf`, lines.join("\n"));
  const pool = await openPool(readConfig(`${base}/conf`), systemClock(), silentLogger, false);
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await closePool(pool);
    rmSync(base, { recursive: true });
  });
  pool.commits.stop();
  const names = new Names(pool, pool.commits, pool.files.bodies);
  for (const [index, bytes] of contents.entries())
    await pool.files.write(await names.make(rootInode, `${index}` as Name, node, caller, (made) => made), 0, bytes);
  await pool.commits.commit();
  return pool;
}

function lose({ drives }: Pool, ...columns: number[]): void {
  for (const drive of columns.map((column) => drives.of({ column }))) {
    drives.lose(drive, "it is unplugged");
    rmSync(drive.path, { recursive: true });
  }
}

async function expectFiles({ catalog, files }: Pool, contents: readonly Buffer[]): Promise<void> {
  for (const [index, bytes] of contents.entries()) {
    const { parts } = await files.reader.read(catalog.tree.at(`${index}`) as Item, 0, 1 << 20);
    expect(bytes.equals(parts[0] as Uint8Array), `file ${index}`).toBe(true);
  }
}

test("a short file needs only its own pages of the stripe", async () => {
  const contents = Array.from({ length: 40 }, (_, index) => randomBytes(index === 1 ? 60_000 : 2500));
  const pool = await poolWith(2, 1, 64, contents);
  lose(pool, 0);
  const combine = vi.spyOn(FileBatch.prototype, "combine");
  await expectFiles(pool, contents);
  const ranges = combine.mock.calls.flatMap(([inputs]) => (inputs.length > 1 ? inputs.map(({ range }) => range) : []));
  expect(Math.max(...ranges.map(({ lengthBytes }) => lengthBytes))).toBe(8192);
});

test("damage in those pages is found, and the next level is used", async () => {
  const contents = Array.from({ length: 40 }, () => randomBytes(2500));
  const pool = await poolWith(2, 2, 64, contents);
  const path = pool.config.parity[0] as string;
  writeFileSync(path, Buffer.concat([readFileSync(path).subarray(0, 4096), randomBytes(1 << 17)]));
  lose(pool, 0);
  await expectFiles(pool, contents);
});

test("six of 250 data drives may be missing with six levels", async () => {
  const contents = Array.from({ length: 250 }, () => randomBytes(3000));
  const pool = await poolWith(250, 6, 4, contents);
  lose(pool, 0, 1, 99, 128, 248, 249);
  await expectFiles(pool, contents);
});
