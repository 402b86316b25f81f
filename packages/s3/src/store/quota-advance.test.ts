/** Buckets at their quotas, on a real engine. */
import { randomBytes } from "node:crypto";
import { silentLogger, systemRandom } from "@cfs/core";
import type { Name } from "@cfs/core";
import { EngineBed } from "@cfs/testkit/engine";
import type { Amount } from "@cfs/namespace";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { sweepBucket } from "../rules/lifecycle.ts";
import { Bucket, clockAhead, FeatureBed, outcome } from "../testing/feature-bed.ts";
import { TestGateway } from "../testing/test-gateway.ts";
import { dayMs } from "./times.ts";

const mebi = 1 << 20;
const patient = { timeout: 120_000 };
const Key = "d/k";
const owner = new AsyncDisposableStack();
let cluster: EngineBed;
let bed: FeatureBed;
let bucketCount = 0;

beforeAll(async () => {
  cluster = owner.use(await EngineBed.start({ driveCount: 1 }));
  bed = owner.use(new FeatureBed(await TestGateway.start({ session: await cluster.connect() })));
}, patient.timeout);
afterAll(() => owner.disposeAsync());

async function newBucket(hasLock = false): Promise<void> {
  const { vfs, root } = bed.gateway;
  if (bucketCount++ > 0) await vfs.rename(root, Bucket as Name, root, `old-${bucketCount}` as Name, 0, (await bed.bucket()).caller);
  await bed.s3.createBucket({ Bucket, ...(hasLock && { ObjectLockEnabledForBucket: true }) });
}

async function used(): Promise<Amount> {
  await bed.gateway.vfs.statistics();
  await bed.gateway.vfs.syncAll();
  return (await cluster.engine.quotas.report([{ kind: "directory", id: (await bed.bucket()).ino }]))[0]!.used;
}

async function setQuota({ bytes = 0, inodes = 0 }: Partial<Amount>): Promise<void> {
  const { engine } = cluster;
  const { ino } = await bed.bucket();
  const account = { kind: "directory", id: ino } as const;
  const limitOf = (hard: number) => ({ hard, soft: 0, overSinceSec: 0 });
  await engine.quotas.set(account, "/", () => ({ ...account, bytes: limitOf(bytes), inodes: limitOf(inodes), graceSec: 0 }));
  await engine.trees.whenCounted(ino);
  await engine.snapshots.flushMounts();
}

async function makeFull(): Promise<void> {
  await setQuota({ inodes: 1_000_000 });
  await setQuota(await used());
  expect(await outcome(bed.put("more", "x"))).toBe("QuotaExceeded");
}

async function upload(bodies: readonly Buffer[]): Promise<() => Promise<unknown>> {
  const { UploadId } = await bed.s3.createMultipartUpload({ Bucket, Key });
  const Parts: { PartNumber: number; ETag: string | undefined }[] = [];
  for (const [at, Body] of bodies.entries())
    Parts.push({ PartNumber: at + 1, ETag: (await bed.s3.uploadPart({ Bucket, Key, UploadId, PartNumber: at + 1, Body })).ETag });
  return () => bed.s3.completeMultipartUpload({ Bucket, Key, UploadId, MultipartUpload: { Parts } });
}

test("a full bucket completes an upload and relabels an object, but takes no second copy", patient, async () => {
  await newBucket();
  const bodies = [randomBytes(5 * mebi), randomBytes(5 * mebi + 1), randomBytes(100)];
  const complete = await upload(bodies);
  await makeFull();
  await complete();
  const copy = (key: string) =>
    outcome(bed.s3.copyObject({ Bucket, Key: key, CopySource: `box/${Key}`, MetadataDirective: "REPLACE", Metadata: { a: "b" } }));
  expect([await copy("second"), await copy(Key)]).toEqual(["QuotaExceeded", "ok"]);
  const { Body, Metadata } = await bed.s3.getObject({ Bucket, Key });
  expect([Buffer.concat(bodies).equals(await Body!.transformToByteArray()), Metadata]).toEqual([true, { a: "b" }]);
  expect((await used()).bytes).toBe(10 * mebi + 101);
});

test("a write that fits waits for a completion whose bytes count twice", patient, async () => {
  await newBucket();
  await setQuota({ bytes: 8 * mebi });
  const complete = await upload([randomBytes(5 * mebi)]);
  const { vfs } = bed.gateway;
  const [isShared, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const [rename, write] = [vfs.rename.bind(vfs), vfs.write.bind(vfs)];
  vi.spyOn(vfs, "rename").mockImplementationOnce(async (...values) => (isShared.resolve(), await mayEnd.promise, rename(...values)));
  const completing = complete();
  await isShared.promise;
  vi.spyOn(vfs, "write").mockImplementationOnce((...values) => Promise.resolve(write(...values)).finally(mayEnd.resolve));
  expect(await outcome(bed.s3.putObject({ Bucket, Key: "other", Body: randomBytes(2 * mebi) }))).toBe("ok");
  await completing;
});

test("a full bucket with versions deletes objects, markers and versions, and refuses a marker for nothing", patient, async () => {
  await newBucket();
  await bed.put(Key, "draft");
  await bed.setVersioning("Enabled");
  await makeFull();
  const { VersionId } = await bed.s3.deleteObject({ Bucket, Key });
  await makeFull();
  expect(await outcome(bed.s3.deleteObject({ Bucket, Key: "no/such/key" }))).toBe("QuotaExceeded");
  expect([await bed.versions(), await bed.find(".cfs-s3/keys/0/no")]).toEqual([["d/k=draft", "d/k deleted*"], null]);
  await bed.s3.deleteObject({ Bucket, Key, VersionId });
  expect(await bed.versions()).toEqual(["d/k=draft*"]);
});

test("a put whose lock does not fit changes nothing, and a locked version gets its key back in a full bucket", patient, async () => {
  await newBucket(true);
  const put = (Body: string) => bed.s3.putObject({ Bucket, Key, Body, ObjectLockLegalHoldStatus: "ON" });
  await put("held");
  await setQuota({ bytes: 15_000 });
  expect([await outcome(put("x".repeat(10_000))), await bed.versions()]).toEqual(["QuotaExceeded", ["d/k=held*"]]);
  const { VersionId } = await bed.s3.deleteObject({ Bucket, Key });
  await makeFull();
  await bed.s3.deleteObject({ Bucket, Key, VersionId });
  expect(await bed.get(Key)).toBe("held");
});

test.for([false, true])("lifecycle rules empty a full bucket (versions: %s)", patient, async (hasVersions) => {
  await newBucket();
  await bed.put(Key, "old");
  if (hasVersions) await bed.setVersioning("Enabled");
  const rule = { Status: "Enabled", Filter: {}, Expiration: { Days: 1 }, NoncurrentVersionExpiration: { NoncurrentDays: 1 } } as const;
  await bed.s3.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules: [rule] } });
  await makeFull();
  const parts = { clock: clockAhead(5 * dayMs), random: systemRandom(), logger: silentLogger, signal: new AbortController().signal };
  await sweepBucket(parts, await bed.bucket());
  expect([await bed.get(Key), (await used()).bytes]).toEqual(["NoSuchKey", 0]);
});
