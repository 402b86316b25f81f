/** Needs root and FUSE. Snapshots on drives that are full. */
import { mkdir, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { SnapshotListReply } from "@cfs/api";
import { draftName } from "@cfs/core";
import { withCluster } from "@cfs/testkit";
import { expect, test } from "vitest";
import { expectCleanFsck } from "../crash/workload.ts";
import { availableBytes, expectFiles, fileBytes, fill, untilFreed } from "../full/fill.ts";
import { whySkipped } from "../settings.ts";

test.skipIf(whySkipped("snapshots on full drives") !== null)(
  "deleting a snapshot gives full drives their space back, and drafts can end there",
  { timeout: 240_000 },
  () =>
    withCluster({ drives: 1, driveKind: "tmpfs", driveBytes: 300 << 20 }, async (cluster) => {
      const mount = await cluster.mount();
      const admin = async (...words: string[]) => (await cluster.cfsMust(["admin", ...words, "--server", cluster.address])).stdout;
      const data = join(mount.path, "data");
      await mkdir(data);
      const [finished, dropped] = [join(mount.path, draftName("sync", "1")), join(mount.path, draftName("sync", "2"))];
      for (const path of [finished, dropped]) await writeFile(path, "a draft");
      const { files, error } = await fill(data, 0);
      expect(error).toBe("ENOSPC");
      await admin("snapshot", "create", "/data", "--name", "s");
      const restoring = admin("snapshot", "restore", "s", "--path", "/data", "--to", "/copy");
      // The last write may have left room for some names.
      expect(await restoring.catch(String)).toMatch(/^restored \/copy|not complete: .*(full|space)[^]*to complete it/);
      await rm(join(mount.path, "copy"), { recursive: true, force: true });
      // The trash gives its files up at once, and the snapshot must keep them.
      await admin("trash", "set", "/", "--keep", "7d");
      await rename(finished, join(mount.path, "finished"));
      await rm(dropped);
      for (const path of files.keys()) await rm(path);
      const heldBytes = async () => (JSON.parse(await admin("snapshot", "list", "--json")) as SnapshotListReply).heldBytes;
      await expect.poll(heldBytes, { interval: 500 }).toBeGreaterThan(4 * fileBytes);
      await cluster.cfsMust(["trash", "empty", mount.path]);
      await expectFiles(new Map([...files].map(([path, seed]) => [path.replace(data, join(data, ".snapshots/s")), seed])));

      const before = await availableBytes(mount);
      expect(before).toBeLessThan(4 * fileBytes);
      await admin("snapshot", "delete", "s");
      await untilFreed(mount, before, 0.8 * files.size * fileBytes);
      await expectCleanFsck(cluster);
    }),
);
