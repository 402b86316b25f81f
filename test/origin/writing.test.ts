/** Needs root and FUSE. Programs change an origin with write-back, and its bucket follows. */
import { randomBytes } from "node:crypto";
import { appendFile, link, mkdir, readdir, readFile, rename, rm, rmdir, symlink, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { computedBytes } from "@cfs/object-store/testing";
import { run, whyNoMounts } from "@cfs/testkit";
import { expect, test } from "vitest";
import { shortOf, withOriginBed } from "./origin-bed.ts";
import type { OriginBed } from "./origin-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);
const slow = { timeout: 240_000, skip: why !== null };
const mib = 1 << 20;
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => "ok",
    (reason: unknown) => (reason as NodeJS.ErrnoException).code,
  );

/** Resolves when a change of the key has reached the store. The result lets it go on. */
async function holdChange({ bucket }: OriginBed, held: string) {
  const [arrived, freed] = [Promise.withResolvers<void>(), Promise.withResolvers<null>()];
  bucket.faultOf = ({ kind, key }) => (kind === "other" && key === held ? (arrived.resolve(), freed.promise) : null);
  await arrived.promise;
  return () => freed.resolve(null);
}

test("files that are made, changed, renamed and removed get to the bucket", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket } = bed;
    const sizeBytes = 3 * mib + 5;
    for (const key of ["append", "cut", "mapped", "replace", "gone", "old/deep/f", "tree/a/b"]) bucket.put(key, sizeBytes);
    bucket.put("move", 70 * mib);
    await bed.addWritable();
    const [large, medium, name] = [randomBytes(21 * mib), randomBytes(5 * mib), "a b+c%41ü?#.txt"];
    await mkdir(bed.at("new/empty"), { recursive: true });
    for (const [key, bytes] of Object.entries({ "new/large": large, "new/medium": medium, [name]: "odd", replace: "new", void: "" }))
      await writeFile(bed.at(key), bytes);
    await rename(bed.at("move"), bed.at("new/moved"));
    await rename(bed.at("old"), bed.at("renamed"));
    await rm(bed.at("gone"));
    await rm(bed.at("tree"), { recursive: true });
    expect(bucket.sentBytes, "none of these needs the old bytes").toBeLessThan(2);
    await appendFile(bed.at("append"), "end");
    await truncate(bed.at("cut"), 2 * mib);
    await run(
      "python3",
      ["-c", "import mmap,sys; f=open(sys.argv[1],'r+b'); m=mmap.mmap(f.fileno(),0); m[5:8]=b'map'; m.close()", bed.at("mapped")],
      { timeoutMs: 60_000 },
    );
    const wanted = {
      append: Buffer.concat([computedBytes("append", 0, sizeBytes), Buffer.from("end")]),
      cut: computedBytes("cut", 0, 2 * mib),
      mapped: computedBytes("mapped", 0, sizeBytes).fill("map", 5, 8),
      "new/large": large,
      "new/medium": medium,
      "new/moved": computedBytes("move", 0, 70 * mib),
      "renamed/deep/f": computedBytes("old/deep/f", 0, sizeBytes),
      ...{ [name]: Buffer.from("odd"), replace: Buffer.from("new"), void: Buffer.alloc(0) },
    };
    const files = Object.fromEntries(Object.entries(wanted).map(([key, bytes]) => [key, shortOf(bytes)]));
    expect(await bed.flushed()).toEqual({ ...files, "new/empty/": "" });
    expect([bucket.writes.uploads.size, await bed.status()]).toMatchObject([
      0,
      { dirtyCount: 0, goneCount: 0, conflictCount: 0, problem: "" },
    ]);

    await expect.poll(() => bed.status(), { timeout: 30_000 }).toMatchObject({ fileCount: 10 });
    for (const job of ["originRefresh", "originEvict"] as const) await bed.job(job);
    await bed.remount();
    expect(await bed.status()).toMatchObject({ cachedBytes: 0 });
    for (const [key, short] of Object.entries(files)) expect(shortOf(await readFile(bed.at(key))), key).toBe(short);
    expect(await readdir(bed.at(), { recursive: true })).toHaveLength(14);
    await bed.fsck();
  }),
);

test("what no object can stand for is refused at once", slow, () =>
  withOriginBed({}, async (bed) => {
    bed.bucket.put("unlisted/f", 1);
    bed.bucket.put("huge", 2 ** 41);
    bed.bucket.put("large", 2 ** 36);
    await bed.addWritable();
    await writeFile(bed.at("f"), "f");
    const deep = bed.at(Array.from({ length: 4 }, () => "d".repeat(250)).join("/"));
    await mkdir(deep, { recursive: true });
    const calls = {
      EPERM: [symlink("f", bed.at("s")), link(bed.at("f"), bed.at("g"))],
      EINVAL: [mkdir(bed.at(".cfs-conflicts")), writeFile(Buffer.concat([Buffer.from(bed.at("x")), Buffer.of(0xff)]), "")],
      ENAMETOOLONG: [writeFile(join(deep, "n".repeat(21)), "")],
      EXDEV: [rename(bed.at("f"), join(bed.mnt, "f"))],
      ENOTEMPTY: [rmdir(bed.at("unlisted"))],
      EFBIG: [truncate(bed.at("f"), 2 ** 41), appendFile(bed.at("huge"), "x")],
      ENOSPC: [appendFile(bed.at("large"), "x")],
    };
    const codes = await Promise.all(Object.values(calls).flat().map(codeOf));
    expect(codes).toEqual(Object.entries(calls).flatMap(([code, all]) => all.map(() => code)));
  }),
);

test("a file is written, renamed and deleted while the store holds its upload", slow, () =>
  withOriginBed({}, async (bed) => {
    await bed.addWritable();
    await mkdir(bed.at("d"));
    const changes = {
      "d/written": () => writeFile(bed.at("d/written"), "second", { flush: true }),
      "d/renamed": () => rename(bed.at("d/renamed"), bed.at("d/there")),
      "d/deleted": () => rm(bed.at("d/deleted")),
      "d/below": () => rename(bed.at("d"), bed.at("e")),
    };
    for (const [key, change] of Object.entries(changes)) {
      await writeFile(bed.at(key), "first");
      const [free, flushing] = [holdChange(bed, key), bed.job("originFlush")];
      await free.then(change);
      await bed.job("originRefresh");
      (await free)();
      await flushing;
    }
    expect(await bed.flushed()).toEqual({ "e/written": "second", "e/there": "first", "e/below": "first" });

    await writeFile(bed.at("mute"), "once");
    let muteCount = 0;
    bed.bucket.faultOf = ({ kind }) => (kind === "other" && muteCount++ === 0 ? "mute" : null);
    expect(await bed.flushed()).toMatchObject({ mute: "once" });
    await bed.job("originRefresh");
    expect((await readdir(bed.at())).sort(), "a lost answer is no conflict").toEqual(["e", "mute"]);
  }),
);

test("uploads begin by themselves, and go on after a kill of each server", slow, () =>
  withOriginBed({ nodes: 3, drives: 1 }, async (bed) => {
    const { bucket, cluster } = bed;
    await bed.addWritable();
    const files: Record<string, string> = {};
    for (const node of cluster.nodes) {
      await mkdir(bed.at(`${Object.keys(files).length}`));
      const keys = Array.from({ length: 30 }, (_, at) => `${Object.keys(files).length}/${at}`);
      const free = holdChange(bed, keys[0]);
      for (const [at, key] of keys.entries()) {
        const bytes = randomBytes(at === 0 ? 18 * mib : 50_000);
        await writeFile(bed.at(key), bytes, { flush: true });
        files[key] = shortOf(bytes);
      }
      await free.then(() => node.end("SIGKILL"));
      (await free)();
      await expect.poll(() => keys.filter((key) => bucket.objectAt(key) === undefined), { timeout: 90_000 }).toEqual([]);
      await cluster.restart(node);
    }
    await expect.poll(() => bed.flushed().catch(String)).toEqual(files);
    expect(await bed.status()).toMatchObject({ conflictCount: 0 });
    await expect.poll(() => bed.fsck().then(() => "clean", String)).toBe("clean");
  }),
);

test("full drives lose nothing while the store refuses, and take more than their size afterwards", slow, () =>
  withOriginBed({ driveMiB: 256 }, async (bed) => {
    await bed.addWritable();
    bed.bucket.faultOf = ({ kind }) => (kind === "other" ? "deny" : null);
    const files: Record<string, string> = {};
    const save = async () => {
      const [key, bytes] = [`f${Object.keys(files).length}`, randomBytes(12 * mib)];
      const code = await codeOf(writeFile(bed.at(key), bytes, { flush: true }));
      if (code === "ok") files[key] = shortOf(bytes);
      else await rm(bed.at(key), { force: true });
      return code;
    };
    await expect.poll(save, { interval: 1, timeout: 90_000 }).toBe("ENOSPC");
    const fullCount = Object.keys(files).length;
    await expect(bed.flushed()).rejects.toThrow(/the bucket still lacks \d+ changes: f\d+: .*denies access/);
    expect(await bed.status()).toMatchObject({
      dirtyBytes: fullCount * 12 * mib,
      problem: expect.stringContaining("allow s3:PutObject") as string,
    });
    bed.bucket.faultOf = () => null;
    expect(await bed.flushed()).toEqual(files);
    while (Object.keys(files).length < 2 * fullCount) expect(await save(), "a write waits for the eviction").toBe("ok");
    expect(await bed.flushed()).toEqual(files);
    expect(shortOf(await readFile(bed.at("f0")))).toBe(files.f0);
  }),
);

test("add refuses a store that cfs cannot write to safely, and leaves no object", slow, () =>
  withOriginBed({}, async (bed) => {
    await expect(bed.add({ hasWriteBack: true })).rejects.toThrow("denies access");
    for (const [method, text] of Object.entries({
      PUT: "If-None-Match on a PUT",
      POST: "If-None-Match on an upload in parts",
      DELETE: "If-Match on a DELETE",
    })) {
      bed.bucket.writes.carelessMethod = method;
      await expect(bed.addWritable()).rejects.toThrow(`ignores ${text}`);
    }
    bed.bucket.writes.carelessMethod = null;
    await bed.addWritable({ url: "s3://bucket/new/prefix" });
    await expect(bed.add({ url: "s3://bucket/new/prefix", hasWriteBack: false })).rejects.toThrow("cannot get or lose write-back");
    expect([bed.bucket.objects, bed.bucket.writes.uploads.size]).toEqual([{}, 0]);
  }),
);

test("the cache of a large bucket gives way to each write, and is no warning", slow, () =>
  withOriginBed({ drives: 1, driveMiB: 400 }, async (bed) => {
    const keys = Array.from({ length: 30 }, (_, at) => `set/${at}`);
    for (const key of keys) bed.bucket.put(key, 40 * mib);
    await bed.addWritable();
    for (const key of keys) expect((await readFile(bed.at(key))).equals(computedBytes(key, 0, 40 * mib))).toBe(true);
    expect((await bed.cfs("admin", "status")).stdout).not.toMatch(/drives are|is \d+ ?% full/);
    await Promise.all([writeFile(join(bed.mnt, "own"), randomBytes(90 * mib), { flush: true }), appendFile(bed.at("set/20"), "end")]);
    await bed.job("originFlush");
    expect(bed.bucket.objectAt("set/20")?.sizeBytes).toBe(40 * mib + 3);
    await expect(writeFile(bed.at("too large"), randomBytes(400 * mib), { flush: true })).rejects.toMatchObject({ code: "ENOSPC" });
  }),
);
