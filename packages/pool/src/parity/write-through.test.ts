/** Writes to a file that the kernel reads from its drive: their cost, and what a crash leaves. */
import { randomBytes } from "node:crypto";
import { constants, cpSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { silentLogger } from "@cfs/core";
import { expect, onTestFinished, test, vi } from "vitest";
import type { Body } from "../catalog/body.ts";
import type { Item } from "../catalog/tree.ts";
import { readConfig } from "../config.ts";
import { PoolVfs } from "../files/pool-vfs.ts";
import { Job } from "../jobs/job.ts";
import { scrub } from "../jobs/scrub.ts";
import { closePool, openPool } from "../pool.ts";
import { poolWith } from "../testing/small-pool.ts";

const caller = { uid: 0, gid: 0, pid: 1, groups: null };
const first = randomBytes(100_000);
const partBytes = 16 << 10;

async function besideReader() {
  const pool = await poolWith(2, 1, 64, [first]);
  const vfs = new PoolVfs(pool);
  vi.spyOn(vfs.passthrough, "isActive").mockReturnValue(true);
  const item = pool.catalog.tree.at("0") as Item;
  const body = item.body as Body;
  const { handle } = await vfs.open(item.inode.ino, constants.O_WRONLY, caller);
  const write = async (at: number | "end", bytes: Buffer): Promise<number> =>
    vfs.write(handle, at === "end" ? 0 : at, bytes, { killSetId: false, fromPageCache: false, appends: at === "end" });
  const resize = async (sizeBytes: number): Promise<unknown> => vfs.setAttributes(item.inode.ino, { sizeBytes }, caller);
  const onDrive = (of: Pick<typeof pool, "drives"> = pool): Buffer => readFileSync(of.drives.of(body).pathOf(body));
  return { pool, write, resize, onDrive };
}

test.each(["appends", "fills holes"])("a download that %s needs one commit, and the reader sees each part", async (kind) => {
  const { pool, write, resize, onDrive } = await besideReader();
  const parts = Array.from({ length: 40 }, () => randomBytes(partBytes));
  if (kind === "fills holes") await resize(first.length + parts.length * partBytes);
  const { seq } = pool.catalog;
  for (const [index, part] of parts.entries()) {
    const atBytes = first.length + index * partBytes;
    await write(kind === "appends" ? "end" : atBytes, part);
    expect(onDrive().indexOf(part)).toBe(atBytes);
  }
  expect(pool.catalog.seq - seq).toBe(1);
  const job = new Job("scrub", silentLogger);
  await scrub(pool, false, job);
  expect([job.result.findings, onDrive().equals(Buffer.concat([first, ...parts]))]).toEqual([[], true]);
});

test("an overwrite waits for its commit, and a truncate removes bytes that were written through", async () => {
  const { pool, write, resize, onDrive } = await besideReader();
  await write("end", Buffer.from("a"));
  const { seq } = pool.catalog;
  await write(0, first.subarray(0, 10));
  expect(pool.catalog.seq - seq).toBe(1);
  await write("end", randomBytes(200_000));
  await resize(first.length + 1);
  await resize(first.length + 100_000);
  expect(onDrive().equals(Buffer.concat([first, Buffer.from("a"), Buffer.alloc(99_999)]))).toBe(true);
});

test("after a crash the file on the drive is as it was committed, in its holes and at its end", async () => {
  const { pool, write, resize, onDrive } = await besideReader();
  await resize(400_000);
  await write(300_000, Buffer.from("committed"));
  const committed = onDrive();
  for (const atBytes of [first.length, 200_000, 399_000]) await write(atBytes, randomBytes(partBytes));
  pool.clock.advance(100);
  // The bytes have no commit yet, so the file stays on the list.
  await pool.commits.exclusive(() => pool.writeThrough.forgetRested(0));
  expect([onDrive().length, pool.content.hasChanges && pool.drives.data[0]?.record.writtenThrough?.length]).toEqual([
    399_000 + partBytes,
    1,
  ]);
  const copy = mkdtempSync(`${tmpdir()}/cfs-write-through-`);
  onTestFinished(() => rmSync(copy, { recursive: true }));
  cpSync(dirname(pool.config.path), copy, { recursive: true });
  const again = await openPool(readConfig(`${copy}/conf`), pool.clock, silentLogger, false);
  await closePool(again);
  expect([onDrive(again).equals(committed), again.drives.data[0]?.record.writtenThrough]).toEqual([true, undefined]);
});
