/** Drives that have free bytes, and no free inodes. Needs root and /dev/fuse. */
import { statfs } from "node:fs/promises";
import { withCluster } from "@cfs/testkit";
import { expect, test } from "vitest";
import { contentOf } from "../crash/content.ts";
import { whySkipped } from "../settings.ts";
import { availableBytes, expectFiles, fileBytes, fill, writeSynced } from "./fill.ts";

const patiently = { timeout: 60_000, interval: 200 };

test.skipIf(whySkipped("drives without inodes") !== null)(
  "writes fail with ENOSPC until there are inodes again",
  { timeout: 300_000 },
  () =>
    withCluster({ drives: 3, driveKind: "tmpfs", driveBytes: 300 << 20 }, async (cluster) => {
      const mount = await cluster.mount();
      const leaveInodes = async (count: number): Promise<void> => {
        for (const { path } of cluster.drives) {
          const { files, ffree } = await statfs(path);
          expect(await cluster.run("mount", ["-o", `remount,nr_inodes=${files - ffree + count}`, path])).toMatchObject({ code: 0 });
        }
      };
      await leaveInodes(0);
      // A write that the mount accepts before it has heard of all drives waits for space.
      await expect.poll(() => availableBytes(mount), patiently).toBe(0);
      const { files, error } = await fill(mount.path, 0);
      expect(error).toBe("ENOSPC");
      expect((await cluster.cfs(["admin", "status", "--server", cluster.address])).stdout).toContain("inodes are lacking: df -i");
      await leaveInodes(10_000);
      await expect.poll(() => availableBytes(mount), patiently).toBeGreaterThan(200 << 20);
      await writeSynced(`${mount.path}/later`, contentOf(1, fileBytes));
      await expectFiles(files.set(`${mount.path}/later`, 1));
    }),
);
