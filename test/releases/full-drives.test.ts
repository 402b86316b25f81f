/** Drives that 0.3.0 has filled get their keys, and give their space back. Needs root and FUSE. */
import { mkdir, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { whyNoDrives, withCluster } from "@cfs/testkit";
import { expect, onTestFinished, test, vi } from "vitest";
import { expectCleanFsck } from "../crash/workload.ts";
import { expectFiles, fileBytes, fill, untilFreed } from "../full/fill.ts";
import { replayCommand, whySkipped } from "../settings.ts";
import { buildMs, builtRelease } from "./built-release.ts";

const options = { timeout: buildMs, skip: whySkipped("an upgrade on full drives") !== null };
const driveKind = (await whyNoDrives("loop")) === null ? "loop" : "tmpfs";
const replay = replayCommand("test/releases/full-drives.test.ts");
const patiently = { timeout: 60_000, interval: 200 };

test("the first pass and the first sweep end on full drives, under a mount of 0.3.0", options, async () => {
  const main = join(await builtRelease("83892ea5"), "../packages/cli/src/main.ts");
  vi.stubEnv("CFS_TEST_PROGRAM", JSON.stringify(["--conditions=cfs-source", main]));
  onTestFinished(() => void vi.unstubAllEnvs());
  await withCluster({ drives: 3, shards: 4, driveKind, driveBytes: 300 << 20, replay }, async (cluster) => {
    const count = async (folder: string, pattern: RegExp): Promise<number> => {
      const names = await Promise.all(cluster.drives.map(({ path }) => readdir(join(path, folder))));
      return names.flat().filter((name) => pattern.test(name)).length;
    };
    const mount = await cluster.mount();
    const directory = join(mount.path, "fill");
    await mkdir(directory);
    const { files, error } = await fill(directory, 0);
    expect([error, await count(".", /^swept/)]).toEqual(["ENOSPC", 0]);

    vi.unstubAllEnvs();
    for (let start = 0; start < 2; start++) {
      await cluster.kill9Server();
      await cluster.startServer();
    }
    await expect.poll(() => count(".", /^swept/), patiently).toBe(3);
    await expectFiles(files);
    await expectCleanFsck(cluster);

    const containerCount = await count("segments", /\.cfs$/);
    await rm(directory, { recursive: true });
    await untilFreed(mount, 0, 0.9 * files.size * fileBytes);
    await expect.poll(() => count("segments", /\.cfs$/), patiently).toBeLessThan(containerCount / 4);
  });
});
