/**
 * s3-objects.ts ACTION: the buckets of the fixture `objects`. `write` makes them, `show` prints
 * them, and `check` goes on with what is unfinished or locked.
 */
import assert from "node:assert";
import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { S3 } from "@aws-sdk/client-s3";

const { accessKey, secretKey } = JSON.parse(readFileSync("throw-away-key.json", "utf8")) as { accessKey: string; secretKey: string };
const credentials = { accessKeyId: accessKey, secretAccessKey: secretKey };
// The client must sign with the time of past-clock.ts. `new Date()` has the real one, and so has
// the header Date of each answer.
globalThis.Date = new Proxy(Date, { construct: (real, args) => Reflect.construct(real, args.length === 0 ? [real.now()] : args) as Date });
const s3 = new S3({
  endpoint: "http://127.0.0.1:9000",
  region: "us-east-1",
  forcePathStyle: true,
  credentials,
  disableClockSkewCorrection: true,
});
const [plain, versioned] = [{ Bucket: "plain" }, { Bucket: "versioned" }];
const parts = ["".padEnd(5 << 20, "first part "), "second part"];

async function upload(Key: string): Promise<void> {
  const { UploadId } = await s3.createMultipartUpload({ ...plain, Key, Metadata: { way: "parts" } });
  for (const [index, Body] of parts.entries()) await s3.uploadPart({ ...plain, Key, UploadId, PartNumber: index + 1, Body });
}

async function complete(Key: string): Promise<void> {
  const { Uploads = [] } = await s3.listMultipartUploads({ ...plain, Prefix: Key });
  const named = { ...plain, Key, UploadId: Uploads[0]?.UploadId };
  const { Parts = [] } = await s3.listParts(named);
  await s3.completeMultipartUpload({ ...named, MultipartUpload: { Parts: Parts.map(({ PartNumber, ETag }) => ({ PartNumber, ETag })) } });
}

async function write(): Promise<void> {
  await s3.createBucket(plain);
  await s3.putObject({ ...plain, Key: "a/b/small", Body: "small", Metadata: { colour: "blue" }, ContentEncoding: "br", Tagging: "k=v" });
  await s3.putObject({ ...plain, Key: "folder/", Body: "" });
  for (const key of ["whole", "unfinished"]) await upload(key);
  await complete("whole");
  const Statement = [{ Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::plain/a/*" }];
  await s3.putBucketPolicy({ ...plain, Policy: JSON.stringify({ Version: "2012-10-17", Statement }) });
  await s3.putBucketCors({ ...plain, CORSConfiguration: { CORSRules: [{ AllowedMethods: ["GET"], AllowedOrigins: ["*"] }] } });
  const Rules = [{ ID: "old", Status: "Enabled", Filter: { Prefix: "tmp/" }, Expiration: { Days: 30 } } as const];
  await s3.putBucketLifecycleConfiguration({ ...plain, LifecycleConfiguration: { Rules } });

  await s3.createBucket({ ...versioned, ObjectLockEnabledForBucket: true });
  for (const Key of ["deleted", "kept"]) for (const Body of ["one", "two", "three"]) await s3.putObject({ ...versioned, Key, Body });
  await s3.deleteObject({ ...versioned, Key: "deleted" });
  const lock = { ObjectLockMode: "COMPLIANCE", ObjectLockRetainUntilDate: new Date("2017-01-01") } as const;
  await s3.putObject({ ...versioned, Key: "locked", Body: "locked", ...lock });
}

function print(...values: unknown[]): void {
  process.stdout.write(`${JSON.stringify(values)}\n`);
}

async function show(): Promise<void> {
  for (const bucket of [plain, versioned]) {
    const { Versions = [], DeleteMarkers = [] } = await s3.listObjectVersions(bucket);
    for (const { Key, VersionId, IsLatest } of Versions) {
      const got = await s3.getObject({ ...bucket, Key, VersionId });
      const digest = hash("sha256", (await got.Body?.transformToByteArray()) ?? "");
      print(Key, VersionId, IsLatest, got.ETag, got.Metadata, got.ContentEncoding, got.TagCount, got.ObjectLockRetainUntilDate, digest);
    }
    for (const { Key, VersionId, IsLatest } of DeleteMarkers) print(Key, VersionId, IsLatest, "delete marker");
  }
  for (const { Key, UploadId } of (await s3.listMultipartUploads(plain)).Uploads ?? [])
    for (const { PartNumber, ETag, Size } of (await s3.listParts({ ...plain, Key, UploadId })).Parts ?? [])
      print(Key, UploadId, PartNumber, ETag, Size);
  print((await s3.getBucketPolicy(plain)).Policy, (await s3.getBucketCors(plain)).CORSRules);
  print((await s3.getBucketLifecycleConfiguration(plain)).Rules);
}

async function textOf(named: { Bucket: string; Key: string }): Promise<string | undefined> {
  return (await s3.getObject(named)).Body?.transformToString();
}

async function check(): Promise<void> {
  await complete("unfinished");
  assert((await textOf({ ...plain, Key: "unfinished" })) === parts.join(""), "the upload has its parts");
  const { Versions = [], DeleteMarkers = [] } = await s3.listObjectVersions(versioned);
  const { VersionId } = Versions.find(({ Key }) => Key === "locked") ?? {};
  await assert.rejects(s3.deleteObject({ ...versioned, Key: "locked", VersionId }), { name: "AccessDenied" });
  await s3.deleteObject({ ...versioned, Key: "deleted", VersionId: DeleteMarkers[0]?.VersionId });
  assert.equal(await textOf({ ...versioned, Key: "deleted" }), "three");
  await s3.putObject({ ...versioned, Key: "kept", Body: "four" });
  const later = await s3.listObjectVersions({ ...versioned, Prefix: "kept" });
  assert.deepEqual(
    later.Versions?.map(({ Size }) => Size),
    [4, 5, 3, 3],
  );
}

await ({ write, show, check }[process.argv[2] ?? ""] ?? assert.fail("no such action"))();
s3.destroy();
