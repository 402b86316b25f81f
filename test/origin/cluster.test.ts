/** Needs root and FUSE. Several servers and mounts share one origin, and a real store has it. */
import { randomBytes } from "node:crypto";
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { S3Store } from "@cfs/object-store";
import { computedBytes, MotoServer } from "@cfs/object-store/testing";
import { whyNoMounts } from "@cfs/testkit";
import { expect, test } from "vitest";
import { withOriginBed } from "./origin-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);
const mib = 1 << 20;

test.skipIf(why !== null)("mounts share each fetch, and go on when a server is killed", { timeout: 240_000 }, () =>
  withOriginBed({ nodes: 3, drives: 1 }, async (bed) => {
    const { bucket, cluster } = bed;
    const keys = Array.from({ length: 240 }, (_, at) => `class-${at % 12}/sample-${at}`);
    for (const key of keys) bucket.put(key, 70_000);
    bucket.put("model", 48 * mib);
    bucket.delayMs = 20;
    bucket.pageKeys = 5;
    await bed.add();
    const others = [await cluster.mount("second"), await cluster.mount("third")];
    const tops = [bed.at(), ...others.map((_, at) => join(cluster.base, at === 0 ? "second" : "third", "data"))];
    const isWhole = async (top: string, key: string, sizeBytes: number) =>
      (await readFile(join(top, key))).equals(computedBytes(key, 0, sizeBytes));
    expect(await Promise.all(tops.map((top) => isWhole(top, "model", 48 * mib)))).toEqual([true, true, true]);
    expect(bucket.sentBytes).toBeLessThanOrEqual(1.1 * 48 * mib);

    let killed = null as Promise<void> | null;
    bucket.faultOf = ({ token }) => {
      if (token !== null) killed ??= cluster.nodes[0].end("SIGKILL");
      return null;
    };
    const epoch = async (top: string) => {
      const wrong = [];
      for (const key of keys) if (!(await isWhole(top, key, 70_000))) wrong.push(key);
      return wrong;
    };
    expect([await Promise.all(tops.map(epoch)), killed]).toEqual([[[], [], []], expect.any(Promise)]);
    await killed;
    await cluster.restart(cluster.nodes[0]);
    expect(await readdir(bed.at(), { recursive: true })).toHaveLength(253);
    await expect.poll(() => bed.status().catch(String)).toMatchObject({ fileCount: 241 });

    for (const key of keys.filter((one) => !one.startsWith("class-0/"))) bucket.put(key, null);
    await expect.poll(() => bed.job("originRefresh").catch(String)).toMatchObject({ fileCount: 21 });
    expect((await readdir(tops[1])).sort()).toEqual(["class-0", "model"]);
    await expect.poll(() => bed.fsck().then(() => "clean", String)).toBe("clean");
  }),
);

test.skipIf(why !== null)("moto has the objects", { timeout: 120_000 }, () =>
  withOriginBed({}, async (bed) => {
    await using moto = await MotoServer.start();
    const store = await S3Store.open({ url: "s3://bucket", endpoint: moto.endpoint });
    const put = (Key: string, Body: Buffer) => store.request((client, Bucket) => client.putObject({ Bucket, Key, Body }));
    await store.request((client, Bucket) => client.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Enabled" } }));
    const objects = { "a b+c%41/ü?#.txt": randomBytes(100), large: randomBytes(9 * mib), older: randomBytes(5_000) };
    for (const [key, bytes] of Object.entries(objects)) await put(key, bytes);
    await bed.add({ endpoint: moto.endpoint, refreshMs: 3_600_000 });
    await bed.job("originRefresh", "/data", true);
    await bed.must("admin", "snapshot", "create", "/", "--name", "before");
    await put("older", Buffer.from("newer"));
    await bed.job("originRefresh");
    store.close();
    expect(await readFile(bed.at("older"), "utf8")).toBe("newer");
    for (const [key, bytes] of Object.entries(objects))
      expect((await readFile(join(bed.mnt, ".snapshots/before/data", key))).equals(bytes), key).toBe(true);
    await bed.job("originEvict");
    await bed.fsck();
  }),
);
