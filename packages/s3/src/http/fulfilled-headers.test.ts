/** A request that asks for what the gateway does is served. One that asks for more is refused. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { Bucket, FeatureBed, outcome } from "../testing/feature-bed.ts";
import type { RawRequest } from "../testing/signed-requests.ts";

let bed: FeatureBed;
beforeAll(async () => {
  bed = await FeatureBed.start();
  await bed.put("source", "text");
});
afterAll(() => bed[Symbol.asyncDispose]());

const codeOf = async (request: RawRequest): Promise<string | null> => (await bed.gateway.send(request)).code;
const allUsers = 'uri="http://acs.amazonaws.com/groups/global/AllUsers"';

test("each listing may ask for the status of restores", async () => {
  for (const query of [{ "fetch-owner": "true" }, { "list-type": "2" }, { versions: "" }]) {
    const list = (value: string): RawRequest => ({ path: "/box", query, headers: { "x-amz-optional-object-attributes": value } });
    expect((await bed.gateway.send(list("RestoreStatus"))).text).toContain("<Key>source</Key>");
    expect(await codeOf(list("Other"))).toBe("NotImplemented");
  }
});

test.for([
  ["x-amz-storage-class", "", "GLACIER", "InvalidStorageClass"],
  ["x-amz-acl", "", "secret", "InvalidArgument"],
  ["x-amz-security-token", "", "token", "InvalidToken"],
  ["x-amz-website-redirect-location", "", "/other", "NotImplemented"],
  ["x-amz-object-lock-mode", "", "COMPLIANCE", "InvalidRequest"],
  ["x-amz-object-lock-legal-hold", "OFF", "ON", "InvalidRequest"],
  ["x-amz-server-side-encryption-bucket-key-enabled", "true", "twice", "NotImplemented"],
  ["x-amz-metadata-directive", "REPLACE", "COPY", "NotImplemented"],
  ["x-amz-checksum-type", "FULL_OBJECT", "COMPOSITE", "NotImplemented"],
  ["x-amz-checksum-algorithm", "SHA1", "MD4", "InvalidRequest"],
  ["x-amz-expected-bucket-owner", "000000001000", "2000", "AccessDenied"],
  ["x-amz-grant-full-control", 'id="1000"', 'id="1000", id=2000', "NotImplemented"],
  ["x-amz-grant-read", allUsers, "everybody", "InvalidArgument"],
] as const)("an upload may have %s: %j, and not %j", async ([name, accepted, refused, code]) => {
  const put = (value: string): Promise<string | null> =>
    codeOf({ method: "PUT", path: `/box/${name}`, headers: { [name]: value }, body: "x" });
  expect([await put(refused), await bed.get(name)]).toEqual([code, "NoSuchKey"]);
  expect([await put(accepted), await bed.get(name)]).toEqual([null, "x"]);
});

test("accepted headers have their effect, and an empty source is no upload", async () => {
  const headers = { "x-amz-grant-read": allUsers, "x-amz-checksum-algorithm": "SHA1", "x-amz-meta-empty": "" };
  const stored = await bed.gateway.send({ method: "PUT", path: "/box/k", headers, body: "x" });
  expect(stored.headers).toHaveProperty("x-amz-checksum-sha1");
  expect(await codeOf({ method: "PUT", path: "/box/k", headers: { "x-amz-copy-source": "" }, body: "" })).toBe("InvalidArgument");
  expect(await bed.gateway.send({ path: "/box/k" }, null)).toMatchObject({ text: "x", headers: { "x-amz-meta-empty": "" } });
  const copy = (owner: string): Promise<string> =>
    outcome(bed.s3.copyObject({ Bucket, Key: "copy", CopySource: "box/k", ExpectedSourceBucketOwner: owner }));
  expect([await copy("1000"), await copy("0")]).toEqual(["ok", "AccessDenied"]);
});

test("a part may repeat the headers that began its upload", async () => {
  const headers = {
    "x-amz-acl": "private",
    "x-amz-storage-class": "STANDARD",
    "x-amz-checksum-algorithm": "SHA1",
    "x-amz-checksum-type": "COMPOSITE",
  };
  const { text } = await bed.gateway.send({ method: "POST", path: "/box/parts", query: { uploads: "" }, headers });
  const query = { uploadId: /<UploadId>(\w+)/.exec(text)?.[1] ?? "", partNumber: "1" };
  expect(await codeOf({ method: "PUT", path: "/box/parts", query, headers, body: "x" })).toBeNull();
});

test("a bucket can be made with tags, and can turn off what it does not have", async () => {
  const { s3 } = bed;
  const Tags = [{ Key: "team", Value: "a" }];
  await s3.createBucket({ Bucket: "tagged", CreateBucketConfiguration: { Tags } });
  expect((await s3.getBucketTagging({ Bucket: "tagged" })).TagSet).toEqual(Tags);
  const accelerate = (Status: "Enabled" | "Suspended"): Promise<unknown> =>
    s3.putBucketAccelerateConfiguration({ Bucket, AccelerateConfiguration: { Status } });
  const calls: [Promise<unknown>, string][] = [
    [s3.getBucketWebsite({ Bucket }), "NoSuchWebsiteConfiguration"],
    [s3.getBucketReplication({ Bucket }), "ReplicationConfigurationNotFoundError"],
    [s3.deleteBucketWebsite({ Bucket: "tagged" }), "ok"],
    [s3.listBucketMetricsConfigurations({ Bucket }), "ok"],
    [s3.getBucketLogging({ Bucket: "missing" }), "NoSuchBucket"],
    [s3.putBucketLogging({ Bucket, BucketLoggingStatus: {} }), "ok"],
    [s3.putBucketLogging({ Bucket, BucketLoggingStatus: { LoggingEnabled: { TargetBucket: "a", TargetPrefix: "" } } }), "NotImplemented"],
    [accelerate("Suspended"), "ok"],
    [accelerate("Enabled"), "NotImplemented"],
    [s3.putBucketRequestPayment({ Bucket, RequestPaymentConfiguration: { Payer: "Requester" } }), "NotImplemented"],
  ];
  expect(await Promise.all(calls.map(([call]) => outcome(call)))).toEqual(calls.map(([, expected]) => expected));
  expect(await outcome(s3.headBucket({ Bucket: "tagged" }))).toBe("ok");
});

test.for([
  ["UTF-8", (text: string) => Buffer.from(`\ufeff${text}`)],
  ["UTF-16LE", (text: string) => Buffer.from(`\ufeff${text}`, "utf16le")],
  ["UTF-16BE", (text: string) => Buffer.from(`\ufeff${text}`, "utf16le").swap16()],
] as const)("documents in %s with a byte order mark are read, and come back without it", async ([name, encoded]) => {
  const policy = JSON.stringify({ Statement: { Effect: "Deny", Principal: "*", Action: "s3:*", Resource: "arn:aws:s3:::box/ä" } });
  const tags = `<TagSet><Tag><Key>ä</Key><Value>${name}</Value></Tag></TagSet>`;
  expect(await codeOf({ method: "PUT", path: "/box", query: { policy: "" }, body: encoded(policy) })).toBeNull();
  expect((await bed.gateway.send({ path: "/box", query: { policy: "" } })).body).toEqual(Buffer.from(policy));
  const body = encoded(`<?xml version="1.0" encoding="${name}"?>\r\n<Tagging>${tags}</Tagging>`);
  expect(await codeOf({ method: "PUT", path: "/box", query: { tagging: "" }, body })).toBeNull();
  expect((await bed.gateway.send({ path: "/box", query: { tagging: "" } })).text).toContain(tags);
});
