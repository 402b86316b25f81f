import { rootInode } from "@cfs/core";
import { inodeFlag } from "@cfs/namespace";
import { MemoryServer } from "@cfs/testkit";
import { expect, test } from "vitest";
import { makeHidden } from "../store/hidden.ts";
import { superuser } from "../store/walk.ts";
import { DirectGateway } from "../testing/direct-gateway.ts";

function start(): Promise<DirectGateway> {
  return new DirectGateway(new MemoryServer()).prepare();
}

test("a new bucket is a private directory of its user", async () => {
  const gateway = await start();
  expect(await gateway.stat("box")).toMatchObject({ kind: "directory", uid: 1000, mode: 0o700 });
  expect((await gateway.call("CreateBucket")).code).toBe("BucketAlreadyOwnedByYou");
  expect((await gateway.call("CreateBucket", { uid: 2000 })).code).toBe("BucketAlreadyExists");
  for (const bucket of ["ab", "Upper", "a..b", "-ab", "10.0.0.1", "..."])
    expect((await gateway.call("CreateBucket", { bucket })).code).toBe("InvalidBucketName");
  const heads = [{}, { uid: 2000 }, { bucket: "missing" }].map(async (call) => (await gateway.call("HeadBucket", call)).status);
  expect(await Promise.all(heads)).toEqual([200, 403, 404]);
});

test("the list has the directories that the user may list, in pages", async () => {
  const gateway = await start();
  await gateway.call("CreateBucket", { bucket: "private", uid: 2000 });
  for (const name of ["box-2", "From_Mount", ".hidden"]) await gateway.make(name, { kind: "directory" }, 2000);
  await gateway.make("file");
  const list = async (query: Record<string, string>): Promise<unknown> =>
    (await gateway.call("ListBuckets", { query })).text.match(/(?<=<(?:Name|ContinuationToken)>)[^<]+/g);
  expect(await list({})).toEqual(["From_Mount", "box", "box-2"]);
  expect(await list({ prefix: "b", "max-buckets": "1" })).toEqual(["box", "box"]);
  expect(await list({ prefix: "b", "max-buckets": "1", "continuation-token": "box" })).toEqual(["box-2"]);
});

test.for(["a/object", "a/folder/", ".cfs-s3/versions/a/old", null])("a bucket with %s is deleted only if that is nothing", async (kept) => {
  const gateway = await start();
  const bucket = await gateway.store.bucket({ vfs: gateway.vfs, root: rootInode, user: superuser }, "box");
  await makeHidden(bucket, ["uploads", "one"]);
  await makeHidden(bucket, ["versions", "a"]);
  await gateway.make("box/.cfs-s3/uploads/one/part");
  for (const path of ["box/a", "box/a/empty"]) await gateway.make(path, { kind: "directory" });
  await gateway.make("box/a/of root", { kind: "directory" }, 0);
  await gateway.make("box/a/of root/.cfs-draft-restore-1", { kind: "directory" }, 0);
  for (const path of ["a/of root/.cfs-draft-restore-1/file", "a/.cfs-s3-new", ".cfs-s3/versions/a/1.null.lock"])
    await gateway.make(`box/${path}`);
  if (kept !== null) await (kept.startsWith(".") ? gateway.make(`box/${kept}`) : gateway.put(kept, ""));
  const before = await gateway.tree("");
  expect((await gateway.call("DeleteBucket")).code).toBe(kept === null ? null : "BucketNotEmpty");
  expect(await gateway.tree("")).toEqual(kept === null ? [] : before);
});

test.for(["", "box/.cfs-s3/uploads/two/part"])("a delete that the flag of '%s' refuses leaves the uploads", async (path) => {
  const gateway = await start();
  const bucket = await gateway.store.bucket({ vfs: gateway.vfs, root: rootInode, user: superuser }, "box");
  for (const name of ["one", "two", "three"]) {
    await makeHidden(bucket, ["uploads", name]);
    await gateway.make(`box/.cfs-s3/uploads/${name}/part`);
  }
  await gateway.vfs.setFlags((await gateway.stat(path)).ino, inodeFlag.appendOnly, superuser);
  const before = await gateway.tree();
  expect([(await gateway.call("DeleteBucket")).code, await gateway.tree()]).toEqual(["AccessDenied", before]);
});

test("an upload into a bucket that is deleted meanwhile fails", async () => {
  const gateway = await start();
  expect((await gateway.put("a/key", [Buffer.from("text"), () => gateway.call("DeleteBucket")])).code).toBe("NoSuchBucket");
});

test("a bucket has tags", async () => {
  const gateway = await start();
  const tags = "<TagSet><Tag><Key>a</Key><Value>1</Value></Tag></TagSet>";
  await gateway.call("PutBucketTagging", { body: `<Tagging>${tags}</Tagging>` });
  expect((await gateway.call("GetBucketTagging")).text).toContain(tags);
  await gateway.call("DeleteBucketTagging");
  expect((await gateway.call("GetBucketTagging")).code).toBe("NoSuchTagSet");
});
