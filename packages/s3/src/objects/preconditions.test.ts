/** Each form of a condition has the same meaning in each operation that takes it. */
import { hash } from "node:crypto";
import fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { matchesEtag } from "../store/conditions.ts";
import { Bucket, FeatureBed, outcome } from "../testing/feature-bed.ts";

const etag = hash("md5", "old");
/** Whether the form fits the object in If-Match, and in If-None-Match. */
const forms: readonly (readonly [form: string, isStrong: boolean, isWeak: boolean])[] = [
  [`"${etag}"`, true, true],
  [etag, true, true],
  [`"a" , W/"b",,"${etag}"`, true, true],
  ["*", true, true],
  ['"*"', true, true],
  [`W/"${etag}"`, false, true],
  [`a, W/${etag}`, false, true],
  ['"a", "b"', false, false],
  ['"a,*,b"', false, false],
];
let bed: FeatureBed;
beforeAll(async () => {
  bed = await FeatureBed.start();
  await bed.put("source", "new");
});
afterAll(() => bed[Symbol.asyncDispose]());

type Headers = Record<string, string>;

async function statusOf(method: string, headers: Headers, query: Headers = {}, body?: string): Promise<number> {
  return (await bed.gateway.send({ method, path: "/box/k", headers, query, ...(body !== undefined && { body }) })).status;
}

const changes: Readonly<Record<string, (headers: Headers) => Promise<number>>> = {
  put: (headers) => statusOf("PUT", headers, {}, "new"),
  copy: (headers) => statusOf("PUT", { ...headers, "x-amz-copy-source": "box/source" }),
  delete: (headers) => statusOf("DELETE", headers),
  async complete(headers) {
    const { UploadId = "" } = await bed.s3.createMultipartUpload({ Bucket, Key: "k" });
    const { ETag = "" } = await bed.s3.uploadPart({ Bucket, Key: "k", UploadId, PartNumber: 1, Body: "new" });
    const list = `<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>${ETag}</ETag></Part></CompleteMultipartUpload>`;
    return statusOf("POST", headers, { uploadId: UploadId }, list);
  },
};

test.for(Object.entries(changes))("a %s happens only if its condition holds", async ([, change]) => {
  const cases: [Headers, boolean][] = [
    ...forms.map(([form, isStrong]): [Headers, boolean] => [{ "if-match": form }, isStrong]),
    ...forms.map(([form, , isWeak]): [Headers, boolean] => [{ "if-none-match": form }, !isWeak]),
    [{ "if-match": "" }, false],
    [{ "if-match": etag, "if-none-match": etag }, false],
    [{ "if-unmodified-since": "Sat, 01 Jan 2000 00:00:00 GMT" }, false],
    [{ "if-unmodified-since": "Fri, 01 Jan 2100 00:00:00 GMT" }, true],
  ];
  for (const [headers, holds] of cases) {
    await bed.put("k", "old");
    const status = await change(headers);
    expect([headers, status < 300 ? "done" : status, (await bed.get("k")) === "old"]).toEqual([headers, holds ? "done" : 412, !holds]);
  }
  await bed.s3.deleteObject({ Bucket, Key: "k" });
  expect(await change({ "if-match": "*" })).toBe(404);
  expect(await change({ "if-none-match": etag })).toBeLessThan(300);
});

test.for(forms)("reads, the source of a copy and DeleteObjects understand %s", async ([form, isStrong, isWeak]) => {
  await bed.put("k", "old");
  const read = (name: string): Promise<number[]> =>
    Promise.all([
      statusOf("GET", { [name]: form }),
      statusOf("HEAD", { [name]: form }),
      statusOf("GET", { [name]: form, "x-amz-object-attributes": "ETag" }, { attributes: "" }),
    ]);
  expect(new Set(await read("if-match"))).toEqual(new Set([isStrong ? 200 : 412]));
  expect(new Set(await read("if-none-match"))).toEqual(new Set([isWeak ? 304 : 200]));
  const copy = { Bucket, Key: "copy", CopySource: "box/k" };
  expect(await outcome(bed.s3.copyObject({ ...copy, CopySourceIfMatch: form }))).toBe(isStrong ? "ok" : "PreconditionFailed");
  expect(await outcome(bed.s3.copyObject({ ...copy, CopySourceIfNoneMatch: form }))).toBe(isWeak ? "PreconditionFailed" : "ok");
  const { Errors } = await bed.s3.deleteObjects({ Bucket, Delete: { Objects: [{ Key: "k", ETag: form }] } });
  expect([Errors?.[0]?.Code, await bed.get("k")]).toEqual(isStrong ? [undefined, "NoSuchKey"] : ["PreconditionFailed", "old"]);
});

test("a delete can ask for a size and a time", async () => {
  await bed.put("k", "old");
  const key = { Bucket, Key: "k" };
  const { LastModified } = await bed.s3.headObject(key);
  for (const wrong of [{ IfMatchSize: 4 }, { IfMatchLastModifiedTime: new Date(0) }])
    expect(await outcome(bed.s3.deleteObject({ ...key, ...wrong }))).toBe("PreconditionFailed");
  const Objects = [{ Size: 4 }, { LastModifiedTime: new Date(0) }].map((wrong) => ({ Key: "k", ...wrong }));
  expect((await bed.s3.deleteObjects({ Bucket, Delete: { Objects } })).Errors).toHaveLength(2);
  for (const name of ["x-amz-if-match-size", "x-amz-if-match-last-modified-time", "if-unmodified-since"])
    expect(await statusOf("DELETE", { [name]: "soon" })).toBe(400);
  expect(await bed.get("k")).toBe("old");
  await bed.s3.deleteObject({ ...key, IfMatchSize: 3, IfMatchLastModifiedTime: LastModified });
  expect(await bed.get("k")).toBe("NoSuchKey");
});

test("with versions, a delete that fails its condition leaves no marker", async () => {
  await using own = await FeatureBed.start("versions");
  const [first, key] = [await own.put("k", "old"), { Bucket, Key: "k" }];
  await own.put("k", "new");
  expect(await outcome(own.s3.deleteObject({ ...key, IfMatch: etag }))).toBe("PreconditionFailed");
  expect(await outcome(own.s3.deleteObject({ ...key, VersionId: first, IfMatch: hash("md5", "new") }))).toBe("PreconditionFailed");
  const { Errors } = await own.s3.deleteObjects({ Bucket, Delete: { Objects: [{ Key: "k", ETag: etag }] } });
  expect([Errors?.[0]?.Code, await own.versions()]).toEqual(["PreconditionFailed", ["k=new*", "k=old"]]);
  expect(await own.s3.deleteObject({ ...key, IfMatch: hash("md5", "new") })).toMatchObject({ DeleteMarker: true });
  expect(await outcome(own.s3.deleteObject({ ...key, IfMatch: "*" }))).toBe("NoSuchKey");
  await own.s3.deleteObject({ ...key, VersionId: first, IfMatch: etag });
  expect(await own.versions()).toEqual(["k=new", "k deleted*"]);
});

test.for(["plain", "versions"] as const)("a conditional delete never takes what another gateway has just written: %s", async (kind) => {
  await using own = await FeatureBed.start(kind);
  const other = await own.another();
  for (let round = 0; round < 20; round++) {
    const Key = `k${round}`;
    await own.put(Key, "old");
    const remove = (): Promise<unknown> =>
      round % 2 === 0
        ? own.s3.deleteObject({ Bucket, Key, IfMatch: etag })
        : own.s3.deleteObjects({ Bucket, Delete: { Objects: [{ Key, ETag: etag }] } });
    const [, removal] = await Promise.all([other.put(Key, "new"), outcome(remove())]);
    expect([removal, await own.get(Key)]).toEqual([expect.stringMatching(/^(ok|PreconditionFailed)$/), "new"]);
  }
  other.s3.destroy();
});

test("of several writers that exclude the new content, only one writes", async () => {
  await bed.put("k", "old");
  const writers = [bed, await bed.another()].flatMap((each) => [each.as({}), each.as({})]);
  const puts = writers.map((s3) => outcome(s3.putObject({ Bucket, Key: "k", Body: "new", IfNoneMatch: hash("md5", "new") })));
  expect((await Promise.all(puts)).toSorted()).toEqual(["PreconditionFailed", "PreconditionFailed", "PreconditionFailed", "ok"]);
  for (const s3 of writers) s3.destroy();
});

test("a list fits exactly if one of its tags does, whatever the others hold", () => {
  const other = fc.string({ unit: fc.constantFrom(",", " ", "*", "W/", etag) }).map((text) => `"x${text}"`);
  const fits = (others: string[], at: number): void => {
    expect(matchesEtag(others.join(","), etag, "weak")).toBe(false);
    expect(matchesEtag(others.toSpliced(at, 0, etag).join(", "), etag, "strong")).toBe(true);
  };
  fc.assert(fc.property(fc.array(other), fc.nat(5), fits), { seed: 48 });
});
