/** SSE-C and aws:kms through the AWS SDK, on a gateway and a server in this process. */
import { hash, randomBytes } from "node:crypto";
import type { GetObjectCommandInput, ServerSideEncryptionRule } from "@aws-sdk/client-s3";
import { Bucket, KeyedBed, namedKey, outcome } from "@cfs/s3/keyed-bed";
import { expect, test } from "vitest";

const customer = (letter: string) => ({ SSECustomerAlgorithm: "AES256", SSECustomerKey: `${letter}!`.repeat(16) });
const named = (SSEKMSKeyId: string) => ({ ServerSideEncryption: "aws:kms", SSEKMSKeyId }) as const;
const [mine, noise, at] = [customer("a"), randomBytes(11 << 20), { Bucket, Key: "k" }];
const asSource = { CopySourceSSECustomerAlgorithm: "AES256", CopySourceSSECustomerKey: mine.SSECustomerKey };
const kinds = [
  { name: "SSE-C", write: mine, read: mine, source: asSource, shown: "client" },
  { name: "aws:kms", write: named("one"), read: {}, source: {}, shown: "aws:kms one" },
];
const allKinds = [...kinds, { name: "plain", write: {}, read: {}, source: {}, shown: "" }];
const sha = (bytes: Uint8Array | string): string => hash("sha256", bytes, "base64");

type Answer = Partial<Record<"ServerSideEncryption" | "SSEKMSKeyId" | "SSECustomerAlgorithm", string | undefined>>;

function claimOf({ ServerSideEncryption, SSEKMSKeyId, SSECustomerAlgorithm }: Answer): string {
  return [ServerSideEncryption, SSEKMSKeyId, SSECustomerAlgorithm && "client"].filter(Boolean).join(" ");
}

async function shaOf({ s3 }: KeyedBed, input: Partial<GetObjectCommandInput>): Promise<string> {
  return sha((await (await s3.getObject({ ...at, ...input })).Body?.transformToByteArray()) ?? "");
}

function setRule({ s3 }: KeyedBed, rule: ServerSideEncryptionRule): Promise<unknown> {
  return s3.putBucketEncryption({ Bucket, ServerSideEncryptionConfiguration: { Rules: [rule] } });
}

const byDefault = (KMSMasterKeyID: string) =>
  ({ ApplyServerSideEncryptionByDefault: { SSEAlgorithm: "aws:kms", KMSMasterKeyID } }) as const;

test.for(kinds)("$name: objects come back with their sizes and checksums, and their files show neither", async ({ write, read, shown }) => {
  await using bed = await KeyedBed.start();
  const { s3 } = bed;
  bed.cluster.encryption = "encrypted";
  for (const size of [0, 20, 4000, 65_536, 1_200_001]) {
    const Body = noise.subarray(0, size);
    const put = await s3.putObject({ ...at, ...write, Body, ChecksumAlgorithm: "SHA256" });
    const head = await s3.headObject({ ...at, ...read, ChecksumMode: "ENABLED" });
    expect([claimOf(put), claimOf(head), put.ChecksumSHA256]).toEqual([shown, shown, sha(Body)]);
    expect(head).toMatchObject({ ContentLength: size, ETag: put.ETag, ChecksumSHA256: sha(Body) });
    expect(await shaOf(bed, read)).toBe(sha(Body));
    expect((await s3.listObjectsV2({ Bucket })).Contents).toMatchObject([{ Size: size, ETag: put.ETag }]);
    const { bytes, xattrs } = await bed.stored("k");
    for (const secret of [
      noise.subarray(0, 20),
      sha(Body),
      hash("md5", Body),
      btoa(mine.SSECustomerKey),
      hash("md5", mine.SSECustomerKey, "base64"),
    ])
      expect(Buffer.concat([bytes, Buffer.from(xattrs)]).includes(secret)).toBe(false);
    expect((await s3.putObject({ ...at, ...write, Body })).ETag).not.toBe(put.ETag);
  }
  expect(await shaOf(bed, { ...read, Range: "bytes=65535-131072" })).toBe(sha(noise.subarray(65_535, 131_073)));
  expect(await shaOf(bed, { ...read, Range: "bytes=-1" })).toBe(sha(noise.subarray(1_200_000, 1_200_001)));
  expect(await outcome(shaOf(bed, { ...read, Range: "bytes=1200001-" }))).toBe("InvalidRange");
  expect(claimOf(await s3.putObject({ Bucket, Key: "folder/", ...write, Body: Buffer.alloc(0) }))).toBe("AES256");
  expect(await shaOf(bed, { Key: "folder/", ...read })).toBe(sha(""));
});

test.for(kinds)("$name: parts of odd sizes, with gaps, sent twice", async ({ write, read, shown }) => {
  await using bed = await KeyedBed.start();
  const { s3 } = bed;
  const created = await s3.createMultipartUpload({ ...at, ...write, ChecksumAlgorithm: "SHA256" });
  const upload = { ...at, UploadId: created.UploadId };
  const ends = [0, (5 << 20) + 7, (10 << 20) + 70_001, (10 << 20) + 70_100];
  const bodies = ends.slice(1).map((end, index) => noise.subarray(ends[index], end));
  const send = (index: number) =>
    s3.uploadPart({ ...upload, ...read, PartNumber: 2 * index + 1, Body: bodies[index] as Buffer, ChecksumAlgorithm: "SHA256" });
  const sent = await Promise.all([0, 1, 2].map(send));
  const lastPart = () => bed.stored(`.cfs-s3/uploads/${created.UploadId}/00005`);
  const before = await lastPart();
  await send(2);
  expect((await lastPart()).bytes).not.toEqual(before.bytes);
  const listed = bodies.map((body) => ({ Size: body.length, ChecksumSHA256: sha(body) }));
  expect((await s3.listParts({ ...upload, ...read })).Parts).toMatchObject(listed);
  const Parts = sent.map(({ ETag, ChecksumSHA256 }, index) => ({ ETag, ChecksumSHA256, PartNumber: 2 * index + 1 }));
  const complete = () => s3.completeMultipartUpload({ ...upload, MultipartUpload: { Parts }, MpuObjectSize: ends[3] });
  const [done, again] = [await complete(), await complete()];
  expect([again.ETag, claimOf(again)]).toEqual([done.ETag, claimOf(done)]);
  expect(done.ChecksumSHA256).toBe(`${sha(Buffer.concat(bodies.map((body) => hash("sha256", body, "buffer"))))}-3`);
  expect(new Set([created, ...sent].map(claimOf))).toEqual(new Set([shown]));
  expect(before.xattrs + (await bed.stored("k")).xattrs).not.toContain(listed[2]?.ChecksumSHA256);
  expect(await shaOf(bed, read)).toBe(sha(noise.subarray(0, ends[3])));
  expect(await shaOf(bed, { ...read, PartNumber: 2 })).toBe(listed[1]?.ChecksumSHA256);
  const attributes = await s3.getObjectAttributes({ ...at, ...read, ObjectAttributes: ["ObjectParts", "ObjectSize"] });
  expect(attributes).toMatchObject({ ObjectSize: ends[3], ObjectParts: { Parts: listed } });
  // As `touch` does.
  await bed.edit("k", 0, Buffer.from("c"));
  expect(await shaOf(bed, { ...read, Range: "bytes=5242880-5242899" })).toBe(sha(noise.subarray(5_242_880, 5_242_900)));
});

test("a trailer of many parts, which the gateway keeps, still needs the key", async () => {
  await using bed = await KeyedBed.start();
  const [{ s3 }, Body] = [bed, noise.subarray(0, 5 << 20)];
  const upload = { ...at, ...mine, UploadId: (await s3.createMultipartUpload({ ...at, ...mine })).UploadId };
  const Parts = [];
  for (let PartNumber = 1; PartNumber <= 8; PartNumber++)
    Parts.push({ PartNumber, ETag: (await s3.uploadPart({ ...upload, PartNumber, Body })).ETag });
  await s3.completeMultipartUpload({ ...upload, MultipartUpload: { Parts } });
  for (const count of [1, 2]) expect(await shaOf(bed, { ...mine, Range: `bytes=-${count}` })).toBe(sha(Body.subarray(-count)));
  expect([await bed.get("k"), await outcome(shaOf(bed, customer("b")))]).toEqual(["InvalidRequest", "InvalidArgument"]);
});

test.for([0, 100, 150_000])("copies and copied parts of %i bytes go between all kinds", async (size) => {
  await using bed = await KeyedBed.start();
  const [{ s3 }, Body] = [bed, noise.subarray(0, size)];
  for (const from of allKinds) {
    await s3.putObject({ Bucket, Key: "from", ...from.write, Body, Metadata: { a: "b" }, ChecksumAlgorithm: "SHA256" });
    const source = { CopySource: "box/from", ...from.source };
    for (const { write, read, shown } of allKinds) {
      const copy = await s3.copyObject({ ...at, ...write, ...source });
      const head = await s3.headObject({ ...at, ...read });
      expect([claimOf(copy), claimOf(head), head.Metadata]).toEqual([shown, shown, { a: "b" }]);
      expect([copy.CopyObjectResult?.ChecksumSHA256, await shaOf(bed, read)]).toEqual([sha(Body), sha(Body)]);
      const { UploadId } = await s3.createMultipartUpload({ ...at, ...write, ChecksumAlgorithm: "CRC64NVME" });
      const CopySourceRange = size === 0 ? undefined : `bytes=3-${size - 1}`;
      const { CopyPartResult } = await s3.uploadPartCopy({ ...at, ...read, ...source, UploadId, PartNumber: 1, CopySourceRange });
      await s3.completeMultipartUpload({
        ...at,
        ...read,
        UploadId,
        MultipartUpload: { Parts: [{ PartNumber: 1, ETag: CopyPartResult?.ETag }] },
      });
      expect(await shaOf(bed, read)).toBe(sha(Body.subarray(3)));
      expect((await bed.stored("k")).bytes.equals(Body.subarray(3))).toBe(shown === "");
    }
  }
});

test("a missing, wrong or needless key is refused, and a copy onto itself changes the key", async () => {
  await using bed = await KeyedBed.start();
  const { s3 } = bed;
  await Promise.all([s3.putObject({ ...at, ...mine, Body: "x" }), bed.put("plain", "x")]);
  const partOf = async (start: object, later: object) =>
    s3.uploadPart({ ...at, UploadId: (await s3.createMultipartUpload({ ...at, ...start })).UploadId, PartNumber: 1, Body: "x", ...later });
  const calls = [
    ["InvalidRequest", () => s3.getObject(at)],
    ["InvalidRequest", () => s3.getObjectAttributes({ ...at, ObjectAttributes: ["Checksum"] })],
    ["InvalidRequest", () => s3.copyObject({ Bucket, Key: "copy", CopySource: "box/k", ...mine })],
    ["InvalidRequest", () => s3.getObject({ Bucket, Key: "plain", ...mine })],
    ["InvalidRequest", () => partOf(mine, {})],
    ["InvalidRequest", () => partOf({}, mine)],
    ["InvalidRequest", () => partOf(named("one"), mine)],
    ["InvalidArgument", () => partOf(mine, customer("b"))],
    ["InvalidArgument", () => s3.getObject({ ...at, ...customer("b") })],
    ["InvalidArgument", () => s3.putObject({ ...at, ...mine, ...named("one"), Body: "y" })],
    ["InvalidArgument", () => s3.putObject({ ...at, ...named("one"), SSEKMSEncryptionContext: btoa("[]"), Body: "y" })],
    ["BadDigest", () => s3.putObject({ ...at, ...mine, Body: "y", ChecksumSHA256: sha("z") })],
  ] as const;
  for (const [code, call] of calls) expect(await outcome(call()), String(call)).toBe(code);
  const query = { uploadId: (await s3.createMultipartUpload(at)).UploadId ?? "", partNumber: "1" };
  const headers = { "x-amz-server-side-encryption": "aws:kms" };
  expect((await bed.gateway.send({ method: "PUT", path: "/box/k", query, headers, body: "x" })).code).toBe("InvalidRequest");
  await s3.copyObject({ ...at, CopySource: "box/k", ...asSource, ...customer("b") });
  expect([await shaOf(bed, customer("b")), await outcome(shaOf(bed, mine))]).toEqual([sha("x"), "InvalidArgument"]);
});

test("a named key counts only in its tenant, while it is enabled, and for signed requests", async () => {
  await using bed = await KeyedBed.start();
  const [old, next, tenant] = [namedKey("default"), namedKey("default"), bed.as({ tenant: "a" })];
  bed.cluster.namedKeys = [old];
  const put = {
    ...at,
    ServerSideEncryption: "aws:kms",
    SSEKMSEncryptionContext: btoa('{"a":"b"}'),
    Body: "x",
    ACL: "public-read",
  } as const;
  await bed.s3.putObject(put);
  expect([await bed.get("k", undefined, tenant), await outcome(tenant.putObject(put))]).toEqual(Array(2).fill("KMS.NotFoundException"));
  expect((await bed.gateway.send({ path: "/box/k" }, null)).text).toContain("needs a signature");
  for (const [key, result] of [
    [next, "KMS.NotFoundException"],
    [{ ...old, isDisabled: true }, "KMS.DisabledException"],
    [{ ...old, versions: old.versions.map(({ id }) => ({ id, secret: "" })) }, "ServiceUnavailable"],
    [{ ...old, versions: [...old.versions, ...next.versions] }, "x"],
  ] as const) {
    bed.cluster.namedKeys = [key];
    expect(await bed.get("k")).toBe(result);
  }
  await bed.s3.putObject(put);
  bed.cluster.namedKeys = [next];
  expect(await bed.get("k")).toBe("x");
});

test("the default of a bucket encrypts what asks for nothing, and never falls back to plain", async () => {
  await using bed = await KeyedBed.start();
  const { s3 } = bed;
  await bed.put("old", "x");
  expect(await outcome(setRule(bed, byDefault("none")))).toBe("KMS.NotFoundException");
  await setRule(bed, { ...byDefault("two"), BlockedEncryptionTypes: { EncryptionType: ["SSE-C"] } });
  expect((await s3.getBucketEncryption({ Bucket })).ServerSideEncryptionConfiguration?.Rules).toMatchObject([byDefault("two")]);
  await bed.writeFile("from mount", "x");
  for (const Key of ["old", "from mount"]) expect(claimOf(await s3.headObject({ Bucket, Key }))).toBe("");
  const answers = [
    await s3.putObject({ ...at, Body: "x" }),
    await s3.createMultipartUpload(at),
    await s3.copyObject({ Bucket, Key: "old", CopySource: "box/old" }),
  ];
  expect(answers.map(claimOf)).toEqual(Array(3).fill("aws:kms two"));
  expect(claimOf(await s3.putObject({ ...at, ...named("one"), Body: "x" }))).toBe("aws:kms one");
  expect(await outcome(s3.putObject({ ...at, ...mine, Body: "x" }))).toBe("AccessDenied");
  expect(await outcome(s3.putObject({ ...at, ServerSideEncryption: "AES256", Body: "x" }))).toBe("InvalidRequest");
  bed.cluster.namedKeys = [];
  expect(await outcome(bed.put("new", "x"))).toBe("KMS.NotFoundException");
});

test.for([
  [{ StringNotEquals: { "s3:x-amz-server-side-encryption-aws-kms-key-id": "one" } }, named("one"), {}],
  [{ Null: { "s3:x-amz-server-side-encryption-customer-algorithm": "true" } }, mine, mine],
] as const)("a policy that denies %j judges parts by the start of their upload", async ([Condition, write, read]) => {
  await using bed = await KeyedBed.start();
  const { s3 } = bed;
  const Policy = JSON.stringify({
    Statement: { Effect: "Deny", Principal: "*", Action: "s3:PutObject", Resource: "arn:aws:s3:::box/*", Condition },
  });
  await s3.putBucketPolicy({ Bucket, Policy });
  for (const other of [{}, named("two")]) expect(await outcome(s3.putObject({ ...at, ...other, Body: "x" }))).toBe("AccessDenied");
  const { UploadId } = await s3.createMultipartUpload({ ...at, ...write });
  const { ETag } = await s3.uploadPart({ ...at, ...read, UploadId, PartNumber: 1, Body: "x" });
  const complete = () => s3.completeMultipartUpload({ ...at, UploadId, MultipartUpload: { Parts: [{ PartNumber: 1, ETag }] } });
  expect((await complete()).ETag).toBe((await complete()).ETag);
  expect(await shaOf(bed, read)).toBe(sha("x"));
  // A held upgrade.
  bed.cluster.namedKeys = null;
  const refused = [s3.putBucketPolicy({ Bucket, Policy }), s3.putObject({ ...at, ...write, Body: "x" }), setRule(bed, byDefault("one"))];
  expect(await Promise.all(refused.map(outcome))).toEqual(Array(3).fill("NotImplemented"));
});

test.for(kinds)("$name: versions, locks and lifecycle rules need no key", async ({ write, read }) => {
  await using bed = await KeyedBed.start("lock");
  const [{ s3 }, Body] = [bed, noise.subarray(0, 70_000)];
  const lock = { ObjectLockMode: "COMPLIANCE", ObjectLockRetainUntilDate: new Date(Date.now() + 1e10) } as const;
  const { VersionId } = await s3.putObject({ ...at, ...write, ...lock, Body });
  const second = await s3.putObject({ ...at, ...write, Body: "second" });
  expect((await s3.listObjectVersions({ Bucket })).Versions).toMatchObject([{ Size: 6 }, { Size: 70_000 }]);
  expect(await shaOf(bed, { ...read, VersionId })).toBe(sha(Body));
  expect(await outcome(s3.deleteObject({ ...at, VersionId }))).toBe("AccessDenied");
  await s3.deleteObject({ ...at, VersionId: second.VersionId });
  expect(await shaOf(bed, read)).toBe(sha(Body));
  await s3.putObject({ Bucket, Key: "small", ...write, Body: "x" });
  const Rules = [{ Status: "Enabled", Filter: { ObjectSizeLessThan: 2 }, Expiration: { Days: 1 } } as const];
  await s3.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules } });
  await bed.sweep(3);
  expect((await s3.listObjectsV2({ Bucket })).Contents).toMatchObject([{ Key: "k" }]);
});

test("a file that a mount has changed is refused or plain, and never called encrypted", async () => {
  await using bed = await KeyedBed.start();
  const put = async (Key: string): Promise<Buffer> => {
    await bed.s3.putObject({ Bucket, Key, ...named("one"), Body: `text of ${Key}` });
    return (await bed.stored(Key)).bytes;
  };
  const other = await put("o");
  for (const laterSec of [0, 1]) {
    for (const [offsetBytes, bytes] of [
      [17, Buffer.from("changed")],
      [0, other],
    ] as const) {
      const own = await put("k");
      await bed.edit("k", offsetBytes, bytes, laterSec);
      expect(await bed.get("k")).toBe("InvalidObjectState");
      expect(await outcome(bed.s3.copyObject({ Bucket, Key: "copy", CopySource: "box/k" }))).toBe("InvalidObjectState");
      await bed.edit("k", 0, own);
      expect(await bed.get("k")).toBe("text of k");
    }
  }
  await bed.edit("k", other.length, Buffer.from("appended"));
  expect(await bed.get("k")).toBe("InvalidObjectState");
  for (const text of ["short", "x".repeat(other.length)]) {
    await put("k");
    await bed.writeFile("k", text);
    expect([await bed.get("k"), claimOf(await bed.s3.headObject(at))]).toEqual([text, ""]);
    expect((await bed.s3.listObjectsV2({ Bucket, Prefix: "k" })).Contents).toMatchObject([{ Size: text.length }]);
  }
  await put("k");
  await bed.edit("k", 0, Buffer.alloc(other.length), 0);
  const { status, headers } = await bed.gateway.send({ method: "HEAD", path: "/box/k" });
  expect([status, headers["x-amz-server-side-encryption"]]).toEqual([403, undefined]);
});
