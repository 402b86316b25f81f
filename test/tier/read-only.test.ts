/**
 * Needs root and FUSE. A mount reads while the restore runs, and then writes in the new cluster.
 */
import { randomBytes } from "node:crypto";
import { appendFile, mkdir, open, readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { freePort, TestNode, whyNoMounts } from "@cfs/testkit";
import { expect, test, vi } from "vitest";
import { withTierBed } from "./tier-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

test.skipIf(why !== null)("cfs repair --init serves read-only, and becomes a cluster that servers join", { timeout: 400_000 }, () =>
  withTierBed({ drives: 1 }, async (bed) => {
    const { cluster, proxy, mnt } = bed;
    const large = randomBytes(3 << 20);
    await bed.setTier();
    await bed.write("a/large", large);
    for (let at = 0; at < 100; at++) await bed.write(`d${at % 4}/f${at}`, randomBytes(at % 10 === 0 ? 9_000 : 4_000));
    await bed.flush();
    await bed.loseEverything();
    vi.stubEnv("HOME", cluster.base);
    proxy.faultOf = (method) => (method === "PUT" ? "hold" : null);
    await bed.beginRepair("--init", "--force");
    await cluster.mount();
    await using file = await open(join(mnt, "a/large"));
    expect(await bed.unreadable()).toEqual([]);
    expect(await readdir(join(mnt, "d0"))).toHaveLength(25);
    for (const change of [mkdir, rm, (path: string) => appendFile(path, "x")])
      await expect(change(join(mnt, change === mkdir ? "new" : "d0/f0"))).rejects.toMatchObject({ code: "EROFS" });
    expect((await bed.cfs("admin", "status")).stderr).toContain("still restores");

    const before = await bed.objects("meta/");
    proxy.release();
    const { nodeToken = "" } = await bed.whenRepaired();
    await bed.write("d0/new", randomBytes(100));
    expect((await file.readFile()).equals(large)).toBe(true);
    const second = new TestNode(cluster.base, 2, await freePort(), 1);
    await mkdir(second.data[0] ?? "", { mode: 0o700 });
    await second.start(["join", "--token", nodeToken], cluster.environment);
    await bed.must("admin", "tier", "flush");
    expect(await bed.bytesSince(before, "meta/")).toBeLessThan(100_000);
  }),
);
