/** `cfs warmup --local` and pins, with a real server and mounts. Needs root and FUSE. */
import { randomBytes } from "node:crypto";
import { chmod, link, mkdir, readdir, readFile, rm, symlink, utimes, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { WarmupResult } from "@cfs/mount";
import { programArguments } from "@cfs/testkit";
import type { CommandResult } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { S3Site } from "../s3/site.ts";
import { whySkipped } from "../settings.ts";
import { cacheOf, readPastPages } from "./cached-mount.ts";

const MiB = 1 << 20;
let site: S3Site;
let plain: string;
let cached: string;

const cfs = (...words: string[]): string[] => [process.execPath, ...programArguments([...words, "--server", site.address])];
const warmup = (...words: string[]): Promise<CommandResult> => site.run(...cfs("warmup", ...words));

async function warmed(path: string, ...flags: string[]): Promise<WarmupResult> {
  return JSON.parse(await site.must(...cfs("warmup", path, "--local", "--json", ...flags))) as WarmupResult;
}

async function mount(name: string, flags: readonly string[] = [], home: string = site.base): Promise<string> {
  const cache = ["--cache-dir", join(site.base, "cache"), "--cache-size", "32M"];
  await site.must(`HOME=${home}`, ...cfs("mount", ...cache, ...flags, site.directory(name)));
  return site.directory(name);
}

async function write(name: string, sizeBytes: number): Promise<Buffer> {
  const bytes = randomBytes(sizeBytes);
  await mkdir(dirname(join(plain, name)), { recursive: true });
  await writeFile(join(plain, name), bytes, { flush: true });
  return bytes;
}

describe.skipIf(whySkipped("cfs warmup --local") !== null)("cfs warmup --local", { timeout: 180_000 }, () => {
  beforeAll(async () => {
    site = new S3Site();
    await site.cluster(["--shards", "2", "--no-index"]);
    plain = site.directory("plain");
    [cached] = await Promise.all([mount("cached", ["-o", "noatime"]), site.must(...cfs("mount", plain))]);
  }, 180_000);
  afterAll(() => site[Symbol.asyncDispose]());

  test("fetches a tree once, for live files and for a snapshot", async () => {
    const bytes = await write("tree/a/größe 1", 3 * MiB);
    await write("tree/small", 100_000);
    await write("tree/tiny", 10);
    for (let index = 0; index < 300; index++) await writeFile(join(plain, `tree/a/${index}`), "");
    await symlink("..", join(plain, "tree/up"));
    const cachedBytes = 3 * MiB + 100_000;
    expect(await warmed(`${cached}/tree`)).toMatchObject({ fileCount: 2, tinyCount: 301, cachedBytes, fetchedBytes: cachedBytes });
    expect((await readPastPages(`${cached}/tree/a/größe 1`)).equals(bytes)).toBe(true);
    expect(await cacheOf(cached)).toMatchObject({ hitBytes: 3 * MiB, missBytes: 0 });
    await site.admin("snapshot create /tree --name v1");
    expect(await warmed(`${cached}/tree/.snapshots/v1`)).toMatchObject({ fileCount: 2, tinyCount: 301, fetchedBytes: 0 });
    expect((await site.run(...cfs("status"))).stdout).toMatch(/of 32(\.0)? MiB used.*not encrypted\n.* hits with 3.*\n.*passthrough/);
  });

  test("leaves no old pages or names in the kernel", async () => {
    await write("pages/file", MiB);
    await utimes(`${plain}/pages/file`, 1, 1);
    await Promise.all([readFile(`${cached}/pages/file`), readdir(`${cached}/pages`)]);
    const bytes = await write("pages/file", MiB);
    await utimes(`${plain}/pages/file`, 1, 1);
    await write("pages/new", 1);
    await warmed(`${cached}/pages`);
    expect((await readFile(`${cached}/pages/file`)).equals(bytes)).toBe(true);
    expect(await readdir(`${cached}/pages`)).toEqual(["file", "new"]);
  });

  test("a pin keeps what the path had at the last call, until it is removed", async () => {
    await write("pinned/old", 20 * MiB);
    await link(`${plain}/pinned/old`, `${plain}/pinned/same`);
    await write("other", 20 * MiB);
    await warmed(`${cached}/pinned`, "--pin");
    expect((await warmup(`${cached}/other`, "--local")).stderr).toContain("are pinned");
    expect(await warmed(`${cached}/pinned`)).toMatchObject({ fetchedBytes: 0 });
    await rm(`${plain}/pinned`, { recursive: true });
    await write("pinned/new", 20 * MiB);
    await warmed(`${cached}/pinned`, "--pin");
    await rm(`${plain}/pinned`, { recursive: true });
    expect((await warmup(`${cached}/pinned`, "--unpin")).stdout).toBe("unpinned /pinned\n");
    expect(await warmed(`${cached}/other`)).toMatchObject({ fileCount: 1 });
  });

  test("says what it cannot do, and fetches nothing then", async () => {
    await write("huge", 33 * MiB);
    const { fetchedBytes } = await cacheOf(cached);
    for (const [text, ...words] of [
      ["33.0 MiB, and the cache holds", `${cached}/huge`, "--local"],
      ["has no cache", plain, "--local"],
      ["add --local", cached, "--pin"],
      ["no pin of its own", cached, "--unpin"],
    ])
      expect((await warmup(...words)).stderr).toContain(text);
    expect(await cacheOf(cached)).toMatchObject({ fetchedBytes });
  });

  test("refuses files that fit the size of the cache, but not its full disk", async () => {
    await write("wide", 24 * MiB);
    const disk = site.directory("disk");
    await site.must("mount", "-t", "tmpfs", "-o", "size=12M,mode=700", "tmpfs", disk);
    try {
      const cramped = await mount("cramped", ["--cache-dir", disk]);
      const troubleAfterRead = async (): Promise<string> => {
        await readPastPages(`${cramped}/wide`);
        return (await cacheOf(cramped)).trouble;
      };
      await expect.poll(troubleAfterRead, { timeout: 60_000, interval: 500 }).toContain("nearly full");
      const { code, stderr } = await warmup(`${cramped}/wide`, "--local");
      expect(code).toBe(1);
      expect(stderr).toMatch(/24.0 MiB, and the cache holds.*\n.*nearly full/);
    } finally {
      await site.must("umount", "--lazy", disk);
    }
  });

  test("a user gets only what the user may read, and no pin", async () => {
    for (const name of ["open", "secret", "closed/file"]) await write(`rights/${name}`, MiB);
    await chmod(`${plain}/rights/secret`, 0o600);
    await chmod(`${plain}/rights/closed`, 0o744);
    const words = ["setpriv", "--reuid=1234", "--regid=1234", "--clear-groups", ...cfs("warmup", `${cached}/rights`, "--local", "--json")];
    const { code, stdout, stderr } = await site.run(...words);
    expect(stderr).toBe("");
    expect([code, JSON.parse(stdout)]).toMatchObject([1, { fileCount: 1, fetchedBytes: MiB, problemCount: 2 }]);
    expect((await site.run(...words, "--pin")).stdout).toContain("NOT_PERMITTED");
  });

  test("mounts of a directory and of a tenant name a pin by its whole path", async () => {
    for (const name of ["one", "two"]) await write(`team/set/${name}`, MiB);
    await site.admin("tenant create team --path /team");
    const { token } = await site.admin<{ token: string }>("token create --client --tenant team --grant root");
    await warmed(`${await mount("part", ["--subdir", "/team/set"])}/one`, "--pin");
    await warmed(`${await mount("tenant", ["--token", token], site.directory("home"))}/set/two`, "--pin");
    expect((await warmup(cached, "--pins")).stdout).toBe("/team/set/one\n/team/set/two\n");
    expect((await warmup(cached, "--unpin-all")).stdout).toBe("unpinned /team/set/one\nunpinned /team/set/two\n");
  });
});
