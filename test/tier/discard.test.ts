/** Needs root and FUSE. All drives are lost while a discarded tree is only half deleted. */
import { randomBytes } from "node:crypto";
import { link, readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { whyNoMounts } from "@cfs/testkit";
import { expect, test } from "vitest";
import { patiently, withTierBed } from "./tier-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

test.skipIf(why !== null)("a restored cluster finishes the discard, and its snapshot still has the tree", { timeout: 400_000 }, () =>
  withTierBed({ drives: 1, shards: 2 }, async (bed) => {
    const bytes = randomBytes(300_000);
    await bed.setTier();
    for (const name of ["v/in/held", "v/in/plain", "v/linked"]) await bed.write(name, bytes);
    await link(join(bed.mnt, "v/linked"), join(bed.mnt, "kept"));
    await bed.must("admin", "snapshot", "create", "/", "--name", "before");
    await bed.must("admin", "retention", "hold", "/v/in/held");
    const { place } = JSON.parse(await bed.must("admin", "discard", "/v", "--yes", "--json")) as { place: string };
    await expect.poll(() => readdir(join(bed.mnt, place), { recursive: true }), patiently).toEqual(["in", "in/held"]);
    await bed.fsck();
    await bed.flush();
    await bed.loseEverything();

    expect(await bed.repair()).toEqual({});
    expect((await readdir(bed.mnt)).sort()).toEqual([".cfs-draft-discard-0", "kept"]);
    for (const name of ["kept", `${place}/in/held`]) expect(bytes.equals(await readFile(join(bed.mnt, name))), name).toBe(true);
    await bed.fsck();
    await bed.must("admin", "retention", "release", `${place}/in/held`);
    await expect.poll(() => readdir(join(bed.mnt, place, "..")), patiently).toEqual([]);
    expect(await bed.unreadable(join(bed.mnt, ".snapshots/before"))).toEqual([]);
    await bed.fsck();
  }),
);
