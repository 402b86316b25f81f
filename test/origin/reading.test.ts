/** Needs root and FUSE. What a directory shows of its bucket, and what that costs in requests. */
import { randomBytes } from "node:crypto";
import { chmod, link, mkdir, open, readdir, readFile, rename, rm, rmdir, stat, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { computedBytes } from "@cfs/object-store/testing";
import { run, whyNoMounts } from "@cfs/testkit";
import { expect, test } from "vitest";
import { withOriginBed } from "./origin-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);
const slow = { timeout: 120_000 };
const mib = 1 << 20;

const isWhole = async (path: string, key: string, sizeBytes: number) => (await readFile(path)).equals(computedBytes(key, 0, sizeBytes));
const shell = async (script: string, cwd: string) =>
  expect(await run("sh", ["-ec", `cd "$0"; ${script}`, cwd], { timeoutMs: 60_000 })).toMatchObject({ code: 0 });

test.skipIf(why !== null)("each first read gives the object, and nothing changes the bucket", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket, mnt } = bed;
    const sizes = { empty: 0, tiny: 1, small: 100_000, "a b+c%41/ü.txt": mib + 1, "d/e/large": 21 * mib + 7 };
    const doors = { cp: "cp data/cp out", sparse: "cp --sparse=always data/sparse out", tar: "tar -cSf - -C data tar | tar -xO >out" };
    doors.map = `python3 -c "import mmap; f = open('data/map', 'rb'); open('out', 'wb').write(mmap.mmap(f.fileno(), 0, prot=1))"`;
    doors.direct = "dd if=data/direct of=out iflag=direct bs=64k status=none";
    for (const [key, sizeBytes] of Object.entries(sizes)) bucket.put(`set/${key}`, sizeBytes);
    for (const key of Object.keys(doors)) bucket.put(`set/${key}`, 5 * mib + 3);
    bucket.put("other", 5);
    expect(await bed.add({ url: "S3://bucket//set/", uid: 7, gid: 8 })).toMatchObject({ path: "/data", url: "s3://bucket/set" });

    expect(await stat(bed.at("d/e/large"))).toMatchObject({
      size: sizes["d/e/large"],
      blocks: 43_009,
      uid: 7,
      gid: 8,
      mtimeMs: 1_767_323_045_000,
    });
    for (const [key, sizeBytes] of Object.entries(sizes)) expect(await isWhole(bed.at(key), `set/${key}`, sizeBytes), key).toBe(true);
    for (const [key, script] of Object.entries(doors)) {
      await shell(script, mnt);
      expect(await isWhole(join(mnt, "out"), `set/${key}`, 5 * mib + 3), key).toBe(true);
    }
    const listedBytes = Object.values(sizes).reduce((sum, bytes) => sum + bytes, 5 * (5 * mib + 3));
    await expect.poll(() => bed.status()).toMatchObject({ fileCount: 10, listedBytes, cachedBytes: listedBytes, problem: "" });
    expect(bucket.sentBytes).toBe(listedBytes + 1);

    await bed.remount();
    const { requestCount } = bucket;
    for (const [key, sizeBytes] of Object.entries(sizes)) expect(await isWhole(bed.at(key), `set/${key}`, sizeBytes), key).toBe(true);
    await expect(stat(bed.at("missing"))).rejects.toMatchObject({ code: "ENOENT" });
    expect(bucket.requestCount).toBe(requestCount);

    const [file, folder] = [bed.at("small"), bed.at("d/e")];
    const changes = [() => writeFile(bed.at("new"), "x"), () => open(file, "r+"), () => truncate(file, 1), () => chmod(file, 0o600)];
    for (const change of [...changes, () => rm(file), () => mkdir(bed.at("d/new")), () => rename(file, bed.at("x")), () => rmdir(folder)])
      await expect(change(), String(change)).rejects.toMatchObject({ code: "EROFS" });
    for (const cross of [link, rename]) await expect(cross(file, join(mnt, "x"))).rejects.toMatchObject({ code: "EXDEV" });
    await expect(rename(bed.at(), join(mnt, "x"))).rejects.toMatchObject({ code: "EBUSY" });
    await chmod(bed.at(), 0o750);
    await bed.fsck();

    expect(await bed.job("originEvict", "/data/d")).toMatchObject({ fileCount: 1, doneBytes: sizes["d/e/large"] });
    expect(await bed.job("warmup", "/data")).toMatchObject({ fileCount: 10, doneBytes: listedBytes });
    expect(await bed.status()).toMatchObject({ cachedBytes: listedBytes });
    expect(await bed.job("originRemove")).toMatchObject({ fileCount: 10, totalBytes: listedBytes });
    expect(await readdir(bed.at())).toEqual([]);
    await writeFile(bed.at("own"), "x", { flush: true });
    await expect(bed.status()).rejects.toThrow("has no origin");
    expect(bucket.counts.other).toBe(0);
    await bed.fsck();
  }),
);

test.skipIf(why !== null)("the size of a bucket or of an object costs no requests", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket } = bed;
    const digits = (value: number, count: number) => String(Math.floor(value)).padStart(count, "0");
    const keyAt = (at) => `${digits(at / 10_000, 3)}/${digits(at % 10_000, 4)}`;
    bucket.computed = { count: 10_000_000, keyAt, sizeBytes: 1_000 };
    bucket.put("007/huge", 100 * 2 ** 30);
    await bed.add();
    expect(await readdir(bed.at())).toHaveLength(1_000);
    expect(bucket.requestCount).toBe(3);

    const rest = Promise.withResolvers();
    bucket.faultOf = ({ token }) => (token === null ? null : rest.promise);
    expect(await isWhole(bed.at("007/9999"), "007/9999", 1_000)).toBe(true);
    await expect(stat(bed.at("007/none"))).rejects.toMatchObject({ code: "ENOENT" });
    await using huge = await open(bed.at("007/huge"));
    const { get } = bucket.counts;
    const { buffer } = await huge.read(Buffer.alloc(4096), 0, 4096, 100 * 2 ** 30 - 4096);
    expect([buffer.equals(computedBytes("007/huge", 100 * 2 ** 30 - 4096, 4096)), bucket.counts.get - get]).toEqual([true, 1]);
    const names = readdir(bed.at("007"));
    rest.resolve(null);
    expect(await names).toHaveLength(10_001);
  }),
);

test.skipIf(why !== null)("keys that cannot be names are listed, and a wrong bucket is refused", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket, mnt } = bed;
    const odd = ["/abs", "../up", "./here", ".snapshots/x", "a", "n".repeat(256), "nul\0"];
    for (const key of [...odd, "a/file", "a.txt"]) bucket.put(key, randomBytes(10));
    bucket.put("folder/", 0);
    await mkdir(join(mnt, "full/x"), { recursive: true });
    await expect(bed.add({ path: "/full" })).rejects.toThrow("/full is not empty");
    await expect(bed.add({ path: "/" })).rejects.toThrow("the root");
    await expect(bed.add({ url: "https://bucket" })).rejects.toThrow("names no bucket");
    await expect(bed.add({ url: "s3://wrong" })).rejects.toThrow("does not exist");
    await expect(bed.add({ url: "s3://bucket/nothing" })).rejects.toThrow("no key begins with");
    bucket.faultOf = ({ kind }) => (kind === "get" ? "deny" : null);
    await expect(bed.add()).rejects.toThrow("denies access");
    expect(await readdir(mnt)).toEqual(["full"]);
    bucket.faultOf = () => null;
    bucket.pageKeys = 3;
    await bed.add();
    await expect(bed.add({ path: "/data/inner" })).rejects.toThrow("lies in an origin");
    await expect(bed.add({ url: "s3://bucket/a" })).rejects.toThrow("shows s3://bucket");

    expect((await readdir(bed.at(), { recursive: true })).sort()).toEqual(["a", "a.txt", "a/file", "folder"]);
    expect((await readdir(mnt)).sort()).toEqual(["data", "full"]);
    const { skippedCount, skippedKeys } = await bed.status();
    expect([skippedCount, skippedKeys]).toEqual([odd.length, expect.arrayContaining(["/", "../", "a"])]);
  }),
);

test.skipIf(why !== null)("a bucket larger than the drives can be read, and leaves room for other files", slow, () =>
  withOriginBed({ drives: 1, driveMiB: 400 }, async (bed) => {
    const keys = Array.from({ length: 24 }, (_, at) => `part-${at}`);
    for (const key of keys) bed.bucket.put(key, 50 * mib);
    await bed.add();
    for (const key of keys) expect(await isWhole(bed.at(key), key, 50 * mib), key).toBe(true);
    await expect(bed.job("warmup")).rejects.toThrow("the cache holds at most");
    await bed.add({ sizeBytes: 20 * mib });
    await expect.poll(async () => (await bed.status()).cachedBytes).toBeLessThanOrEqual(20 * mib);
    await writeFile(join(bed.mnt, "result"), randomBytes(60 * mib), { flush: true });
    await bed.fsck();
  }),
);
