/** Needs root, FUSE and the history of the repository. The tier of a cluster with two releases. */
import { randomBytes } from "node:crypto";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { whyNoMounts } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, test, vi } from "vitest";
import { buildMs, builtRelease } from "../releases/built-release.ts";
import { patiently, withTierBed } from "./tier-bed.ts";
import type { TierBed } from "./tier-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);
const [fileCount, fileBytes] = [6, 600_000];

/** New files leave the drives, and the blobs of the old ones leave the bucket. */
async function replaceFiles(bed: TierBed, name: string): Promise<void> {
  const before = await bed.objects("blobs/");
  for (const path of bed.files.keys()) await rm(join(bed.mnt, path));
  bed.files.clear();
  for (let at = 0; at < fileCount; at++) await bed.write(`d${at}/${name}`, randomBytes(fileBytes));
  await expect.poll(async () => [...(await bed.objects("blobs/")).keys()].filter((key) => before.has(key)), patiently).toEqual([]);
  await bed.until(({ bucketOnlyBytes, bothBytes, lagMs }) => bucketOnlyBytes === fileCount * fileBytes && bothBytes + lagMs === 0);
}

test.skipIf(why !== null)(
  "policies and the collector work under both coordinators, and after the upgrade",
  { timeout: buildMs },
  async () => {
    const programs = [["--conditions=cfs-source", join(await builtRelease("83892ea5"), "../packages/cli/src/main.ts")]];
    const prepareNode = async (node: TestNode): Promise<void> => void (node.program = programs.pop() ?? node.program);
    await withTierBed({ nodes: 3, drives: 1, shards: 6, prepareNode }, async (bed) => {
      const { cluster, first } = bed;
      await vi.waitFor(() => bed.setTier("--retention", "1s"), patiently);
      await bed.setPolicy(".", "s3");
      await replaceFiles(bed, "first");
      await replaceFiles(bed, "old");
      for (const [at, { program }] of cluster.nodes.slice(0, 2).entries()) {
        await first.end("SIGTERM");
        first.program = program;
        await cluster.restart(first);
        await replaceFiles(bed, `new${at}`);
      }
      expect(await bed.must("admin", "drill")).toContain(`${fileCount} compared files are equal`);
      await bed.fsck();
    });
  },
);
