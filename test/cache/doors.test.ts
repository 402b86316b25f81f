/** The cache on the local disk behind fstab, S3, NFS and the CSI node. Needs root and FUSE. */
import { hash, randomBytes } from "node:crypto";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { ClientListReply } from "@cfs/api";
import { Cluster, freePort } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { NodeBed } from "../kubernetes/src/node-bed.ts";
import { RawClient } from "../nfs/raw-client.ts";
import { clientOf } from "../s3/plain-client.ts";
import { S3Site } from "../s3/site.ts";
import { whySkipped } from "../settings.ts";
import { withTierBed } from "../tier/tier-bed.ts";
import { cacheOf, readPastPages } from "./cached-mount.ts";

const isSkipped = whySkipped("the doors of the cache") !== null;
const sizeBytes = 2 << 20;
const rarely = { timeout: 60_000, interval: 1000 };
vi.setConfig({ testTimeout: 180_000, hookTimeout: 180_000 });

/** Returns the hash of the new content. */
async function overwrite(path: string, flag: string): Promise<string> {
  const text = randomBytes(sizeBytes / 2).toString("hex");
  await writeFile(path, text, { flag, flush: true });
  return hash("sha1", text);
}

interface Door {
  read(): Promise<string | Buffer>;
  figure(name: "hit" | "stored"): Promise<number>;
}

/** Another client writes `path`, which the door reads. */
async function expectCached(path: string, door: Door): Promise<void> {
  for (const [round, flag] of ["w", "r+"].entries()) {
    const sum = await overwrite(path, flag);
    expect(hash("sha1", await door.read())).toBe(sum);
    await expect.poll(() => door.figure("stored"), rarely).toBeGreaterThanOrEqual((round + 1) * sizeBytes);
    const before = await door.figure("hit");
    expect(hash("sha1", await door.read())).toBe(sum);
    await expect.poll(() => door.figure("hit"), rarely).toBeGreaterThanOrEqual(before + sizeBytes);
  }
}

function figuresAt(http: string): Door["figure"] {
  return async (name) => {
    const text = await (await fetch(`http://${http}/metrics`)).text();
    return Number(new RegExp(`^cfs_client_disk_cache_${name}_bytes_total (.*)`, "m").exec(text)?.[1]);
  };
}

describe.skipIf(isSkipped)("a second read comes from the cache, and a write of another client shows", () => {
  let site: S3Site;
  let other: string;

  beforeAll(async () => {
    site = new S3Site();
    await site.cluster(["--shards", "2", "--no-index"]);
    other = await site.mount();
  });
  afterAll(() => site[Symbol.asyncDispose]());

  test("with the options of fstab", async () => {
    const [path, directory] = [site.directory("fstab"), join(site.base, "fstab-cache")];
    await site.cfs("mount-helper", site.address, path, "-o", `_netdev,cache_dir=${directory},cache_size=64M,nocache_passthrough`);
    await expectCached(`${other}/f`, {
      read: () => readPastPages(`${path}/f`),
      figure: async (name) => (await cacheOf(path))[`${name}Bytes`],
    });
    expect(await cacheOf(path)).toMatchObject({ directory, sizeBytes: 64 << 20, trouble: "" });
    await expect.poll(() => site.cfs("admin", "client", "list", "--server", site.address), rarely).toMatch(/fstab +64.* % .*ok/);
  });

  test("through S3", async () => {
    const http = `127.0.0.1:${await freePort()}`;
    await mkdir(`${other}/buckets/data`, { recursive: true });
    const key = await site.key("--user root");
    const ask = clientOf(await site.s3(["--cache-dir", join(site.base, "s3-cache"), "--http", http]), key);
    const read = async (): Promise<string> => (await ask({ method: "GET", path: "/data/f" })).text;
    await expectCached(`${other}/buckets/data/f`, { read, figure: figuresAt(http) });
  });

  test("through NFS, also in a snapshot", async () => {
    const metrics = `127.0.0.1:${await freePort()}`;
    const stores = { main: { type: "cluster", server: site.address } };
    const gateway = await site.gateway({ metrics, "cache-dir": "nfs-cache", stores, shares: [{ name: "/cfs", metadata: "main" }] });
    using client = await RawClient.connect(gateway);
    const [root, figure] = [await client.mount("/cfs"), figuresAt(metrics)];
    await expectCached(`${other}/n`, { read: async () => client.read(await client.lookup(root, "n")), figure });
    await site.admin("snapshot create / --name v1");
    const before = await figure("hit");
    await client.read(await client.lookup(await client.lookup(await client.lookup(root, ".snapshots"), "v1"), "n"));
    expect(await figure("hit")).toBe(before + sizeBytes);
    expect(await site.cfs("gateway", "nfs", "status", "--listen", `${gateway.port}`)).toContain(`cache    ${site.base}/nfs-cache`);
  });

  test("a directory that cannot be used stops a command, but no boot", async () => {
    const [path, directory] = [site.directory("broken"), join(site.base, "file/cache")];
    await writeFile(join(site.base, "file"), "");
    const mount = (cache: string): Promise<string> => site.cfs("mount", "--server", site.address, "--cache-dir", cache, path);
    await expect(mount(`${path}/cache`)).rejects.toThrow("inside the mount point");
    await expect(mount(directory)).rejects.toThrow(/ended with 1: .*cache/);
    await site.cfs("mount-helper", site.address, path, "-o", `cache_dir=${directory}`);
    const sum = await overwrite(`${other}/b`, "w");
    expect(hash("sha1", await readPastPages(`${path}/b`))).toBe(sum);
    await expect.poll(async () => (await cacheOf(path)).trouble).not.toBe("");
    expect((await site.s3(["--cache-dir", directory])).output).toContain("serving");
  });
});

test.skipIf(isSkipped)("the node of the CSI driver has a cache, and reports it to the servers", async () => {
  const cluster = await Cluster.start({ serverFlags: ["--shards", "2", "--no-index"] });
  onTestFinished(() => cluster.destroy());
  const [other, bed] = await Promise.all([cluster.mount(), NodeBed.start(cluster)]);
  await mkdir(`${other.path}/k8s/a`, { recursive: true });
  await bed.startNode("--cache-dir", join(cluster.base, "cache"), "--cache-size", "1Gi");
  const targetPath = join(bed.kubelet, "a");
  const volumeCapability = { mount: {}, accessMode: { mode: "MULTI_NODE_MULTI_WRITER" } };
  await bed.call("nodePublishVolume", { volumeId: "/k8s/a", targetPath, volumeCapability });
  const figure: Door["figure"] = async (name) => {
    const { stdout } = await cluster.cfsMust(["admin", "client", "list", "--json", "--server", cluster.address]);
    const cache = (JSON.parse(stdout) as ClientListReply).clients.find(({ host }) => host === "node-1")?.cache;
    return cache?.[name === "hit" ? "hitBytes" : "usedBytes"] ?? 0;
  };
  await expectCached(`${other.path}/k8s/a/f`, { read: () => readPastPages(`${targetPath}/f`), figure });
});

test.skipIf(isSkipped)("data that only the tier has is fetched from the bucket once", () =>
  withTierBed({}, async (bed) => {
    await bed.write("cold/f", randomBytes(sizeBytes));
    await bed.setPolicy("cold", "s3");
    await bed.setTier();
    await bed.until(({ bucketOnlyBytes }) => bucketOnlyBytes === sizeBytes);
    let getCount = 0;
    bed.proxy.faultOf = (method, url) => {
      if (method === "GET" && url.includes("/blobs/")) getCount++;
      return null;
    };
    const first = await bed.cluster.mount("cached", bed.first, true);
    expect(await bed.unreadable(first.path)).toEqual([]);
    await expect.poll(async () => (await cacheOf(first.path)).storedBytes).toBeGreaterThanOrEqual(sizeBytes);
    await first.umount();
    expect(getCount).toBeGreaterThan(0);
    getCount = 0;
    const { path } = await bed.cluster.mount("cached", bed.first, true);
    expect(await bed.unreadable(path)).toEqual([]);
    expect([getCount, (await cacheOf(path)).fetchedBytes]).toEqual([0, 0]);
  }),
);
