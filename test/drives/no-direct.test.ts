/** ramfs refuses O_DIRECT, so the drive works through the page cache. Needs root. */
import { constants, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { openDurable, RingIo } from "@cfs/storage";
import { expect, test } from "vitest";
import { Site } from "../nfs/site.ts";
import { whySkipped } from "../settings.ts";

test.skipIf(whySkipped("ramfs") !== null).each(["automatic", "threads"] as const)("engine %s works without O_DIRECT", async (engine) => {
  await using site = new Site();
  const drive = site.directory("drive");
  await site.must("mount", "-t", "ramfs", "none", drive);
  expect(() => openSync(join(drive, "refused"), constants.O_CREAT | constants.O_DIRECT)).toThrow("EINVAL");
  const io = await RingIo.open({ engine, poolBytes: 8 << 20 });
  try {
    const [path, options] = [join(drive, "file"), { ...openDurable, direct: true, create: true, exclusive: true }];
    const file = await io.open(path, options);
    await expect(io.open(path, options)).rejects.toThrow(/^EXISTS/);
    await io.write(file, [io.pool.takeZeroed(4096).fill(7)], 4096);
    const read = io.pool.takeZeroed(16_384);
    expect([await io.read(file, read, 0), read[4095], read[4096], readFileSync(path)[8191]]).toEqual([8192, 0, 7, 7]);
  } finally {
    await io.shutDown();
    await site.must("umount", "--lazy", drive);
  }
});
