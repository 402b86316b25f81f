/** Multipart uploads as the AWS SDK sees them, on a server in memory. */
import { createHash, randomBytes } from "node:crypto";
import * as sdk from "@aws-sdk/client-s3";
import type { Name } from "@cfs/core";
import { inodeFlag } from "@cfs/namespace";
import { MemoryServer } from "@cfs/testkit";
import { expect, test } from "vitest";
import { startChecksum } from "../http/checksums.ts";
import { firstEntries } from "../store/directories.ts";
import { findHidden } from "../store/hidden.ts";
import { Store } from "../store/store.ts";
import type { Bucket as OpenBucket } from "../store/store.ts";
import { findEntry, superuser } from "../store/walk.ts";
import { writeStored } from "../store/xattrs.ts";
import { TestGateway } from "../testing/test-gateway.ts";
import { entriesOf, findUpload, sweepUploads } from "./uploads.ts";

const [Bucket, Key] = ["bucket", "in/here"];
const large = randomBytes((5 << 20) + 4321);
const small = Buffer.from("the end");

interface Target {
  readonly Bucket: string;
  readonly Key: string;
  readonly UploadId: string | undefined;
}

async function started(memory: MemoryServer = new MemoryServer()): Promise<TestGateway> {
  const gateway = await TestGateway.start({ memory });
  await gateway.client.send(new sdk.CreateBucketCommand({ Bucket }));
  return gateway;
}

async function begin({ client }: Pick<TestGateway, "client">, more: Partial<sdk.CreateMultipartUploadRequest> = {}): Promise<Target> {
  const { UploadId } = await client.send(new sdk.CreateMultipartUploadCommand({ Bucket, Key, ...more }));
  return { Bucket, Key: more.Key ?? Key, UploadId };
}

async function put(
  { client }: Pick<TestGateway, "client">,
  target: Target,
  PartNumber: number,
  Body: Buffer,
  more: object = {},
): Promise<sdk.CompletedPart> {
  const { $metadata: _, ...sums } = await client.send(new sdk.UploadPartCommand({ ...target, PartNumber, Body, ...more }));
  return { PartNumber, ...sums };
}

function complete({ client }: Pick<TestGateway, "client">, target: Target, Parts: sdk.CompletedPart[], more: object = {}) {
  return client.send(new sdk.CompleteMultipartUploadCommand({ ...target, MultipartUpload: { Parts }, ...more }));
}

async function md5At({ client }: TestGateway, more: Partial<sdk.GetObjectRequest> = {}): Promise<string> {
  const { Body } = await client.send(new sdk.GetObjectCommand({ Bucket, Key, ...more }));
  return md5Of((await Body?.transformToByteArray()) ?? new Uint8Array());
}

function md5Of(...pieces: readonly Uint8Array[]): string {
  return createHash("md5").update(Buffer.concat(pieces)).digest("hex");
}

const codeOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => "",
    (error: unknown) => (error as Error).name,
  );
const bucketOf = (gateway: TestGateway): Promise<OpenBucket> => new Store().bucket(gateway.callerOf({}), Bucket);

async function storedUploads(gateway: TestGateway): Promise<string[]> {
  const bucket = await bucketOf(gateway);
  const ino = await findHidden(bucket, ["uploads"]);
  const names: string[] = [];
  if (ino !== null) for await (const { name } of entriesOf(bucket, ino, "", "trusted.none")) names.push(name);
  return names;
}

test("parts from two gateways become one object without a write, also across shards", async () => {
  await using gateway = await started(new MemoryServer({ placement: { shardCount: 3, isScattered: true } }));
  const other = await gateway.another();
  const target = await begin(gateway, { ContentType: "text/x", Metadata: { colour: "blue" }, Tagging: "a=b" });
  const tail = large.subarray(0, 9000);
  await put(gateway, target, 1, small);
  await put(gateway, target, 2, small);
  const parts = [await put(other, target, 1, large), await put(gateway, target, 7, tail)];
  expect(await codeOf(md5At(gateway))).toBe("NoSuchKey");
  const types = new Set<string>();
  gateway.memory.refuse = ({ type }) => (types.add(type), 0);
  const { ETag } = await complete(other, target, parts);
  expect([types.has("copyRange"), types.has("write"), other.remote.calls.get("read")]).toEqual([true, false, undefined]);
  expect(ETag).toBe(`"${md5Of(Buffer.from(md5Of(large) + md5Of(tail), "hex"))}-2"`);
  expect([await md5At(gateway), await md5At(gateway, { PartNumber: 2 })]).toEqual([md5Of(large, tail), md5Of(tail)]);
  const head = await gateway.client.send(new sdk.HeadObjectCommand({ Bucket, Key }));
  expect(head).toMatchObject({ ETag, ContentType: "text/x", Metadata: { colour: "blue" } });
  expect((await gateway.client.send(new sdk.GetObjectTaggingCommand({ Bucket, Key }))).TagSet).toEqual([{ Key: "a", Value: "b" }]);
  expect([await storedUploads(gateway), gateway.memory.divergences]).toEqual([[], []]);
});

test("a wrong list of parts is refused, and the upload stays", async () => {
  await using gateway = await started();
  const target = await begin(gateway);
  const [one, two] = [await put(gateway, target, 1, small), await put(gateway, target, 2, small)];
  const lists = {
    MalformedXML: [],
    InvalidPartOrder: [two, one],
    EntityTooSmall: [one, two],
    InvalidPart: [{ ...one, ETag: "other" }],
    InvalidArgument: [{ ...one, PartNumber: 10_001 }],
  };
  for (const [code, list] of Object.entries(lists)) expect(await codeOf(complete(gateway, target, list))).toBe(code);
  for (const wrong of [{ PartNumber: 3 }, { ChecksumCRC32: "AAAAAA==" }])
    expect(await codeOf(complete(gateway, target, [{ ...one, ...wrong }]))).toBe("InvalidPart");
  expect(await codeOf(complete(gateway, target, [one], { MpuObjectSize: 1 }))).toBe("InvalidRequest");
  for (const number of [0, 10_001]) expect(await codeOf(put(gateway, target, number, small))).toBe("InvalidArgument");
  for (const wrong of [{ Key: "other" }, { UploadId: "../.." }])
    expect(await codeOf(put(gateway, { ...target, ...wrong }, 1, small))).toBe("NoSuchUpload");
  await complete(gateway, target, [two]);
  expect(await md5At(gateway)).toBe(md5Of(small));
});

test("an upload without parts becomes an empty object", async () => {
  await using gateway = await started();
  const target = await begin(gateway, { ChecksumAlgorithm: "CRC32" });
  for (const _ of [1, 2]) expect(await complete(gateway, target, [])).toMatchObject({ ETag: `"${md5Of()}"`, ChecksumCRC32: "AAAAAA==" });
  expect([await md5At(gateway), await storedUploads(gateway)]).toEqual([md5Of(), []]);
});

test("an upload with a locked part can be completed and aborted, and its other parts go", async () => {
  await using gateway = await started();
  for (const isCompleted of [true, false]) {
    const target = await begin(gateway);
    const parts = [await put(gateway, target, 1, large), await put(gateway, target, 2, small)];
    const bucket = await bucketOf(gateway);
    const { ino } = (await findUpload(bucket, Key, target.UploadId ?? ""))!;
    await gateway.vfs.setFlags((await findEntry(gateway.vfs, ino, "00001" as Name, superuser))!.ino, inodeFlag.immutable, superuser);
    await (isCompleted ? complete(gateway, target, parts) : gateway.client.send(new sdk.AbortMultipartUploadCommand(target)));
    expect((await firstEntries(gateway.vfs, ino, 2)).map(({ name }) => name)).toEqual(["00001"]);
  }
  expect(await md5At(gateway)).toBe(md5Of(large, small));
});

test("a completion can be repeated, and honours conditions", async () => {
  await using gateway = await started();
  const [first, second] = [await begin(gateway), await begin(gateway)];
  const parts = [await put(gateway, first, 1, small)];
  await put(gateway, second, 1, small);
  const answers = await Promise.all([gateway, await gateway.another()].map((one) => complete(one, first, parts, { IfNoneMatch: "*" })));
  const { ETag } = await complete(gateway, first, parts, { IfNoneMatch: "*" });
  expect(answers).toMatchObject([{ ETag }, { ETag }]);
  expect(await codeOf(complete(gateway, second, parts, { IfNoneMatch: "*" }))).toBe("PreconditionFailed");
  await complete(gateway, second, parts, { IfMatch: ETag });
  expect([await codeOf(complete(gateway, first, parts)), await md5At(gateway)]).toEqual(["NoSuchUpload", md5Of(small)]);
});

test.each([
  ["SHA256", "COMPOSITE"],
  ["CRC32C", "FULL_OBJECT"],
] as const)("the object gets a %s checksum of the type %s", async (ChecksumAlgorithm, ChecksumType) => {
  await using gateway = await started();
  const sumOf = (...pieces: readonly Uint8Array[]): Buffer => {
    const running = startChecksum(ChecksumAlgorithm);
    running.update(Buffer.concat(pieces));
    return running.digest();
  };
  const field = `Checksum${ChecksumAlgorithm}`;
  const target = await begin(gateway, { ChecksumAlgorithm, ChecksumType });
  expect(await codeOf(put(gateway, target, 1, small, { ChecksumAlgorithm: "SHA1" }))).toBe("InvalidRequest");
  const plain = { client: gateway.clientOf({}, { requestChecksumCalculation: "WHEN_REQUIRED" }) };
  const parts = [await put(gateway, target, 1, large, { ChecksumAlgorithm }), await put(plain, target, 2, small)];
  expect(await codeOf(complete(gateway, target, parts, { [field]: sumOf(small).toString("base64") }))).toBe("BadDigest");
  const value =
    ChecksumType === "COMPOSITE" ? `${sumOf(sumOf(large), sumOf(small)).toString("base64")}-2` : sumOf(large, small).toString("base64");
  expect(await complete(gateway, target, parts, { [field]: value })).toMatchObject({ [field]: value, ChecksumType });
  const head = await gateway.client.send(new sdk.HeadObjectCommand({ Bucket, Key, ChecksumMode: "ENABLED" }));
  expect(head).toMatchObject({ [field]: value });
  expect(await codeOf(begin(gateway, { ChecksumAlgorithm: "SHA1", ChecksumType: "FULL_OBJECT" }))).toBe("InvalidRequest");
});

test("a part can be a copy of an object, or of a range", async () => {
  await using gateway = await started();
  await gateway.client.send(new sdk.PutObjectCommand({ Bucket, Key: "source", Body: large }));
  const target = await begin(gateway, { ChecksumAlgorithm: "CRC32" });
  const copy = async (PartNumber: number, more: object = {}): Promise<sdk.CompletedPart> => {
    const command = new sdk.UploadPartCopyCommand({ ...target, PartNumber, CopySource: `${Bucket}/source`, ...more });
    return { PartNumber, ...(await gateway.client.send(command)).CopyPartResult };
  };
  const parts = [await copy(1), await copy(2, { CopySourceRange: "bytes=5-70004" })];
  const range = large.subarray(5, 70_005);
  expect(parts.map(({ ETag }) => ETag)).toEqual([`"${md5Of(large)}"`, `"${md5Of(range)}"`]);
  expect(parts[1]?.ChecksumCRC32).toBe((await put(gateway, target, 3, range)).ChecksumCRC32);
  const wrongs = [{ CopySourceRange: "bytes=5-" }, { CopySourceRange: `bytes=0-${large.length}` }, { CopySourceIfMatch: "other" }];
  expect(await Promise.all(wrongs.map((wrong) => codeOf(copy(3, wrong))))).toEqual([
    "InvalidArgument",
    "InvalidRange",
    "PreconditionFailed",
  ]);
  await complete(gateway, target, parts);
  expect(await md5At(gateway)).toBe(md5Of(large, range));
});

test("uploads and parts are listed in pages", async () => {
  await using gateway = await started();
  const targets: Target[] = [];
  for (const key of ["b", "a/y", "a0", "b", "a/x"]) targets.push(await begin(gateway, { Key: key }));
  const lines: unknown[] = [];
  for (let page: Partial<sdk.ListMultipartUploadsOutput> = { IsTruncated: true }; page.IsTruncated === true;) {
    const from = { KeyMarker: page.NextKeyMarker, UploadIdMarker: page.NextUploadIdMarker };
    page = await gateway.client.send(new sdk.ListMultipartUploadsCommand({ Bucket, Delimiter: "/", MaxUploads: 1, ...from }));
    lines.push(page.CommonPrefixes?.[0]?.Prefix ?? page.Uploads?.[0]?.UploadId);
  }
  const ids = targets.map(({ UploadId }) => UploadId ?? "");
  expect(lines).toEqual(["a/", ids[2], ...ids.filter((_, at) => at % 3 === 0).toSorted()]);
  const { Uploads } = await gateway.client.send(new sdk.ListMultipartUploadsCommand({ Bucket, Prefix: "a/" }));
  expect(Uploads?.map((upload) => upload.Key)).toEqual(["a/x", "a/y"]);
  const target = targets[0] as Target;
  const [last, , first] = [
    await put(gateway, target, 10_000, small),
    await put(gateway, target, 10, small),
    await put(gateway, target, 9, small),
  ];
  const page = await gateway.client.send(new sdk.ListPartsCommand({ ...target, MaxParts: 2 }));
  expect(page).toMatchObject({
    IsTruncated: true,
    NextPartNumberMarker: "10",
    Parts: [{ ...first, Size: small.length }, { PartNumber: 10 }],
  });
  expect(await gateway.client.send(new sdk.ListPartsCommand({ ...target, PartNumberMarker: "10" }))).toMatchObject({
    IsTruncated: false,
    Parts: [last],
  });
});

test("an upload is of its user, and the owner of the bucket may end it", async () => {
  await using gateway = await started();
  const [ada, bob] = [{ client: gateway.clientOf({ uid: 2001 }) }, { client: gateway.clientOf({ uid: 2002 }) }];
  await gateway.vfs.setAttributes((await bucketOf(gateway)).ino, { mode: 0o755 }, superuser);
  expect(await codeOf(begin(ada))).toBe("AccessDenied");
  await gateway.vfs.setAttributes((await bucketOf(gateway)).ino, { mode: 0o777 }, superuser);
  const target = await begin(ada);
  const part = await put(ada, target, 1, small);
  const abort = new sdk.AbortMultipartUploadCommand(target);
  const attempts = [put(bob, target, 1, small), complete(bob, target, [part]), complete(gateway, target, [part]), bob.client.send(abort)];
  expect(new Set(await Promise.all([...attempts, bob.client.send(new sdk.ListPartsCommand(target))].map(codeOf)))).toEqual(
    new Set(["AccessDenied"]),
  );
  const counts = [ada, bob, gateway].map(
    async ({ client }) => (await client.send(new sdk.ListMultipartUploadsCommand({ Bucket }))).Uploads?.length,
  );
  expect(await Promise.all(counts)).toEqual([1, undefined, 1]);
  expect(await codeOf(gateway.client.send(abort))).toBe("");
});

test("a refused part and an aborted upload leave no file behind", async () => {
  await using gateway = await started();
  const abort = (target: Target): Promise<string> => codeOf(gateway.client.send(new sdk.AbortMultipartUploadCommand(target)));
  const inodeCount = async (): Promise<number> => {
    await gateway.vfs.statistics();
    await gateway.vfs.whenDurable();
    return gateway.memory.inodeCount;
  };
  await abort(await begin(gateway));
  const before = await inodeCount();
  const target = await begin(gateway);
  await put(gateway, target, 1, large.subarray(0, 9000));
  expect(await codeOf(put(gateway, target, 2, small, { ChecksumCRC32: "AAAAAQ==" }))).toBe("BadDigest");
  const [code, late] = await Promise.all([abort(target), codeOf(put(gateway, target, 3, large))]);
  expect([code, ["", "NoSuchUpload"].includes(late), await abort(target)]).toEqual(["", true, "NoSuchUpload"]);
  await expect.poll(inodeCount).toBe(before);
});

test("what a gateway has left when it died is removed later, and a damaged record is an error", async () => {
  await using gateway = await started();
  const [target, damaged] = [await begin(gateway), await begin(gateway)];
  await put(gateway, target, 1, small);
  const bucket = await bucketOf(gateway);
  const [upload, other] = await Promise.all([target, damaged].map(({ UploadId }) => findUpload(bucket, Key, UploadId ?? "")));
  if (!upload || !other) throw new Error("the uploads exist");
  await gateway.vfs.rename(upload.parent, upload.id as Name, upload.parent, `!${upload.id}` as Name, 0, superuser);
  const clockAt = (laterSec: number) => ({ wallTime: () => ({ sec: Math.floor(upload.startMs / 1000) + laterSec, nsec: 0 }) });
  await sweepUploads(bucket, clockAt(0));
  expect(await storedUploads(gateway)).toHaveLength(2);
  await sweepUploads(bucket, clockAt(3600));
  expect(await storedUploads(gateway)).toEqual([other.id]);
  await writeStored(gateway.vfs, other.ino, "upload", { key: Key, headers: 5 });
  expect(await codeOf(put(gateway, damaged, 1, small))).toBe("InternalError");
});
