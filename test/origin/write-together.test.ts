/** Needs root and FUSE. Write-back beside the other features. */
import { randomBytes } from "node:crypto";
import { appendFile, mkdir, readdir, readFile, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { connect } from "@cfs/library";
import { computedBytes } from "@cfs/object-store/testing";
import { whyNoMounts, workerOf } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Python } from "../mounts/python.ts";
import { report } from "../rescue/reports.ts";
import { completionOf, textsOf } from "../s3/plain-client.ts";
import { withGateway } from "./gateway-bed.ts";
import { shortOf, withOriginBed } from "./origin-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);
const slow = { timeout: 120_000, skip: why !== null };
const sizeBytes = (5 << 20) + 3;
const objectOf = (key: string) => computedBytes(key, 0, sizeBytes);

test("what the S3 gateway stores gets to the bucket, and its own records do not", slow, () =>
  withGateway(async (bed, ask) => {
    for (const key of ["a/old", "b/gone", "c/source"]) bed.bucket.put(key, sizeBytes);
    await bed.addWritable({ path: "/buckets/data" });
    const parts = [randomBytes(sizeBytes), randomBytes(10)];
    await ask({ method: "PUT", path: "/data/a/old", body: "replaced" });
    await ask({ method: "PUT", path: "/data/new/deep/key", body: "new" });
    await ask({ method: "DELETE", path: "/data/b/gone" });
    await ask({ method: "PUT", path: "/data/copy", headers: { "x-amz-copy-source": "/data/c/source" } });
    await ask({ method: "PUT", path: "/box/own", body: parts[0] });
    await ask({ method: "PUT", path: "/data/own", headers: { "x-amz-copy-source": "/box/own" } });
    const [uploadId] = textsOf(await ask({ method: "POST", path: "/data/parts", query: { uploads: "" } }), "UploadId");
    const etags: string[] = [];
    for (const [at, body] of parts.entries())
      etags.push(
        String((await ask({ method: "PUT", path: "/data/parts", query: { uploadId, partNumber: `${at + 1}` }, body })).headers.etag),
      );
    const source = shortOf(objectOf("c/source"));
    const before = { "a/old": "replaced", "b/": "", "new/deep/key": "new", "c/source": source, copy: source, own: shortOf(parts[0]) };
    expect(await bed.flushed("/buckets/data")).toEqual(before);
    const { text } = await ask({ method: "POST", path: "/data/parts", query: { uploadId }, body: completionOf(etags) });
    expect(await bed.flushed("/buckets/data")).toEqual({ ...before, parts: shortOf(Buffer.concat(parts)) });

    await expect.poll(() => bed.status("/buckets/data")).toMatchObject({ fileCount: 6 });
    await bed.job("originEvict", "/buckets/data");
    const { body, headers } = await ask({ path: "/data/parts" });
    expect([shortOf(body), text]).toEqual([shortOf(Buffer.concat(parts)), expect.stringContaining(String(headers.etag).slice(1, -1))]);
    await bed.job("originRemove", "/buckets/data");
    await bed.fsck();
  }),
);

test("the library and sync write into an origin, and a quota counts each file once", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket, cluster } = bed;
    bucket.put("d/f", sizeBytes);
    await bed.addWritable();
    for (const path of ["/data/d", "/data"]) await bed.must("admin", "quota", "set", "--path", path, "--bytes", "24M");
    await using fs = await connect({ server: bed.address, home: cluster.base });
    await fs.appendFile("/data/d/f", "end");
    await fs.writeFile("/own", objectOf("own"));
    await fs.copyFile("/own", "/data/copy");
    await mkdir(join(cluster.base, "source/sub"), { recursive: true });
    await writeFile(join(cluster.base, "source/sub/g"), objectOf("g"));
    await cluster.cfsMust(["sync", join(cluster.base, "source"), bed.at("synced")]);
    expect(await bed.flushed()).toEqual({
      "d/f": shortOf(Buffer.concat([objectOf("d/f"), Buffer.from("end")])),
      copy: shortOf(objectOf("own")),
      "synced/sub/g": shortOf(objectOf("g")),
    });
    await expect.poll(() => bed.status()).toMatchObject({ fileCount: 3 });
    await bed.job("originEvict");
    await writeFile(bed.at("fits"), objectOf("fits"), { flush: true });
    await expect(writeFile(bed.at("beyond"), Buffer.alloc(4 * sizeBytes), { flush: true })).rejects.toMatchObject({ errno: -122 });
    await bed.fsck();
  }),
);

test("a late append arrives although the server has evicted the file meanwhile", slow, () =>
  withOriginBed({}, async (bed) => {
    const { bucket, cluster } = bed;
    const [node = expect.unreachable(), silent] = [cluster.nodes[0], await cluster.mount("silent")];
    bucket.put("log", sizeBytes);
    await bed.addWritable();
    using program = new Python(join(silent.path, "data"), cluster.environment);
    await program.must('log = os.open("log", os.O_WRONLY | os.O_APPEND); os.write(log, b"early "); os.fsync(log)');
    node.signal("SIGSTOP");
    await program.must('os.write(log, b"late"); os.close(log)');
    process.kill(workerOf(silent.pid), "SIGSTOP");
    await node.end("SIGKILL");
    await cluster.restart(node);
    await bed.flushed();
    await expect.poll(() => bed.job("originEvict").then(() => bed.status()), { timeout: 60_000 }).toMatchObject({ cachedBytes: 0 });
    process.kill(workerOf(silent.pid), "SIGCONT");
    await program.must('os.fsync(os.open(".", 0))');
    expect(await bed.flushed()).toEqual({ log: shortOf(Buffer.concat([objectOf("log"), Buffer.from("early late")])) });
  }),
);

test("a snapshot keeps its bytes through writes, renames and evictions, and never shows newer ones", slow, () =>
  withOriginBed({}, async (bed) => {
    for (const key of ["cached", "moved", "unfetched"]) bed.bucket.put(key, sizeBytes);
    await bed.addWritable();
    await writeFile(bed.at("dirty"), objectOf("dirty"));
    await bed.job("warmup", "/data/cached");
    await bed.must("admin", "snapshot", "create", "/data", "--name", "s");
    await appendFile(bed.at("cached"), "end");
    await rename(bed.at("moved"), bed.at("there"));
    for (const key of ["dirty", "unfetched"]) await writeFile(bed.at(key), objectOf("newer"));
    await bed.flushed();
    await expect.poll(() => bed.status()).toMatchObject({ fileCount: 4 });
    await bed.job("originEvict");
    for (const key of ["cached", "moved", "dirty"])
      expect(shortOf(await readFile(bed.at(`.snapshots/s/${key}`))), key).toBe(shortOf(objectOf(key)));
    await expect(readFile(bed.at(".snapshots/s/unfetched"))).rejects.toMatchObject({ errno: -116 });
    const changes = (await bed.must("admin", "snapshot", "diff", "s")).trim().split("\n");
    expect(changes.sort()).toEqual(["modified  cached", "modified  dirty", "modified  unfetched", "renamed   moved -> there"]);
    await bed.fsck();
  }),
);

test("a salvage copies what the bucket lacks, and a discard deletes no object", slow, () =>
  withOriginBed({ drives: 1 }, async (bed) => {
    const { bucket, cluster } = bed;
    const [node] = cluster.nodes;
    for (const key of ["d/unfetched", "moved"]) bucket.put(key, sizeBytes);
    await bed.addWritable();
    bucket.faultOf = ({ kind }) => (kind === "other" ? "deny" : null);
    await rename(bed.at("moved"), bed.at("d/there"));
    await writeFile(bed.at("d/dirty"), objectOf("dirty"), { flush: true });
    await cluster.mounts.pop()?.umount();
    await node.end("SIGTERM");
    const to = join(cluster.base, "out");
    expect(await report(["salvage", "--to", to], node.data)).toMatchObject({ code: 0, counts: { incomplete: 0, lost: 0 } });
    expect([await readdir(join(to, "data/d")), shortOf(await readFile(join(to, "data/d/dirty")))]).toEqual([
      ["dirty"],
      shortOf(objectOf("dirty")),
    ]);

    await cluster.restart(node);
    await bed.must("admin", "discard", "/data", "--yes");
    await expect.poll(async () => (await bed.status("")) ?? null, { timeout: 60_000 }).toBeNull();
    bucket.faultOf = () => null;
    expect(Object.keys(bucket.objects)).toEqual(["d/unfetched", "moved"]);
    await bed.fsck();
  }),
);
