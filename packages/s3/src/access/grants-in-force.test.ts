/** The block of public access and the ownership controls, as requests feel them. */
import type { ObjectOwnership, PublicAccessBlockConfiguration } from "@aws-sdk/client-s3";
import { expect, test } from "vitest";
import { superuser } from "../store/walk.ts";
import { Bucket, FeatureBed, outcome } from "../testing/feature-bed.ts";
import { isPublic, parsePolicy } from "./policy.ts";

const toAll = { Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::box/by-policy" };
const policyOf = (...Statement: object[]): string => JSON.stringify({ Statement });

function block(bed: FeatureBed, switches: PublicAccessBlockConfiguration): Promise<unknown> {
  return bed.s3.putPublicAccessBlock({ Bucket, PublicAccessBlockConfiguration: switches });
}

function own(bed: FeatureBed, ownership: ObjectOwnership): Promise<unknown> {
  return bed.s3.putBucketOwnershipControls({ Bucket, OwnershipControls: { Rules: [{ ObjectOwnership: ownership }] } });
}

/** What a request without a signature can read. */
async function open({ gateway }: FeatureBed): Promise<string[]> {
  const paths = ["/box", "/box/by-acl", "/box/by-policy"];
  const answers = await Promise.all(paths.map((path) => gateway.send({ path }, null)));
  return paths.filter((_, at) => answers[at]?.status === 200);
}

/** The outcomes of all ways to set a public ACL. */
async function publicAcls({ s3 }: FeatureBed): Promise<Set<string>> {
  const object = { Bucket, Key: "by-acl", ACL: "public-read" } as const;
  const calls = [
    s3.putBucketAcl({ Bucket, ACL: "authenticated-read" }),
    s3.putObjectAcl(object),
    s3.putObject({ ...object, Body: "x" }),
    s3.putObject({ Bucket, Key: "by-acl", Body: "x", GrantRead: "uri=http://acs.amazonaws.com/groups/global/AllUsers" }),
    s3.copyObject({ ...object, CopySource: "box/by-policy" }),
    s3.createMultipartUpload(object),
  ];
  return new Set(await Promise.all(calls.map(outcome)));
}

async function publicBed(): Promise<FeatureBed> {
  const bed = await FeatureBed.start();
  await bed.put("by-policy", "x");
  await bed.s3.putObject({ Bucket, Key: "by-acl", Body: "x", ACL: "public-read" });
  await bed.s3.putBucketPolicy({ Bucket, Policy: policyOf(toAll) });
  return bed;
}

test("two switches void the grants that exist, on every gateway, until the block goes", async () => {
  await using bed = await publicBed();
  const other = await bed.another();
  await bed.s3.putBucketAcl({ Bucket, ACL: "public-read" });
  expect((await bed.s3.getPublicAccessBlock({ Bucket })).PublicAccessBlockConfiguration?.IgnorePublicAcls).toBe(false);
  await block(bed, { IgnorePublicAcls: true });
  expect(await open(other)).toEqual(["/box/by-policy"]);
  expect((await bed.s3.getObjectAcl({ Bucket, Key: "by-acl" })).Grants).toHaveLength(1);
  await block(bed, { RestrictPublicBuckets: true });
  expect(await open(other)).toEqual(["/box", "/box/by-acl"]);
  expect((await bed.s3.getPublicAccessBlock({ Bucket })).PublicAccessBlockConfiguration).toEqual({
    BlockPublicAcls: false,
    IgnorePublicAcls: false,
    BlockPublicPolicy: false,
    RestrictPublicBuckets: true,
  });
  expect(await outcome(bed.as({ uid: 2000 }).deletePublicAccessBlock({ Bucket }))).toBe("AccessDenied");
  await bed.s3.deletePublicAccessBlock({ Bucket });
  expect(await open(other)).toHaveLength(3);
  expect(await outcome(bed.s3.getPublicAccessBlock({ Bucket }))).toBe("NoSuchPublicAccessBlockConfiguration");
});

test("two switches refuse new grants, also that of an upload that began before", async () => {
  await using bed = await publicBed();
  const { s3 } = bed;
  const { UploadId } = await s3.createMultipartUpload({ Bucket, Key: "late", ACL: "public-read" });
  const { ETag } = await s3.uploadPart({ Bucket, Key: "late", UploadId, PartNumber: 1, Body: "x" });
  await block(bed, { BlockPublicAcls: true, BlockPublicPolicy: true });
  expect(await publicAcls(bed)).toEqual(new Set(["AccessDenied"]));
  const completion = s3.completeMultipartUpload({ Bucket, Key: "late", UploadId, MultipartUpload: { Parts: [{ PartNumber: 1, ETag }] } });
  expect([await outcome(completion), await bed.get("late")]).toEqual(["AccessDenied", "NoSuchKey"]);
  expect(await open(bed)).toEqual(["/box/by-acl", "/box/by-policy"]);
  const setPolicy = (statement: object): Promise<string> => outcome(s3.putBucketPolicy({ Bucket, Policy: policyOf(statement) }));
  expect([await setPolicy(toAll), await setPolicy({ ...toAll, Principal: { AWS: "2000" } })]).toEqual(["AccessDenied", "ok"]);
  expect((await s3.getBucketPolicyStatus({ Bucket })).PolicyStatus?.IsPublic).toBe(false);
});

test.for([
  [{ IpAddress: { "aws:SourceIp": ["10.0.0.0/8", "2001:db8::/32", "192.0.2.1"] } }, false],
  [{ IpAddress: { "aws:SourceIp": ["10.0.0.0/8", "128.0.0.0/1"] } }, true],
  [{ IpAddress: { "aws:SourceIp": "::ffff:0:0/96" } }, true],
  [{ NotIpAddress: { "aws:SourceIp": "10.0.0.0/8" } }, true],
  [{ StringEquals: { "aws:Referer": "https://example.org/" } }, true],
] as const)("an Allow for everybody with %j is public: %s", ([Condition, expected]) => {
  expect(isPublic(parsePolicy(policyOf({ ...toAll, Condition }), Bucket))).toBe(expected);
});

test("BucketOwnerEnforced turns ACLs off, and leaves the policy", async () => {
  await using bed = await publicBed();
  const { s3 } = bed;
  await s3.putBucketAcl({ Bucket, ACL: "public-read" });
  expect(await outcome(own(bed, "BucketOwnerEnforced"))).toBe("InvalidBucketAclWithObjectOwnership");
  await s3.putBucketAcl({ Bucket, ACL: "private" });
  await own(bed, "BucketOwnerEnforced");
  expect(await open(bed)).toEqual(["/box/by-policy"]);
  expect(await publicAcls(bed)).toEqual(new Set(["AccessControlListNotSupported"]));
  await s3.putObject({ Bucket, Key: "k", Body: "x", ACL: "bucket-owner-full-control" });
  await s3.deleteBucketOwnershipControls({ Bucket });
  expect(await outcome(s3.getBucketOwnershipControls({ Bucket }))).toBe("OwnershipControlsNotFoundError");
  expect(await open(bed)).toEqual(["/box/by-acl", "/box/by-policy"]);
});

test.for([
  ["ObjectWriter", ["2000", "2000"]],
  ["BucketOwnerPreferred", ["1000", "2000"]],
  ["BucketOwnerEnforced", ["1000", "1000"]],
] as const)("with %s, the objects of a guest belong to %j", async ([ownership, owners]) => {
  await using bed = await FeatureBed.start("versions");
  await own(bed, ownership);
  await bed.gateway.vfs.setAttributes((await bed.bucket()).ino, { mode: 0o777 }, superuser);
  const guest = bed.as({ uid: 2000 });
  await bed.put("plain", "old");
  await guest.putObject({ Bucket, Key: "given", Body: "x", ACL: "bucket-owner-full-control" });
  const { ETag } = await guest.putObject({ Bucket, Key: "plain", Body: "x" });
  const { Contents = [] } = await bed.s3.listObjects({ Bucket });
  expect(Contents.map((object) => [object.Owner?.ID, object.ETag])).toEqual(owners.map((owner) => [owner, ETag]));
});

test("a new bucket gets its ownership, or is not made", async () => {
  await using bed = await FeatureBed.start();
  const bucket = { Bucket: "new", ObjectOwnership: "BucketOwnerEnforced" } as const;
  expect(await outcome(bed.s3.createBucket({ ...bucket, ACL: "public-read" }))).toBe("InvalidBucketAclWithObjectOwnership");
  await bed.s3.createBucket(bucket);
  const { OwnershipControls } = await bed.s3.getBucketOwnershipControls({ Bucket: "new" });
  expect(OwnershipControls?.Rules).toEqual([{ ObjectOwnership: "BucketOwnerEnforced" }]);
});
