/** Needs root, FUSE and the history of the repository. Old mounts on what is new to them. */
import { randomBytes } from "node:crypto";
import { mkdir, open, readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { mountAt } from "@cfs/core";
import { queryMount } from "@cfs/mount";
import { Cluster, programArguments, run, whyNoMounts, withNodes } from "@cfs/testkit";
import { expect, test } from "vitest";
import { buildMs, builtRelease } from "./built-release.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const patiently = { timeout: 120_000, interval: 100 };

test.skipIf(why !== null)("find, du, cp and rm on a mount of 0.2.0 see no loop after a discard", { timeout: buildMs }, async () => {
  const release = await builtRelease("04833741");
  await withNodes({ nodes: 1, drives: 1, serverFlags: ["--shards", "2", "--no-index"] }, async (cluster) => {
    const [server, mnt] = [cluster.nodes[0]?.address ?? "", join(cluster.base, "old")];
    const must = async (program: string, ...words: string[]): Promise<string> => {
      const { code, stdout, stderr } = await run(program, words, { env: cluster.environment, timeoutMs: 60_000 });
      expect.soft({ program, code, stderr: program === release ? "" : stderr }).toEqual({ program, code: 0, stderr: "" });
      return stdout;
    };
    await using stack = new AsyncDisposableStack();
    await mkdir(mnt);
    stack.defer(async () => void (await must(release, "umount", mnt)));
    await must(release, "mount", "--server", server, mnt);
    for (const name of ["gone", "kept"]) await mkdir(join(mnt, name));
    for (const name of ["gone/f", "kept/f"]) await writeFile(join(mnt, name), name);
    await using opened = await open(join(mnt, "gone/open"), "w");
    const { stdout } = await cluster.cfsMust(["admin", "discard", "/gone", "--yes", "--json", "--server", server]);
    const place = join(mnt, (JSON.parse(stdout) as { place: string }).place);
    await expect.poll(() => readdir(place), patiently).toEqual(["open"]);

    const numbers = (await must("find", mnt, "-printf", "%i\n")).trim().split("\n");
    expect.soft([numbers.length, new Set(numbers).size]).toEqual([6, 6]);
    expect.soft(await must("du", "--inodes", "-s", mnt)).toMatch(/^6\s/);
    await must("cp", "-a", mnt, join(cluster.base, "backup"));
    await opened.close();
    await expect.poll(() => readdir(join(place, "..")), patiently).toEqual([]);
    await must("find", mnt, "-mindepth", "1", "!", "-name", ".cfs-draft-*", "-delete");
    expect(await readdir(mnt)).toEqual([".cfs-draft-discard-0"]);
    await cluster.cfsMust(["fsck", "--server", server]);
  });
});

const releases = [
  { version: "0.3.0", commit: "83892ea5" },
  { version: "0.4.0", commit: "b2de595e" },
  { version: "0.5.0", commit: "4b1b8cd8" },
];
const options = { timeout: buildMs, skip: why !== null };

test.for(releases)("a mount of $version reads and changes a stream, and sees no damage in it", options, async ({ commit }) => {
  const release = await builtRelease(commit);
  await withNodes({ serverFlags: ["--shards", "4", "--no-index"] }, async (cluster) => {
    const [mnt, log, content] = [join(cluster.base, "old"), join(cluster.base, "old.log"), randomBytes(120 << 20)];
    const old = (...words: string[]) => run(release, words, { env: cluster.environment, timeoutMs: 60_000 });
    const path = join((await cluster.mount("new")).path, "file");
    await writeFile(path, content, { flush: true });
    await using stack = new AsyncDisposableStack();
    await mkdir(mnt);
    stack.defer(async () => void (await old("umount", mnt)));
    expect(await old("mount", "--log", log, "--server", cluster.nodes[0]?.address ?? "", mnt)).toMatchObject({ code: 0 });
    await using file = await open(join(mnt, "file"), "r+");
    expect((await file.readFile()).equals(content)).toBe(true);
    await file.write(content.fill("old", 80 << 20, 83 << 20), 80 << 20, 3 << 20, 80 << 20);
    expect((await readFile(path)).equals(content)).toBe(true);
    expect(await readFile(log, "utf8")).not.toContain("fragments of");
  });
});

test("a mount of 0.5.0 loses the rights that nobody asks for in its upgrade, and waits at a close", options, async () => {
  const release = await builtRelease("4b1b8cd8");
  await using cluster = await Cluster.start({ drives: 1, shards: 1 });
  const mnt = join(cluster.base, "old");
  await mkdir(mnt);
  expect(await cluster.run(release, ["mount", "-o", "noexec", "--server", cluster.address, mnt])).toMatchObject({ code: 0 });
  expect(mountAt(mnt)?.options).toMatch(/^rw,noexec,/);
  const upgrade = async (...flags: string[]): Promise<string | undefined> => {
    const words = programArguments(["mount", "--upgrade", ...flags, mnt]);
    expect(await cluster.run("env", ["-u", "CFS_MOUNT_WRITE_BEHIND", process.execPath, ...words])).toMatchObject({ code: 0 });
    const answer = await queryMount({ mountpoint: mnt, options: "" });
    return answer.kind === "answers" ? answer.status.whyChangesWait : answer.kind;
  };
  expect(await upgrade("--dev")).toContain("an earlier release");
  expect(await upgrade("--write-behind")).toBeUndefined();
  expect(mountAt(mnt)?.options).toMatch(/^rw,nosuid,noexec,/);
});
