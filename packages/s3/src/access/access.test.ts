import { expect, test } from "vitest";
import { superuser } from "../store/walk.ts";
import { Bucket, FeatureBed, outcome } from "../testing/feature-bed.ts";

const statement = (Effect: string, Action: string, path: string, Principal: unknown = "*") => ({
  Effect,
  Principal,
  Action,
  Resource: `arn:aws:s3:::box${path}`,
});

async function setPolicy(bed: FeatureBed, ...Statement: object[]): Promise<void> {
  await bed.s3.putBucketPolicy({ Bucket, Policy: JSON.stringify({ Version: "2012-10-17", Statement }) });
}

/** The status of each request, such as "GET /box/k", without a signature. */
function anonymous(bed: FeatureBed, ...lines: string[]): Promise<number[]> {
  const send = ([method = "", path = ""]: string[]) => bed.gateway.send({ method, path }, null);
  return Promise.all(lines.map(async (line) => (await send(line.split(" "))).status));
}

test("a policy opens only what it names, and only what its author can read", async () => {
  await using bed = await FeatureBed.start();
  for (const key of ["pub/a", "pub/secret", "own"]) await bed.put(key, key);
  await bed.as({ uid: 0 }).putObject({ Bucket, Key: "pub/roots", Body: "x" });
  await bed.gateway.vfs.setAttributes((await bed.find("pub/roots"))!, { mode: 0o600 }, superuser);
  expect(await anonymous(bed, "GET /box/pub/a")).toEqual([403]);
  await setPolicy(bed, statement("Allow", "s3:GetObject", "/pub/*"), statement("Deny", "s3:*", "/pub/secret"));
  expect(await anonymous(await bed.another(), "GET /box/pub/a", "HEAD /box/pub/a", "GET /box/pub/none")).toEqual([200, 200, 404]);
  const closed = ["GET /box/pub/secret", "GET /box/pub/roots", "GET /box/own", "GET /box", "PUT /box/pub/a", "DELETE /box/pub/a", "GET /"];
  expect(await anonymous(bed, ...closed)).toEqual(closed.map(() => 403));
  expect((await bed.s3.getBucketPolicyStatus({ Bucket })).PolicyStatus?.IsPublic).toBe(true);
  await bed.s3.deleteBucketPolicy({ Bucket });
  expect([await anonymous(bed, "GET /box/pub/a"), await outcome(bed.s3.getBucketPolicy({ Bucket }))]).toEqual([
    [403],
    "NoSuchBucketPolicy",
  ]);
});

test("grants come in the order of AWS: the owner, then READ, then WRITE", async () => {
  await using bed = await FeatureBed.start();
  await bed.s3.putBucketAcl({ Bucket, ACL: "public-read-write" });
  await bed.s3.putObject({ Bucket, Key: "k", Body: "x", ACL: "authenticated-read" });
  const lists = [await bed.s3.getBucketAcl({ Bucket }), await bed.s3.getObjectAcl({ Bucket, Key: "k" })];
  expect(
    lists.map(({ Grants = [] }) =>
      Grants.map(({ Grantee, Permission }) => `${Grantee?.ID ?? Grantee?.URI?.split("/").at(-1)} ${Permission}`),
    ),
  ).toEqual([
    ["1000 FULL_CONTROL", "AllUsers READ", "AllUsers WRITE"],
    ["1000 FULL_CONTROL", "AuthenticatedUsers READ"],
  ]);
});

test("a policy can demand conditions for deletes and writes", async () => {
  await using bed = await FeatureBed.start();
  const { ETag } = await bed.s3.putObject({ Bucket, Key: "a", Body: "same" });
  for (const key of ["b", "c"]) await bed.put(key, "same");
  const creates = { Null: { "s3:if-none-match": "true" }, Bool: { "s3:ObjectCreationOperation": "true" } };
  await setPolicy(
    bed,
    { ...statement("Deny", "s3:DeleteObject", "/*"), Condition: { Null: { "s3:if-match": "true" } } },
    { ...statement("Deny", "s3:PutObject", "/*"), Condition: creates },
  );
  expect(await outcome(bed.s3.deleteObject({ Bucket, Key: "a" }))).toBe("AccessDenied");
  await bed.s3.deleteObject({ Bucket, Key: "a", IfMatch: ETag });
  const { Deleted, Errors } = await bed.s3.deleteObjects({ Bucket, Delete: { Objects: [{ Key: "b", ETag }, { Key: "c" }] } });
  expect([Deleted, Errors]).toMatchObject([[{ Key: "b" }], [{ Key: "c", Code: "AccessDenied" }]]);
  expect(await outcome(bed.put("a", "new"))).toBe("AccessDenied");
  const key = { Bucket, Key: "a" };
  const { UploadId } = await bed.s3.createMultipartUpload(key);
  const part = await bed.s3.uploadPart({ ...key, UploadId, PartNumber: 1, Body: "new" });
  const completion = { ...key, UploadId, MultipartUpload: { Parts: [{ PartNumber: 1, ETag: part.ETag }] } };
  expect(await outcome(bed.s3.completeMultipartUpload(completion))).toBe("AccessDenied");
  await bed.s3.completeMultipartUpload({ ...completion, IfNoneMatch: "*" });
  expect(await bed.versions()).toEqual(["a=new*", "c=same*"]);
});

test("a Deny holds for the owner, for the source of a copy and for each of many keys", async () => {
  await using bed = await FeatureBed.start();
  for (const key of ["keep", "other"]) await bed.put(key, key);
  await setPolicy(bed, statement("Deny", "s3:*", "/keep"), statement("Deny", "s3:*Policy", ""));
  expect([await bed.get("keep"), await outcome(bed.s3.copyObject({ Bucket, Key: "c", CopySource: "box/keep" }))]).toEqual([
    "AccessDenied",
    "AccessDenied",
  ]);
  expect(await bed.s3.deleteObjects({ Bucket, Delete: { Objects: [{ Key: "keep" }, { Key: "other" }] } })).toMatchObject({
    Deleted: [{ Key: "other" }],
    Errors: [{ Key: "keep", Code: "AccessDenied" }],
  });
  await bed.s3.deleteBucketPolicy({ Bucket });
  expect(await bed.get("keep")).toBe("keep");
});

test("a user who may write gains nothing else of the owner", async () => {
  await using bed = await FeatureBed.start();
  await bed.put("own", "secret");
  await bed.gateway.vfs.setAttributes((await bed.bucket()).ino, { mode: 0o700 }, superuser);
  const guest = { AWS: "2000" };
  await setPolicy(bed, statement("Allow", "s3:PutObject", "/in/*", guest), statement("Allow", "s3:*Policy", "", guest));
  const s3 = bed.as({ uid: 2000 });
  await s3.putObject({ Bucket, Key: "in/a", Body: "gift" });
  const calls = [
    s3.copyObject({ Bucket, Key: "in/b", CopySource: "box/own" }),
    s3.putObject({ Bucket, Key: "in/b", Body: "x", ACL: "public-read" }),
    s3.deleteBucketPolicy({ Bucket }),
    s3.getObject({ Bucket, Key: "in/a" }),
    bed.as({ uid: 3000 }).putObject({ Bucket, Key: "in/b", Body: "x" }),
  ];
  expect(await Promise.all(calls.map(outcome))).toEqual(calls.map(() => "AccessDenied"));
  expect(await bed.get("in/a")).toBe("gift");
});

test("a damaged policy closes the bucket until its owner replaces it", async () => {
  await using bed = await FeatureBed.start();
  await bed.put("k", "text");
  await bed.gateway.vfs.setXattr((await bed.bucket()).ino, "trusted.cfs.s3.policy", Buffer.from("\x017"), 0, false, superuser);
  expect(await bed.get("k")).toBe("InternalError");
  await bed.s3.deleteBucketPolicy({ Bucket });
  expect(await bed.get("k")).toBe("text");
});

test("canned ACLs of objects and buckets", async () => {
  await using bed = await FeatureBed.start();
  const { s3 } = bed;
  await s3.putObject({ Bucket, Key: "open", Body: "x", ACL: "public-read" });
  await s3.putObject({ Bucket, Key: "signed", Body: "text", ACL: "authenticated-read" });
  await bed.put("closed", "x");
  await bed.gateway.vfs.setAttributes((await bed.bucket()).ino, { mode: 0o700 }, superuser);
  expect(await anonymous(bed, "GET /box/open", "GET /box/signed", "GET /box/closed", "GET /box/none", "PUT /box/open")).toEqual([
    200, 403, 403, 403, 403,
  ]);
  expect(await bed.get("signed", undefined, bed.as({ uid: 2000 }))).toBe("text");
  const { Owner, Grants } = await s3.getObjectAcl({ Bucket, Key: "open" });
  await s3.putObjectAcl({ Bucket, Key: "closed", AccessControlPolicy: { Owner, Grants } });
  await bed.put("open", "replaced");
  expect(await anonymous(bed, "GET /box/open", "GET /box/closed")).toEqual([403, 200]);
  const toUser = { Owner, Grants: [{ Grantee: { Type: "CanonicalUser", ID: "2000" }, Permission: "READ" } as const] };
  expect(await outcome(s3.putBucketAcl({ Bucket, AccessControlPolicy: toUser }))).toBe("NotImplemented");
  await s3.putBucketAcl({ Bucket, ACL: "public-read" });
  await s3.createBucket({ Bucket: "drop", ACL: "public-read-write" });
  expect(await anonymous(bed, "GET /box", "GET /box/open", "PUT /box/new", "PUT /drop/new", "DELETE /drop")).toEqual([
    200, 403, 403, 200, 403,
  ]);
});

test("a Deny is not evaded by naming a version, and holds for attributes", async () => {
  await using bed = await FeatureBed.start();
  for (const key of ["k", "other"]) await bed.put(key, key);
  const denied = ["s3:GetObject", "s3:DeleteObject"].map((action) => statement("Deny", action, "/k"));
  await setPolicy(bed, ...denied, statement("Deny", "s3:GetObjectAttributes", "/other"));
  const calls = [
    bed.s3.getObject({ Bucket, Key: "k", VersionId: "null" }),
    bed.s3.copyObject({ Bucket, Key: "c", CopySource: "box/k?versionId=null" }),
    bed.s3.deleteObject({ Bucket, Key: "k", VersionId: "null" }),
    bed.s3.getObjectAttributes({ Bucket, Key: "other", ObjectAttributes: ["ETag"] }),
  ];
  expect(await Promise.all(calls.map(outcome))).toEqual(calls.map(() => "AccessDenied"));
  expect(await bed.get("other")).toBe("other");
});

test("who cannot enter a bucket reads none of its settings", async () => {
  await using bed = await FeatureBed.start("lock");
  const stranger = bed.as({ uid: 2000 });
  const read = () => Promise.all([stranger.getBucketVersioning({ Bucket }), stranger.getObjectLockConfiguration({ Bucket })].map(outcome));
  expect(await read()).toEqual(["AccessDenied", "AccessDenied"]);
  await bed.gateway.vfs.setAttributes((await bed.bucket()).ino, { mode: 0o711 }, superuser);
  expect(await read()).toEqual(["ok", "ok"]);
});

test("the longest patterns can be matched, and longer ones are refused", async () => {
  await using bed = await FeatureBed.start();
  const deny = (pattern: string) => outcome(setPolicy(bed, statement("Deny", "s3:GetObject", `/${pattern}`)));
  const allow = (origin: string) =>
    outcome(bed.s3.putBucketCors({ Bucket, CORSConfiguration: { CORSRules: [{ AllowedMethods: ["GET"], AllowedOrigins: [origin] }] } }));
  expect([await deny("?".repeat(2031)), await allow(`${"a".repeat(2047)}*`)]).toEqual(["ok", "ok"]);
  expect([await deny("?".repeat(20_000)), await allow(`${"a".repeat(45_000)}*`)]).toEqual(["MalformedPolicy", "InvalidRequest"]);
  expect((await bed.gateway.send({ path: "/box/k", headers: { origin: "a" } })).code).toBe("NoSuchKey");
});
