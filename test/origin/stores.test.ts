/** Needs root and FUSE, and `weed` in the path for SeaweedFS. Write-back meets real stores. */
import { spawn, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdir, open, readdir, rename, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { S3Store } from "@cfs/object-store";
import { MockBucket, MotoServer } from "@cfs/object-store/testing";
import { freePort, whyNoMounts } from "@cfs/testkit";
import { expect, test } from "vitest";
import { firstKey } from "../s3/hosted-site.ts";
import { withGateway, withKeys } from "./gateway-bed.ts";
import { shortOf, withOriginBed } from "./origin-bed.ts";
import type { OriginBed } from "./origin-bed.ts";

const why = whyNoMounts();
const hasWeed = spawnSync("weed", ["version"]).status === 0;
if (why !== null || !hasWeed) console.warn(`skipped: ${why ?? "SeaweedFS, because weed is not in the path"}`);
const slow = { timeout: 180_000, skip: why !== null };

async function expectWriteBack(bed: OriginBed, store: S3Store, options: Parameters<OriginBed["add"]>[0]): Promise<void> {
  const [page, large, odd] = [randomBytes(9_000), randomBytes(19 << 20), "a b+ü%41"];
  const facts = { ContentType: "text/html", Metadata: { author: "a" } };
  for (const Key of [odd, "large", "gone", "contested", "tree/deep/f"])
    await store.request((client, Bucket) => client.putObject({ Bucket, Key, Body: page, ...facts }));
  await bed.add({ ...options, hasWriteBack: true, refreshMs: 3_600_000 });
  await using reader = await open(bed.at(odd));
  await store.put("contested", Buffer.from("theirs"));
  await rename(bed.at(odd), bed.at("page"));
  for (const name of ["large", "contested"]) await writeFile(bed.at(name), large);
  await rm(bed.at("gone"));
  await mkdir(bed.at("empty"));
  await rm(bed.at("tree"), { recursive: true });
  expect((await bed.job("originFlush")).findings).toEqual([expect.stringContaining("conflicts has 1 file")]);
  await bed.job("originRefresh");
  expect((await readdir(bed.at())).sort()).toEqual([".cfs-conflicts", "contested", "empty", "large", "page"]);
  await rm(bed.at("empty"), { recursive: true });
  await bed.job("originFlush");
  const objects = await Array.fromAsync(store.list(""), async ({ key }) => [key, shortOf(Buffer.from((await store.get(key)) ?? []))]);
  expect(Object.fromEntries(objects)).toEqual({ page: shortOf(page), large: shortOf(large), contested: "theirs" });
  expect(await store.request((client, Bucket) => client.headObject({ Bucket, Key: "page" }))).toMatchObject(facts);
  expect([shortOf(await reader.readFile()), (await stat(bed.at("page"))).ino]).toEqual([shortOf(page), (await reader.stat()).ino]);
  store.close();
}

test("the S3 gateway of another cluster", slow, () =>
  withGateway((_bed, _ask, endpoint) =>
    withKeys(firstKey, {}, [], async (bed) => {
      await bed.cluster.mount();
      await expectWriteBack(bed, await S3Store.open({ url: "s3://box", endpoint, credentials: firstKey }), {
        url: "s3://box",
        endpoint,
        profile: "other",
      });
    }),
  ),
);

test("SeaweedFS", { ...slow, skip: slow.skip || !hasWeed }, () =>
  withOriginBed({}, async (bed) => {
    const words = ["server", `-dir=${bed.cluster.base}`, "-ip=127.0.0.1", "-s3", "-s3.port.iceberg=0", "-master.volumeSizeLimitMB=100"];
    for (const role of ["master", "volume", "filer", "s3"])
      words.push(`-${role}.port.grpc=${await freePort()}`, `-${role}.port=${await freePort()}`);
    const env = { PATH: process.env["PATH"], ...MockBucket.env };
    const weed = spawn("weed", words, { cwd: join(bed.cluster.base), env, stdio: "ignore" });
    await using stack = new AsyncDisposableStack();
    const exited = once(weed, "exit");
    stack.defer(async () => void (weed.kill("SIGKILL"), await exited));
    const endpoint = `http://127.0.0.1:${words.at(-1)?.split("=")[1]}`;
    const store = await S3Store.open({ url: "s3://bucket", endpoint });
    const create = () => store.request((client, Bucket) => client.createBucket({ Bucket })).then(() => "made", String);
    await expect.poll(create, { timeout: 90_000, interval: 500 }).toBe("made");
    await expectWriteBack(bed, store, { endpoint });
  }),
);

test("moto is refused, because it ignores a condition", slow, () =>
  withOriginBed({}, async (bed) => {
    await using moto = await MotoServer.start();
    await expect(bed.add({ endpoint: moto.endpoint, hasWriteBack: true })).rejects.toThrow("ignores If-Match on an upload in parts");
  }),
);
