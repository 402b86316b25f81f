/** The gateway accepts and reports encryption exactly while all drives have it. */
import type { ServerSideEncryptionByDefault } from "@aws-sdk/client-s3";
import { expect, test } from "vitest";
import { s3Service } from "../operations.ts";
import { Bucket, FeatureBed, outcome } from "../testing/feature-bed.ts";
import { TestGateway } from "../testing/test-gateway.ts";
import type { DriveState } from "./encryption.ts";

const asked = { Bucket, Key: "k", ServerSideEncryption: "AES256" } as const;

async function start(encryption: DriveState): Promise<{ bed: FeatureBed; drives: { encryption: DriveState } }> {
  const drives = { encryption, refresh: () => Promise.resolve() };
  const bed = new FeatureBed(await TestGateway.start({ service: (parts) => s3Service({ ...parts, drives }) }));
  await bed.s3.createBucket({ Bucket });
  return { bed, drives };
}

function setDefault({ s3 }: FeatureBed, byDefault: ServerSideEncryptionByDefault = { SSEAlgorithm: "AES256" }): Promise<unknown> {
  const Rules = [{ ApplyServerSideEncryptionByDefault: byDefault, BucketKeyEnabled: true }];
  return s3.putBucketEncryption({ Bucket, ServerSideEncryptionConfiguration: { Rules } });
}

test("on encrypted drives each answer about an object names the encryption, also under a policy that demands it", async () => {
  await using bed = (await start("encrypted")).bed;
  const { s3 } = bed;
  const Condition = { StringNotEquals: { "s3:x-amz-server-side-encryption": "AES256" } };
  const Statement = { Effect: "Deny", Principal: "*", Action: "s3:PutObject", Resource: "arn:aws:s3:::box/*", Condition };
  await s3.putBucketPolicy({ Bucket, Policy: JSON.stringify({ Statement }) });
  expect(await outcome(bed.put("k", "x"))).toBe("AccessDenied");
  const created = await s3.createMultipartUpload(asked);
  const upload = { Bucket, Key: "k", UploadId: created.UploadId };
  const part = await s3.uploadPart({ ...upload, PartNumber: 1, Body: "x" });
  const answers = [
    created,
    part,
    await s3.completeMultipartUpload({ ...upload, MultipartUpload: { Parts: [{ PartNumber: 1, ETag: part.ETag }] } }),
    await s3.putObject({ ...asked, Body: "x", BucketKeyEnabled: false }),
    await s3.copyObject({ ...asked, CopySource: "box/k" }),
    await s3.headObject({ Bucket, Key: "k" }),
  ];
  expect(answers.map(({ ServerSideEncryption }) => ServerSideEncryption)).toEqual(answers.map(() => "AES256"));
});

test("a bucket keeps its setting, and has the default without one", async () => {
  await using bed = (await start("encrypted")).bed;
  const rules = async (): Promise<unknown> => (await bed.s3.getBucketEncryption({ Bucket })).ServerSideEncryptionConfiguration?.Rules;
  const ApplyServerSideEncryptionByDefault = { SSEAlgorithm: "AES256" };
  await setDefault(bed);
  expect(await rules()).toEqual([{ ApplyServerSideEncryptionByDefault, BucketKeyEnabled: true }]);
  await bed.s3.deleteBucketEncryption({ Bucket });
  expect(await rules()).toEqual([{ ApplyServerSideEncryptionByDefault, BucketKeyEnabled: false }]);
});

test("a key that is missing or half named is never replaced by that of the drives", async () => {
  await using bed = (await start("encrypted")).bed;
  const calls = [
    bed.s3.putObject({ ...asked, Body: "x", ServerSideEncryption: "aws:kms" }),
    bed.s3.putObject({ ...asked, Body: "x", SSEKMSKeyId: "key" }),
    bed.s3.putObject({ Bucket, Key: "k", Body: "x", SSECustomerAlgorithm: "AES256" }),
    setDefault(bed, { SSEAlgorithm: "aws:kms" }),
    setDefault(bed, { SSEAlgorithm: "AES256", KMSMasterKeyID: "key" }),
  ];
  const [missing, invalid] = ["KMS.NotFoundException", "InvalidArgument"];
  expect(await Promise.all(calls.map(outcome))).toEqual([missing, invalid, invalid, missing, invalid]);
  expect(await bed.get("k")).toBe("NoSuchKey");
});

test.for([
  ["plain", "InvalidRequest", "--drive-key-file"],
  ["converting", "InvalidRequest", "cfs admin encryption convert"],
  ["unknown", "ServiceUnavailable", "cfs admin encryption status"],
] as const)("drives that are %s are never called encrypted", async ([state, name, cure]) => {
  await using bed = (await start(state)).bed;
  const { s3 } = bed;
  for (const result of await Promise.allSettled([s3.putObject({ ...asked, Body: "x" }), s3.createMultipartUpload(asked), setDefault(bed)]))
    expect(result).toMatchObject({ reason: { name, message: expect.stringContaining(cure) as string } });
  expect(await bed.get("k")).toBe("NoSuchKey");
  expect(await outcome(s3.getBucketEncryption({ Bucket }))).toBe("ServerSideEncryptionConfigurationNotFoundError");
  await bed.put("k", "x");
  expect((await s3.headObject({ Bucket, Key: "k" })).ServerSideEncryption).toBeUndefined();
});

test("a bucket that demands encryption takes no object on plain drives", async () => {
  const started = await start("encrypted");
  await using bed = started.bed;
  await setDefault(bed);
  started.drives.encryption = "plain";
  expect(await outcome(bed.s3.getBucketEncryption({ Bucket }))).toBe("ServerSideEncryptionConfigurationNotFoundError");
  await expect(bed.put("k", "x")).rejects.toThrow("DeleteBucketEncryption");
  await bed.s3.deleteBucketEncryption({ Bucket });
  expect(await outcome(bed.put("k", "x"))).toBe("ok");
});
