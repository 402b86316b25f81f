/**
 * Needs root and FUSE. Daily backups with dedupe and zstd, on several servers and from the bucket.
 */
import { createHash } from "node:crypto";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import type { ReduceSavings } from "@cfs/api";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { patiently, withTierBed } from "./tier-bed.ts";

const sizeBytes = 2 << 20;

/** zstd halves it. */
const text = (seed: string): Buffer =>
  Buffer.from(
    createHash("shake128", { outputLength: sizeBytes / 2 })
      .update(seed)
      .digest("hex"),
  );

test.skipIf(whySkipped("data reduction") !== null)("seven backups take little more than one", { timeout: 300_000 }, () =>
  withTierBed({ nodes: 3, drives: 1, shards: 3 }, async (bed) => {
    const reduce = async (...args: string[]): Promise<ReduceSavings> =>
      JSON.parse(await bed.must("admin", "reduce", ...args, "--json")) as ReduceSavings;
    const backup = join(bed.mnt, "backup");
    await mkdir(backup);
    await reduce("set", "/", "--compress", "ZSTD", "--after", "0");
    expect(await reduce("set", backup, "--dedupe", "on")).toMatchObject({ path: "/backup", dedupe: "on", compress: "zstd", afterSec: 0 });
    const [same, edited] = [text("same"), text("edited")];
    for (let day = 0; day < 7; day++) {
      for (let at = 0; at < sizeBytes; at += 9_000) edited[at] = day;
      await bed.write(`backup/${day}/same`, same);
      await bed.write(`backup/${day}/edited`, edited);
    }
    const [status, estimate] = await Promise.all([reduce("status", "/backup", "--wait"), reduce("estimate", backup), bed.setTier()]);
    for (const savings of [status, estimate]) {
      expect(savings).toMatchObject({ logicalBytes: 14 * sizeBytes });
      expect(savings.dedupeSavedBytes).toBeGreaterThanOrEqual(6 * sizeBytes);
      expect(savings.storedBytes).toBeLessThan(1.5 * sizeBytes);
    }
    expect(await bed.must("admin", "reduce", "status")).toMatch(/backup: dedupe on, compress zstd at once[^]*file data +28.0 MiB/);
    await expect
      .poll(async () => (await bed.cfs("admin", "status")).stdout, patiently)
      .toMatch(/reduction +saves about 2[56]\.\d MiB of 28.0 MiB/);
    // A mount of several servers reads by plans, which must leave the deltas out.
    await bed.remount();
    expect(await bed.unreadable()).toEqual([]);

    await bed.flush();
    await bed.loseEverything();
    expect(await bed.repair()).toEqual({});
    expect(await bed.unreadable()).toEqual([]);
    expect(await reduce("set", "/backup", "--dedupe", "inherit")).toMatchObject({ dedupe: "off", compress: "zstd" });
    await bed.fsck();
  }),
);
