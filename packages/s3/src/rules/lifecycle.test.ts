import type { LifecycleRule } from "@aws-sdk/client-s3";
import { silentLogger, systemRandom } from "@cfs/core";
import type { Name } from "@cfs/core";
import { inodeFlag } from "@cfs/namespace";
import { retainUntil } from "@cfs/vfs";
import { expect, test, vi } from "vitest";
import { firstEntries } from "../store/directories.ts";
import { dayMs } from "../store/times.ts";
import { superuser } from "../store/walk.ts";
import { Bucket, clockAhead, FeatureBed, outcome } from "../testing/feature-bed.ts";
import { readProgress } from "../versions/bucket-locks.ts";
import { expiryOf } from "./lifecycle-rules.ts";
import { lifecycleSetting, sweepBucket } from "./lifecycle.ts";

const parse = (rule: string) =>
  lifecycleSetting.parse(`<LifecycleConfiguration><Rule><Status>Enabled</Status>${rule}</Rule></LifecycleConfiguration>`);
const expires = "<Expiration><Days>3</Days></Expiration>";

async function setRules(bed: FeatureBed, ...rules: Partial<LifecycleRule>[]): Promise<void> {
  const Rules = rules.map((rule) => ({ Status: "Enabled" as const, Filter: {}, ...rule }));
  await bed.s3.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules } });
}

async function sweep(bed: FeatureBed, aheadDays: number): Promise<void> {
  const parts = {
    clock: clockAhead(aheadDays * dayMs),
    random: systemRandom(),
    logger: silentLogger,
    signal: new AbortController().signal,
  };
  await sweepBucket(parts, await bed.bucket());
}

test("a period ends at the next midnight in UTC", () => {
  const object = { key: "k", sizeBytes: 1, tags: new Map<string, string>() };
  expect(expiryOf(parse(`<Filter/>${expires}`), object, Date.parse("2030-01-15T10:30Z"))?.atMs).toBe(Date.parse("2030-01-19T00:00Z"));
});

test.each([
  ["<Filter/><Transition><Days>1</Days></Transition>", "NotImplemented"],
  [`<Filter><Suffix>.log</Suffix></Filter>${expires}`, "NotImplemented"],
  [`<Filter>logs/</Filter>${expires}`, "MalformedXML"],
  [`<Filter><Prefix>a</Prefix><Prefix>b</Prefix></Filter>${expires}`, "MalformedXML"],
  [expires, "MalformedXML"],
  ["<Filter/>", "InvalidRequest"],
  ["<Filter/><Expiration><Days>0</Days></Expiration>", "InvalidArgument"],
  ["<Filter/><Expiration><Date>2030-02-30T00:00:00Z</Date></Expiration>", "InvalidArgument"],
  ["<Filter/><Expiration><Days>1</Days><Date>2030-01-01T00:00:00Z</Date></Expiration>", "MalformedXML"],
  ["<Filter/><NoncurrentVersionExpiration/>", "MalformedXML"],
])("%s is refused", (rule, code) => {
  expect(() => parse(rule)).toThrow(expect.objectContaining({ code }));
});

test("objects and uploads expire by prefix, tag and size, and not before their time", async () => {
  await using bed = await FeatureBed.start();
  for (const key of ["log/a", "log/b/c", "logbook", "large", "old mtime"]) await bed.put(key, key === "large" ? "123456789012" : "x");
  await bed.gateway.vfs.setAttributes((await bed.find("old mtime"))!, { mtime: { sec: 1, nsec: 0 } }, superuser);
  await bed.s3.putObject({ Bucket, Key: "tagged", Body: "x", Tagging: "temp=yes" });
  for (const Key of ["log/part", "part"]) await bed.s3.createMultipartUpload({ Bucket, Key });
  const Expiration = { Days: 3 };
  await setRules(
    bed,
    { Filter: { Prefix: "log/" }, Expiration, AbortIncompleteMultipartUpload: { DaysAfterInitiation: 3 } },
    { Filter: { Prefix: "old" }, Expiration },
    { Filter: { Tag: { Key: "temp", Value: "yes" } }, Expiration },
    { Filter: { And: { Prefix: "l", ObjectSizeGreaterThan: 10 } }, Expiration },
    { Status: "Disabled", Expiration },
  );
  const uploads = async () => (await bed.s3.listMultipartUploads({ Bucket })).Uploads?.map(({ Key }) => Key);
  await sweep(bed, 2);
  expect([(await bed.versions()).length, await uploads()]).toEqual([6, ["log/part", "part"]]);
  await sweep(bed, 5);
  expect([await bed.versions(), await uploads()]).toEqual([["logbook=x*"], ["part"]]);
});

test("old versions expire, apart from the newest and the locked ones", async () => {
  await using bed = await FeatureBed.start("lock");
  await bed.s3.putObject({ Bucket, Key: "k", Body: "held", ObjectLockLegalHoldStatus: "ON" });
  for (const text of ["1", "2", "3"]) for (const key of ["k", "tmp"]) await bed.put(key, text);
  await setRules(
    bed,
    { Filter: { Prefix: "k" }, NoncurrentVersionExpiration: { NoncurrentDays: 3, NewerNoncurrentVersions: 1 } },
    { Filter: { Prefix: "tmp" }, Expiration: { Days: 1 }, NoncurrentVersionExpiration: { NoncurrentDays: 5 } },
  );
  await sweep(bed, 2.1);
  expect(await bed.versions()).toEqual(["k=3*", "k=2", "k=1", "k=held", "tmp=3", "tmp=2", "tmp=1", "tmp deleted*"]);
  await sweep(bed, 7);
  expect(await bed.versions()).toEqual(["k=3*", "k=2", "k=held"]);
});

test("an object that is replaced during the sweep stays", async () => {
  await using bed = await FeatureBed.start();
  const other = await bed.another();
  await bed.put("k", "x");
  await setRules(bed, { Filter: { ObjectSizeLessThan: 2 }, Expiration: { Days: 1 } });
  const { swaps } = bed.gateway.vfs;
  const swap = swaps.swap.bind(swaps);
  vi.spyOn(swaps, "swap").mockImplementationOnce((...values) => other.put("k", "new").then(() => swap(...values)));
  await sweep(bed, 5);
  expect(await bed.get("k")).toBe("new");
});

test("two gateways apply the rules by themselves, with the rights of their author", async () => {
  await using bed = await FeatureBed.start("versions");
  await bed.as({ uid: 0 }).putObject({ Bucket, Key: "a-roots/k", Body: "x" });
  await bed.put("k", "x");
  expect(await outcome(bed.s3.getBucketLifecycleConfiguration({ Bucket }))).toBe("NoSuchLifecycleConfiguration");
  await setRules(bed, { Expiration: { Date: new Date(0) } });
  for (const _ of [1, 2]) await bed.another({ background: { webhooks: null, lookMs: 20 } });
  const locks = async () => bed.gateway.vfs.listXattr((await bed.find(".cfs-s3/locks"))!, superuser);
  await vi.waitFor(async () => expect(await locks()).toContain("trusted.cfs.s3.swept"), { timeout: 20_000 });
  expect(await bed.versions()).toEqual(["a-roots/k=x*", "k=x", "k deleted*"]);
});

test("an old file that a mount moves onto a key does not age the versions before it", async () => {
  await using bed = await FeatureBed.start("versions");
  for (const text of ["1", "2"]) await bed.put("k", text);
  await bed.writeFile("old", "moved");
  const { vfs } = bed.gateway;
  const [{ ino }, old] = [await bed.bucket(), (await bed.find("old"))!];
  await setRules(bed, { NoncurrentVersionExpiration: { NoncurrentDays: 3 } });
  await vfs.rename(ino, "old" as Name, ino, "k" as Name, 0, superuser);
  // No call sets the birth of a file.
  const lookup = vfs.lookup.bind(vfs);
  vi.spyOn(vfs, "lookup").mockImplementation(async (...values) => {
    const entry = await lookup(...values);
    const long = { sec: 1, nsec: 0 };
    return entry.attributes.ino === old ? { ...entry, attributes: { ...entry.attributes, birth: long, mtime: long } } : entry;
  });
  await sweep(bed, 1);
  expect(await bed.versions()).toEqual(["k=moved*", "k=1"]);
  await sweep(bed, 5);
  expect(await bed.versions()).toEqual(["k=moved*"]);
});

test("an upload that cannot be removed does not stop the other rules", async () => {
  await using bed = await FeatureBed.start();
  const { UploadId } = await bed.s3.createMultipartUpload({ Bucket, Key: "part" });
  await bed.s3.uploadPart({ Bucket, Key: "part", UploadId, PartNumber: 1, Body: "x" });
  await retainUntil(bed.gateway.vfs, (await bed.find(`.cfs-s3/uploads/${UploadId}/00001`))!, 4_000_000_000, superuser);
  await setRules(bed, { Expiration: { Days: 1 }, AbortIncompleteMultipartUpload: { DaysAfterInitiation: 1 } });
  for (const aheadDays of [3, 4]) {
    await bed.put("k", "x");
    await sweep(bed, aheadDays);
    expect(await bed.get("k")).toBe("NoSuchKey");
  }
});

test("locked files of the gateway and a version that cannot go stop no other removal", async () => {
  await using bed = await FeatureBed.start("versions");
  const { vfs } = bed.gateway;
  for (const text of ["1", "2", "3", "4"]) await bed.put("k", text);
  for (const path of [".cfs-s3/locks", ".cfs-s3/keys/0/k", "k"]) await retainUntil(vfs, (await bed.find(path))!, 4_000_000_000, superuser);
  const [history] = await firstEntries(vfs, (await bed.find(".cfs-s3/versions"))!, 1);
  const [second] = await firstEntries(vfs, history!.ino, 1, (name) => name.startsWith("000000000002"));
  await vfs.setFlags(second!.ino, inodeFlag.immutable, superuser);
  await setRules(bed, { Expiration: { Days: 1 }, NoncurrentVersionExpiration: { NoncurrentDays: 1 } });
  await sweep(bed, 3);
  expect(await bed.versions()).toEqual(["k=4*", "k=2"]);
  expect(await readProgress(await bed.bucket(), "swept")).toMatch(/^\d+ /);
});
