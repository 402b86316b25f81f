import type { HeadObjectRequest } from "@aws-sdk/client-s3";
import { CfsError, errnoByCode, type InodeNumber, type Name } from "@cfs/core";
import { inodeFlag } from "@cfs/namespace";
import { MemoryServer } from "@cfs/testkit";
import { retainUntil } from "@cfs/vfs";
import { expect, test, vi } from "vitest";
import { firstEntries } from "../store/directories.ts";
import { privateDirectory } from "../store/hidden.ts";
import { superuser } from "../store/walk.ts";
import { Bucket, FeatureBed, outcome } from "../testing/feature-bed.ts";
import { TestGateway } from "../testing/test-gateway.ts";
import { withKey } from "./bucket-locks.ts";

test("puts and deletes keep versions, and deleting the latest brings back the one before", async () => {
  await using bed = await FeatureBed.start();
  const { s3 } = bed;
  const Key = "d/k";
  await bed.put(Key, "zero");
  await bed.setVersioning("Enabled");
  const [one, two] = [await bed.put(Key, "one"), await bed.put(Key, "two")];
  const { VersionId: marker, DeleteMarker } = await s3.deleteObject({ Bucket, Key });
  expect(await bed.versions()).toEqual(["d/k=two", "d/k=one", "d/k=zero", "d/k deleted*"]);
  expect([DeleteMarker, await bed.get(Key), await bed.get(Key, marker), await bed.find("d")]).toEqual([
    true,
    "NoSuchKey",
    "MethodNotAllowed",
    null,
  ]);
  expect((await bed.gateway.send({ method: "HEAD", path: "/box/d/k" })).headers["x-amz-delete-marker"]).toBe("true");
  expect([await bed.get(Key, "0".repeat(32)), await bed.get(Key, "../x")]).toEqual(["NoSuchVersion", "InvalidArgument"]);
  expect(await outcome(s3.deleteBucket({ Bucket }))).toBe("BucketNotEmpty");
  await s3.copyObject({ Bucket, Key: "copy", CopySource: `box/d/k?versionId=${one}` });
  await s3.deleteObject({ Bucket, Key, VersionId: marker });
  expect(await s3.headObject({ Bucket, Key })).toMatchObject({ VersionId: two });
  await s3.deleteObject({ Bucket, Key, VersionId: one });
  await s3.deleteObject({ Bucket, Key, VersionId: two });
  expect(await bed.versions()).toEqual(["copy=one*", "d/k=zero*"]);
  for (const name of ["versions", "keys/0"])
    expect(await firstEntries(bed.gateway.vfs, (await bed.find(`.cfs-s3/${name}`))!, 1)).toEqual([]);
  const { Versions = [] } = await s3.listObjectVersions({ Bucket });
  await s3.deleteObjects({ Bucket, Delete: { Objects: Versions.map(({ Key, VersionId }) => ({ Key, VersionId })) } });
  expect(await outcome(s3.deleteBucket({ Bucket }))).toBe("ok");
});

test("while versioning is suspended, only the version null is replaced", async () => {
  await using bed = await FeatureBed.start();
  await bed.put("k", "old");
  await bed.setVersioning("Enabled");
  await bed.put("k", "one");
  await bed.setVersioning("Suspended");
  await bed.put("k", "a");
  await bed.put("k", "b");
  expect(await bed.versions()).toEqual(["k=b*", "k=one"]);
  for (const _ of [1, 2]) expect(await bed.s3.deleteObject({ Bucket, Key: "k" })).toMatchObject({ VersionId: "null", DeleteMarker: true });
  expect(await bed.versions()).toEqual(["k=one", "k deleted*"]);
});

test("a put keeps each file that a mount has written", async () => {
  await using bed = await FeatureBed.start("versions");
  const mount = await bed.another();
  await mount.writeFile("k", "first");
  await bed.put("k", "overwritten in place");
  await mount.writeFile("k", "second");
  expect(await bed.versions()).toEqual(["k=second*", "k=first"]);
  await mount.gateway.vfs.link((await mount.find("k"))!, (await mount.bucket()).ino, "twin" as Name, superuser);
  await bed.put("k", "third");
  await mount.writeFile("twin", "changed");
  expect(await bed.versions()).toEqual(["k=third*", "k=second", "k=first", "twin=changed*"]);
});

test("pages of any size give all versions in order, also of keys that cannot exist together", async () => {
  await using bed = await FeatureBed.start("versions");
  const expected: string[] = [];
  for (const Key of ["a", "a-b", "a/b", "a/b/c", "a0", "é"]) {
    const ids = [await bed.put(Key, "1"), await bed.put(Key, "2")];
    if (Key.startsWith("a") && Key !== "a0") ids.push((await bed.s3.deleteObject({ Bucket, Key })).VersionId!);
    expected.push(...ids.toReversed().map((id) => `${Key} ${id}`));
  }
  const all = async (query: Record<string, string>): Promise<string[]> => {
    const { text } = await bed.gateway.send({ path: "/box", query: { versions: "", ...query } });
    const rows = [...text.matchAll(/<Key>(.*?)<\/Key><VersionId>(\w+)|<CommonPrefixes><Prefix>(.*?)</g)];
    const [, key, id = ""] = /<NextKeyMarker>(.*?)<\/NextKeyMarker>(?:<NextVersionIdMarker>(\w+))?/.exec(text) ?? [];
    const rest = key === undefined ? [] : await all({ ...query, "key-marker": key, "version-id-marker": id });
    return [...rows.map(([, name, version, prefix]) => prefix ?? `${name} ${version}`), ...rest];
  };
  for (const size of ["1", "4", "1000"]) expect(await all({ "max-keys": size })).toEqual(expected);
  expect(await all({ "max-keys": "1", prefix: "a", delimiter: "/" })).toEqual([...expected.slice(0, 6), "a/", ...expected.slice(12, 14)]);
});

test("racing puts of two gateways all become versions", async () => {
  await using bed = await FeatureBed.start("versions");
  const other = await bed.another();
  const texts = Array.from({ length: 12 }, (_, at) => `v${at}`);
  const ids = await Promise.all(texts.map((text, at) => (at % 2 === 0 ? bed : other).put("k", text)));
  expect(await Promise.all(ids.map((id) => other.get("k", id)))).toEqual(texts);
  expect(await bed.versions()).toHaveLength(12);
});

test("the lock of a key admits one change at a time among gateways", async () => {
  await using bed = await FeatureBed.start("versions");
  const buckets = [await bed.bucket(), await (await bed.another()).bucket()];
  const steps: string[] = [];
  const work = async (): Promise<void> => {
    steps.push("begin");
    await bed.put("other key", "text");
    steps.push("end");
  };
  await Promise.all([...buckets, ...buckets].map((bucket) => withKey(bucket, "k", work)));
  expect(steps.join(" ")).toBe("begin end ".repeat(4).trim());
});

test("another user neither reads nor changes a history", async () => {
  await using bed = await FeatureBed.start("versions");
  const old = await bed.put("k", "old");
  await bed.put("k", "new");
  await bed.gateway.vfs.setAttributes((await bed.bucket()).ino, { mode: 0o755 }, superuser);
  const s3 = bed.as({ uid: 2000 });
  expect([await bed.get("k", undefined, s3), await bed.get("k", old, s3)]).toEqual(["new", "AccessDenied"]);
  const calls = [
    s3.deleteObject({ Bucket, Key: "k" }),
    s3.deleteObject({ Bucket, Key: "none" }),
    s3.deleteObject({ Bucket, Key: "k", VersionId: old }),
    s3.listObjectVersions({ Bucket }),
    s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Suspended" } }),
  ];
  expect(new Set(await Promise.all(calls.map(outcome)))).toEqual(new Set(["AccessDenied"]));
  expect(await bed.versions()).toEqual(["k=new*", "k=old"]);
});

test("an object stays if the server refuses to keep it", async () => {
  await using bed = await FeatureBed.start("versions");
  await bed.put("k", "only copy");
  bed.gateway.memory.refuse = (command) => (command.type === "link" && command.name.endsWith(".file") ? errnoByCode.NO_SPACE : 0);
  expect(await outcome(bed.put("k", "new"))).not.toBe("ok");
  expect(await (await bed.another()).versions()).toEqual(["k=only copy*"]);
  // The error is reported once more, to the next sync of the whole vfs.
  await Promise.allSettled([bed.gateway.vfs.syncAll()]);
});

test.each(["put", "delete", "delete the latest"])("a gateway that dies at any step of a %s loses no version", async (what) => {
  await using bed = await FeatureBed.start("versions");
  const dying = await bed.another();
  const { vfs } = dying.gateway;
  let stepsLeft = Infinity;
  for (const [owner, method] of [
    [vfs.swaps, "swap"],
    [vfs, "makeNode"],
    [vfs, "unlink"],
    [vfs, "setXattr"],
  ] as const) {
    const methods = owner as never as Record<string, (...values: unknown[]) => unknown>;
    const real = methods[method]!.bind(owner);
    vi.spyOn(methods, method).mockImplementation((...values) => {
      if (stepsLeft-- <= 0) throw new CfsError("IO", "the gateway is dead");
      return real(...values);
    });
  }
  for (let steps = 0, result = ""; result !== "ok"; steps++) {
    const Key = `k${steps}`;
    const [, two] = [await bed.put(Key, "one"), await bed.put(Key, "two")];
    const VersionId = what === "delete" ? undefined : two;
    stepsLeft = steps;
    result = await outcome(what === "put" ? dying.put(Key, "lost") : dying.s3.deleteObject({ Bucket, Key, VersionId }));
    expect(steps > 1 || result !== "ok").toBe(true);
    await bed.put(Key, "three");
    const texts = (await bed.versions()).filter((line) => line.startsWith(`${Key}=`)).map((line) => line.split("=")[1]);
    const mayGo = what === "delete the latest" ? "two" : "lost";
    expect(texts.filter((text) => text !== mayGo)).toEqual(["three*", "two", "one"].filter((text) => text !== mayGo));
  }
});

test("a put that the server rejects does not replace the version null", async () => {
  await using bed = await FeatureBed.start();
  await bed.put("k", "only copy");
  await bed.setVersioning("Enabled");
  await bed.s3.deleteObject({ Bucket, Key: "k" });
  await bed.setVersioning("Suspended");
  const { memory, vfs } = bed.gateway;
  memory.refuse = (command) => (command.type === "link" && command.name === "k" ? errnoByCode.NO_SPACE : 0);
  expect(await outcome(bed.put("k", "new"))).not.toBe("ok");
  expect(await (await bed.another()).versions()).toEqual(["k=only copy", "k deleted*"]);
  await Promise.allSettled([vfs.syncAll()]);
});

test("files of a mount with one size and mtime are different versions", async () => {
  await using bed = await FeatureBed.start("versions");
  const { vfs } = bed.gateway;
  for (const text of ["one", "two", "six"]) {
    await bed.writeFile("k", text);
    await vfs.setAttributes((await bed.find("k"))!, { mtime: { sec: 0, nsec: 0 } }, superuser);
    await bed.s3.deleteObject({ Bucket, Key: "k" });
  }
  expect((await bed.versions()).filter((line) => line.includes("="))).toEqual(["k=six", "k=two", "k=one"]);
});

test("a read reports only a version id that can be asked for", async () => {
  await using bed = await FeatureBed.start("versions");
  await bed.writeFile("old", "x");
  const VersionId = await bed.put("k", "x");
  const idOf = async (input: HeadObjectRequest) => (await bed.s3.headObject(input)).VersionId;
  expect([await idOf({ Bucket, Key: "old", VersionId: "null" }), await idOf({ Bucket, Key: "k" })]).toEqual(["null", VersionId]);
  await bed.s3.createBucket({ Bucket: "plain" });
  await bed.gateway.vfs.rename((await bed.bucket()).ino, "k" as Name, (await bed.bucket("plain")).ino, "k" as Name, 0, superuser);
  expect(await idOf({ Bucket: "plain", Key: "k" })).toBeUndefined();
  await bed.setVersioning("Suspended");
  expect([(await bed.s3.putObject({ Bucket, Key: "k", Body: "x" })).VersionId, await idOf({ Bucket, Key: "k" })]).toEqual([
    undefined,
    "null",
  ]);
});

test("a change that a locked file refuses leaves no trace, and replaces no version null", async () => {
  await using bed = await FeatureBed.start();
  const { vfs } = bed.gateway;
  const lock = (ino: InodeNumber | null) => retainUntil(vfs, ino!, 4_000_000_000, superuser);
  const changes = async (Key: string) => [await outcome(bed.put(Key, "new")), await outcome(bed.s3.deleteObject({ Bucket, Key }))];
  for (const key of ["locked", "d/k", "k"]) await bed.put(key, "old");
  await bed.setVersioning("Enabled");
  await lock(await bed.find("locked"));
  await vfs.setFlags((await bed.find("d"))!, inodeFlag.appendOnly, superuser);
  expect([...(await changes("locked")), ...(await changes("d/k"))]).toEqual(Array.from({ length: 4 }, () => "AccessDenied"));
  for (const name of ["versions", "keys/0"]) expect(await firstEntries(vfs, (await bed.find(`.cfs-s3/${name}`))!, 1)).toEqual([]);
  const old = await bed.find("k");
  const VersionId = await bed.put("k", "one");
  await lock(old);
  await bed.setVersioning("Suspended");
  expect([...(await changes("k")), await bed.get("k")]).toEqual(["AccessDenied", "AccessDenied", "one"]);
  await bed.s3.deleteObject({ Bucket, Key: "k", VersionId });
  expect(await bed.versions()).toEqual(["d/k=old*", "k=old*", "locked=old*"]);
});

test("a version gets its key back although a mount has left empty directories there", async () => {
  await using bed = await FeatureBed.start("versions");
  await bed.put("k", "old");
  const { VersionId } = await bed.s3.deleteObject({ Bucket, Key: "k" });
  await bed.gateway.vfs.makeNode((await bed.bucket()).ino, "k" as Name, privateDirectory, superuser);
  await bed.s3.deleteObject({ Bucket, Key: "k", VersionId });
  expect(await bed.get("k")).toBe("old");
});

test("on full drives, objects, markers, versions and uploads can be deleted", async () => {
  const memory = new MemoryServer({ capacityBytes: 1 << 20 });
  await using bed = new FeatureBed(await TestGateway.start({ memory }));
  const { s3 } = bed;
  const Key = "d/k";
  await s3.createBucket({ Bucket, ObjectLockEnabledForBucket: true });
  await s3.putObject({ Bucket, Key, Body: "held", ObjectLockLegalHoldStatus: "ON" });
  const newer = await bed.put(Key, "newer");
  const { UploadId } = await s3.createMultipartUpload({ Bucket, Key });
  await s3.uploadPart({ Bucket, Key, UploadId, PartNumber: 1, Body: "part" });
  Object.assign(memory.options, { capacityBytes: 0 });
  // The answer to this change brings the new free space.
  await bed.setVersioning("Enabled");
  expect(await outcome(bed.put(Key, "more"))).toBe("InsufficientCapacity");
  const { VersionId: marker } = await s3.deleteObject({ Bucket, Key });
  for (const VersionId of [marker, newer]) await s3.deleteObject({ Bucket, Key, VersionId });
  await s3.abortMultipartUpload({ Bucket, Key, UploadId });
  expect([await bed.get(Key), await bed.versions()]).toEqual(["held", ["d/k=held*"]]);
});
