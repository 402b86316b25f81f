/** Needs root, FUSE and Chromium. What people see of origins: commands, warning, metrics, panel. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, readdir, readFile, rename, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { OriginInfo } from "@cfs/api";
import { shellWord } from "@cfs/core";
import { computedBytes, MockBucket } from "@cfs/object-store/testing";
import { programArguments, whyNoMounts } from "@cfs/testkit";
import { expect, onTestFinished, test, vi } from "vitest";
import { buildDashboard } from "../../scripts/package/dashboard.ts";
import { Follower } from "../advice/follower.ts";
import { Operator } from "../cluster/operator.ts";
import { expectAccessible, expectText, openBrowser, openTab } from "../insight/browser.ts";
import { OriginBed } from "./origin-bed.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);
const mib = 1 << 20;
const oddKey = "set/<b>\u001B[31m";

interface Scene {
  readonly bed: OriginBed;
  readonly operator: Operator;
}

async function failure({ operator }: Scene, line: string): Promise<string> {
  const { code, stderr } = await operator.cfs(line);
  return `${code} ${stderr}`;
}

async function metricsOf({ operator }: Scene): Promise<Record<string, number>> {
  const lines = (await operator.metrics(operator.node(1))).matchAll(/^cfs_origin_(\w+)\{path="hidden-\w+"(?:,kind="(\w+)")?\} (\d+)$/gm);
  return Object.fromEntries([...lines].map(([, name = "", kind, value]) => [kind ?? name, Number(value)]));
}

async function addAndChange(scene: Scene): Promise<void> {
  const { bed, operator } = scene;
  const endpoint = `--s3-endpoint ${bed.bucket.endpoint}`;
  expect(await operator.must("admin origin status")).toContain("no directory shows a bucket");
  expect(await failure(scene, "warmup /")).toMatch(/^1 .*\/ has no origin, and this file system has no S3 tier/);
  expect(await failure(scene, `admin origin add /data s3://bucket/sett ${endpoint}`)).toMatch(/^1 .*no key begins with/);
  const added = await operator.must(`admin origin add ${bed.at()} s3://bucket/set ${endpoint} --owner daemon:8 --refresh 1h`);
  expect(added).toContain(`/data shows s3://bucket/set at ${bed.bucket.endpoint}, read-only`);
  const changed = JSON.parse(
    await operator.must("admin origin add /data s3://bucket/set --size 1G --region eu-west-1 --json"),
  ) as OriginInfo;
  expect(changed).toMatchObject({ endpoint: bed.bucket.endpoint, region: "eu-west-1", refreshMs: 3_600_000, sizeBytes: 1 << 30 });
  expect(await stat(bed.at("small"))).toMatchObject({ size: mib, uid: 1, gid: 8 });
}

async function fillAndEvict(scene: Scene): Promise<void> {
  const { bed, operator } = scene;
  const { bucket } = bed;
  bucket.put("set/new", mib);
  expect(await operator.must("admin origin refresh /data")).toBe("listed 2 files in /data\n");
  expect(JSON.parse(await operator.must("admin origin refresh /data --all --json"))).toEqual({ path: "/data", fileCount: 4 });
  expect(await operator.must(`warmup ${bed.at()}`)).toBe("cached 4 files with 8.00 MiB\n");
  const { requestCount } = bucket;
  expect((await readFile(bed.at("a/large"))).equals(computedBytes("set/a/large", 0, 5 * mib))).toBe(true);
  expect(bucket.requestCount).toBe(requestCount);

  const { listCount: list, headCount: head, getCount: get } = await bed.status();
  expect([list, get]).not.toContain(0);
  expect((await operator.must("admin origin status /data/a")).split("\n").slice(1)).toEqual([
    "listed    4 files with 8.00 MiB",
    "cached    8.00 MiB of at most 1.00 GiB",
    `requests  ${list} LIST, ${head} HEAD, ${get} GET; fetched 8.00 MiB`,
    "refresh   a directory in use is listed again after 1 h 00 min",
    "owner     1:8",
    "access    region eu-west-1",
    "skipped   1 key that cannot be a name:",
    String.raw`          set/<b>\x1b[31m`,
    "",
  ]);

  expect(await operator.must("admin origin evict /data/a")).toBe("evicted 5.00 MiB of 1 file in /data/a\n");
  const bytes = { listed_bytes: 8 * mib, cached_bytes: 3 * mib, size_bytes: 1 << 30, fetched_bytes_total: 8 * mib };
  const unwritten = { dirty_files: 0, dirty_bytes: 0, gone_keys: 0, lag_seconds: 0, conflicts: 0, sent_bytes_total: 0, put: 0, delete: 0 };
  await expect.poll(() => metricsOf(scene)).toEqual({ ...bytes, ...unwritten, failing: 0, files: 4, skipped_keys: 1, list, head, get });
  expect(await operator.must("admin workers")).toMatch(/ origins +(idle|busy) /);
}

async function failAndRecover(scene: Scene): Promise<void> {
  const { bed, operator } = scene;
  const follower = new Follower(operator);
  bed.bucket.faultOf = () => "deny";
  bed.bucket.put("set/late", mib);
  await bed.remount();
  await expect(readFile(bed.at("a/large"))).rejects.toMatchObject({ code: "EIO" });
  const advice = await follower.advice("origin-fails");
  expect(advice.screen).toMatch(/\/data cannot use its bucket: .*denies access.*allow s3:ListBucket and s3:GetObject/s);
  expect(await operator.cfs("admin origin status")).toMatchObject({
    code: 3,
    stdout: expect.stringMatching(/\n! .*denies access/) as string,
  });
  expect(await metricsOf(scene)).toMatchObject({ failing: 1 });

  const { url } = JSON.parse(await operator.must("admin dashboard --json")) as { url: string };
  const { page, troubles } = await openTab(await openBrowser(), url);
  await page.getByRole("navigation", { name: "Pages" }).getByRole("link", { name: "Space" }).click();
  const row =
    /\/data\s+s3:\/\/bucket\/set\s+fails\s+4 files, 8.00 MiB\s+3.00 MiB of 1.00 GiB\s+read-only\s+\d+ LIST.*\s+8.00 MiB\s+1\s.*denies access/s;
  await expectText(page, "Origins", row);
  await expectAccessible(page);

  bed.bucket.faultOf = () => null;
  // No program reads meanwhile.
  await expect.poll(async () => (await follower.reasons()).map(({ code }) => code), { timeout: 40_000 }).not.toContain("origin-fails");
  await follower.followAdvised(advice, "try the bucket again", { PATH: "/data" });
  await expectText(page, "Origins", /works\s+5 files/);
  expect(troubles).toEqual([]);
  await page.close();
}

/** Resolves with all that a terminal has shown. */
async function removeOnTerminal({ bed }: Scene, answer: string): Promise<string> {
  const words = [process.execPath, ...programArguments(["admin", "origin", "remove", "/data/", "--server", bed.address])];
  const child = spawn("script", ["-qec", words.map(shellWord).join(" "), "/dev/null"], { env: bed.cluster.environment, timeout: 60_000 });
  const closed = once(child, "close");
  onTestFinished(() => void child.kill("SIGKILL"));
  let shown = "";
  child.stdout.on("data", (bytes: Buffer) => (shown += bytes.toString()));
  await expect.poll(() => shown).toContain("[y/N]");
  child.stdin.write(`${answer}\n`);
  await closed;
  return shown;
}

async function remove(scene: Scene): Promise<void> {
  const { bed, operator } = scene;
  expect(await failure(scene, "admin origin remove /data")).toMatch(/^2 .*delete no object of s3:\/\/bucket\/set\n +add --yes/);
  expect(await failure(scene, "admin origin remove /data/a --yes")).toMatch(/^1 .*lies inside an origin\n +name its top, \/data/);
  const fetched = "5 listed files: 3.00 MiB fetched and cached, 6.00 MiB only in the bucket";
  expect(await removeOnTerminal(scene, "n")).toMatch(new RegExp(`No object .* is deleted.*${fetched}.*nothing was changed`, "s"));
  expect(await removeOnTerminal(scene, "y")).toMatch(new RegExp(`no object of s3://bucket/set was deleted\\s+it had ${fetched}`));
  expect(await readdir(bed.at())).toEqual([]);
  await writeFile(join(bed.at(), "own"), "writable again");
  expect(JSON.parse(await operator.must("admin origin status --json"))).toEqual({ origins: [] });
  await expect.poll(() => metricsOf(scene)).toEqual({});
  expect(await operator.must("admin events")).toMatch(
    /set the origin of \/data to s3:\/\/bucket\/set: size 1.00 GiB.*removed the origin of \/data/s,
  );
}

test.skipIf(why !== null)("an operator adds, fills, repairs and removes an origin by what cfs prints", async () => {
  using bucket = await MockBucket.start();
  for (const [name, value] of Object.entries(MockBucket.env)) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
  // The directory hides the key of its name.
  for (const [key, count] of Object.entries({ "set/small": 1, "set/a/large": 5, [oddKey]: 1, [`${oddKey}/in`]: 1 }))
    bucket.put(key, count * mib);
  await buildDashboard();
  await Operator.with({ nodes: 1, drives: 3 }, async (operator) => {
    const scene = { bed: new OriginBed(operator.cluster, bucket), operator };
    for (const step of [addAndChange, fillAndEvict, failAndRecover, remove]) await step(scene);
  });
  expect(bucket.counts.other, "requests that could change the bucket").toBe(0);
});

test.skipIf(why !== null)("the dashboard and the metrics show an origin as it is", async () => {
  using bucket = await MockBucket.start();
  for (const [name, value] of Object.entries(MockBucket.env)) vi.stubEnv(name, value);
  onTestFinished(() => void vi.unstubAllEnvs());
  for (const key of ["deep/one", "deep/two"]) bucket.put(key, 10);
  await buildDashboard();
  await Operator.with({ nodes: 1, drives: 3, serverFlags: ["--shards", "4", "--http-show-names"] }, async (operator) => {
    const at = (name: string) => join(operator.mount.path, name);
    await mkdir(at("old"));
    await operator.must(`admin origin add ${at("old/data")} s3://bucket --s3-endpoint ${bucket.endpoint}`);
    await rename(at("old"), at("new"));
    await expect.poll(() => operator.metrics(operator.node(1)), { timeout: 60_000 }).toContain('cfs_origin_files{path="/new/data"}');
    const { url } = JSON.parse(await operator.must("admin dashboard --json")) as { url: string };
    const { page } = await openTab(await openBrowser(), url);
    for (const name of ["Files", "new", "data"]) await page.getByRole("link", { name, exact: true }).first().click();
    await expectText(page, "Present files", /deep\s+not listed yet/);
    await page.close();
  });
});
