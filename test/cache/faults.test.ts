/** Whatever happens to a cache, it costs only speed. Needs root, /dev/fuse and loop devices. */
import { readFileSync, rmSync, statfsSync, truncateSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { Cluster, TestDrive, whyNoDrives } from "@cfs/testkit";
import type { ClusterMount } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { CachedMount, filesOf, mib, writeSet } from "./checked-reads.ts";
import type { Digests } from "./checked-reads.ts";

const sizes = [9 * mib + 123, 3 * mib, 100, ...Array.from({ length: 12 }, (_, index) => 20_001 + 30_000 * index)];
const snapshot = "set/.snapshots/one";
const hasLoops = (await whyNoDrives("loop")) === null;

describe.skipIf(whySkipped("the cache of a mount") !== null)("a cache", () => {
  let cluster: Cluster;
  let plain: ClusterMount;
  let digests: Digests;
  let wide: Digests;
  const place = (name: string) => join(cluster.base, name);

  beforeAll(async () => {
    cluster = await Cluster.start({ drives: 1, shards: 3 });
    plain = await cluster.mount();
    wide = await writeSet(join(plain.path, "wide"), Array(32).fill(2 * mib) as number[]);
    digests = await writeSet(join(plain.path, "set"), sizes);
    await cluster.cfsMust(["admin", "snapshot", "create", "/set", "--name", "one", "--server", cluster.address]);
  });
  afterAll(() => cluster.destroy());

  test("serves snapshots, clones and other mounts, and shows each write at once", async () => {
    await using first = await CachedMount.open(cluster, place("shared"));
    await first.fill("set", digests);
    await cluster.cfsMust(["clone", join(plain.path, "set"), join(plain.path, "copy")]);
    await using second = await CachedMount.open(cluster, place("shared"));
    for (const path of ["set", snapshot, "copy"]) expect(await second.fetchedFor(path, digests)).toBe(0);
    for (const writer of [plain, first.mount, second.mount]) {
      const changed = await writeSet(join(writer.path, "copy"), sizes);
      await first.mustRead("copy", changed);
      await second.fill("copy", changed);
    }
    expect(await first.fetchedFor(snapshot, digests)).toBe(0);
  });

  test("survives flipped bits, cut files and its deletion", async () => {
    await using cached = await CachedMount.open(cluster, place("damaged"));
    const flip = (path: string, at: number) => {
      const bytes = readFileSync(path);
      bytes.writeUInt8(bytes.readUInt8(at) ^ 4, at);
      writeFileSync(path, bytes, { flag: "r+" });
    };
    for (const damage of [flip, truncateSync]) {
      await cached.fill(snapshot, digests);
      const before = await cached.status();
      for (const { path, sizeBytes } of filesOf(place("damaged"))) if (sizeBytes > 0) damage(path, sizeBytes >> 1);
      await cached.mustRead(snapshot, digests);
      expect((await cached.status()).damagedCount).toBeGreaterThan(before.damagedCount + 10);
    }
    rmSync(place("damaged"), { recursive: true, maxRetries: 5 });
    await cached.fill(snapshot, digests);
  });

  test("keeps its size, and hits half of a loop of twice that", async () => {
    await using cached = await CachedMount.open(cluster, place("half"), "32M");
    await cached.mustRead("wide", wide);
    for (let loop = 0; loop < 3; loop++) expect(await cached.fetchedFor("wide", wide)).toBeLessThan(0.6 * 64 * mib);
    expect(Number.parseInt((await cluster.run("du", ["-sB1", place("half")])).stdout)).toBeLessThanOrEqual(32 * mib);
  });

  test("is right after kills of the worker and of the mount while it fills", async () => {
    const killed = await CachedMount.open(cluster, place("killed"));
    const untilMore = async () => {
      const count = filesOf(place("killed")).length;
      await expect.poll(() => filesOf(place("killed")).length, { interval: 2 }).toBeGreaterThan(count + 3);
    };
    await Promise.all([killed.mustRead("wide", wide), untilMore().then(() => process.kill(killed.mount.workerPid, "SIGKILL"))]);
    await Promise.all([Promise.allSettled([killed.mustRead(snapshot, digests)]), untilMore().then(() => killed.mount.kill9())]);
    await killed.mount.detach();
    await using next = await CachedMount.open(cluster, place("killed"));
    expect(await next.fetchedFor("wide", wide)).toBeLessThan(64 * mib);
    await next.fill(snapshot, digests);
  });

  test.runIf(hasLoops)("leaves a reserve, and outlives a disk that hangs, fills up and fails", async () => {
    const disk = await TestDrive.make(cluster.base, "disk", "loop", 64 * mib);
    await using cached = await CachedMount.open(cluster, join(disk.path, "cache"));
    await disk.freeze();
    try {
      await cached.mustRead(snapshot, digests);
    } finally {
      await disk.thaw();
    }
    await cached.fill(snapshot, digests);
    await cached.mustRead("wide", wide);
    const freeShare = () => statfsSync(disk.path).bavail / statfsSync(disk.path).blocks;
    expect(freeShare()).toBeGreaterThan(0.08);
    await cluster.run("dd", ["if=/dev/zero", `of=${disk.path}/other`, "bs=1M", "count=20"]);
    await cached.mustRead("wide", wide);
    await expect.poll(freeShare).toBeGreaterThan(0.08);
    await disk.shutDown();
    await cached.mustRead(snapshot, digests);
    await cached.mustRead("wide", wide);
    await expect.poll(async () => (await cached.status()).trouble).not.toBe("");
  });

  test("tells two clusters apart, and the two futures of a copied drive", async () => {
    const shape = [2 * mib, 2 * mib, 50_000];
    const live = async (one: Cluster) => {
      await using cached = await CachedMount.open(one, place("histories"));
      await cached.fill("new", await writeSet(join(cached.mount.path, "new"), shape));
    };
    await using other = await Cluster.start({ drives: 1, shards: 1 });
    const restartAfter = async (script: string) => {
      await other.stopServer();
      expect((await other.run("sh", ["-ec", `cd "$0"; ${script}`, other.base])).code).toBe(0);
      await other.startServer();
    };
    await restartAfter("cp -a d1 copy");
    await live(other);
    await restartAfter("rm -r d1; mv copy d1");
    await live(other);
    await restartAfter("rm -r d1; mkdir d1");
    await live(other);
  });

  test("is encrypted if the drives are, and gives other users nothing", async () => {
    await using secret = await Cluster.start({ drives: 1, serverFlags: ["--drive-key-command", `echo ${"0".repeat(64)}`] });
    await using cached = await CachedMount.open(secret, place("secret"), "64M", "--allow-other");
    await cached.fill("set", await writeSet(join(cached.mount.path, "set"), [5 * mib]));
    const path = join(cached.mount.path, "set/f0");
    const sample = (await readFile(path)).subarray(1_000, 1_032);
    expect(filesOf(place("secret")).filter((file) => readFileSync(file.path).includes(sample))).toEqual([]);
    expect(await cached.status()).toMatchObject({ isEncrypted: true, passthroughOpenCount: 0 });
    await secret.run("chmod", ["755", secret.base, cluster.base]);
    const refusalOf = async (file = "") =>
      (await secret.run("setpriv", ["--reuid=1234", "--regid=1234", "--clear-groups", "cksum", file])).stderr;
    expect(await refusalOf(path)).toBe("");
    await secret.run("chmod", ["600", path]);
    expect(await refusalOf(path)).toContain("Permission denied");
    expect(await refusalOf(filesOf(place("secret")).find(({ sizeBytes }) => sizeBytes > mib)?.path)).toContain("Permission denied");
  });
});
