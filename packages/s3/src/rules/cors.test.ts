import { expect, test } from "vitest";
import { Bucket, FeatureBed, outcome } from "../testing/feature-bed.ts";

test("the first rule that fits answers a preflight and marks other answers, also errors", async () => {
  await using bed = await FeatureBed.start();
  const origin = "https://app.example.org";
  const ask = (method: string, headers: Record<string, string> = {}) =>
    bed.gateway.send({ method: "OPTIONS", path: "/box/k", headers: { origin, "access-control-request-method": method, ...headers } }, null);
  expect([(await ask("GET")).status, await outcome(bed.s3.getBucketCors({ Bucket }))]).toEqual([403, "NoSuchCORSConfiguration"]);
  const CORSRules = [
    { AllowedOrigins: ["https://*.example.org"], AllowedMethods: ["PUT"], AllowedHeaders: ["X-Amz-*"], MaxAgeSeconds: 60 },
    { AllowedOrigins: ["*"], AllowedMethods: ["GET"], ExposeHeaders: ["ETag"] },
  ];
  await bed.s3.putBucketCors({ Bucket, CORSConfiguration: { CORSRules } });
  expect((await bed.s3.getBucketCors({ Bucket })).CORSRules).toEqual(CORSRules);
  expect((await ask("PUT", { "access-control-request-headers": "x-amz-date, X-AMZ-acl" })).headers).toMatchObject({
    "access-control-allow-origin": origin,
    "access-control-allow-headers": "x-amz-date, x-amz-acl",
    "access-control-max-age": "60",
  });
  const refused = [ask("DELETE"), ask("PUT", { "access-control-request-headers": "other" }), ask("PUT", { origin: `${origin}.test` })];
  expect((await Promise.all(refused)).map(({ status }) => status)).toEqual([403, 403, 403]);
  const { status, headers } = await bed.gateway.send({ path: "/box/k", headers: { origin } }, null);
  expect([status, headers["access-control-allow-origin"], headers["access-control-allow-credentials"]]).toEqual([403, "*", undefined]);

  const bad = [{ AllowedMethods: ["PATCH"] }, { AllowedOrigins: ["*.*"] }, { ExposeHeaders: ["a\nb"] }];
  const put = (change: object) =>
    outcome(bed.s3.putBucketCors({ Bucket, CORSConfiguration: { CORSRules: [{ ...CORSRules[1]!, ...change }] } }));
  expect(await Promise.all(bad.map(put))).toEqual(bad.map(() => "InvalidRequest"));
});
