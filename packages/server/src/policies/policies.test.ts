/** The rules between settings, on a real engine. Each test has directories of its own. */
import type { PolicyStep, PolicyWish } from "@cfs/api";
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { beforeAll, expect, test } from "vitest";
import { Policies } from "./policies.ts";

let bed: EngineBed;
let policies: Policies;

beforeAll(async () => {
  bed = await EngineBed.start({ driveCount: 1 });
  policies = new Policies(bed.engine);
  return () => bed[Symbol.asyncDispose]();
}, 120_000);

/** A path, and then NAME=VALUE to set or NAME to unset. */
function wish(line: string): PolicyWish {
  const [path = "", ...words] = line.split(" ");
  return { path, set: words.filter((word) => word.includes("=")), unset: words.filter((word) => !word.includes("=")) };
}

const set = (line: string, mayShorten = true): Promise<PolicyStep[]> => policies.set({ ...wish(line), mayShorten });

async function plan(...lines: string[]): Promise<string[]> {
  return (await policies.plan(lines.map(wish))).map(({ path, changes }) => `${path} ${changes[0]?.name}`);
}

async function shown(path: string): Promise<string[]> {
  return (await policies.show(path)).settings.map(
    ({ name, value, from, excluded }) => `${name}=${value} ${from}${excluded && " excluded"}`,
  );
}

async function listed(): Promise<string[]> {
  return (await policies.list(0)).map(({ path, isDeleted }) => (isDeleted ? `${path} deleted` : path));
}

test("all quotas above a place hold, and the nearest of each other setting", async () => {
  await bed.makeDirectory("in", await bed.makeDirectory("a"));
  await set("/a quota.bytes=1T trash=7d dedupe=on compress=zstd");
  await set("/a/in/ quota.bytes=1G dedupe=off");
  expect((await shown("/a/in")).filter((line) => !line.includes("grace"))).toEqual([
    "quota.bytes=1G /a/in",
    "quota.bytes=1T /a",
    "dedupe=off /a/in",
    "compress=zstd /a",
    "trash=7d /a",
  ]);
  await set("/a/in quota.bytes dedupe");
  expect(await shown("/a/in")).toEqual(await shown("/a"));
  expect(await set("/a trash=1w")).toEqual([]);
});

test("a contradiction is refused on one directory, from above and from below", async () => {
  const cache = await bed.makeDirectory("kv", await bed.makeDirectory("b"));
  await expect(set("/b/kv quota.bytes=1G cache.ttl=1h retention=1d")).rejects.toThrow("cannot be locked");
  await expect(set("/b quota.bytes=1G cache.ttl=1h")).rejects.toThrow("/b is not empty");
  expect(await shown("/b/kv")).toEqual([]);
  await set("/b/kv dedupe=on compress=zstd");
  await expect(set("/b cache.ttl=1h")).rejects.toThrow("dedupe on /b/kv contradicts the cache /b");
  await set("/b/kv cache.ttl=1h dedupe=off compress=lz4");
  const root = await bed.makeDirectory("in", cache);
  await expect(set("/b/kv/in trash=1d")).rejects.toThrow("trash on /b/kv/in contradicts the cache /b/kv");
  await expect(plan("/b/kv/in cache.ttl=1h")).rejects.toThrow("lies in a cache");
  await expect(plan("/b/kv cache.ttl")).rejects.toThrow("is not empty");
  await set("/b retention=1d");
  expect(await shown("/b/kv")).toEqual(expect.arrayContaining(["retention=1d /b excluded", "retention.after=10m /b excluded"]));
  await policies.put("trash", { root, path: "/b/kv/in" }, { trash: 1_000 });
  expect(await plan("/b/kv cache.ttl=2h", "/b/kv/in trash=1s")).toEqual(["/b/kv cache.ttl"]);
});

test("only an explicit command shortens a retention", async () => {
  await bed.makeDirectory("in", await bed.makeDirectory("c"));
  await set("/c retention=2d");
  for (const line of ["/c retention=1d", "/c retention", "/c/in retention=1d"]) {
    await expect(plan(line)).rejects.toThrow("never shortens");
    await expect(set(line, false)).rejects.toThrow("never shortens");
  }
  expect(await plan("/c retention=3d", "/c/in retention=2d")).toEqual(["/c/in retention", "/c retention"]);
  expect(await set("/c retention=1d")).toEqual([{ path: "/c", changes: [{ name: "retention", before: "2d", after: "1d" }] }]);
});

test("a plan counts all wishes together, and makes room first", async () => {
  await bed.makeDirectory("d");
  const root = await bed.makeDirectory("e");
  const large = "snapshots.every=1d snapshots.keep=1000";
  await expect(plan(`/d ${large}`, `/e ${large}`)).rejects.toThrow("2000 scheduled snapshots");
  await expect(plan("/d trash=1d", "//d trash=2d")).rejects.toThrow("named twice");
  await expect(plan("/d trash=soon")).rejects.toMatchObject({ code: "INVALID" });
  await set(`/d ${large}`);
  await expect(policies.put("schedule", { root, path: "/e" }, { "snapshots.every": 60_000, "snapshots.keep": 1_000 })).rejects.toThrow(
    "limit is 1999",
  );
  expect(await plan(`/e ${large}`, "/d snapshots.keep=999")).toEqual(["/d snapshots.keep", "/e snapshots.every"]);
});

test("the trash of a deleted directory is listed until it is unset", async () => {
  await bed.makeDirectory("f");
  await set("/f trash=1d");
  const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };
  await bed.run({ type: "unlink", parent: rootInode, name: "f" as Name, directory: true, ...change });
  expect(await listed()).toContain("/f deleted");
  await set("/f trash");
  expect(await listed()).not.toContain("/f deleted");
  await expect(set("/f trash")).rejects.toMatchObject({ code: "NOT_FOUND" });
});
