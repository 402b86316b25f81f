/** Needs root and FUSE. An old snapshot lives in the bucket only, and survives all drives. */
import { randomBytes } from "node:crypto";
import { appendFile, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { SnapshotListReply, WorkerListReply } from "@cfs/api";
import { connectGateway } from "@cfs/client";
import { rootInode, silentLogger } from "@cfs/core";
import type { Name } from "@cfs/core";
import { whyNoMounts } from "@cfs/testkit";
import { expect, test, vi } from "vitest";
import { patiently, withTierBed } from "../tier/tier-bed.ts";
import type { TierBed } from "../tier/tier-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const mebi = 1 << 20;

/** `files`: by snapshot and name, such as "old/gone". Returns those with other bytes. */
async function differing(bed: TierBed, files: Record<string, Buffer>): Promise<string[]> {
  const server = { host: "127.0.0.1", port: Number(bed.first.address.split(":")[1]) };
  const connected = await connectGateway(silentLogger, { server, home: bed.cluster.base, name: "test", settings: { isReadOnly: true } });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => connected.close());
  const { remote } = connected;
  const data = (await remote.fetchDirent(rootInode, "data" as Name, false))?.dirent.ino ?? expect.unreachable();
  const snapshots = await remote.fetchSnapshots(data);
  const wrong: string[] = [];
  for (const [path, bytes] of Object.entries(files)) {
    const [snapshot, name] = path.split("/");
    const view = remote.viewAt(snapshots.find((one) => one.name === snapshot)?.cut ?? expect.unreachable());
    const ino = (await view.fetchDirent(data, name as Name, false))?.dirent.ino ?? expect.unreachable();
    const parts: Buffer[] = [];
    for (let at = 0; at < bytes.length; at += mebi) parts.push(Buffer.concat((await view.read(ino, at, mebi)).parts));
    if (!Buffer.concat(parts).equals(bytes)) wrong.push(path);
  }
  return wrong;
}

/** The packer waits while somebody syncs small writes, so what `work` writes stays in the log. */
async function whilePackerWaits(bed: TierBed, work: () => Promise<void>): Promise<void> {
  let isDone = false;
  const working = work().finally(() => (isDone = true));
  const write = (): Promise<boolean> => appendFile(join(bed.mnt, "busy"), randomBytes(5_000), { flush: true }).then(() => isDone);
  await Promise.all([working, vi.waitUntil(write, { ...patiently, interval: 100 })]);
}

test.skipIf(why !== null)("an old snapshot leaves the drives, and is read before and after their loss", { timeout: 400_000 }, () =>
  withTierBed({ drives: 1 }, async (bed) => {
    const { cluster, proxy, mnt } = bed;
    const old = { "old/gone": randomBytes(6 * mebi), "old/changed": randomBytes(6 * mebi), "old/same": randomBytes(6 * mebi) };
    await bed.setTier();
    for (const [path, bytes] of Object.entries(old)) await bed.write(path.replace("old", "data"), bytes);
    await bed.flush();
    const before = await bed.objects("blobs/");
    await bed.must("admin", "snapshot", "create", "/data", "--name", "old");
    await rm(join(mnt, "data/gone"));
    bed.files.delete("data/gone");
    await bed.write("data/changed", randomBytes(2 * mebi));
    await bed.flush();
    expect(await bed.status()).toMatchObject({ bucketOnlyBytes: 0, options: { snapshotAgeMs: 7 * 86_400_000 } });

    expect(await bed.must("admin", "tier", "set", "--snapshot-age", "1s")).toContain("leaves the drives after 1");
    const hasLeft = await bed.until(({ snapshotBucketOnlyBytes }) => snapshotBucketOnlyBytes >= 12 * mebi);
    expect([hasLeft.bucketOnlyBytes, hasLeft.bothBytes].map((bytes) => Math.round(bytes / mebi))).toEqual([12, 8]);
    const { snapshots } = JSON.parse(await bed.must("admin", "snapshot", "list", "--json")) as SnapshotListReply;
    expect(snapshots).toMatchObject([{ name: "old", bucketOnlyBytes: 12 * mebi }]);
    expect(await differing(bed, old)).toEqual([]);
    await bed.until(({ downloadedBytes, bucketOnlyBytes }) => downloadedBytes >= 12 * mebi && bucketOnlyBytes >= 12 * mebi);
    expect(Math.round((await bed.bytesSince(before, "blobs/")) / mebi)).toBe(2);

    const all = { ...old, "new/logged": randomBytes(20_000) };
    await whilePackerWaits(bed, async () => {
      await bed.write("data/logged", all["new/logged"]);
      await bed.must("admin", "snapshot", "create", "/data", "--name", "new");
      await bed.write("data/logged", randomBytes(9_000));
      await bed.flush();
      proxy.faultOf = (method) => (method === "PUT" ? "hold" : null);
    });
    await bed.loseEverything();
    await bed.beginRepair("--start", "--force");
    await cluster.mount();
    expect(await differing(bed, all)).toEqual([]);
    await expect(writeFile(join(mnt, "early"), "")).rejects.toMatchObject({ code: "EROFS" });

    proxy.release();
    expect((await bed.whenRepaired()).missing).toEqual([]);
    await vi.waitFor(async () => {
      const { workers } = JSON.parse(await bed.must("admin", "workers", "--json")) as WorkerListReply;
      expect(workers.find(({ name }) => name === "packer")?.progress).toMatchObject({ remainingBytes: 0 });
    }, patiently);
    expect(await differing(bed, all)).toEqual([]);
    expect(await bed.unreadable()).toEqual([]);
    await bed.fsck();
    await bed.must("admin", "drill");
  }),
);

test.skipIf(why !== null)(
  "a deleted tree comes back from a snapshot and from the trash after all drives are gone",
  { timeout: 400_000 },
  () =>
    withTierBed({ drives: 1 }, async (bed) => {
      const { cluster, mnt } = bed;
      const at = (path: string): string => join(mnt, path);
      const [early, late] = [randomBytes(6 * mebi), randomBytes(2 * mebi)];
      await bed.setTier();
      await bed.must("admin", "trash", "set", "/", "--keep", "7d");
      await bed.write("data/a/early", early);
      await bed.write("data/a/small", randomBytes(100));
      await bed.must("admin", "snapshot", "create", "/data", "--name", "s");
      await bed.write("data/b/late", late);
      await cluster.cfsMust(["clone", at("data/b"), at("clone")]);
      for (const path of ["clone", "data"]) await rm(at(path), { recursive: true });
      await bed.write("last", randomBytes(1));
      await bed.flush();
      await bed.loseEverything();
      expect(await bed.repair()).toEqual({});

      const restored = await bed.must("admin", "snapshot", "restore", "s", "--yes", "--from-s3", "--json");
      const { fetchedBytes, ...result } = JSON.parse(restored) as { fetchedBytes: number };
      expect(result).toMatchObject({ path: "/data", problemCount: 0, findings: [] });
      expect(fetchedBytes).toBeGreaterThanOrEqual(6 * mebi);
      bed.proxy.faultOf = (method) => (method === "GET" ? "hold" : null);
      expect((await readFile(at("data/a/early"))).equals(early)).toBe(true);
      bed.proxy.release();

      // The trash has the same paths, and a clone shares the data of one file.
      await cluster.cfsMust(["trash", "restore", at("data/b")]);
      await cluster.cfsMust(["trash", "restore", at("data"), "--to", at("deleted")]);
      await cluster.cfsMust(["trash", "empty", mnt]);
      await bed.must("admin", "snapshot", "delete", "s");
      await bed.flush();
      await bed.remount();
      expect((await readFile(at("deleted/a/early"))).equals(early)).toBe(true);
      expect(await bed.unreadable()).toEqual([]);
      await bed.fsck();
    }),
);
