/** Both listings as the AWS SDK sees them. */
import { CreateBucketCommand, ListObjectsCommand, ListObjectsV2Command, PutObjectCommand } from "@aws-sdk/client-s3";
import type { InodeNumber, Name } from "@cfs/core";
import type { FileKind } from "@cfs/vfs";
import { expect, test } from "vitest";
import { superuser } from "../store/walk.ts";
import { TestGateway } from "../testing/test-gateway.ts";

const Bucket = "bucket";

async function withKeys(...keys: readonly string[]): Promise<TestGateway> {
  const gateway = await TestGateway.start();
  await gateway.client.send(new CreateBucketCommand({ Bucket }));
  for (const Key of keys) await gateway.client.send(new PutObjectCommand({ Bucket, Key, Body: Key.endsWith("/") ? "" : "abc" }));
  return gateway;
}

/** As root does on a mount. */
async function make({ vfs, root }: TestGateway, name: string, kind: FileKind, parent?: InodeNumber, mode = 0o755): Promise<InodeNumber> {
  const at = parent ?? (await vfs.lookup(root, Bucket as Name, superuser)).attributes.ino;
  const target = kind === "symlink" ? Buffer.from("..") : null;
  return (await vfs.makeNode(at, name as Name, { kind, mode, umask: 0, rdev: 0, target }, superuser)).attributes.ino;
}

async function listed({ client }: TestGateway, Prefix = "", Delimiter = ""): Promise<unknown[]> {
  const { Contents = [], CommonPrefixes = [] } = await client.send(new ListObjectsV2Command({ Bucket, Prefix, Delimiter }));
  return [...Contents.map(({ Key }) => Key), ...CommonPrefixes.map((common) => common.Prefix)];
}

test("version 2 describes objects, and another gateway goes on from its token", async () => {
  await using gateway = await withKeys("a.b", "a/", "a/x", "a0", "b/y");
  const first = await gateway.client.send(new ListObjectsV2Command({ Bucket, Delimiter: "/", MaxKeys: 2, FetchOwner: true }));
  const object = { Key: "a.b", Size: 3, ETag: '"900150983cd24fb0d6963f7d28e17f72"', ChecksumAlgorithm: ["CRC32"], Owner: { ID: "1000" } };
  expect(first).toMatchObject({ KeyCount: 2, MaxKeys: 2, IsTruncated: true, Contents: [object], CommonPrefixes: [{ Prefix: "a/" }] });
  const { client } = await gateway.another();
  const ContinuationToken = first.NextContinuationToken;
  const second = await client.send(new ListObjectsV2Command({ Bucket, Delimiter: "/", MaxKeys: 2, ContinuationToken, StartAfter: "z" }));
  expect(second).toMatchObject({ IsTruncated: false, ContinuationToken, Contents: [{ Key: "a0" }], CommonPrefixes: [{ Prefix: "b/" }] });
  expect([second.NextContinuationToken, second.Contents?.[0]?.Owner]).toEqual([undefined, undefined]);
  expect(await listed(gateway, "a/")).toEqual(["a/", "a/x"]);
  expect(await client.send(new ListObjectsV2Command({ Bucket, MaxKeys: 0 }))).toMatchObject({ KeyCount: 0, IsTruncated: false });
  expect(await client.send(new ListObjectsV2Command({ Bucket, MaxKeys: 5000, StartAfter: "a0" }))).toMatchObject({
    KeyCount: 1,
    MaxKeys: 1000,
  });
});

test("version 1 has a next marker only with a delimiter, and encodes on request", async () => {
  await using gateway = await withKeys("a b/c", "a+é<", "z");
  const list = (more: object) => gateway.client.send(new ListObjectsCommand({ Bucket, MaxKeys: 1, ...more }));
  expect(await list({ Delimiter: "/" })).toMatchObject({ IsTruncated: true, NextMarker: "a b/", Marker: "" });
  expect(await list({ Delimiter: "/", Marker: "a b/" })).toMatchObject({ Contents: [{ Key: "a+é<", Owner: { ID: "1000" } }] });
  expect((await list({})).NextMarker).toBeUndefined();
  const encoded = await list({ Delimiter: "/", MaxKeys: 2, EncodingType: "url" });
  expect(encoded).toMatchObject({ NextMarker: "a%2B%C3%A9%3C", CommonPrefixes: [{ Prefix: "a%20b/" }], EncodingType: "url" });
});

test("what cannot be an object is left out, and no prefix leads out of the bucket", async () => {
  await using gateway = await withKeys("d/x");
  for (const [name, kind] of [
    ["link", "symlink"],
    ["pipe", "fifo"],
    ["\xff", "file"],
    ["plain", "file"],
    [".cfs-draft-sync-1", "file"],
  ] as const)
    await make(gateway, name, kind);
  await make(gateway, "x", "file", await make(gateway, ".cfs-s3", "directory"));
  await make(gateway, "x", "file", await make(gateway, ".cfs-draft-clone-1", "directory"));
  await make(gateway, "inner", "directory", await make(gateway, "empty", "directory"));
  let deep: InodeNumber | undefined;
  for (let level = 0; level < 4; level++) deep = await make(gateway, "l".repeat(255), "directory", deep);
  await make(gateway, "too long", "file", deep);
  expect([await listed(gateway), await listed(gateway, "", "/")]).toEqual([
    ["d/x", "plain"],
    ["plain", "d/", `${"l".repeat(255)}/`],
  ]);
  for (const prefix of ["../", "d/../", "./", "/", "d//", "link/", ".cfs-s3/", "plain/", `${"n".repeat(300)}/`, "\0/"])
    expect(await listed(gateway, prefix)).toEqual([]);
});

test("a directory that the user may not list fails the listing that enters it", async () => {
  await using gateway = await withKeys("a");
  await make(gateway, "x", "file", await make(gateway, "open", "directory", await make(gateway, "closed", "directory", undefined, 0o711)));
  await expect(listed(gateway)).rejects.toMatchObject({ name: "AccessDenied", message: expect.stringContaining('"closed/"') as string });
  expect([await listed(gateway, "", "/"), await listed(gateway, "closed/open/")]).toEqual([["a", "closed/"], ["closed/open/x"]]);
});

test("a page in a large directory takes one request, and so do many common prefixes", async () => {
  await using gateway = await withKeys();
  for (let count = 1000; count < 3500; count++) await make(gateway, `f${count}`, "file");
  for (let count = 0; count < 100; count++) await make(gateway, "x", "file", await make(gateway, `d${count}`, "directory"));
  const requestsFor = async (more: object): Promise<unknown[]> => {
    const before = gateway.remote.callCount;
    const { KeyCount } = await gateway.client.send(new ListObjectsV2Command({ Bucket, ...more }));
    return [KeyCount, gateway.remote.callCount - before];
  };
  expect(await requestsFor({ StartAfter: "f2000" })).toEqual([1000, 1]);
  expect(await requestsFor({ Delimiter: "/" })).toEqual([1000, 1]);
  expect(await requestsFor({ Prefix: "f", Delimiter: "1", MaxKeys: 1 })).toEqual([1, 2]);
  expect(await requestsFor({ Prefix: "d" })).toEqual([100, 102]);
});

test.each([
  { "max-keys": "-1" },
  { "max-keys": "many" },
  { "encoding-type": "xml" },
  { "list-type": "3" },
  { "list-type": "2", "continuation-token": "not ours" },
])("%o is an invalid argument", async (query) => {
  await using gateway = await withKeys();
  expect(await gateway.send({ path: `/${Bucket}`, query })).toMatchObject({ status: 400, code: "InvalidArgument" });
});
