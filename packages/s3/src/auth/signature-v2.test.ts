/** Signature version 2. Each test spells out the text that the client signs. */
import { createHmac, hash } from "node:crypto";
import { ManualClock } from "@cfs/core/testing";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { MapService } from "../testing/map-service.ts";
import type { WireRequest } from "../testing/signed-requests.ts";
import { TestGateway } from "../testing/test-gateway.ts";

const service = new MapService();
const clock = new ManualClock();
const date = new Date(clock.wallTime().sec * 1000).toUTCString();
const expires = clock.wallTime().sec + 3600;
let gateway: TestGateway;
beforeAll(async () => void (gateway = await TestGateway.start({ service: () => service, clock })));
beforeEach(() => service.objects.clear());
afterAll(() => gateway[Symbol.asyncDispose]());

const signed = (text: string): string => createHmac("sha1", gateway.credentials.secretAccessKey).update(text).digest("base64");
const codeOf = async (wire: WireRequest): Promise<string | null> => (await gateway.sendWire(wire)).code;

function byHeader(url: string, text: string, headers: Record<string, string> = { date }): WireRequest {
  const authorization = `AWS ${gateway.credentials.accessKeyId}:${signed(text)}`;
  return { method: text.split("\n")[0] ?? "", url, headers: { ...headers, authorization }, body: "data" };
}

function byUrl(url: string, text: string, headers: Record<string, string> = {}): WireRequest {
  const own = `AWSAccessKeyId=${gateway.credentials.accessKeyId}&Expires=${expires}&Signature=${encodeURIComponent(signed(text))}`;
  return { method: text.split("\n")[0] ?? "", url: `${url}${url.includes("?") ? "&" : "?"}${own}`, headers, body: "data" };
}

test("a signature names the bucket, whether the path or the host has it", async () => {
  const host = "b.s3.test";
  const wires = [
    byHeader("/b/a%20%C3%A4", `PUT\n\n\n${date}\n/b/a%20%C3%A4`),
    byHeader("/a%20%c3%a4", `PUT\n\n\n${date}\n/b/a%20%c3%a4`, { date, host }),
    byHeader("/b/a%20%C3%A4", `PUT\n\n\n\nx-amz-date:${date}\n/b/a%20%C3%A4`, { date: "ignored", "x-amz-date": date }),
    byUrl("/b/%61%20%C3%A4", `PUT\n\n\n${expires}\n/b/a%20%C3%A4`),
    byUrl("/a%20%C3%A4", `PUT\n\n\n${expires}\n/b/a%20%C3%A4`, { host }),
  ];
  for (const wire of wires) {
    expect(await codeOf(wire)).toBeNull();
    expect(service.textOf("b/a ä")).toBe("data");
    service.objects.clear();
    expect(await codeOf({ ...wire, headers: { ...wire.headers, host: "other.s3.test" } })).toBe("SignatureDoesNotMatch");
  }
});

test("signed headers that come in the URL take effect", async () => {
  const md5 = hash("md5", "data", "base64");
  const url = `/b/k?content-type=a%2Fb&Content-MD5=${encodeURIComponent(md5)}&x-amz-meta-b=%C3%A4`;
  const wire = byUrl(url, `PUT\n${md5}\na/b\n${expires}\nx-amz-meta-a:1\nx-amz-meta-b:ä\n/b/k`, { "x-amz-meta-a": "1" });
  expect(await codeOf({ ...wire, body: "else" })).toBe("BadDigest");
  expect(await codeOf({ ...wire, headers: { ...wire.headers, "content-type": "text/html" } })).toBe("SignatureDoesNotMatch");
  expect(await codeOf(wire)).toBeNull();
  expect(service.objects.get("b/k")?.request.headers.get("content-type")).toBe("a/b");
});

test("the holder of a URL can add nothing to it", async () => {
  const wire = byUrl("/b/k", `PUT\n\n\n${expires}\n/b/k`);
  const added = ["acl", "retention", "legal-hold", "uploadId=1&partNumber=1", "x-amz-acl=public-read", "X-Amz-Copy-Source=b/secret"];
  const changed: WireRequest[] = [
    ...added.map((parameter) => ({ ...wire, url: `${wire.url}&${parameter}` })),
    { ...wire, method: "DELETE", body: undefined },
    { ...wire, url: wire.url.replace("/k", "/k/") },
    { ...wire, url: wire.url.replace(`=${expires}`, `=${expires + 1}`) },
    { ...wire, headers: { "x-amz-acl": "public-read" } },
    { ...wire, headers: { "content-type": "text/html" } },
  ];
  for (const each of changed) expect([each.url, await codeOf(each)]).toEqual([each.url, "SignatureDoesNotMatch"]);
  expect(await codeOf(byHeader("/b/k", `PUT\n\n\n${expires}\n/b/k`, { date: String(expires) }))).toBe("AccessDenied");
  expect(service.objects.size).toBe(0);
});

test("the holder of a URL cannot hide its version in another parameter", async () => {
  const text = `GET\n\n\n${expires}\n/b/k?response-content-type=a&versionId=1`;
  const get = (url: string): Promise<string | null> => codeOf({ ...byUrl(url, text), body: undefined });
  expect(await get("/b/k?versionId=1&response-content-type=a")).toBe("NoSuchKey");
  expect(await get("/b/k?response-content-type=a%26versionId%3D1")).toBe("SignatureDoesNotMatch");
});

test("a header holds for 15 minutes, and a URL until its end", async () => {
  const wires = [byHeader("/b/k", `PUT\n\n\n${date}\n/b/k`), byUrl("/b/k", `PUT\n\n\n${expires}\n/b/k`)];
  const codes = [];
  for (const seconds of [-901, 900, 3600, 3601]) {
    clock.advance(seconds * 1000);
    codes.push(await Promise.all(wires.map(codeOf)));
    clock.advance(-seconds * 1000);
  }
  const skewed = "RequestTimeTooSkewed";
  expect(codes).toEqual([
    [skewed, null],
    [null, null],
    [skewed, null],
    [skewed, "AccessDenied"],
  ]);
});
