/** Needs root and FUSE. Small drives over a bucket: eviction, policies, outages, garbage. */
import { randomBytes } from "node:crypto";
import { appendFile, rm, statfs, utimes, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { whyNoMounts } from "@cfs/testkit";
import { expect, test, vi } from "vitest";
import { patiently, withTierBed } from "./tier-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);
vi.setConfig({ testTimeout: 400_000 });
const MiB = 1 << 20;

test.skipIf(why !== null)("drives are a cache, and ENOSPC comes only while the store is down", () =>
  withTierBed({ driveMiB: 128 }, async (bed) => {
    await bed.setTier();
    await bed.write("pinned/below/file", randomBytes(8 * MiB));
    expect([await bed.setPolicy("pinned", "flash"), await bed.setPolicy("pinned", "tape")]).toEqual([0, 1]);
    await bed.flush();
    bed.proxy.faultOf = () => "reset";
    const fill = async (prefix: string, count: number): Promise<void> => {
      for (let at = 0; at < count; at++) await bed.write(`${prefix}${at % 3}/f${at}`, randomBytes(10 * MiB));
    };
    await expect(fill("down", 40)).rejects.toMatchObject({ code: "ENOSPC" });
    const down = await bed.status();
    expect(down).toMatchObject({ isStoreUp: false, bucketOnlyBytes: 0 });
    expect(down.atRiskBytes).toBeGreaterThan(100 * MiB);
    expect((await bed.cfs("admin", "status")).stdout).toContain("the S3 tier does not work");

    bed.proxy.heal();
    await bed.until(({ fullness, atRiskBytes }) => fullness <= 0.6 && atRiskBytes === 0);
    const { path: second } = await bed.cluster.mount("second");
    const large = Buffer.alloc(60 * MiB, randomBytes(MiB));
    bed.proxy.bytesPerSecond = 40e6;
    await Promise.all([bed.write("a/large", large), bed.write("b/large", large, second), bed.write("c/large", large, second)]);
    bed.proxy.bytesPerSecond = Number.POSITIVE_INFINITY;
    await bed.flush();
    expect((await bed.cluster.cfsMust(["warmup", `${bed.mnt}/pinned`])).stdout).toContain("fetched 0 B for 1 file");
    expect((await bed.cluster.cfsMust(["warmup", `${bed.mnt}/down0/f0`])).stdout).toMatch(/fetched [\d.]+ MiB/);
    await bed.remount();
    bed.proxy.misbehave(9);
    expect(await bed.unreadable()).toEqual([]);
    expect(await bed.must("admin", "scrub")).toContain("all are correct");
    await bed.fsck();
  }),
);

test.skipIf(why !== null)("garbage leaves the bucket, thin blobs shrink, and lost blobs are replaced", () =>
  withTierBed({ store: "moto" }, async (bed) => {
    const blobBytes = async (): Promise<number> => [...(await bed.objects("blobs/")).values()].reduce((sum, bytes) => sum + bytes, 0);
    await bed.write("cold/kept", randomBytes(2 * MiB));
    await bed.write("gone", randomBytes(10 * MiB));
    await bed.setPolicy("cold", "s3");
    await bed.setTier("--retention", "1s", "--drill-every", "1h");
    await bed.until(({ bucketOnlyBytes, drillMs }) => bucketOnlyBytes === 2 * MiB && drillMs > 0);
    await bed.store.put("blobs/foreign", Buffer.from("x"));
    await rm(join(bed.mnt, "gone"));
    bed.files.delete("gone");
    await expect.poll(blobBytes, patiently).toBeLessThan(3 * MiB);
    const before = await bed.objects("blobs/");
    expect(before.has("blobs/foreign")).toBe(true);

    await bed.write("again", randomBytes(2 * MiB));
    await bed.flush();
    for (const key of (await bed.objects()).keys()) if (/^(blobs|meta)/.test(key) && !before.has(key)) await bed.store.delete(key);
    await expect.poll(blobBytes, patiently).toBeGreaterThan(4 * MiB);
    await bed.flush();
    await bed.loseEverything();
    expect(await bed.repair("--verify")).toEqual({});
    expect(await bed.unreadable()).toEqual([]);
  }),
);

test.skipIf(why !== null)("three servers evict, continue their set after a fail-over, and write through when nearly full", () =>
  withTierBed({ nodes: 3, drives: 1, shards: 6, driveMiB: 128 }, async (bed) => {
    const { cluster } = bed;
    await vi.waitFor(() => bed.setTier(), patiently);
    for (let at = 0; at < 100; at++) await bed.write(`d${at % 12}/inline${at}`, randomBytes(4_000));
    const large = randomBytes(8 * MiB);
    for (let at = 0; (await bed.status()).bucketOnlyBytes === 0; at++) await bed.write(`d${at % 12}/f${at}`, large.fill(at, 0, 100));
    await bed.until(({ fullness, atRiskBytes }) => fullness <= 0.6 && atRiskBytes === 0);
    await bed.remount();
    await bed.flush();
    const [before, coordinator] = [await bed.objects("meta/"), await cluster.serving()];
    await coordinator.end("SIGKILL");
    await bed.flush();
    expect(await bed.bytesSince(before, "meta/")).toBeLessThan(100_000);
    expect(await bed.unreadable()).toEqual([]);

    // Nothing can leave the drives, other programs fill them, and no set comes by itself.
    await bed.setPolicy(".", "s3");
    await bed.until(({ bothBytes, fullness }) => bothBytes === 0 && fullness < 0.4);
    await bed.must("admin", "tier", "set", "--interval", "1h");
    // The killed server frees nothing, so its drive would overflow first.
    const drives = cluster.nodes.filter((node) => node !== coordinator).flatMap(({ data }) => data);
    for (const path of drives) {
      const { bavail, bsize } = await statfs(path);
      await writeFile(join(path, "other"), Buffer.alloc(bavail * bsize - 16 * MiB));
    }
    bed.proxy.latencyMs = 100;
    // The servers can still free some space, and then the writes prove nothing.
    do {
      while ((await bed.status()).fullness < 0.96) {
        for (const path of drives) await appendFile(join(path, "other"), Buffer.alloc(MiB / 2));
        // Only after a change does statfs make the servers measure at once.
        await utimes(bed.mnt, new Date(), new Date());
        await statfs(bed.mnt);
      }
      await Promise.all([0, 1, 2, 3].map((at) => bed.write(`d${at}/through`, randomBytes(20_000))));
    } while ((await bed.status()).fullness < 0.96);
    await bed.loseEverything();
    bed.proxy.latencyMs = 0;
    expect(await bed.repair()).toEqual({});
    for (const name of bed.files.keys()) if (name.includes("/f")) bed.files.delete(name);
    expect(await bed.unreadable()).toEqual([]);
  }),
);
