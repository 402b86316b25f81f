import { mkdirSync, readlinkSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { crc32 } from "node:zlib";
import { silentLogger } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { parseConfig } from "../config.ts";
import { shownPath } from "../paths.ts";
import { openPool, type Pool } from "../pool.ts";
import { poolStatus } from "../status.ts";
import { poolWith } from "../testing/small-pool.ts";
import { importFiles } from "./import.ts";
import { Job } from "./job.ts";
import { readLiveraidContent } from "./liveraid.ts";

function contentOf(...records: string[]): Buffer {
  const body = Buffer.from(["# liveraid content", "# version: 1", ...records, ""].join("\n"), "latin1");
  return Buffer.concat([body, Buffer.from(`# crc32: ${crc32(body).toString(16).toUpperCase().padStart(8, "0")}\n`)]);
}

async function problemsOf(pool: Pool, liveraid: string | null = null): Promise<string[]> {
  const job = new Job("import", silentLogger);
  await importFiles(pool, job, liveraid);
  return job.result.findings.map(({ problem }) => problem);
}

test("each symbolic link of liveraid is made or reported", async () => {
  const pool = await poolWith(1, 1, 4, [Buffer.from("x")]);
  const base = dirname(pool.config.path);
  const path = `${base}/d0/liveraid.content`;
  const links = ["/a/b/link|../\xe9", "/0|taken", "/0/below|x", "/a|b|c", "/../out|x"];
  writeFileSync(path, contentOf(...links.map((link) => `symlink|${link}|1700000000|5|12|34`)));
  expect(await problemsOf(pool)).toEqual([expect.stringContaining(`import --liveraid ${path}`)]);
  for (let round = 0; round < 2; round++)
    expect(await problemsOf(pool, path)).toEqual(links.slice(1).map((link): unknown => expect.stringContaining(link)));
  expect(pool.catalog.tree.at("a/b/link")?.inode).toMatchObject({
    kind: "symlink",
    uid: 12,
    gid: 34,
    mtimeSec: 1_700_000_000,
    mtimeNsec: 5,
  });
  expect(readlinkSync(`${base}/d0/a/b/link`, "latin1")).toBe("../\xe9");

  const config = parseConfig(pool.config.path, `data e e\nparity q\ncontent ${path}`);
  await expect(openPool(config, pool.clock, silentLogger, false)).rejects.toThrow("only place that has its symbolic links");
  const whole = contentOf("symlink|/a|b|1|2|3|4");
  for (const [at, byte] of whole.subarray(0, -1).entries()) {
    for (const bytes of [whole.subarray(0, at), whole.with(at, byte ^ 0x80)]) {
      writeFileSync(`${base}/bad`, bytes);
      await expect(readLiveraidContent(`${base}/bad`)).rejects.toThrow(/^(INVALID|CORRUPT)/);
    }
  }
});

test.for([false, true])("directories keep the owners that liveraid shows; after an import without its file: %s", async (isSecond) => {
  const pool = await poolWith(2, 1, 4, []);
  const base = dirname(pool.config.path);
  for (const path of ["d0/a|b", "d1/a|b", "d1/plain"]) mkdirSync(`${base}/${path}`, 0o700);
  const own = statSync(`${base}/d1/plain`).uid;
  const inodeAt = (path: string): object => pool.catalog.tree.at(path)?.inode ?? {};
  const records = ["dir|/a|b|42750|12|34|1700000000|5", "symlink|/plain/link|x|1|2|3|4", "dir|/gone|40700|1|1|1|1", "dir|/odd|9"];
  writeFileSync(`${base}/old`, contentOf(...records));
  if (isSecond) {
    await problemsOf(pool);
    Object.assign(inodeAt("a|b"), { uid: 0, gid: 0 });
  }
  const { mtimeMs } = statSync(`${base}/d1/plain`);
  expect(await problemsOf(pool, `${base}/old`)).toEqual([
    expect.stringContaining("dir|/odd|9"),
    ...(isSecond ? ["it has the owner 12:34 again, as in liveraid"] : []),
  ]);
  const rest = isSecond ? { mode: 0o700 } : { mode: 0o2750, mtimeSec: 1_700_000_000, mtimeNsec: 5 };
  expect(inodeAt("a|b")).toMatchObject({ uid: 12, gid: 34, ...rest });
  expect(inodeAt("plain")).toMatchObject({ uid: own, mode: 0o700, mtimeSec: Math.floor(mtimeMs / 1000) });
  for (const drive of ["d0", "d1"]) expect(statSync(`${base}/${drive}/a|b`).uid).toBe(own === 0 ? 12 : own);

  Object.assign(inodeAt("a|b"), { uid: 56, mode: 0o500 });
  await problemsOf(pool, `${base}/old`);
  expect(inodeAt("a|b")).toMatchObject({ uid: 56, mode: 0o500 });
});

test("the status names what an import has left out, until one takes all", async () => {
  const pool = await poolWith(1, 1, 4, []);
  const [drive] = pool.drives.data;
  if (drive === undefined) throw new Error("the pool has a drive");
  mkdirSync(`${drive.path}/volume`);
  // A subvolume is a directory with another device number than its drive.
  const { device } = drive;
  Object.defineProperty(drive, "device", { get: () => device + 1, set: vi.fn<() => void>() });
  await problemsOf(pool);
  expect(await poolStatus(pool, null)).toMatchObject({
    problems: expect.arrayContaining([expect.stringContaining("/volume: it is another")]) as unknown,
  });
  rmSync(`${drive.path}/volume`, { recursive: true });
  await problemsOf(pool);
  expect((await poolStatus(pool, null)).problems.join()).not.toContain("/volume");
});

test("a report keeps each byte of a name", () => {
  expect(shownPath("caf\xe9 \xc3\xa9 \xed\xa0\x80 \xf0\x9f\x98\x80")).toBe("caf\\xe9 é \\xed\\xa0\\x80 😀");
});
