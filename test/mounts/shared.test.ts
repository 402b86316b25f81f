/**
 * Several mounts of one server at the same time: every mount sees what a call on another one did
 * before it returned. Needs root, /dev/fuse and a C compiler; SQLite's test is skipped without
 * Python.
 */
import { randomBytes } from "node:crypto";
import { chmodSync, existsSync, mkdirSync } from "node:fs";
import { open, readFile, stat, writeFile } from "node:fs/promises";
import { release } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Cluster } from "@cfs/testkit";
import type { ClusterMount } from "@cfs/testkit";
import { buildC, missingPrograms, openReferenceDirectory } from "@cfs/testkit/posix";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { cacheOf, readPastPages } from "../cache/cached-mount.ts";
import { whySkipped } from "../settings.ts";
import { runHistory } from "./history-run.ts";
import { judge } from "./history.ts";

const reason = whySkipped("several mounts");
const mountCount = 3;
const source = (name: string): string => fileURLToPath(new URL(`../differential/src/${name}`, import.meta.url));
const python = (name: string): string => fileURLToPath(new URL(`./src/${name}`, import.meta.url));

/** 0 while there is no such file. */
const sizeOf = async (path: string): Promise<number> => (await stat(path).catch(() => null))?.size ?? 0;

describe.skipIf(reason !== null)("several mounts", () => {
  let cluster: Cluster;
  let mounts: readonly ClusterMount[];
  const paths = (name: string): string[] => mounts.map(({ path }) => join(path, name));

  beforeAll(async () => {
    cluster = await Cluster.start();
    // Some steps are those of an ordinary user.
    chmodSync(cluster.base, 0o755);
    const made: ClusterMount[] = [];
    for (let index = 0; index < mountCount; index++)
      made.push(await cluster.mount({ name: `m${index}`, ...(index !== 1 && { hasCache: true }) }));
    mounts = made;
  });
  afterAll(() => cluster.destroy());

  async function said(file: string, args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await cluster.run(file, args);
    if (code !== 0) throw new Error(`${stderr}${stdout}\n${cluster.report()}`);
    return stdout;
  }

  test("see that another mount has changed the root", async () => {
    const [one = "", other = ""] = paths("");
    const { nlink } = await stat(one);
    mkdirSync(join(other, "first"));
    expect((await stat(one)).nlink).toBe(nlink + 1);
  });

  test("see each change of a file that they have in the cache on their disk", async () => {
    const [one = "", other = ""] = paths("on-disk");
    const bytes = randomBytes(4 << 20);
    await writeFile(other, bytes, { flush: true });
    await using writer = await open(other, "r+");
    for (const [offset, length] of [
      [0, 1 << 20],
      [5, 1],
      [(1 << 20) - 9, 5000],
      [3 << 20, 1 << 20],
    ] as const) {
      const { hitBytes } = await cacheOf(paths("")[0] ?? "");
      do expect((await readPastPages(one)).equals(bytes)).toBe(true);
      while ((await cacheOf(paths("")[0] ?? "")).hitBytes === hitBytes);
      randomBytes(length).copy(bytes, offset);
      await writer.write(bytes, offset, length, offset);
      expect((await readPastPages(one)).equals(bytes)).toBe(true);
    }
  });

  test("remember that a name is missing, until another mount makes it", async () => {
    const [one = "", other = ""] = paths("missing");
    mkdirSync(one);
    // The path passes no name that the other mounts use.
    await using directory = await open(one);
    const name = `/proc/${process.pid}/fd/${directory.fd}/name`;
    for (let round = 0; round < 3; round++) expect(existsSync(name)).toBe(false);
    const pid = mounts[0]?.workerPid as number;
    process.kill(pid, "SIGSTOP");
    const asked = await cluster.run("timeout", ["-s", "KILL", "2", "test", "!", "-e", name]).finally(() => process.kill(pid, "SIGCONT"));
    // Not all older kernels cache missing names.
    if (release().localeCompare("7.2", "en", { numeric: true }) >= 0) expect(asked.code).toBe(0);
    await writeFile(join(other, "name"), "x");
    expect(existsSync(name)).toBe(true);
  });

  test.skipIf(missingPrograms(["python3"]).length > 0)("keep the pages of files that nobody changes", async () => {
    expect(await said("python3", [python("cached-pages.py"), ...paths("").slice(0, 2)])).toBe("closed: 64 of 64\nmapped: 64 of 64\n");
  });

  test("and a local disk answer alike, step by step", async () => {
    const program = buildC({ name: "differential", sources: ["story.h", "tree.h", "story.c", "tree.c", "differential.c"].map(source) });
    await using reference = openReferenceDirectory();
    const [first = ""] = paths("steps");
    mkdirSync(first);
    const left = join(reference.path, "steps");
    mkdirSync(left);
    expect(await said(program, [left, paths("steps").join(":"), "7", "3000"])).toContain("equal after");
  });

  test("hold one file as a model holds it", async () => {
    const program = buildC({ name: "exerciser", sources: ["story.h", "story.c", "exerciser.c"].map(source) });
    const [one = "", other = ""] = paths("file");
    expect(await said(program, [one, "7", "1500", "also", other])).toContain("right after");
  });

  test("write their own records of one file, and see those of the others", async () => {
    expect(await said("python3", [python("records.py"), "40", ...paths("records")])).toContain("all records are there");
  });

  test("lose and tear no line that all append to one file", async () => {
    expect(await said("python3", [python("append.py"), "300", ...paths("lines")])).toContain("all lines are there");
  });

  test("lose and tear no line when they are ten", async () => {
    const more = await Promise.all(Array.from({ length: 10 - mountCount }, (_, index) => cluster.mount({ name: `more${index}` })));
    const all = [...mounts, ...more].map(({ path }) => join(path, "lines of ten"));
    expect(await said("python3", [python("append.py"), "40", ...all])).toContain("all lines are there");
    await Promise.all(more.map((mount) => mount.umount()));
  });

  test("go on where they were when the server was killed", async () => {
    const [path = ""] = paths("survivors");
    let isWriting = true;
    const writing = said("python3", [python("append.py"), "500", ...paths("survivors")]).finally(() => (isWriting = false));
    for (const sizeBytes of [5_000, 15_000]) {
      await expect.poll(() => sizeOf(path), { timeout: 60_000 }).toBeGreaterThan(sizeBytes);
      await cluster.kill9Server();
      expect(isWriting).toBe(true);
      await cluster.startServer();
    }
    expect(await writing).toContain("all lines are there");
  });

  test("commit to one git repository in turns", async () => {
    const [first = ""] = paths("repository");
    const script = `git init -q "$1"; cd "$1"; git config user.email a@b; git config user.name a; git config gc.auto 0; count=0
      for round in 1 2; do for path; do cd "$path"; count=$((count + 1)); echo $count > "file $count"; git add .; git commit -qm $count; done; done
      cd "$1"; git fsck --no-progress; git status --porcelain; git rev-list --count HEAD`;
    expect(await said("bash", ["-ec", script, "turns", first, ...paths("repository")])).toBe(`${2 * mountCount + 2}\n`);
  });

  test.skipIf(missingPrograms(["python3"]).length > 0)("change one SQLite database, and its index is whole", async () => {
    expect(await said("python3", [python("sqlite.py"), "15", ...paths("base.db")])).toContain("all rows are there");
  });

  test("deliver to one Maildir that is read meanwhile", async () => {
    const [one = "", other = "", reader = ""] = paths("Maildir");
    expect(await said("python3", [python("maildir.py"), "25", one, other, other, one, reader])).toContain("all messages are there");
  });

  test("do everything in one order, also when one of them and the server are killed", async () => {
    const lives = await runHistory(cluster, mounts);
    const keep = process.env["CFS_KEEP_LOGS"];
    if (keep !== undefined) await said("bash", ["-c", 'cp "$1"/history-*.json "$1"/*.log "$2"', "keep", cluster.base, keep]);
    const checked = judge(lives);
    expect(Math.min(checked.operations, checked.locks), JSON.stringify(checked)).toBeGreaterThan(100);
  });

  test("a file that another mount removed can be read while it is open", async () => {
    const [one = "", other = ""] = paths("removed");
    await writeFile(one, "still here");
    expect(await said("bash", ["-c", 'exec 3<"$1"; rm "$2"; cat <&3', "removed", other, one])).toBe("still here");
  });

  test("a lock of a mount that was killed is free within seconds", async () => {
    const killed = await cluster.mount({ name: "killed" });
    await writeFile(join(killed.path, "locked"), "");
    const held = cluster.run("flock", [join(killed.path, "locked"), "sleep", "5"]);
    const [path = ""] = paths("locked");
    await expect.poll(async () => (await cluster.run("flock", ["-n", path, "true"])).code).toBe(1);
    await killed.kill9();
    await killed.detach();
    expect((await cluster.run("flock", ["-w", "20", path, "true"], 30_000)).code).toBe(0);
    await held;
  });

  test("are listed, and one that is evicted goes on with a new session", async () => {
    const [mount] = mounts;
    if (mount === undefined) return;
    await writeFile(join(mount.path, "synced"), "kept", { flush: true });
    const list = await cluster.cfsMust(["admin", "client", "list", "--server", cluster.address]);
    for (const { path } of mounts) expect(list.stdout).toContain(path);
    await cluster.cfsMust(["admin", "client", "evict", mount.path, "--server", cluster.address]);
    await expect.poll(() => readFile(mount.logPath, "utf8"), { timeout: 20_000 }).toContain("this client was evicted");
    await expect.poll(() => readFile(join(mount.path, "synced"), "utf8").catch(String), { timeout: 20_000 }).toBe("kept");
    await writeFile(join(mount.path, "after"), "written after", { flush: true });
    for (const path of paths("after")) expect(await readFile(path, "utf8")).toBe("written after");
  });
});
