/** The rules between settings, on a real engine. Each test has directories of its own. */
import type { PolicyStep, PolicyWish } from "@cfs/api";
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { beforeAll, expect, test, vi } from "vitest";
import { Policies } from "./policies.ts";
import { pathOfSpelling, spelledPath } from "./policy-paths.ts";
import { policyStores } from "./policy-stores.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };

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

test("a change of a quota reads no other quota, but counts them all", async () => {
  for (const name of ["q1", "q2", "q3"]) await bed.makeDirectory(name);
  const { quotas } = bed.engine;
  using listing = vi.spyOn(quotas, "listOfDirectories");
  await set("/q1 quota.bytes=1G");
  expect((await set("/q1 quota.bytes=2G"))[0]?.changes).toEqual([{ name: "quota.bytes", before: "1G", after: "2G" }]);
  expect(listing).not.toHaveBeenCalled();
  using _ = vi.spyOn(policyStores.quota.room, "max", "get").mockReturnValue((await quotas.list()).length + 1);
  expect(await plan("/q1 quota.bytes=3G", "/q2 quota.bytes=1G")).toHaveLength(2);
  await expect(plan("/q2 quota.bytes=1G", "/q3 quota.bytes=1G")).rejects.toThrow("quotas, and the limit is");
  expect(await plan("/q2 quota.bytes=1G", "/q3 quota.bytes=1G", "/q1 quota.bytes")).toHaveLength(3);
});

test("the trash of a deleted directory is listed until it is unset", async () => {
  await bed.makeDirectory("f");
  await set("/f trash=1d");
  await bed.run({ type: "unlink", parent: rootInode, name: "f" as Name, directory: true, ...change });
  expect(await listed()).toContain("/f deleted");
  await set("/f trash");
  expect(await listed()).not.toContain("/f deleted");
  await expect(set("/f trash")).rejects.toMatchObject({ code: "NOT_FOUND" });
});

test("a file weakens no retention by a cache or a longer wait, but may bring both", async () => {
  const top = await bed.makeDirectory("r");
  for (const name of ["cc", "late"]) await bed.makeDirectory(name, top);
  const file = ["/r retention=1y retention.after=1h", "/r/cc cache.ttl=1s"];
  expect(await plan(...file)).toEqual(["/r/cc cache.ttl", "/r retention"]);
  for (const line of file.toReversed()) await set(line, false);
  expect(await plan(...file)).toEqual([]);
  await expect(plan("/r/late cache.ttl=1s")).rejects.toThrow("as a cache would");
  for (const path of ["/r", "/r/late"]) await expect(plan(`${path} retention=1y retention.after=2h`)).rejects.toThrow("never lengthens");
  expect(await plan("/r retention.after=1m", "/r/cc cache.ttl=2s")).toHaveLength(2);
  expect(await set("/r/late cache.ttl=1s")).toHaveLength(1);
});

test("a refusal names the line that a file lacks, if its default would weaken a retention", async () => {
  await bed.makeDirectory("in", await bed.makeDirectory("soon"));
  await set("/soon retention=1h retention.after=1s");
  const next = 'the default is 10m, so add "retention.after: 1s" to this directory in the file';
  await expect(plan("/soon/in retention=2h")).rejects.toMatchObject({ details: { next } });
  await expect(plan("/soon retention.after")).rejects.toMatchObject({ details: { next } });
  await expect(plan("/soon retention.after=10m")).rejects.toHaveProperty("details.next", expect.stringContaining("with the role admin"));
  expect(await plan("/soon/in retention=2h retention.after=1s")).toHaveLength(1);
});

test("the directory at the path of a deleted one has its schedule and trash at once", async () => {
  await bed.makeDirectory("g");
  const line = "/g trash=1d snapshots.every=366d snapshots.keep=600";
  await set(line);
  await bed.engine.schedules.step();
  const before = await shown("/g");
  await bed.run({ type: "unlink", parent: rootInode, name: "g" as Name, directory: true, ...change });
  await bed.makeDirectory("g");
  expect(await shown("/g")).toEqual(before);
  expect((await listed()).filter((path) => path.startsWith("/g"))).toEqual(["/g"]);
  expect(await plan(line)).toEqual([]);
  expect(await plan("/g snapshots.keep=601")).toEqual(["/g snapshots.keep"]);
  expect(await set("/g trash snapshots.every snapshots.keep")).toHaveLength(2);
  expect(await shown("/g")).toEqual([]);
});

test("a character that a terminal would not get is spelled as its bytes", () => {
  const path = Buffer.from("/é\u202e").toString("latin1");
  expect(spelledPath(path)).toBe(String.raw`/é\xe2\x80\xae`);
  expect(pathOfSpelling(spelledPath(path))).toBe(path);
});

test("a call that begins again under the next roster reports all its changes", async () => {
  await bed.makeDirectory("again");
  const request = { ...wish("/again trash=1d dedupe=on"), mayShorten: true };
  vi.spyOn(bed.engine.trash, "change").mockRejectedValueOnce(new Error("the roster has ended"));
  await expect(policies.set(request)).rejects.toThrow("ended");
  const steps = await new Policies(bed.engine).set(request);
  expect(steps.map(({ changes }) => changes[0]?.name)).toEqual(["dedupe", "trash"]);
});
