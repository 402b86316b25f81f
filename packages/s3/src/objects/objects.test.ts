import { hash } from "node:crypto";
import * as sdk from "@aws-sdk/client-s3";
import { afterAll, beforeAll, expect, test } from "vitest";
import { publish } from "../store/publish.ts";
import { stage } from "../store/staged-file.ts";
import { Store } from "../store/store.ts";
import type { RawResponse } from "../testing/signed-requests.ts";
import { TestGateway } from "../testing/test-gateway.ts";

const Bucket = "box";
let gateway: TestGateway;

beforeAll(async () => {
  gateway = await TestGateway.start();
  await gateway.client.send(new sdk.CreateBucketCommand({ Bucket }));
});
afterAll(() => gateway[Symbol.asyncDispose]());

function put(Key: string, more: Partial<sdk.PutObjectCommandInput> = {}): Promise<sdk.PutObjectCommandOutput> {
  return gateway.client.send(new sdk.PutObjectCommand({ Bucket, Key, Body: "0123456789", ...more }));
}

function copy(Key: string, more: Partial<sdk.CopyObjectCommandInput> = {}): Promise<sdk.CopyObjectCommandOutput> {
  return gateway.client.send(new sdk.CopyObjectCommand({ Bucket, Key, CopySource: "box/source%20%C3%A4", ...more }));
}

function get(key: string, headers: Record<string, string> = {}, query: Record<string, string> = {}): Promise<RawResponse> {
  return gateway.send({ path: `/box/${key}`, headers, query });
}

async function tagsOf(Key: string): Promise<unknown> {
  return (await gateway.client.send(new sdk.GetObjectTaggingCommand({ Bucket, Key }))).TagSet;
}

test.for([0, 4096, 4097, 5_500_000])("an object of %i bytes comes back with its labels and checksum", async (sizeBytes) => {
  const Body = Buffer.alloc(sizeBytes, "abcdefg");
  const labels = { ContentType: "text/x", CacheControl: "no-cache", ContentEncoding: "br", Metadata: { colour: "red" } };
  const Key = `sizes/ä ${sizeBytes}+?`;
  const { ETag, ChecksumCRC32 } = await put(Key, { Body, ...labels, Tagging: "a=1" });
  expect([ETag, ChecksumCRC32?.length]).toEqual([`"${hash("md5", Body)}"`, 8]);
  const shown = { ...labels, ETag, ChecksumCRC32, ContentLength: sizeBytes, TagCount: 1 };
  const got = await gateway.client.send(new sdk.GetObjectCommand({ Bucket, Key }));
  expect(got).toMatchObject(shown);
  expect(Body.equals((await got.Body?.transformToByteArray()) as Uint8Array)).toBe(true);
  expect(await gateway.client.send(new sdk.HeadObjectCommand({ Bucket, Key, ChecksumMode: "ENABLED" }))).toMatchObject(shown);
});

test("a body with a wrong digest, and labels beyond their limits, store nothing", async () => {
  const refused = {
    BadDigest: { ContentMD5: hash("md5", "other", "base64") },
    MetadataTooLarge: { Metadata: { a: "x".repeat(2048) } },
    InvalidTag: { Tagging: "a=1&a=2" },
    InvalidStorageClass: { StorageClass: "GLACIER" },
    NotImplemented: { WriteOffsetBytes: 1 },
  } as const;
  for (const [name, more] of Object.entries(refused)) await expect(put("refused", more)).rejects.toMatchObject({ name });
  expect((await get("refused")).code).toBe("NoSuchKey");
});

test.for([
  ["bytes=2-4", 206, "234", "bytes 2-4/10"],
  ["bytes=8-", 206, "89", "bytes 8-9/10"],
  ["bytes=8-99999999999999999999", 206, "89", "bytes 8-9/10"],
  ["bytes=-3", 206, "789", "bytes 7-9/10"],
  ["bytes=-30", 206, "0123456789", "bytes 0-9/10"],
  ["bytes=10-", 416, "InvalidRange", "bytes */10"],
  ["bytes=-0", 416, "InvalidRange", "bytes */10"],
  ["bytes=4-2", 200, "0123456789", undefined],
  ["bytes=0-1,3-4", 200, "0123456789", undefined],
] as const)("the range %s gives %i", async ([range, ...expected]) => {
  await put("digits");
  const { status, code, text, headers } = await get("digits", { range, "x-amz-checksum-mode": "ENABLED" });
  expect([status, code ?? text, headers["content-range"]]).toEqual(expected);
  expect("x-amz-checksum-crc32" in headers).toBe(expected[1] === "0123456789");
});

test("conditions of reads", async () => {
  const { ETag = "" } = await put("digits");
  const now = (await get("digits")).headers["last-modified"] as string;
  const past = new Date(0).toUTCString();
  const cases: [Record<string, string>, number][] = [
    [{ "if-match": `"other", ${ETag}` }, 200],
    [{ "if-match": '"other"' }, 412],
    [{ "if-none-match": `W/${ETag}` }, 304],
    [{ "if-modified-since": now }, 304],
    [{ "if-modified-since": past }, 200],
    [{ "if-modified-since": "no date" }, 200],
    [{ "if-unmodified-since": past }, 412],
    [{ "if-unmodified-since": past, "if-match": ETag }, 200],
    [{ "if-modified-since": now, "if-none-match": '"other"' }, 200],
    [{ range: "bytes=1-", "if-range": ETag }, 206],
    [{ range: "bytes=1-", "if-range": '"other"' }, 200],
  ];
  for (const [headers, status] of cases) expect([headers, (await get("digits", headers)).status]).toEqual([headers, status]);
  expect((await get("digits", {}, { "response-content-type": "text/y" })).headers["content-type"]).toBe("text/y");
  expect((await get("digits", {}, { "response-content-type": "a\r\nb: c" })).code).toBe("InvalidArgument");
});

test("a copy keeps or replaces labels and tags, and checks its conditions", async () => {
  const { ETag, ChecksumCRC32 } = await put("source ä", { Metadata: { a: "1" }, Tagging: "t=1" });
  expect((await copy("kept", { Metadata: { a: "2" }, CopySourceIfMatch: ETag })).CopyObjectResult).toMatchObject({ ETag, ChecksumCRC32 });
  const replacing = { Metadata: { a: "2" }, MetadataDirective: "REPLACE", TaggingDirective: "REPLACE" } as const;
  const { CopyObjectResult } = await copy("replaced", { ...replacing, ChecksumAlgorithm: "SHA256" });
  expect(CopyObjectResult?.ChecksumSHA256).toBe(hash("sha256", "0123456789", "base64"));
  expect(await get("kept")).toMatchObject({ text: "0123456789", headers: { "x-amz-meta-a": "1" } });
  expect((await get("replaced")).headers["x-amz-meta-a"]).toBe("2");
  expect([await tagsOf("kept"), await tagsOf("replaced")]).toEqual([[{ Key: "t", Value: "1" }], []]);
  await expect(copy("kept", { IfNoneMatch: "*" })).rejects.toMatchObject({ name: "PreconditionFailed" });
  await expect(copy("new", { CopySourceIfNoneMatch: ETag })).rejects.toMatchObject({ name: "PreconditionFailed" });
  await expect(copy("new", { CopySource: "box/%zz" })).rejects.toMatchObject({ name: "InvalidArgument" });
  await expect(copy("source ä")).rejects.toMatchObject({ name: "InvalidRequest" });
  await copy("source ä", replacing);
  expect((await get("source ä")).headers).toMatchObject({ "x-amz-meta-a": "2", etag: ETag });
});

test("tags change, and the ETag stays", async () => {
  const Key = "tagged";
  const { ETag } = await put(Key);
  const TagSet = [{ Key: "ä", Value: "<&>" }];
  await gateway.client.send(new sdk.PutObjectTaggingCommand({ Bucket, Key, Tagging: { TagSet } }));
  expect([await tagsOf(Key), (await get(Key)).headers.etag]).toEqual([TagSet, ETag]);
  await gateway.client.send(new sdk.DeleteObjectTaggingCommand({ Bucket, Key }));
  expect(await tagsOf(Key)).toEqual([]);
});

test("a delete of many keys reports each", async () => {
  for (const key of ["many/a", "many/b", "many/c"]) await put(key);
  const remove = (Objects: sdk.ObjectIdentifier[], Quiet = false): Promise<sdk.DeleteObjectsCommandOutput> =>
    gateway.client.send(new sdk.DeleteObjectsCommand({ Bucket, Delete: { Objects, Quiet } }));
  expect(await remove([{ Key: "many/a" }, { Key: "many/b", ETag: '"other"' }, { Key: "missing" }])).toMatchObject({
    Deleted: [{ Key: "many/a" }, { Key: "missing" }],
    Errors: [{ Key: "many/b", Code: "PreconditionFailed" }],
  });
  expect((await remove([{ Key: "many/c" }], true)).Deleted).toBe(undefined);
  expect([(await get("many/a")).status, (await get("many/b")).status, (await get("many/c")).status]).toEqual([404, 200, 404]);
  await expect(remove(Array.from({ length: 1001 }, () => ({ Key: "many/b" })))).rejects.toMatchObject({ name: "MalformedXML" });
});

test("the parts of an object are read by number and listed in its attributes", async () => {
  const bucket = await new Store().bucket(gateway.callerOf({}), Bucket);
  const value = hash("sha256", "ab", "base64");
  const parts = Array.from({ length: 10_000 }, () => ({ sizeBytes: 2, checksum: value }));
  const checksum = { algorithm: "SHA256", value: `${value}-10000` } as const;
  await using staged = await stage(bucket, "parts");
  await staged.append(Buffer.alloc(20_000, "ab"));
  await publish(bucket, "parts", staged, { etag: "e-10000", headers: [], metadata: [], parts, checksum });
  const last = await gateway.client.send(new sdk.GetObjectCommand({ Bucket, Key: "parts", PartNumber: 10_000 }));
  expect(last).toMatchObject({ PartsCount: 10_000, ContentRange: "bytes 19998-19999/20000", ChecksumSHA256: value });
  expect(await last.Body?.transformToString()).toBe("ab");
  await put("digits");
  expect([(await get("digits", {}, { partNumber: "1" })).status, (await get("digits", {}, { partNumber: "2" })).status]).toEqual([
    206, 416,
  ]);
  const ObjectAttributes: sdk.ObjectAttributes[] = ["ETag", "Checksum", "ObjectParts", "ObjectSize"];
  const asked = { Bucket, Key: "parts", ObjectAttributes, MaxParts: 1, PartNumberMarker: "1500" };
  expect(await gateway.client.send(new sdk.GetObjectAttributesCommand(asked))).toMatchObject({
    ETag: "e-10000",
    ObjectSize: 20_000,
    Checksum: { ChecksumSHA256: value, ChecksumType: "COMPOSITE" },
    ObjectParts: { TotalPartsCount: 10_000, IsTruncated: true, Parts: [{ PartNumber: 1501, Size: 2, ChecksumSHA256: value }] },
  });
});

test("copies take the headers that the AWS command line and s3cmd add", async () => {
  await put("headers", { Tagging: "a=1" });
  const send = async (headers: Record<string, string>): Promise<string | null> =>
    (await gateway.send({ method: "PUT", path: "/box/headers-2", headers: { "x-amz-copy-source": "box/headers", ...headers } })).code;
  const codes = ["EXCLUDE", "COPY", "OTHER"].map((value) => send({ "x-amz-object-annotation-directive": value }));
  expect(await Promise.all(codes)).toEqual([null, null, "InvalidArgument"]);
  const { headers } = await gateway.send({ method: "HEAD", path: "/box/headers" });
  const echoed = Object.entries(headers).filter(([name]) => name.startsWith("x-amz-") && name !== "x-amz-request-id");
  expect(await send(Object.fromEntries(echoed.map(([name, value]) => [name, String(value)])))).toBeNull();
  for (const path of ["/box", "/missing"])
    expect((await gateway.send({ method: "HEAD", path })).headers["x-amz-bucket-region"]).toBe("us-east-1");
});

test("a refusal names its cause and the next step", async () => {
  const foreign = gateway.clientOf({ uid: 2000 }).send(new sdk.PutObjectCommand({ Bucket, Key: "k", Body: "x" }));
  await expect(foreign).rejects.toThrow(/^Access Denied. The permissions of the files .* on a mount.$/);
  expect((await gateway.send({ path: "/box/k" }, null)).body.toString()).toContain("no signature, and no policy or ACL");
  const Delete = { Objects: [{ Key: "a\u0001" }] };
  await expect(gateway.client.send(new sdk.DeleteObjectsCommand({ Bucket, Delete }))).rejects.toThrow("delete that object by itself");
});

test("a completed upload has a whole URL as its location", async () => {
  const object = { Bucket, Key: "located/ä +" };
  const { UploadId } = await gateway.client.send(new sdk.CreateMultipartUploadCommand(object));
  const { ETag } = await gateway.client.send(new sdk.UploadPartCommand({ ...object, UploadId, PartNumber: 1, Body: "x" }));
  const completion = { ...object, UploadId, MultipartUpload: { Parts: [{ PartNumber: 1, ETag }] } };
  const { Location } = await gateway.client.send(new sdk.CompleteMultipartUploadCommand(completion));
  expect(Location).toBe(`${gateway.endpoint}/box/located/%C3%A4%20%2B`);
});
