/** Files of missing drives are read from parity. The drives are directories. */
import { randomBytes } from "node:crypto";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { FileBatch } from "@cfs/native/files";
import { expect, test, vi } from "vitest";
import type { Item } from "../catalog/tree.ts";
import { Job } from "../jobs/job.ts";
import { connect, heal } from "../jobs/rebuild.ts";
import type { Pool } from "../pool.ts";
import { poolWith } from "../testing/small-pool.ts";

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

test("a rebuild restores the blocks of a batch whose parity is damaged, and the others", async () => {
  const bytes = randomBytes(20 << 16);
  const pool = await poolWith(2, 2, 64, [bytes]);
  const [path, drive] = [pool.config.parity[0] as string, pool.drives.of({ column: 0 })];
  writeFileSync(path, readFileSync(path).fill(7, 3 << 16, 5 << 16));
  lose(pool, 0);
  mkdirSync(drive.path);
  const job = new Job("rebuild", pool.logger);
  await connect(pool, drive, null);
  await heal(pool, job);
  expect(job.result).toMatchObject({ bytes: bytes.length, problems: 0 });
  expect(readFileSync(`${drive.path}/0`).equals(bytes)).toBe(true);
});
