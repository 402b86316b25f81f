/** What the SDK's signer signs is accepted, and nothing that was changed afterwards. */
import { ManualClock } from "@cfs/core/testing";
import { afterAll, beforeAll, expect, test } from "vitest";
import { MapService } from "../testing/map-service.ts";
import type { WireRequest } from "../testing/signed-requests.ts";
import { TestGateway } from "../testing/test-gateway.ts";

const [service, clock] = [new MapService(), new ManualClock()];
let gateway: TestGateway;
beforeAll(async () => void (gateway = await TestGateway.start({ service: () => service, clock })));
afterAll(() => gateway[Symbol.asyncDispose]());

const put = { method: "PUT", path: "/b/a key", query: { "x-id": "a b" }, headers: { "x-amz-meta-note": "n" }, body: "data" };
const codeOf = async (wire: WireRequest): Promise<string | null> => (await gateway.sendWire(wire)).code;

function withHeader(wire: WireRequest, name: string, value: string): WireRequest {
  return { ...wire, headers: { ...wire.headers, [name]: value } };
}

test.for([undefined, 60])("a signature covers the whole request (expires in %s)", async (expiresIn) => {
  const wire = await gateway.sign(put, gateway.credentials, expiresIn);
  const changed = [
    { ...wire, method: "GET" },
    { ...wire, url: wire.url.replace("/b/", "/c/") },
    { ...wire, url: wire.url.replace("key", "key/") },
    { ...wire, url: wire.url.replace("x-id=a", "x-id=b") },
    { ...wire, url: `${wire.url}&x-amz-acl=public-read` },
    withHeader(wire, "host", "other.s3.test"),
    await gateway.sign(put, { ...gateway.credentials, secretAccessKey: "wrong" }, expiresIn),
  ];
  for (const each of changed) expect(await codeOf(each)).toBe("SignatureDoesNotMatch");
  expect(await codeOf(withHeader(wire, "x-amz-acl", "public-read"))).toBe("AccessDenied");
  expect(await codeOf(withHeader(wire, "x-amz-copy-source", "b/secret"))).toBe("AccessDenied");
  expect(service.objects.size).toBe(0);
  // These are other spellings of the same request.
  for (const url of [wire.url, wire.url.replace("key", "%6bey"), wire.url.replace("a%20b", "a+b")])
    expect(await codeOf({ ...wire, url })).toBeNull();
  expect(service.objects.get("b/a key")?.request.headers.get("x-amz-meta-note")).toBe("n");
  service.objects.clear();
});

test("a signature in a header holds for 15 minutes on both sides, and one in a URL as it says", async () => {
  const [wire, presigned] = [await gateway.sign(put), await gateway.sign(put, gateway.credentials, 3600)];
  const codes = [];
  for (const seconds of [-901, -900, 900, 901, 3600, 3601]) {
    clock.advance(seconds * 1000);
    codes.push([await codeOf(wire), await codeOf(presigned)]);
    clock.advance(-seconds * 1000);
  }
  const [skewed, denied] = ["RequestTimeTooSkewed", "AccessDenied"];
  expect(codes).toEqual([
    [skewed, denied],
    [null, null],
    [null, null],
    [skewed, null],
    [skewed, null],
    [skewed, denied],
  ]);
  expect(await codeOf({ ...presigned, url: presigned.url.replace("=3600", "=604801") })).toBe("AuthorizationQueryParametersError");
});

test("a revoked key stops with the next request", async () => {
  const credentials = gateway.addKey();
  const presigned = await gateway.sign(put, credentials, 60);
  expect(await codeOf(presigned)).toBeNull();
  gateway.keys.delete(credentials.accessKeyId);
  expect(await codeOf(presigned)).toBe("InvalidAccessKeyId");
});

test("other kinds of signature are refused with their reason", async () => {
  const wire = await gateway.sign(put);
  const authorization = wire.headers["authorization"] ?? "";
  const cases: [WireRequest, string][] = [
    [withHeader(wire, "authorization", "Bearer c2ln"), "InvalidRequest"],
    [withHeader(wire, "authorization", "AWS KEY"), "InvalidArgument"],
    [{ method: "GET", url: "/b/k?AWSAccessKeyId=KEY&Signature=c2ln", headers: {} }, "AccessDenied"],
    [{ ...wire, url: `${wire.url}&AWSAccessKeyId=KEY` }, "InvalidArgument"],
    [withHeader(wire, "authorization", authorization.replace("/s3/", "/sts/")), "AuthorizationHeaderMalformed"],
    [withHeader(wire, "authorization", authorization.replace(/, Signature.*/, "")), "AuthorizationHeaderMalformed"],
    [withHeader(wire, "authorization", authorization.replace("host;", "")), "AccessDenied"],
    [withHeader(wire, "authorization", authorization.slice(0, -1)), "SignatureDoesNotMatch"],
    [withHeader(wire, "x-amz-date", "20231115T000000Z"), "AuthorizationHeaderMalformed"],
    [withHeader(wire, "x-amz-date", "never"), "AccessDenied"],
    [withHeader(wire, "x-amz-security-token", "token"), "InvalidToken"],
    [{ ...wire, url: `${wire.url}&X-Amz-Signature=0` }, "InvalidArgument"],
    [{ ...wire, body: "else" }, "XAmzContentSHA256Mismatch"],
  ];
  for (const [each, code] of cases) expect(await codeOf(each)).toBe(code);
});

test("a checksum in a presigned URL is verified, unless it is the SDK's placeholder", async () => {
  const codes = [];
  for (const crc of ["AAAAAA==", "AAAAAQ=="]) {
    const query = { "x-amz-checksum-crc32": crc, "x-amz-sdk-checksum-algorithm": "CRC32" };
    codes.push(await codeOf(await gateway.sign({ ...put, query }, gateway.credentials, 60)));
  }
  expect(codes).toEqual([null, "BadDigest"]);
});

test("a refusal for the version or the time says what to do", async () => {
  const textOf = async (wire: WireRequest): Promise<string> => (await gateway.sendWire(wire)).body.toString();
  const wire = await gateway.sign(put);
  expect(await textOf(withHeader(wire, "authorization", "Bearer c2ln"))).toContain("Please use AWS4-HMAC-SHA256.</Message>");
  clock.advance(3_600_000);
  expect(await textOf(wire)).toMatch(/signed at \S+Z, and the gateway's clock shows \S+Z. Set the clock/);
});
