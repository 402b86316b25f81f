/** The changes of an administrator, as an S3 client sees them. */
import { silentLogger, systemClock, systemRandom } from "@cfs/core";
import { expect, test } from "vitest";
import { Bucket, FeatureBed } from "../testing/feature-bed.ts";
import { changeBucket } from "./change-bucket.ts";
import type { BucketChange } from "./change-bucket.ts";
import { mainSettings, publicPolicy, storedSettings } from "./main-settings.ts";

function change({ gateway }: FeatureBed, fields: Partial<BucketChange>): Promise<void> {
  const { vfs, root: top } = gateway.callerOf({});
  const parts = { vfs, top, tenant: "", clock: systemClock(), random: systemRandom(), logger: silentLogger };
  return changeBucket(parts, { verb: "set", root: "/", name: Bucket, ...fields } as BucketChange);
}

test("a setting that is not named stays, and a wrong one changes nothing", async () => {
  await using bed = await FeatureBed.start();
  await expect(change(bed, { isPublic: true, expireDays: 2_000_000 })).rejects.toThrow("Days must be");
  await change(bed, { hasVersioning: true, expireVersionsDays: 7 });
  await change(bed, { expireDays: 30 });
  const { Rules } = await bed.s3.getBucketLifecycleConfiguration({ Bucket });
  expect(Rules).toMatchObject([{ Expiration: { Days: 30 }, NoncurrentVersionExpiration: { NoncurrentDays: 7 } }]);
  await change(bed, { expireDays: 0, expireVersionsDays: 0 });
  expect(await mainSettings(await bed.bucket())).toMatchObject({
    access: "private",
    versioning: "Enabled",
    expireDays: 0,
    hasCustomRules: false,
  });
});

test("what an S3 client has set is kept and obeyed", async () => {
  await using bed = await FeatureBed.start("lock");
  const Rules = [{ Status: "Enabled" as const, Filter: { Prefix: "tmp/" }, Expiration: { Days: 1 } }];
  await bed.s3.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules } });
  await expect(change(bed, { expireVersionsDays: 5 })).rejects.toThrow("lifecycle rules");
  await expect(change(bed, { hasVersioning: false })).rejects.toThrow(/lock/i);
  await bed.s3.putPublicAccessBlock({ Bucket, PublicAccessBlockConfiguration: { BlockPublicPolicy: true } });
  await expect(change(bed, { isPublic: true })).rejects.toThrow("BlockPublicPolicy");
  const Policy = publicPolicy(Bucket).replace("Allow", "Deny").replace("GetObject", "DeleteBucket").replace("/*", "");
  await bed.s3.putBucketPolicy({ Bucket, Policy });
  await expect(change(bed, { isPublic: false })).rejects.toThrow("a policy");
  await expect(change(bed, { verb: "delete" })).rejects.toMatchObject({ code: "ACCESS_DENIED" });
});

test("a bucket that is made private serves no object by its ACL, and is called private only then", async () => {
  await using bed = await FeatureBed.start();
  const state = async (): Promise<unknown> => [
    (await mainSettings(await bed.bucket())).access,
    (await fetch(`${bed.gateway.endpoint}/${Bucket}/open`)).status,
  ];
  const putPublic = (): Promise<unknown> => bed.s3.putObject({ Bucket, Key: "open", Body: "text", ACL: "public-read" });
  expect(await state()).toEqual(["private", 403]);
  await putPublic();
  expect(await state()).toEqual(["per-object", 200]);
  await change(bed, { isPublic: true });
  await bed.s3.putPublicAccessBlock({ Bucket, PublicAccessBlockConfiguration: { BlockPublicPolicy: true } });
  await change(bed, { isPublic: false });
  expect(await state()).toEqual(["private", 403]);
  await putPublic();
  expect(await state()).toEqual(["private", 403]);
  await expect(change(bed, { isPublic: true })).rejects.toThrow("BlockPublicPolicy");
});

test("a bucket of an earlier release may have public objects", async () => {
  expect(await storedSettings(Bucket, [], async () => null)).toMatchObject({ access: "per-object" });
});

test("a damaged setting is unknown, and not private", async () => {
  for (const text of ["", "\x01{", "\x011", '\x01{"text":"[]","by":{"uid":0,"gid":0,"groups":[]}}'])
    expect(await storedSettings(Bucket, ["trusted.cfs.s3.policy"], async () => text)).toBeNull();
});
