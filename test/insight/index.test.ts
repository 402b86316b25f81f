/** The index of all files, as people use it. Needs root, /dev/fuse and setfacl. */
import {
  chmodSync,
  chownSync,
  existsSync,
  linkSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { IndexState, IndexStatusReply, IndexUsageReply, IndexUsersReply } from "@cfs/api";
import { hasEnded } from "@cfs/core";
import { Cluster, NodeCluster, programArguments } from "@cfs/testkit";
import { describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";

const odd = '=1+"\u001B[2J\n';

function commandsOf(cluster: Cluster | NodeCluster, server: string) {
  const text = async (...words: string[]): Promise<string> => (await cluster.cfsMust([...words, "--server", server])).stdout;
  const json = async <Reply>(...words: string[]): Promise<Reply> => JSON.parse(await text(...words, "--json")) as Reply;
  const state = async (): Promise<IndexState> => (await json<IndexStatusReply>("admin", "index", "status")).index;
  const paths = async (...words: string[]): Promise<string[]> =>
    (await json<{ rows: { path: string }[] }>("admin", ...words, "--fresh")).rows.map(({ path }) => path);
  return { text, json, state, paths };
}

describe.skipIf(whySkipped("the index") !== null)("the index", () => {
  test("answers administrators, and shows a user only what du would", async () => {
    await using cluster = await Cluster.start({ drives: 1, shards: 3 });
    const { text, json, paths } = commandsOf(cluster, cluster.address);
    const mount = await cluster.mount({ flags: ["--allow-other"] });
    const at = (path: string): string => join(mount.path, path);
    for (const path of ["open/deep", "closed/inside", "shared"]) mkdirSync(at(path), { recursive: true });
    const sizes = { "open/old": 1_000, "closed/inside/own": 200, "shared/ours": 30, [`open/${odd}`]: 4, "open/deleted": 50_000 };
    for (const [path, size] of Object.entries(sizes)) writeFileSync(at(path), "x".repeat(size));
    linkSync(at("open/old"), at("open/deep/again"));
    chownSync(at("open/old"), 4321, 0);
    utimesSync(at("open/old"), 1e9, 1e9);
    for (const path of ["closed", "shared"]) chmodSync(at(path), 0o700);
    expect((await cluster.run("setfacl", ["-m", "u:4321:rx", at("shared")])).code).toBe(0);
    await text("admin", "trash", "set", "/", "--keep", "1d");
    await text("admin", "snapshot", "create", "/");
    rmSync(at("open/deleted"));

    chmodSync(cluster.base, 0o755);
    const ids = ["--reuid=4321", "--regid=4321", "--clear-groups", process.execPath];
    const duOfUser = (path: string) => cluster.run("setpriv", [...ids, ...programArguments(["du", at(path), "--fresh", "--json"])]);
    expect(JSON.parse((await duOfUser("")).stdout)).toMatchObject({ total: { allocatedBytes: 1_034, files: 3 }, closedCount: 1 });
    for (const path of ["closed/inside", "closed/missing"]) expect((await duOfUser(path)).stdout).toContain("may not look into /closed");
    expect(await text("du", at("open"))).toMatch(/1000 B .*\/open\/deep\n[^]*1004 B .*\/open \(total\)/);
    const { users } = await json<IndexUsersReply>("admin", "top-users");
    expect(users.map(({ uid, sums }) => `${uid}: ${sums.allocatedBytes}`)).toEqual(["4321: 1000", "0: 234"]);
    expect((await json<IndexUsageReply>("admin", "top-dirs", "--limit", "2")).directories.map(({ path }) => path)).toEqual([
      "/open",
      "/closed",
    ]);
    expect(await text("admin", "stale", "--older-than", "1y")).toContain("1 stale file has 1000 B");
    expect(await paths("find", at("open"), "--name", "=*", "--user", "root", "--newer-than", "1d")).toEqual([`/open/${odd}`]);
    expect(await text("admin", "find", "--type", "f", "--name", "ours")).toMatch(/root \(0\) .*\/shared\/ours/);
    expect(await cluster.cfs(["du", "-sh", at("closed"), at("typo"), at("shared/ours")])).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^.*\n +200 B .*\/closed\n +30 B .*\/ours\n$/) as string,
      stderr: expect.stringMatching(/typo: NOT_FOUND: server \S+ the index has no/) as string,
    });

    const query = ["admin", "query", "SELECT name FROM files WHERE name = $1", "--parameter", odd];
    expect(await text(...query)).toBe('name\n=1+"\\x1b[2J\\n\n');
    expect(await text(...query, "--format", "csv")).toBe(`name\n"'=1+""\u001B[2J\n"\n`);
    await text(...query, "--output", join(cluster.base, "names.parquet"));
    expect(readFileSync(join(cluster.base, "names.parquet"), "latin1")).toMatch(/^PAR1.*PAR1$/s);

    await cluster.cfsMust(["trash", "restore", at("open/deleted")]);
    renameSync(at("open"), at("shared/moved"));
    expect(await json<IndexUsageReply>("du", at("shared/moved"), "--fresh")).toMatchObject({ total: { allocatedBytes: 51_004 } });
    expect(await text("admin", "top-dirs")).toMatch(/\/shared\n.*\/shared\/moved\n.*\/shared\/moved\/deep\n.*\/closed\n/);
  });

  test("no I/O notices the end of the indexer, which ends with its server and returns with it", async () => {
    await using cluster = await Cluster.start({ drives: 1, shards: 3 });
    const { text, state, paths } = commandsOf(cluster, cluster.address);
    const mount = await cluster.mount();
    const written: string[] = [];
    const stop = new AbortController();
    const writing = (async () => {
      for (let number = 0; !stop.signal.aborted; number = (number + 1) % 500) {
        await writeFile(join(mount.path, "draft"), String(number), { flush: true });
        await rename(join(mount.path, "draft"), join(mount.path, String(number)));
        written[number] = `/${number}`;
      }
    })();
    for (let round = 0; round < 2; round++) {
      await paths("find");
      process.kill((await state()).pid, "SIGKILL");
    }
    stop.abort();
    await writing;
    await mount.umount();
    expect(await paths("find", "--type", "file")).toEqual(written.toSorted());

    const { pid, failures, directory } = await state();
    expect(failures).toBe(2);
    await cluster.kill9Server();
    await expect.poll(() => hasEnded(pid)).toBe(true);
    await cluster.startServer();
    await expect.poll(async () => (await state()).state, { interval: 500 }).toBe("ready");
    await text("admin", "index", "stop");
    expect(existsSync(directory)).toBe(false);
  });

  test("any server of a cluster answers, also after the loss of the coordinator", async () => {
    await using cluster = await NodeCluster.start({
      drives: 1,
      prepare: (node) => void (node.flags = node.number === 1 ? ["--shards", "6"] : []),
    });
    const coordinator = await cluster.serving();
    const other = cluster.nodes.find((node) => node !== coordinator);
    const { paths, state } = commandsOf(cluster, other?.address ?? "");
    const mount = await cluster.mount("mnt", other);
    const files = Array.from({ length: 12 }, (_, number) => `/${number}/file`).toSorted();
    const make = (file: string): void => {
      mkdirSync(join(mount.path, file, ".."));
      writeFileSync(join(mount.path, file), "x", { flush: true });
    };
    files.slice(0, 6).forEach(make);
    expect(await paths("find", "--type", "file")).toEqual(files.slice(0, 6));
    expect((await state()).node).toBe(coordinator.number);
    files.slice(6, 11).forEach(make);
    expect(await paths("find", "--type", "file")).toEqual(files.slice(0, 11));
    await coordinator.end("SIGKILL");
    files.slice(11).forEach(make);
    expect(await paths("find", "--type", "file")).toEqual(files);
  });
});
