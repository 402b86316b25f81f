/** The automatic scrub of a pool: when it reads, what it repairs, and what it leaves alone. */
import { randomBytes } from "node:crypto";
import { readFileSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { scrubPeriodMsDefault as periodMs, silentLogger } from "@cfs/core";
import { expect, test, vi } from "vitest";
import type { Body } from "../catalog/body.ts";
import { loadStore } from "../load-store.ts";
import { scrubAgeOf } from "../scrub-age.ts";
import { poolStatus } from "../status.ts";
import { poolWith } from "../testing/small-pool.ts";
import { Job } from "./job.ts";
import { Jobs } from "./jobs.ts";
import { PacedScrub } from "./paced-scrub.ts";
import { Scrub, scrub } from "./scrub.ts";

type TestPool = Awaited<ReturnType<typeof poolWith>>;

const bodyOf = (pool: TestPool, name: string): Body => pool.catalog.tree.at(name)?.body as Body;
const pathOf = (pool: TestPool, name: string): string => pool.drives.of(bodyOf(pool, name)).pathOf(bodyOf(pool, name));

/** Rot changes no time, and an edit does. */
function damage(pool: TestPool, name: string, laterSec = 0): void {
  const bytes = readFileSync(pathOf(pool, name));
  bytes.writeUInt8(bytes.readUInt8(10) ^ 1, 10);
  writeFileSync(pathOf(pool, name), bytes);
  const timeSec = (pool.catalog.tree.at(name)?.inode.mtimeSec ?? 0) + laterSec;
  utimesSync(pathOf(pool, name), timeSec, timeSec);
}

/** One second of a mounted pool. Returns whether the scrub was due. */
async function tick(pool: TestPool, paced: PacedScrub): Promise<boolean> {
  pool.clock.advance(1_000);
  const isDue = paced.isDue();
  if (isDue) await paced.slice(new Job("automatic scrub", silentLogger));
  return isDue;
}

test("a pool that was never checked rests, then repairs rot, spares an edit, and rests again", async () => {
  const bytes = randomBytes(100_000);
  const pool = await poolWith(3, 1, 16, [bytes]);
  const paced = new PacedScrub(pool);
  damage(pool, "0");
  pool.clock.advance(periodMs / 2);
  expect([await tick(pool, paced), scrubAgeOf(pool)]).toMatchObject([false, { isScrubbed: false, isOverdue: false }]);
  // A read has met the damage already.
  pool.catalog.setDamaged(bodyOf(pool, "0"), true);
  pool.clock.advance(periodMs * 0.45);
  expect(await tick(pool, paced)).toBe(true);
  expect([readFileSync(pathOf(pool, "0")).equals(bytes), pool.catalog.damaged.size]).toEqual([true, 0]);
  expect(scrubAgeOf(pool)).toMatchObject({ ageMs: 0, isScrubbed: true });
  pool.clock.advance(periodMs / 2);
  expect([await tick(pool, paced), pool.content.hasChanges]).toEqual([false, false]);

  damage(pool, "0", 60);
  const edited = readFileSync(pathOf(pool, "0"));
  pool.clock.advance(periodMs / 2);
  await tick(pool, paced);
  expect([readFileSync(pathOf(pool, "0")).equals(edited), pool.catalog.damaged.size]).toEqual([true, 1]);
});

test("it keeps its rate, halves it for programs, and goes on from the stored progress", async () => {
  const pool = await poolWith(3, 1, 1024, [randomBytes(12 << 20)]);
  const checks = vi.spyOn(Scrub.prototype, "checkStripe");
  const paced = new PacedScrub(pool);
  const countOf = async (requestCount: number): Promise<number> => {
    const before = checks.mock.calls.length;
    for (let second = 0; second < 2; second++) {
      pool.commits.sawRequests(requestCount);
      await tick(pool, paced);
    }
    return checks.mock.calls.length - before;
  };
  pool.clock.advance(periodMs * 0.95);
  // A stripe of four drives counts 4 MiB, which is one second at the lowest rate.
  expect([await countOf(0), await countOf(0), await countOf(1)]).toEqual([5, 2, 1]);
  await pool.commits.commit();
  expect((await loadStore(pool.config, pool.clock, silentLogger)).catalog.header.scrub?.pass?.stripe).toBeGreaterThan(0);
  paced.save();
  const next = new PacedScrub(pool);
  while (await tick(pool, next)) expect(checks.mock.calls.length).toBeLessThanOrEqual(12);
  expect(checks.mock.calls.map(([index]) => index)).toEqual([...pool.catalog.stripes.records.indexes()]);
});

test("an overdue pool says so, and a manual scrub counts", async () => {
  const pool = await poolWith(1, 1, 16, [randomBytes(1_000)]);
  const notes = async (): Promise<string> => (await poolStatus(pool, null)).notes.join();
  pool.clock.advance(2 * periodMs);
  expect(await notes()).toContain("some data was not checked for 28 d");
  pool.config.scrubPeriodMs = 0;
  expect(await tick(pool, new PacedScrub(pool))).toBe(false);
  pool.config.scrubPeriodMs = periodMs;
  await scrub(pool, false, new Job("scrub", silentLogger));
  expect(await notes()).not.toContain("not checked");
  expect(await tick(pool, new PacedScrub(pool))).toBe(false);
});

test("the watch of a mounted pool starts it, and restores a file that has vanished", async () => {
  const bytes = randomBytes(50_000);
  const pool = await poolWith(2, 1, 16, [bytes]);
  const jobs = new Jobs(pool);
  rmSync(pathOf(pool, "0"));
  pool.clock.advance(periodMs);
  jobs.watch();
  const isRestored = (): boolean => {
    pool.clock.advance(1_000);
    return scrubAgeOf(pool).isScrubbed && pool.catalog.damaged.size === 0;
  };
  await expect.poll(isRestored).toBe(true);
  await jobs.close();
  expect(readFileSync(pathOf(pool, "0")).equals(bytes)).toBe(true);
});
