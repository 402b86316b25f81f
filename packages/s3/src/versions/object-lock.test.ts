import { CfsError } from "@cfs/core";
import type { Name } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { firstEntries } from "../store/directories.ts";
import { dayMs } from "../store/times.ts";
import { superuser } from "../store/walk.ts";
import { Bucket, FeatureBed, outcome } from "../testing/feature-bed.ts";
import { xmlDocument } from "../xml/xml-writer.ts";
import { History } from "./history.ts";
import { lockSetting } from "./lock-rules.ts";

const Key = "k";
const startMs = Date.now();
const inDays = (days: number): Date => new Date(startMs + days * dayMs);

test("nobody removes or changes a version in the mode COMPLIANCE, and its key takes newer versions", async () => {
  await using bed = await FeatureBed.start("lock");
  const { s3 } = bed;
  const Body = "x".repeat(100_000);
  const lock = { ObjectLockMode: "COMPLIANCE", ObjectLockRetainUntilDate: inDays(2) } as const;
  const { VersionId, ETag } = await s3.putObject({ Bucket, Key, Body, Metadata: { a: "b" }, ...lock });
  const version = { Bucket, Key, VersionId, BypassGovernanceRetention: true };
  const retain = (Mode: "COMPLIANCE" | "GOVERNANCE", days: number) =>
    outcome(s3.putObjectRetention({ ...version, Retention: { Mode, RetainUntilDate: inDays(days) } }));
  expect([await retain("COMPLIANCE", 4), await retain("COMPLIANCE", 3), await retain("GOVERNANCE", 9)]).toEqual([
    "ok",
    "AccessDenied",
    "AccessDenied",
  ]);
  expect(await outcome(bed.as({ uid: 0 }).deleteObject(version))).toBe("AccessDenied");

  const newer = await bed.put(Key, "newer");
  await s3.deleteObject({ Bucket, Key, VersionId: newer });
  expect(await s3.headObject({ Bucket, Key })).toMatchObject({ VersionId, ETag, Metadata: { a: "b" }, ObjectLockMode: "COMPLIANCE" });
  await bed.writeFile(Key, "by a mount");
  expect(await bed.versions()).toEqual(["k=by a mount*", `k=${Body}`]);

  const { vfs } = bed.gateway;
  const [history] = await firstEntries(vfs, (await bed.find(".cfs-s3/versions"))!, 1);
  await expect(async () => vfs.unlink(history!.ino, `000000000001.${VersionId}.file` as Name, superuser)).rejects.toMatchObject({
    code: "NOT_PERMITTED",
  });
  const wrongClock = await bed.another({ aheadMs: 30 * dayMs });
  expect(await outcome(wrongClock.s3.deleteObject(version))).toBe("AccessDenied");
});

test("a default in the mode GOVERNANCE yields only to the owner's bypass, and a legal hold not even to that", async () => {
  await using bed = await FeatureBed.start("lock");
  const { s3 } = bed;
  const ObjectLockConfiguration = { ObjectLockEnabled: "Enabled", Rule: { DefaultRetention: { Mode: "GOVERNANCE", Days: 1 } } } as const;
  await s3.putObjectLockConfiguration({ Bucket, ObjectLockConfiguration });
  expect(await s3.getObjectLockConfiguration({ Bucket })).toMatchObject({ ObjectLockConfiguration });
  const version = { Bucket, Key, VersionId: await bed.put(Key, "one") };
  await bed.gateway.vfs.setAttributes((await bed.bucket()).ino, { mode: 0o777 }, superuser);
  const bypass = { ...version, BypassGovernanceRetention: true };
  expect((await s3.getObjectRetention(version)).Retention?.Mode).toBe("GOVERNANCE");
  expect([await outcome(s3.deleteObject(version)), await outcome(bed.as({ uid: 2000 }).deleteObject(bypass))]).toEqual([
    "AccessDenied",
    "AccessDenied",
  ]);
  await s3.putObjectLegalHold({ ...version, LegalHold: { Status: "ON" } });
  expect([(await s3.getObjectLegalHold(version)).LegalHold?.Status, await outcome(s3.deleteObject(bypass))]).toEqual([
    "ON",
    "AccessDenied",
  ]);
  await s3.putObjectLegalHold({ ...version, LegalHold: { Status: "OFF" } });
  await s3.deleteObject(bypass);
  const later = await bed.another({ aheadMs: 2 * dayMs });
  await later.s3.deleteObject({ Bucket, Key, VersionId: await bed.put(Key, "two") });
  expect([await bed.versions(), await outcome(s3.deleteBucket({ Bucket }))]).toEqual([[], "ok"]);
});

test("an upload in parts gets the lock with which it began", async () => {
  await using bed = await FeatureBed.start("lock");
  const { UploadId } = await bed.s3.createMultipartUpload({ Bucket, Key, ObjectLockLegalHoldStatus: "ON" });
  const { ETag } = await bed.s3.uploadPart({ Bucket, Key, UploadId, PartNumber: 1, Body: "part" });
  const { VersionId } = await bed.s3.completeMultipartUpload({
    Bucket,
    Key,
    UploadId,
    MultipartUpload: { Parts: [{ PartNumber: 1, ETag }] },
  });
  expect(await bed.s3.headObject({ Bucket, Key, VersionId, PartNumber: 1 })).toMatchObject({
    ObjectLockLegalHoldStatus: "ON",
    PartsCount: 1,
  });
});

test("a lock that cannot hold is refused, and a refused put leaves none", async () => {
  await using bed = await FeatureBed.start("lock");
  const { s3 } = bed;
  await bed.put(Key, "first");
  await s3.createBucket({ Bucket: "plain" });
  const put = { Bucket, Key, Body: "x", ObjectLockMode: "COMPLIANCE", ObjectLockRetainUntilDate: inDays(2) } as const;
  const calls = [
    s3.putObject({ ...put, Bucket: "plain" }),
    s3.putObject({ ...put, Key: "folder/" }),
    s3.putObject({ ...put, ObjectLockRetainUntilDate: inDays(-1) }),
    s3.putObject({ ...put, ObjectLockRetainUntilDate: undefined }),
    s3.putObject({ ...put, IfNoneMatch: "*" }),
    bed.as({ tenant: "a" }).putObject(put),
    bed.setVersioning("Suspended"),
    s3.putObjectLockConfiguration({ Bucket: "plain", ObjectLockConfiguration: { ObjectLockEnabled: "Enabled" } }),
  ];
  expect((await Promise.all(calls.map(outcome))).join(" ")).toBe(
    "InvalidRequest InvalidRequest InvalidArgument InvalidArgument PreconditionFailed AccessDenied InvalidBucketState InvalidBucketState",
  );
  expect(await bed.versions()).toEqual(["k=first*"]);
});

test("a completion whose lock failed is not acknowledged, and its repetition locks", async () => {
  await using bed = await FeatureBed.start("lock");
  const { UploadId } = await bed.s3.createMultipartUpload({ Bucket, Key, ObjectLockLegalHoldStatus: "ON" });
  const { ETag } = await bed.s3.uploadPart({ Bucket, Key, UploadId, PartNumber: 1, Body: "part" });
  const complete = () => bed.s3.completeMultipartUpload({ Bucket, Key, UploadId, MultipartUpload: { Parts: [{ PartNumber: 1, ETag }] } });
  vi.spyOn(History.prototype, "keepApart").mockRejectedValueOnce(new CfsError("QUOTA", "the clone does not fit"));
  expect(await outcome(complete())).toBe("QuotaExceeded");
  const { VersionId } = await complete();
  expect((await bed.s3.headObject({ Bucket, Key, VersionId })).ObjectLockLegalHoldStatus).toBe("ON");
  expect((await complete()).VersionId).toBe(VersionId);
});

test("a PUT that ends after it has stored its object leaves that with the default lock", async () => {
  await using bed = await FeatureBed.start("lock");
  const { s3 } = bed;
  const Rule = { DefaultRetention: { Mode: "COMPLIANCE", Days: 1 } } as const;
  await s3.putObjectLockConfiguration({ Bucket, ObjectLockConfiguration: { ObjectLockEnabled: "Enabled", Rule } });
  vi.spyOn(History.prototype, "keepApart").mockRejectedValueOnce(new CfsError("QUOTA", "the gateway ends here"));
  expect(await outcome(s3.putObject({ Bucket, Key, Body: "x" }))).not.toBe("ok");
  const { VersionId, ObjectLockMode } = await s3.headObject({ Bucket, Key });
  const remove = () => outcome(s3.deleteObject({ Bucket, Key, VersionId, BypassGovernanceRetention: true }));
  expect([ObjectLockMode, await remove()]).toEqual(["COMPLIANCE", "AccessDenied"]);
  await bed.put(Key, "newer");
  expect(await remove(), "also as an old version").toBe("AccessDenied");
});

test("root of a tenant's mount gets no retention by forging a setting", async () => {
  await using bed = await FeatureBed.start("lock");
  const Rule = { DefaultRetention: { Mode: "COMPLIANCE", Years: 100 } };
  await lockSetting.write(await bed.bucket(), xmlDocument("ObjectLockConfiguration", { ObjectLockEnabled: "Enabled", Rule }));
  expect([await outcome(bed.as({ tenant: "a" }).putObject({ Bucket, Key, Body: "x" })), await bed.versions()]).toEqual([
    "AccessDenied",
    [],
  ]);
});

test("a lock does not keep a version readable for those whom its file shuts out", async () => {
  await using bed = await FeatureBed.start("lock");
  const { VersionId } = await bed.s3.putObject({ Bucket, Key, Body: "x", ObjectLockLegalHoldStatus: "ON" });
  const { vfs } = bed.gateway;
  await vfs.setAttributes((await bed.bucket()).ino, { mode: 0o755 }, superuser);
  expect(await bed.get(Key, VersionId, bed.as({ uid: 2000 }))).toBe("x");
  await vfs.setAttributes((await bed.find(Key))!, { mode: 0o600 }, superuser);
  expect([await bed.get(Key, VersionId, bed.as({ uid: 2000 })), await bed.get(Key, VersionId)]).toEqual(["AccessDenied", "x"]);
});

test("requests that succeed and that fail leave no handle, lookup or file without a name", async () => {
  await using bed = await FeatureBed.start("lock");
  const { s3, gateway } = bed;
  const counts = async () => {
    await gateway.vfs.syncAll();
    const { openFiles, lookedUpInodes } = gateway.vfs.holdings;
    return { openFiles, lookedUpInodes, inodeCount: gateway.memory.inodeCount };
  };
  const before = await counts();
  const Body = "x".repeat(100_000);
  const held = await s3.putObject({ Bucket, Key: "a/b/k", Body, ObjectLockLegalHoldStatus: "ON", ACL: "public-read" });
  const version = { Bucket, Key: "a/b/k", VersionId: held.VersionId };
  const upload = { Bucket, Key, UploadId: (await s3.createMultipartUpload({ Bucket, Key })).UploadId };
  const CopySource = `box/a/b/k?versionId=${held.VersionId}`;
  const { CopyPartResult } = await s3.uploadPartCopy({ ...upload, PartNumber: 1, CopySource });
  const parts = { ...upload, MultipartUpload: { Parts: [{ PartNumber: 1, ETag: CopyPartResult?.ETag }] } };
  const refused = [
    s3.completeMultipartUpload({ ...parts, IfMatch: "other" }),
    s3.uploadPartCopy({ ...upload, PartNumber: 2, CopySource, CopySourceRange: "bytes=0-100000" }),
    s3.copyObject({ Bucket, Key: "a/b/k/c", CopySource }),
    s3.getObject({ ...version, Range: "bytes=100000-" }),
    s3.deleteObject(version),
  ];
  expect(await Promise.all(refused.map(outcome))).not.toContain("ok");
  expect(await bed.get("a/b/k", undefined, bed.as({ uid: 2000 }))).toBe(Body);
  await s3.completeMultipartUpload(parts);
  await s3.deleteObject({ Bucket, Key });
  await s3.putObjectLegalHold({ ...version, LegalHold: { Status: "OFF" } });
  const { Versions = [], DeleteMarkers = [] } = await s3.listObjectVersions({ Bucket });
  const Objects = [...DeleteMarkers, ...Versions].map((each) => ({ Key: each.Key, VersionId: each.VersionId }));
  expect((await s3.deleteObjects({ Bucket, Delete: { Objects } })).Deleted).toHaveLength(3);
  await s3.deleteBucket({ Bucket });
  await expect.poll(counts, { timeout: 20_000 }).toEqual({ ...before, inodeCount: before.inodeCount - 1 });
});
