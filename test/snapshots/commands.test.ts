/**
 * `cfs admin snapshot` on a real server with three shards, and on stored data of e887cd6e. Needs
 * root and /dev/fuse.
 */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { appendFile, mkdir, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { PathChange, SnapshotListReply, StatusReply } from "@cfs/api";
import { Cluster } from "@cfs/testkit";
import { describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";

const mebi = 1 << 20;
const rarely = { interval: 1_000 };

function commandsOf(cluster: Cluster) {
  const admin = (...words: string[]) => cluster.cfs(["admin", ...words, "--server", cluster.address]);
  const json = async <Result>(...words: string[]) => JSON.parse((await admin(...words, "--json")).stdout) as Result;
  const diff = async (...names: string[]) => {
    const { changes } = await json<{ changes: PathChange[] }>("snapshot", "diff", ...names);
    return changes.map(({ change, oldPath, path }) => `${change} ${oldPath} ${path}`).sort();
  };
  return { admin, json, diff, list: () => json<SnapshotListReply>("snapshot", "list") };
}

describe.skipIf(whySkipped("snapshot commands") !== null)("snapshot commands", () => {
  test("create, diff, list, schedule and delete, with what a mount has not sent yet", async () => {
    await using cluster = await Cluster.start({ drives: 3, shards: 3 });
    const { admin, json, diff, list } = commandsOf(cluster);
    const { path: top } = await cluster.mount();
    const data = join(top, "data");
    await mkdir(join(data, "sub"), { recursive: true });
    for (const name of ["gone", "edited", "sub/read"]) await writeFile(join(data, name), randomBytes(mebi));
    // The path names the server.
    expect((await cluster.cfsMust(["admin", "snapshot", "create", data, "--name", "a"])).stdout).toContain("snapshot a of /data;");
    expect((await admin("snapshot", "create", "/", "--name", "a")).stderr).toMatch(/EXISTS: .*that of \/data from/);
    expect((await admin("snapshot", "create", "/data/edited")).stderr).toContain("/data/edited is not a directory");

    await readFile(join(data, "sub/read"));
    await rm(join(data, "gone"));
    await appendFile(join(data, "edited"), "more");
    await rename(join(data, "sub"), join(data, "moved"));
    await mkdir(join(data, "new"));
    for (const path of ["data/new/a\nb", "outside"]) await writeFile(join(top, path), "");
    expect(await diff("a")).toEqual(["added  new", "added  new/a\\x0ab", "modified  edited", "removed  gone", "renamed sub moved"]);
    await expect.poll(list, rarely).toMatchObject({ heldBytes: mebi, snapshots: [{ name: "a", path: "/data", ownBytes: mebi }] });

    await admin("snapshot", "schedule", "/data/new", "--every", "1h", "--keep", "2");
    await expect.poll(async () => (await list()).snapshots[1], rarely).toMatchObject({ path: "/data/new", isScheduled: true });
    await cluster.kill9Server();
    await cluster.startServer();
    expect((await admin("snapshot", "schedule", "--list")).stdout).toMatch(/1 h 00 min +2 +0 +[12] .* UTC +\/data\/new/);
    const status = async () => (await json<StatusReply>("status")).details;
    await expect.poll(status, rarely).toMatchObject({ snapshots: { heldBytes: mebi, scheduleCount: 1, failingScheduleCount: 0 } });
    expect((await admin("snapshot", "schedule", join(data, "new"), "--remove")).stdout).toContain("removed the schedule of /data/new");
    expect((await admin("snapshot", "delete", "a")).code).toBe(0);
    expect((await admin("snapshot", "diff", "a")).stderr).toContain("there is no snapshot a");
  });

  test("a file system of e887cd6e gets snapshots and a trash in place", async () => {
    await using cluster = await Cluster.start({ drives: 1 });
    const { admin, diff, list } = commandsOf(cluster);
    await cluster.stopServer();
    const old = join(cluster.base, "old");
    await mkdir(old);
    execFileSync("tar", ["-C", old, "-xf", join(import.meta.dirname, "../releases/e887cd6e/server-stopped.tar.gz")], { timeout: 60_000 });
    await cluster.startServer(["d1", "d2", "d3"].map((name) => join(old, name)));
    const { path: top } = await cluster.mount();
    const inside = await readFile(join(top, "a/lines-9000"));
    await cluster.cfsMust(["admin", "snapshot", "create", "/a", "--name", "a", "--server", cluster.address]);
    await appendFile(join(top, "a/lines-9"), "10\n");
    await rm(join(top, "a/lines-9000"));
    // This file lies outside. Its data is given up only if its inode has been adopted.
    await writeFile(join(top, "holes"), "");
    await appendFile(join(top, "large"), "more");
    expect(await diff("a")).toEqual(["modified  b/link", "modified  lines-9", "removed  lines-9000"]);
    await expect.poll(async () => (await list()).heldBytes, rarely).toBe(inside.length + "1\n".length * 9);

    const large = await readFile(join(top, "large"));
    await admin("trash", "set", "/", "--keep", "1d");
    for (const path of ["a", "large"]) await rm(join(top, path), { recursive: true });
    await cluster.cfsMust(["trash", "restore", top]);
    expect((await readFile(join(top, "large"))).equals(large)).toBe(true);
    expect((await admin("snapshot", "restore", "a", "--yes")).code).toBe(0);
    expect((await readFile(join(top, "a/lines-9000"))).equals(inside)).toBe(true);
    expect(await cluster.cfs(["fsck", "--server", cluster.address])).toMatchObject({ code: 0 });
  });
});
