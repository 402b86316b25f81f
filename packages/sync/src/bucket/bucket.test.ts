import { randomBytes } from "node:crypto";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { CfsError } from "@cfs/core";
import { S3Store } from "@cfs/object-store";
import { MotoServer } from "@cfs/object-store/testing";
import { afterAll, expect, test } from "vitest";
import { LocalSide } from "../local/local-side.ts";
import { sync } from "../sync.ts";
import { bucketSide } from "./bucket-side.ts";
import { encodeMetadata, metadataKey } from "./object-metadata.ts";
import { partBytesMin } from "./uploads.ts";

const server = await MotoServer.start();
const base = mkdtempSync(`${tmpdir()}/cfs-sync-`);
const access = { endpoint: server.endpoint, region: "us-east-1", credentials: { accessKeyId: "test", secretAccessKey: "test" } };
const store = await S3Store.open({ ...access, url: "s3://bucket" });
const options = {
  isExcluded: () => false,
  deletes: false,
  checks: true,
  isDryRun: false,
  parallelCount: 4,
  signal: new AbortController().signal,
  onChange() {},
  onProgress() {},
};

afterAll(async () => {
  store.close();
  await server[Symbol.asyncDispose]();
  rmSync(base, { recursive: true });
});

test("objects of other programs arrive once, and keys that are no paths are reported", async () => {
  for (const name of ["d/a +%ä", "both", "both/x", "/double"])
    await store.request((client, Bucket) => client.putObject({ Bucket, Key: `foreign/${name}`, Body: name }));
  using bucket = await bucketSide({ ...access, url: "S3://bucket/foreign/" });
  const { problems } = await sync(bucket, new LocalSide(`${base}/foreign`), options);
  expect(problems.map(({ code }) => code)).toEqual(["EXISTS", "INVALID"]);
  expect(readdirSync(`${base}/foreign`, { recursive: true })).toEqual(["d", "d/a +%ä"]);
  expect(await sync(bucket, new LocalSide(`${base}/foreign`), options)).toMatchObject({ copiedCount: 0, updatedCount: 0, checkedCount: 1 });
});

test("a bucket gives no privileges unless it is trusted", async () => {
  const plain = { mode: 0o100755, uid: 0, gid: 0, rdev: 0, mtimeSec: 1, mtimeNsec: 0, linkId: "", xattrs: new Map<string, string>() };
  const kinds = {
    plain,
    "set-uid": { ...plain, mode: 0o104755 },
    "set-gid": { ...plain, mode: 0o102755 },
    device: { ...plain, mode: 0o60666 },
    capable: { ...plain, xattrs: new Map([["security.capability", "x"]]) },
  };
  for (const [name, metadata] of Object.entries(kinds)) {
    const object = { Key: `privileges/${name}`, Body: "", Metadata: { [metadataKey]: encodeMetadata(metadata) } };
    await store.request((client, Bucket) => client.putObject({ Bucket, ...object }));
  }
  const local = new LocalSide(`${base}/privileges`);
  using bucket = await bucketSide({ ...access, url: "s3://bucket/privileges" });
  const { problems } = await sync(bucket, local, options);
  expect(problems.filter((problem) => JSON.stringify(problem).includes("--trust-bucket"))).toHaveLength(4);
  expect(readdirSync(local.location)).toEqual(["plain"]);
  using trusted = await bucketSide({ ...access, url: "s3://bucket/privileges", isTrusted: true });
  await sync(trusted, local, { ...options, isExcluded: (path) => path === "device" });
  expect(statSync(`${local.location}/set-uid`).mode).toBe(0o104755);
});

test("the next run completes an interrupted upload, with the bytes and the time of today", async () => {
  const local = new LocalSide(`${base}/large`);
  mkdirSync(local.location);
  writeFileSync(`${base}/large/f`, randomBytes(partBytesMin + (3 << 20)));
  using bucket = await bucketSide({ ...access, url: "s3://bucket/large" });
  const stop = new AbortController();
  const onProgress = (doneBytes: number) => doneBytes > partBytesMin && stop.abort(new CfsError("INTERRUPTED", "stopped"));
  await expect(sync(local, bucket, { ...options, signal: stop.signal, onProgress })).rejects.toThrow(/stopped/);
  const uploads = async () => (await store.request((client, Bucket) => client.listMultipartUploads({ Bucket }))).Uploads ?? [];
  expect(await uploads()).toHaveLength(1);
  writeFileSync(`${base}/large/f`, "other", { flag: "r+" });
  utimesSync(`${base}/large/f`, 5, 5);
  expect(await sync(local, bucket, options)).toMatchObject({ checkedCount: 1, problems: [] });
  expect([await uploads(), (await sync(local, bucket, { ...options, checks: false })).copiedCount]).toEqual([[], 0]);
});
