/**
 * The kernel of a mount forgets what another mount has changed, and nothing else. Needs root,
 * /dev/fuse and Python.
 */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { link, mkdir, statfs, unlink, writeFile } from "node:fs/promises";
import { release } from "node:os";
import { join } from "node:path";
import { Cluster } from "@cfs/testkit";
import type { ClusterMount } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { isLong, whySkipped } from "../settings.ts";

const canPrune = release().localeCompare("6.18", "en", { numeric: true }) >= 0;

describe.skipIf(whySkipped("the caches of the kernel") !== null)("beside another mount", () => {
  let cluster: Cluster;
  let here: ClusterMount;
  let there: ClusterMount;

  beforeAll(async () => {
    cluster = await Cluster.start({ drives: 3 });
    [here, there] = await Promise.all([cluster.mount({ name: "here", hasCache: true }), cluster.mount({ name: "there" })]);
  });
  afterAll(() => cluster.destroy());

  async function expectRight(program: string, name: string, ...args: readonly (string | number)[]): Promise<void> {
    const paths = [here, there].map(({ path }) => join(path, name));
    const { stdout, stderr } = await cluster.run("python3", [
      join(import.meta.dirname, "src", program),
      name,
      ...paths,
      ...args.map(String),
    ]);
    expect(stdout + stderr).toBe("right\n");
  }

  test("a working directory, a running program and an inner mount stay", () => expectRight("names.py", "stay"));

  test("a cached name follows the other mount, however the kernel got it", () => expectRight("names.py", "follow"));

  test("no name is stale in a directory whose lock is always taken", () => expectRight("names.py", "locked", isLong ? 100 : 8));

  test("a descriptor reads all that was appended", () => expectRight("content.py", "grow", isLong ? 2_000 : 60));

  test("a descriptor follows cuts and extensions", () => expectRight("content.py", "resize", isLong ? 2_000 : 60));

  test.each([
    ["no update under a lock is lost beside other writers", "locked", 60],
    ["programs that open a changed file together read it new", "together", 10],
    ["a follower of a log reads no zeros", "tail", 400],
    ["nor beside slow programs that poll its size", "polled", 10],
    ["nor while the other mount empties the log", "rotated", 6],
    ["nor misplaced lines, if F_SETFL has set O_APPEND", "setfl", 200],
    ["also if the first such append stalls", "first-append", 3],
    ["a read that meets a cut gets no zeros", "cut", 300],
    ["nor one that meets a recall long after the cut", "cut-at-rest", 50],
    ["nor one that meets the end of an AIO", "cut-beside-aio", 40],
    ["the offset after an append is its end, with and without a lock", "offsets", 20],
    ["a path that begins in a deleted directory is missing, and not stale", "deleted-start", 3],
    ["an execve behind an AIO does not freeze the mount", "aio-exec", 5],
    ["RWF_APPEND overwrites nothing", "flagged", 20],
    ["sendfile and AIO reach the new end of an open file", "ends", 5],
    ["a call that extends a file zeroes no bytes of the other mount", "gap", 1],
    ["nor do such writes beside readers", "gaps", 2],
    ["a dirty map does not undo a direct write to its page", "beside-map", 3],
    ["maps of two mounts keep their own bytes of one page", "rows", 3],
    ["and see each other's stores without msync", "shared-memory", 30],
    ["SQLite in WAL mode keeps the commits of both mounts", "wal", 3],
  ])("%s", (_what, name, rounds) => expectRight("pages.py", name, isLong ? 20 * rounds : rounds));

  test("a new worker does not trust the size of an open file", () => expectRight("pages.py", "killed", 1, here.workerPid));

  test("nor that of a file which is being opened", () => expectRight("pages.py", "killed-in-open", 1, here.workerPid));

  test("a failed direct write keeps what the other mount has written", async () => {
    await mkdir(join(here.path, "failed"));
    await cluster.cfsMust(["admin", "quota", "set", join(here.path, "failed"), "--bytes", "8M"]);
    await expectRight("pages.py", "failed", 1);
  });

  test.skipIf(!canPrune)("a name that the other mount has removed does not keep a deleted file", async () => {
    const usedInodes = () => statfs(there.path).then(({ files, ffree }) => files - ffree);
    await writeFile(join(here.path, "first"), "");
    await link(join(here.path, "first"), join(here.path, "second"));
    await unlink(join(there.path, "first"));
    const before = await usedInodes();
    await unlink(join(here.path, "second"));
    await expect.poll(usedInodes).toBeLessThan(before);
  });

  test("they also stay when all leases end", async () => {
    const [ready, pipe] = [join(cluster.base, "ready"), join(cluster.base, "pipe")];
    execFileSync("mkfifo", [pipe]);
    const checked = expectRight("names.py", "outage", ready, pipe);
    await Promise.race([checked, vi.waitUntil(() => existsSync(ready), 60_000)]);
    process.kill(cluster.serverPid, "SIGSTOP");
    try {
      await expect.poll(() => readFileSync(here.logPath, "utf8")).toContain("longer than the lease");
    } finally {
      process.kill(cluster.serverPid, "SIGCONT");
    }
    await Promise.all([checked, writeFile(pipe, "")]);
  });
});
