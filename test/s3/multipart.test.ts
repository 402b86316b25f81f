/** A multipart upload on a real server, whose counters show what the completion moves. */
import { createHash, randomBytes } from "node:crypto";
import { freePort } from "@cfs/testkit";
import { expect, test } from "vitest";
import { clientOf, completionOf, movedBytes, textsOf } from "./plain-client.ts";
import { S3Site } from "./site.ts";

const md5Of = (bytes: Buffer): string => createHash("md5").update(bytes).digest("hex");

test("parts of odd sizes outlive their gateway, and become an object without moving", async () => {
  await using site = new S3Site();
  const http = `127.0.0.1:${await freePort()}`;
  await site.cluster(["--http", http]);
  const [key, gateway] = await Promise.all([site.key("--user 1000"), site.s3()]);
  const ask = clientOf(gateway, key);
  const path = "/bucket/a/object";
  await ask({ method: "PUT", path: "/bucket" });
  const [uploadId = ""] = textsOf(await ask({ method: "POST", path, query: { uploads: "" } }), "UploadId");
  const parts = [(5 << 20) + 1, (6 << 20) + 4099, 70_001].map((sizeBytes) => randomBytes(sizeBytes));
  await Promise.all(parts.map((body, at) => ask({ method: "PUT", path, query: { uploadId, partNumber: `${at + 1}` }, body })));
  await gateway.crash();

  const whole = Buffer.concat(parts);
  const before = await movedBytes(http);
  expect(before.written).toBeGreaterThanOrEqual(whole.length);
  await ask({ method: "POST", path, query: { uploadId }, body: completionOf(parts.map(md5Of)) });
  expect(await movedBytes(http)).toEqual(before);

  expect(md5Of((await ask({ path })).body)).toBe(md5Of(whole));
  const listing = await ask({ path: "/bucket", query: { "list-type": "2" } });
  expect([textsOf(listing, "Key"), textsOf(listing, "Size")]).toEqual([["a/object"], [`${whole.length}`]]);
  expect(textsOf(await ask({ path: "/bucket", query: { uploads: "" } }), "UploadId")).not.toContain(uploadId);
});
