/**
 * A single server gets the large segments of a stream from the data threads of its mount. Their
 * long fragments are scrubbed and rebuilt as others are. Needs root and /dev/fuse.
 */
import { randomBytes } from "node:crypto";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { queryMount } from "@cfs/mount";
import { expect, test, vi } from "vitest";
import { expectCleanFsck } from "../crash/workload.ts";
import { replayCommand, whySkipped } from "../settings.ts";
import { flipDrive } from "./bit-flips.ts";
import { DrivesRun } from "./drives-run.ts";

const reason = whySkipped("streams to a single server");
const replay = replayCommand("test/drives/streams.test.ts");

async function pushedBytesOf(mountpoint: string): Promise<number> {
  const answer = await queryMount({ mountpoint, options: "user_id=0" });
  return "status" in answer ? (answer.status.dataThreads?.pushedBytes ?? 0) : 0;
}

test.skipIf(reason !== null)("a stream outlives damage, a replaced drive, and then the loss of two others", { timeout: 400_000 }, () =>
  // Smaller drives take no large segments.
  DrivesRun.with({ replay, driveBytes: 32 * 2 ** 30 }, async (run) => {
    const { cluster } = run;
    const [content, fresh] = [randomBytes(90 << 20), join(cluster.base, "new")];
    const isPushed = async (): Promise<boolean> => {
      const beforeBytes = await pushedBytesOf(run.mount.path);
      await writeFile(join(run.mount.path, "file"), content, { flush: true });
      return (await pushedBytesOf(run.mount.path)) - beforeBytes > content.length / 2;
    };
    await vi.waitUntil(isPushed, { timeout: 120_000 });
    await run.mount.umount();

    await flipDrive(run.drive(5).path, (name) => name.startsWith("segments/"), 12, run.random);
    const scrub = await cluster.cfs(["admin", "scrub", "--server", cluster.address, "--json"], 180_000);
    expect((JSON.parse(scrub.stdout) as { fragmentsRepaired: number }).fragmentsRepaired).toBeGreaterThan(0);
    await run.drive(4).moveAway();
    await mkdir(fresh);
    await cluster.cfsMust(["admin", "drive", "replace", "--server", cluster.address, run.drive(4).path, fresh], 180_000);
    await expectCleanFsck(cluster);

    await run.restartServer([...[0, 3, 5].map((index) => run.drive(index).path), fresh]);
    run.mount = await cluster.mount();
    expect((await readFile(join(run.mount.path, "file"))).equals(content)).toBe(true);
  }),
);
