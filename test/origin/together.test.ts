/** Needs root, FUSE and the history of the repository. Origins beside the other features. */
import { randomBytes } from "node:crypto";
import { mkdir, open, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { connect } from "@cfs/library";
import { computedBytes, S3Server } from "@cfs/object-store/testing";
import { freePort, programArguments, run, whyNoMounts } from "@cfs/testkit";
import { expect, test } from "vitest";
import { behindAttributes, RawClient } from "../nfs/raw-client.ts";
import { patiently, Service } from "../nfs/site.ts";
import { buildMs, builtRelease } from "../releases/built-release.ts";
import { report } from "../rescue/reports.ts";
import { completionOf, textsOf } from "../s3/plain-client.ts";
import { withGateway, withKeys } from "./gateway-bed.ts";
import { withOriginBed } from "./origin-bed.ts";
import type { OriginBed } from "./origin-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);
const slow = { timeout: 120_000, skip: why !== null };
const sizeBytes = (5 << 20) + 3;

const isObject = (bytes: Buffer, key: string, size = sizeBytes) => bytes.equals(computedBytes(key, 0, size));
const isCopy = async (path: string, key: string, size = sizeBytes) => isObject(await readFile(path), key, size);
const jsonOf = async (bed: OriginBed, ...words: string[]) => JSON.parse((await bed.cluster.cfs([...words, "--json"])).stdout) as unknown;

test("the S3 gateway lists, reads and copies an origin, and is none itself", slow, () =>
  withGateway(async (bed, ask, endpoint) => {
    const keys = ["a/get", "a/range", "b/copy", "c/d/part"];
    for (const key of keys) bed.bucket.put(key, sizeBytes);
    await bed.add({ path: "/buckets/data" });
    const { list } = bed.bucket.counts;
    expect(textsOf(await ask({ path: "/data", query: { delimiter: "/" } }), "Prefix")).toEqual(expect.arrayContaining(["a/", "b/", "c/"]));
    expect(bed.bucket.counts.list - list).toBe(1);

    const whole = await ask({ path: "/data/a/get" });
    expect(isObject(whole.body, "a/get")).toBe(true);
    const range = await ask({ path: "/data/a/range", headers: { range: "bytes=3000000-3000099" } });
    expect(range.body).toEqual(computedBytes("a/range", 3_000_000, 100));
    await ask({ method: "PUT", path: "/box/copy", headers: { "x-amz-copy-source": "/data/b/copy" } });
    expect(isObject((await ask({ path: "/box/copy" })).body, "b/copy")).toBe(true);
    const [uploadId] = textsOf(await ask({ method: "POST", path: "/box/parts", query: { uploads: "" } }), "UploadId");
    const headers = { "x-amz-copy-source": "/data/c/d/part" };
    const part = await ask({ method: "PUT", path: "/box/parts", query: { uploadId, partNumber: "1" }, headers });
    await ask({ method: "POST", path: "/box/parts", query: { uploadId }, body: completionOf(textsOf(part, "ETag")) });
    expect(isObject((await ask({ path: "/box/parts" })).body, "c/d/part")).toBe(true);
    expect(textsOf(await ask({ path: "/data" }), "Key")).toEqual(keys);
    await bed.job("originEvict", "/buckets/data");
    expect((await ask({ method: "HEAD", path: "/data/a/get" })).headers.etag).toBe(whole.headers.etag);

    const refused = [ask({ method: "PUT", path: "/data/a/new", body: "x" }), ask({ method: "DELETE", path: "/data/a/get" })];
    for (const { code, text } of await Promise.all(refused))
      expect([code, text]).toEqual(["AccessDenied", expect.stringContaining("read-only")]);
    await expect(bed.add({ path: "/loop", url: "s3://box", endpoint, profile: "other" })).rejects.toThrow("this very cluster");
    expect(bed.bucket.counts.other).toBe(0);
  }),
);

test("NFS, the library, sync and the cache of a client get the objects at their first read", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket, cluster, address } = bed;
    for (const key of ["nfs/f", "library/f", "library/copy", "sync/d/f", "warm/d/f", "info/f"]) bucket.put(key, sizeBytes);
    await bed.add();

    const port = await freePort();
    const words = programArguments([
      "gateway",
      "nfs",
      "--path",
      "/data",
      "--name",
      "/data",
      "--server",
      address,
      "--listen",
      `127.0.0.1:${port}`,
    ]);
    const gateway = await new Service([process.execPath, ...words], cluster.environment, port).start();
    try {
      using client = await RawClient.connect(gateway, 1000);
      const directory = await client.lookup(await client.mount("/data"), "nfs");
      expect((await Array.fromAsync(client.pages(directory))).flat()).toContain("f");
      const file = await client.lookup(directory, "f");
      // Linux asks for all rights before it reads.
      expect(behindAttributes(await client.call("ACCESS", file, 0x2d)).u32()).toBe(1);
      expect(isObject(Buffer.from(await client.read(file), "latin1"), "nfs/f")).toBe(true);
    } finally {
      await gateway.stop();
    }

    await using fs = await connect({ server: address, home: cluster.base });
    expect(isObject(await fs.readFile("/data/library/f"), "library/f")).toBe(true);
    await fs.copyFile("/data/library/copy", "/copy");
    expect(isObject(await fs.readFile("/copy"), "library/copy")).toBe(true);

    await cluster.cfsMust(["sync", bed.at("sync"), join(cluster.base, "synced")]);
    expect(await isCopy(join(cluster.base, "synced/d/f"), "sync/d/f")).toBe(true);

    expect(await jsonOf(bed, "admin", "ls", "/data/info", "--server", address)).toMatchObject({
      entries: [{ name: "f", facts: { sizeBytes } }],
    });
    expect(await jsonOf(bed, "info", bed.at("info/f"))).toMatchObject({ bytes: { bucketOnlyBytes: sizeBytes, holeBytes: 0 } });

    const { path } = await cluster.mount("cached", undefined, true);
    const warmed = await jsonOf(bed, "warmup", join(path, "data/warm"), "--local");
    expect(warmed).toMatchObject({ fileCount: 1, cachedBytes: sizeBytes, problemCount: 0 });
    expect(await isCopy(join(path, "data/warm/d/f"), "warm/d/f")).toBe(true);
  }),
);

test("a clone copies the bytes, and names what a snapshot or the bucket lacks", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket, mnt } = bed;
    for (const key of ["seen/f", "seen/g", "unseen/f", "live/d/f"]) bucket.put(key, sizeBytes);
    bucket.put("live/tiny", 10);
    await bed.add();
    await readdir(bed.at("seen"));
    await bed.must("admin", "snapshot", "create", "/data", "--name", "s");
    const old = bed.at(".snapshots/s");
    expect(await isCopy(join(old, "seen/g"), "seen/g")).toBe(true);
    await expect.poll(() => bed.status(), patiently).toMatchObject({ cachedBytes: sizeBytes });
    expect(await bed.must("admin", "snapshot", "diff", "s")).toBe("");
    await expect(readdir(join(old, "unseen"))).rejects.toMatchObject({ code: "EIO" });
    expect((await bed.cfs("admin", "ls", "/data/unseen", "--snapshot", "s")).stderr).toContain("had not been listed");

    const { problems } = (await jsonOf(bed, "clone", old, join(mnt, "old"))) as { problems: { path: string }[] };
    expect(problems.map(({ path }) => path).toSorted()).toEqual(["live", "unseen"]);
    expect([await readdir(join(mnt, "old")), await isCopy(join(mnt, "old/seen/f"), "seen/f")]).toEqual([["seen"], true]);

    const clone = () => jsonOf(bed, "clone", bed.at("live"), join(mnt, "new"));
    bucket.faultOf = ({ kind, key }) => (kind === "get" && key === "live/d/f" ? "deny" : null);
    expect(await clone()).toMatchObject({ problems: [{ path: "d/f", code: "IO" }] });
    expect(await readdir(join(mnt, "new/d"))).toEqual([]);
    bucket.faultOf = () => null;
    expect(await clone()).toMatchObject({ problemCount: 0, unchangedCount: 1 });
    expect([await isCopy(join(mnt, "new/d/f"), "live/d/f"), await isCopy(join(mnt, "new/tiny"), "live/tiny", 10)]).toEqual([true, true]);
    await writeFile(join(mnt, "new/d/f"), "own");
    for (const target of [bed.at("seen/copy"), bed.at("unseen")])
      expect((await bed.cluster.cfs(["clone", join(mnt, "new"), target])).stderr).toContain("shows a bucket");
    await bed.fsck();
  }),
);

test("a restore, a quota, retention and a discard of the tree around an origin", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket } = bed;
    const at = (path: string) => join(bed.mnt, "team", path);
    for (const key of ["d/f", "d/g", "unseen/f"]) bucket.put(key, sizeBytes);
    await mkdir(at(""));
    for (const name of ["own", "moved"]) await writeFile(at(name), "old", { flush: true });
    await bed.must("admin", "quota", "set", "--path", "/team", "--bytes", "1M");
    await bed.add({ path: "/team/data" });
    expect(await isCopy(at("data/d/f"), "d/f")).toBe(true);
    await expect
      .poll(
        () =>
          writeFile(at("large"), randomBytes(100_000), { flush: true }).catch((reason: unknown) => (reason as NodeJS.ErrnoException).errno),
        patiently,
      )
      .toBe(-122);
    await bed.must("admin", "quota", "set", "--path", "/team", "--bytes", "1G");

    await bed.must("admin", "snapshot", "create", "/team", "--name", "s");
    await writeFile(at("own"), "new");
    await run("mv", [at("moved"), at("elsewhere")], { timeoutMs: 60_000 });
    bucket.put("later", 1);
    await bed.job("originRefresh", "/team/data");
    const { requestCount } = bucket;
    await bed.must("admin", "snapshot", "restore", "s", "--yes");
    expect([await readFile(at("own"), "utf8"), await readFile(at("moved"), "utf8"), bucket.requestCount]).toEqual([
      "old",
      "old",
      requestCount,
    ]);
    expect(await readdir(at("data"))).toContain("later");

    const refusals = {
      "snapshot restore s --path /team/data/d --yes": "shows a bucket",
      "cache set /team/data/unseen --ttl 1d": "shows a bucket",
      "retention set /team/data --for 1d": "shows a bucket",
      "retention hold /team/data/d/f": "belongs to an origin",
      "discard /team/data/d --yes": "lies in an origin",
      [`tier set --s3 s3://bucket/tier --s3-endpoint ${bucket.endpoint} --key-file ${bed.cluster.base}/key`]: "which an origin shows",
    };
    for (const [line, text] of Object.entries(refusals)) expect((await bed.cfs("admin", ...line.split(" "))).stderr, line).toContain(text);

    await bed.must("admin", "discard", "/team", "--yes");
    await expect.poll(async () => bed.status("").then((origin) => origin ?? null), patiently).toBeNull();
    expect(bucket.counts.other).toBe(0);
    await bed.fsck();
  }),
);

test("a salvage leaves an origin to its bucket, and lost fragments are fetched again", slow, () =>
  withOriginBed({ drives: 1 }, async (bed) => {
    const { bucket, cluster } = bed;
    const [node] = cluster.nodes;
    for (const key of ["whole", "none", "replaced"]) bucket.put(key, sizeBytes);
    await bed.add();
    for (const key of ["whole", "replaced"]) await readFile(bed.at(key));
    await expect.poll(() => bed.status(), patiently).toMatchObject({ cachedBytes: 2 * sizeBytes });
    await bed.must("admin", "snapshot", "create", "/data", "--name", "s");
    bucket.put("replaced", 1);
    await bed.job("originRefresh");
    await cluster.mounts.pop()?.umount();
    await node.end("SIGTERM");

    const to = join(cluster.base, "out");
    expect(await report(["salvage", "--to", to], node.data)).toMatchObject({ code: 0, counts: { incomplete: 0, lost: 0 } });
    const old = join(to, "cfs-salvage/snapshots/s");
    expect([await readdir(join(to, "data")), await readdir(old), await isCopy(join(old, "replaced"), "replaced")]).toEqual([
      [],
      ["replaced"],
      true,
    ]);

    const names = await readdir(node.data[0], { recursive: true });
    const containers = names.filter((name) => name.startsWith("segments/")).map((name) => join(node.data[0], name));
    for (const path of containers) if ((await stat(path)).size > sizeBytes) await rm(path);
    await cluster.restart(node);
    await cluster.mount();
    const { sentBytes } = bucket;
    expect([await isCopy(bed.at("whole"), "whole"), bucket.sentBytes - sentBytes >= sizeBytes]).toEqual([true, true]);
  }),
);

test("the index and a drill of the tier know a file that is partly fetched", slow, async () => {
  await using store = await S3Server.start();
  await withKeys({ accessKeyId: "mock", secretAccessKey: "mock" }, store.env, [], async (bed) => {
    const [largeBytes, keyFile] = [64 << 20, join(bed.cluster.base, "key")];
    bed.bucket.put("f", largeBytes);
    await bed.cluster.mount();
    await bed.add({ profile: "other" });
    await using file = await open(bed.at("f"));
    await file.read(Buffer.alloc(1), 0, 1, largeBytes - 1);
    await writeFile(join(bed.mnt, "own"), randomBytes(100_000), { flush: true });
    expect(await jsonOf(bed, "du", bed.at(), "--fresh")).toMatchObject({ total: { files: 1, allocatedBytes: largeBytes, storedBytes: 0 } });
    await bed.must("admin", "tier", "set", "--s3", `s3://${store.bucket}/tier`, "--s3-endpoint", store.endpoint, "--key-file", keyFile);
    await bed.must("admin", "tier", "flush");
    expect(await bed.cfs("admin", "drill")).toMatchObject({ code: 0 });
  });
});

test("a mount of 0.4.0 is refused below an origin, and works beside it", { ...slow, timeout: buildMs }, async () => {
  const release = await builtRelease("b2de595e");
  await withOriginBed({}, async (bed) => {
    const mnt = join(bed.cluster.base, "old");
    const old = (...words: string[]) => run(release, words, { env: bed.cluster.environment, timeoutMs: 60_000 });
    bed.bucket.put("f", sizeBytes);
    await bed.add();
    await readdir(bed.at());
    await using stack = new AsyncDisposableStack();
    await mkdir(mnt);
    stack.defer(async () => void (await old("umount", mnt)));
    expect(await old("mount", "--server", bed.address, mnt)).toMatchObject({ code: 0 });
    await writeFile(join(mnt, "own"), "text", { flush: true });
    expect((await readdir(mnt)).toSorted()).toEqual(["data", "own"]);
    await expect(readdir(join(mnt, "data"))).rejects.toMatchObject({ code: "ENOTSUP" });
    await expect(readFile(join(mnt, "data/f"))).rejects.toMatchObject({ code: "ENOTSUP" });
    expect(await readFile(join(bed.mnt, "own"), "utf8")).toBe("text");
  });
});
