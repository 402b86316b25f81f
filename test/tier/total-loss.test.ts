/**
 * Needs root and FUSE. All drives are lost at a random moment, while programs work and the store
 * misbehaves. CFS_LONG=1 makes 100 rounds.
 */
import { spawn } from "node:child_process";
import { open, readFile, rename, rm, writeFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { createHash, randomBytes, randomInt } from "node:crypto";
import { once } from "node:events";
import { join } from "node:path";
import { programArguments, whyNoMounts } from "@cfs/testkit";
import { describe, expect, test, vi } from "vitest";
import { patiently, withTierBed } from "./tier-bed.ts";
import type { TierBed } from "./tier-bed.ts";

const isLong = process.env["CFS_LONG"] === "1";
const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);
const directoryCount = 6;
let drillCount = 0;
const sizes = [100, 9_000, 70_000, 700_000];

/** Half of it can be compressed. */
function contentOf(step: number): Buffer {
  const sizeBytes = sizes[step % sizes.length] ?? 0;
  return Buffer.concat([createHash("shake128", { outputLength: sizeBytes }).update(String(step)).digest(), Buffer.alloc(sizeBytes, step)]);
}

const nameOf = (step: number): string => `d${step % directoryCount}/f${step}`;
const keptCount = 12;

/**
 * Each step makes a file, moves it to another shard, overwrites a counter in a third place, and
 * deletes an old file. So the counter of a consistent set says which files the set must have.
 */
async function work(mnt: string, doneMs: number[]): Promise<never> {
  await using counter = await open(join(mnt, "counter"), "r+");
  for (let step = doneMs.length; ; step++) {
    const draft = join(mnt, `${nameOf(step + 1)}.draft`);
    await writeFile(draft, contentOf(step), { flush: true });
    await rename(draft, join(mnt, nameOf(step)));
    await counter.sync();
    await counter.write(String(step + 1).padStart(10), 8_192);
    await counter.sync();
    doneMs.push(Date.now());
    if (step >= keptCount) await rm(join(mnt, nameOf(step - keptCount)), { force: true });
    await sleep(20);
  }
}

async function round(bed: TierBed, doneMs: number[], meanwhile?: () => Promise<void>): Promise<void> {
  const begunCount = doneMs.length;
  const working = work(bed.mnt, doneMs).catch((reason: unknown) => reason);
  await meanwhile?.();
  await bed.until(({ safeMs }) => safeMs > (doneMs[begunCount + 3] ?? Number.POSITIVE_INFINITY));
  await sleep(randomInt(500));
  const askedMs = Date.now();
  const { lagMs } = await bed.status();
  expect(await Promise.race([working, sleep(0, "works")])).toBe("works");
  await bed.loseEverything();
  await working;
  if (!isLong || randomInt(3) === 0) await killRepair(bed);
  expect(await bed.repair()).toEqual({});
  const count = Number((await readFile(join(bed.mnt, "counter"), "latin1")).slice(8_192));
  expect(count).toBeGreaterThanOrEqual(doneMs.filter((timeMs) => timeMs < askedMs - lagMs).length);
  for (let step = Math.max(0, count - keptCount); step < count; step++)
    expect((await readFile(join(bed.mnt, nameOf(step)))).equals(contentOf(step)), nameOf(step)).toBe(true);
  expect(await bed.unreadable()).toEqual([]);
  await bed.fsck();
  doneMs.length = count;
  doneMs.fill(0);
  if (isLong) console.log(`drill ${++drillCount} has passed at step ${count}, with a lag of ${lagMs} ms`);
}

/** At one of its requests, at the latest at its last one. */
async function killRepair(bed: TierBed): Promise<void> {
  const child = spawn(process.execPath, programArguments([...bed.repairArguments(), "--force"]), {
    env: bed.cluster.environment,
    stdio: "ignore",
  });
  let leftCount = randomInt(5, 40);
  bed.proxy.faultOf = (method, url) => {
    if (--leftCount === 0 || (method === "PUT" && url.includes("owner.copy"))) child.kill("SIGKILL");
    return null;
  };
  await once(child, "exit");
  bed.proxy.misbehave(7);
}

async function prepare(bed: TierBed): Promise<void> {
  for (let at = 0; at < directoryCount; at++) await bed.write(`d${at}/old`, contentOf(at));
  await writeFile(join(bed.mnt, "counter"), "");
  await vi.waitFor(() => bed.setTier("--retention", "2s"), patiently);
  bed.proxy.misbehave(7);
}

describe.skipIf(why !== null)("after the loss of all drives", { timeout: isLong ? 3_600_000 : 400_000 }, () => {
  test.each(["s3rver", "moto"])("one server comes back from %s with all that the lag has promised", (store) =>
    withTierBed({ store }, async (bed) => {
      await prepare(bed);
      const doneMs: number[] = [];
      for (let count = isLong ? 45 : 1; count > 0; count--) await round(bed, doneMs);
      expect(doneMs.length).toBeGreaterThan(0);
    }),
  );

  test("three servers come back, also when the coordinator has died before", () =>
    withTierBed({ nodes: 3, drives: 1, shards: 6 }, async (bed) => {
      const { cluster } = bed;
      await prepare(bed);
      const doneMs: number[] = [];
      for (let count = isLong ? 10 : 1; count > 0; count--) {
        await cluster.until((nodes) => nodes.length === 3 && nodes.every(({ leads }) => leads > 0));
        await round(bed, doneMs, async () => {
          await bed.flush();
          if (count % 2 === 1) await (await cluster.serving()).end("SIGKILL");
          await bed.flush();
        });
        for (const node of cluster.nodes.slice(1)) await node.start(["join", "--seed", bed.first.address], cluster.environment);
      }
      await cluster.until((nodes) => nodes.length === 3 && nodes.every(({ leads }) => leads > 0));
      await bed.flush();
      expect(await bed.must("admin", "drill")).toContain("passed");
    }));
});

test.skipIf(why !== null)("a set keeps the data that programs delete during its upload", () =>
  withTierBed({}, async (bed) => {
    await bed.write("early", randomBytes(8 << 20));
    await bed.setTier("--interval", "1h", "--upload-rate", "64K");
    await bed.until(({ bothBytes }) => bothBytes > 0);
    await writeFile(join(bed.mnt, "late"), randomBytes(1 << 20), { flush: true });
    for (const name of ["early", "late"]) await rm(join(bed.mnt, name));
    await expect
      .poll(async () => (await bed.cfs("admin", "status", "--json")).stdout, { ...patiently, interval: 1_000 })
      .toMatch(/"dropped": [1-9]/);
    // The store takes the first set, and no later one.
    bed.proxy.faultOf = (method, url) => (method === "PUT" && /meta\/\w+\/[1-9]/.test(url) ? "hang" : null);
    await bed.must("admin", "tier", "set", "--upload-rate", "0");
    await bed.until(({ setCount }) => setCount > 0);
    await bed.loseEverything();
    expect(await bed.repair()).toEqual({});
    expect(await bed.unreadable()).toEqual([]);
  }),
);
