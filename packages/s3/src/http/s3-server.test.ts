/** The server with the AWS SDK and with single requests: names, routes, headers and errors. */
import { createHash } from "node:crypto";
import { Readable } from "node:stream";
import { GetObjectCommand, PutObjectCommand } from "@aws-sdk/client-s3";
import { CfsError } from "@cfs/core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { MapService } from "../testing/map-service.ts";
import type { RawRequest } from "../testing/signed-requests.ts";
import { TestGateway } from "../testing/test-gateway.ts";
import { readXml } from "../xml/xml-reader.ts";
import { checksumAlgorithms } from "./checksums.ts";

const service = new MapService(
  [
    { name: "DeleteBucket", handle: () => ({ status: 204 }) },
    { name: "HeadObject", handle: () => ({ headers: { "content-length": "12345" } }) },
    { name: "HeadBucket", handle: () => Promise.reject(new CfsError("QUOTA", "it is full")) },
    { name: "ListBuckets", handle: () => Promise.reject(new TypeError("a defect")) },
    { name: "Preflight", handle: ({ key }) => ({ body: key }) },
    { name: "CompleteMultipartUpload", handle: async (request) => ({ body: (await readXml(request, "Parts")).content }) },
  ],
  [
    {
      headers: { GetObject: ["x-amz-expected-bucket-owner"] },
      intercept(request, next) {
        request.responseHeaders["vary"] = "Origin";
        return next({ ...request, isPublic: request.bucket === "public" });
      },
    },
  ],
);
let gateway: TestGateway;
beforeAll(async () => void (gateway = await TestGateway.start({ service: () => service })));
afterAll(() => gateway[Symbol.asyncDispose]());

const put = { method: "PUT", path: "/b/refused", body: "data" };

test.for(["plain", "a b+c%20d", "ä/😀/?#&=", "a//b/../c/./", "/first", "!'()*~:@,;$"])("the key %s arrives as it is", async (Key) => {
  await gateway.client.send(new PutObjectCommand({ Bucket: "b", Key, Body: Key, Metadata: { note: "two   spaces" } }));
  expect(service.textOf(`b/${Key}`)).toBe(Key);
  const read = await gateway.client.send(new GetObjectCommand({ Bucket: "b", Key, ResponseContentDisposition: "a + b" }));
  expect([await read.Body?.transformToString(), read.ContentDisposition]).toEqual([Key, "a + b"]);
});

test.for(checksumAlgorithms)("the SDK and the server agree on %s, in a header and in a trailer", async (ChecksumAlgorithm) => {
  const bytes = Buffer.from(Array.from({ length: 300_001 }, (_, at) => (at * at) >> 7));
  const stream = Readable.from([bytes.subarray(0, 70_001), bytes.subarray(70_001)]);
  for (const Body of [bytes, stream]) {
    const input = { Bucket: "b", Key: "sum", Body, ContentLength: bytes.length, ContentEncoding: "gzip", ChecksumAlgorithm };
    const answer = await gateway.client.send(new PutObjectCommand(input));
    expect(answer.ETag).toBe(`"${createHash("md5").update(bytes).digest("hex")}"`);
    expect(answer[`Checksum${ChecksumAlgorithm}`]).toBeDefined();
    expect(service.objects.get("b/sum")?.bytes.equals(bytes)).toBe(true);
    expect(service.objects.get("b/sum")?.request.headers.get("content-encoding")).toBe("gzip");
  }
});

test("a virtual host names the bucket", async () => {
  await gateway.send({ method: "PUT", path: "/dir/key", headers: { host: "my.photos.S3.test:9000" }, body: "hosted" });
  expect(service.textOf("my.photos/dir/key")).toBe("hosted");
  expect((await gateway.send({ path: "/my.photos/dir/key", headers: { host: "s3.test" } })).text).toBe("hosted");
});

test.for<[string, Partial<RawRequest>]>([
  ["NotImplemented", { query: { unknown: "" } }],
  ["NotImplemented", { query: { partNumber: "1" } }],
  ["NotImplemented", { query: { tagging: "" } }],
  ["NotImplemented", { method: "DELETE", path: "/b", query: { website: "" } }],
  ["NotImplemented", { method: "GET", query: { torrent: "" } }],
  ["NotImplemented", { headers: { "x-amz-server-side-encryption": "AES256" } }],
  ["NotImplemented", { query: { "X-Amz-Server-Side-Encryption": "AES256" } }],
  ["NotImplemented", { headers: { "if-none-match": "*" } }],
  ["NotImplemented", { headers: { "content-range": "bytes 4-7/8" } }],
  ["NotImplemented", { headers: { "x-amz-copy-source": "b/plain" } }],
  ["NotImplemented", { headers: { "x-amz-content-sha256": "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD" } }],
  ["MethodNotAllowed", { method: "PATCH" }],
  ["MethodNotAllowed", { method: "POST" }],
  ["InvalidBucketName", { path: "//key" }],
  ["KeyTooLongError", { path: `/b/${"ä".repeat(513)}` }],
  ["BadDigest", { headers: { "content-md5": Buffer.alloc(16).toString("base64") } }],
  ["InvalidDigest", { headers: { "content-md5": "short" } }],
  ["BadDigest", { headers: { "x-amz-checksum-crc32": "AAAAAA==" } }],
  ["BadDigest", { headers: { "x-amz-checksum-crc64nvme": "AAAAAAAAAAA=" } }],
  ["InvalidRequest", { headers: { "x-amz-checksum-sha1": "AAAAAA==" } }],
  ["InvalidRequest", { headers: { "x-amz-checksum-crc32": "AAAAAA==", "x-amz-checksum-crc32c": "AAAAAA==" } }],
  ["InvalidRequest", { headers: { "x-amz-sdk-checksum-algorithm": "MD4" } }],
  ["InvalidRequest", { headers: { "content-encoding": "aws-chunked", "x-amz-decoded-content-length": "1" } }],
  ["XAmzContentSHA256Mismatch", { headers: { "x-amz-content-sha256": "0".repeat(64) } }],
  ["InvalidArgument", { headers: { "x-amz-content-sha256": "other" } }],
  ["InvalidArgument", { query: { "x-amz-meta-a": "line\r\nbreak" } }],
  ["EntityTooLarge", { headers: { "content-length": String(5 * 2 ** 30 + 1) } }],
  ["MaxMessageLengthExceeded", { method: "POST", query: { uploadId: "1" }, headers: { "content-length": String(2 ** 22 + 1) } }],
  ["RequestHeaderSectionTooLarge", { headers: { "x-amz-meta-a": "a".repeat(33_000) } }],
  ["RequestHeaderSectionTooLarge", { headers: Object.fromEntries(Array.from({ length: 600 }, (_, at) => [`h${at}`, "1"])) }],
])("%s: case %#", async ([code, change]) => {
  expect((await gateway.send({ ...put, ...change })).code).toBe(code);
  expect(service.objects.has("b/refused")).toBe(false);
});

test("a broken URL is refused", async () => {
  const codes = [];
  for (const url of ["/b/%ff", "/b/%", "/b/k?a=%ed%a0%80", "/b/k?a=1&a=2"])
    codes.push((await gateway.sendWire({ method: "GET", url, headers: {} })).code);
  expect(codes).toEqual(["InvalidURI", "InvalidURI", "InvalidURI", "InvalidArgument"]);
});

test("only an interceptor admits a request without a key, and a read-only key changes nothing", async () => {
  expect((await gateway.send(put, null)).code).toBe("AccessDenied");
  expect((await gateway.send({ ...put, path: "/public/k" }, null)).status).toBe(200);
  const reader = gateway.addKey({ isReadOnly: true });
  expect((await gateway.send({ ...put, path: "/public/k", body: "new" }, reader)).code).toBe("AccessDenied");
  const read = { path: "/public/k", query: { v: "3" }, headers: { "x-amz-expected-bucket-owner": "1" } };
  expect((await gateway.send(read, reader)).text).toBe("data");
  const presigned = await gateway.sign(put, gateway.credentials, 60);
  expect((await gateway.sendWire({ ...presigned, method: "OPTIONS" })).text).toBe("refused");
});

test("errors have the form of S3, and are reported", async () => {
  const missing = await gateway.send({ path: "/b/<none>" });
  expect(missing).toMatchObject({ status: 404, headers: { vary: "Origin", "content-type": "application/xml" } });
  expect(missing.text).toContain(
    `<Key>&lt;none&gt;</Key><Resource>/b/&lt;none&gt;</Resource><RequestId>${String(missing.headers["x-amz-request-id"])}</RequestId>`,
  );
  expect(gateway.answers.at(-1)).toMatchObject({ operation: "GetObject", status: 404, code: "NoSuchKey", accessKey: "TESTKEY0" });
  expect(await gateway.send({ method: "HEAD", path: "/b" })).toMatchObject({ status: 403, text: "" });
  expect(await gateway.send({ path: "/" })).toMatchObject({ status: 500, code: "InternalError" });
});

test("responses have the right length, and keep the bytes of their headers", async () => {
  expect((await gateway.send({ method: "HEAD", path: "/b/k" })).headers["content-length"]).toBe("12345");
  expect((await gateway.send({ method: "DELETE", path: "/b" })).headers["content-length"]).toBeUndefined();
  await gateway.send({ ...put, path: "/b/k" });
  const named = await gateway.send({ path: "/b/k", query: { "response-content-disposition": "名.txt" } });
  expect(Buffer.from(named.headers["content-disposition"] ?? "", "latin1").toString()).toBe("名.txt");
  expect((await gateway.send({ path: "/b/k", query: { "response-content-disposition": "a\r\nb: c" } })).code).toBe("InvalidArgument");
});

test("the checksum header of a completion is not that of its body", async () => {
  const headers = { "x-amz-checksum-crc32": "AAAAAA==-2" };
  expect((await gateway.send({ method: "POST", path: "/b/k", query: { uploadId: "1" }, headers, body: "<Parts>p</Parts>" })).text).toBe(
    "p",
  );
});
