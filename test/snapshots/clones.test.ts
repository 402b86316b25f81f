/**
 * `cfs clone` and `cfs admin snapshot restore` on a real server with three shards. Needs root and
 * /dev/fuse.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { Cluster, freePort, programArguments } from "@cfs/testkit";
import { describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";

const makeTree = `mkdir -p data/a/b data/closed; cd data; head -c 4M /dev/urandom >a/large; echo small >a/b/small; ln a/large link
  mv a/large a/b/moved; ln -s /etc out; mkfifo pipe; truncate -s 1G holes; echo x >$'\\xff'; chown 7:8 holes; chmod 700 closed; sync -f .`;

function shellOf(cluster: Cluster) {
  const sh = async (directory: string, script: string): Promise<string> => {
    const { code, stdout, stderr } = await cluster.run("bash", ["-ec", `set -o pipefail; cd "$0"; ${script}`, directory]);
    expect([code, stderr]).toEqual([0, ""]);
    return stdout;
  };
  const listing = (directory: string): Promise<string> =>
    sh(directory, `find . -printf '%p %y %m %U:%G %n %s %T@ %l\\n' | sort; find . -type f -size -5M -exec md5sum {} + | sort`);
  const snapshot = (...words: string[]) => cluster.cfs(["admin", "snapshot", ...words, "--server", cluster.address]);
  return { sh, listing, snapshot };
}

/**
 * The file data that the server has got. The drives do not show it, because the server packs at any
 * moment.
 */
async function receivedBytes(http: string): Promise<number> {
  const text = await (await fetch(`http://${http}/metrics`)).text();
  return Number(/^cfs_written_bytes_total\S* (\d+)/m.exec(text)?.[1]);
}

/** Starts `cfs`, and calls `stop` as soon as the path exists. */
async function stopAt(cluster: Cluster, words: string[], path: string, stop: (pid: number) => unknown): Promise<unknown> {
  const child = spawn(process.execPath, programArguments(words), {
    env: cluster.environment,
    stdio: ["ignore", "ignore", "inherit"],
    timeout: 60_000,
  });
  const ended = once(child, "exit");
  const isRunning = (): boolean => child.exitCode === null && child.signalCode === null;
  while (isRunning() && !existsSync(path)) await setImmediate();
  if (isRunning()) await stop(child.pid ?? expect.unreachable());
  return (await ended)[0];
}

describe.skipIf(whySkipped("clones") !== null)("clones and restores", () => {
  test("a clone copies no data, outlives its source and snapshot, and has only the rights of its user", async () => {
    const http = `127.0.0.1:${await freePort()}`;
    await using cluster = await Cluster.start({ drives: 3, shards: 3, serverFlags: ["--http", http] });
    const { sh, listing, snapshot } = shellOf(cluster);
    const mount = await cluster.mount();
    const at = (path: string): string => join(mount.path, path);
    await sh(mount.path, `mkdir -m 777 home; ${makeTree}`);
    const [wanted, before] = [await listing(at("data")), await receivedBytes(http)];
    expect(before).toBeGreaterThanOrEqual(4 << 20);
    await snapshot("create", "/data", "--name", "s");
    // The kernel remembers that the name is missing, and the listing.
    expect([existsSync(at("live")), readdirSync(mount.path).length]).toEqual([false, 2]);
    expect((await cluster.cfsMust(["clone", at("data"), at("live")])).stdout).toContain("cloned 11 entries");
    expect([existsSync(at("live")), readdirSync(mount.path).length]).toEqual([true, 3]);
    await cluster.cfsMust(["clone", at("data/.snapshots/s"), at("old")]);
    await cluster.cfsMust(["clone", at("data/.snapshots/s/link"), at("file")]);
    expect((await receivedBytes(http)) - before).toBeLessThan(4096);

    chmodSync(cluster.base, 0o755);
    const asUser = (...words: string[]) =>
      cluster.run("setpriv", ["--reuid=4711", "--regid=4711", "--clear-groups", process.execPath, ...programArguments(words)]);
    const { code, stderr } = await asUser("clone", at("data"), at("home/mine"));
    expect([code, stderr.split("\n")[0]]).toEqual([1, "cfs: ACCESS_DENIED: closed: user 4711 may not read it"]);
    expect([statSync(at("home/mine/link")).uid, existsSync(at("home/mine/closed"))]).toEqual([4711, false]);
    expect((await asUser("clone", at("data/closed/x"), at("home/x"))).stderr).toContain("may not enter /data/closed");

    const { path: readOnly } = await cluster.mount({ name: "read-only", flags: ["--ro"] });
    expect((await cluster.cfs(["clone", join(readOnly, "data"), join(readOnly, "new")])).stderr).toContain("this mount is read-only");

    const mapAndHold = `import mmap, os, sys
fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT); os.ftruncate(fd, 9000); view = mmap.mmap(fd, 9000)
for line in sys.stdin: view[:] = line[:1].encode() * 9000; print(flush=True)`;
    const holder = spawn("python3", ["-c", mapAndHold, at("home/mapped")], { stdio: ["pipe", "pipe", "inherit"], timeout: 120_000 });
    for (const [letter, words, copy] of [
      ["c", ["clone", at("home/mapped"), at("home/copy")], "home/copy"],
      ["s", ["admin", "snapshot", "create", at("home"), "--name", "mapped"], "home/.snapshots/mapped/mapped"],
    ] as const) {
      holder.stdin.write(`${letter}\n`);
      await once(holder.stdout, "data");
      await cluster.cfsMust([...words]);
      expect(readFileSync(at(copy), "latin1") === letter.repeat(9000), `${copy} has what was written through a map`).toBe(true);
    }
    holder.stdin.end();
    await once(holder, "exit");

    await sh(mount.path, "rm -r data home");
    expect((await snapshot("delete", "s")).code).toBe(0);
    await mount.umount();
    await cluster.mount();
    expect([await listing(at("live")), await listing(at("old"))]).toEqual([wanted, wanted]);
    await sh(mount.path, "cmp file old/link");
    await cluster.cfsMust(["fsck", "--server", cluster.address]);
  });

  test("a restore asks first and can be undone; a restore and a clone go on after kill -9", { timeout: 360_000 }, async () => {
    await using cluster = await Cluster.start({ drives: 3, shards: 3 });
    const { sh, listing, snapshot } = shellOf(cluster);
    const mount = await cluster.mount();
    const at = (path: string): string => join(mount.path, path);
    await sh(mount.path, `${makeTree}; mkdir many; for i in {1..2000}; do echo $i >many/$i; done`);
    const [wanted, { ino }] = [await listing(at("data")), statSync(at("data/link"))];
    await snapshot("create", "/data", "--name", "s");
    await sh(at("data"), "rm -r many; echo more >>link; mv a/b b; echo new >new");
    const present = await listing(at("data"));
    expect((await snapshot("restore", "s")).stderr).toContain("add --yes");
    expect((await snapshot("restore", "s", "--yes", "--from-s3")).stderr).toContain("has no S3 tier");
    const { undoSnapshot } = JSON.parse((await snapshot("restore", "s", "--yes", "--json")).stdout) as { undoSnapshot: string };
    expect([await listing(at("data")), statSync(at("data/link")).ino]).toEqual([wanted, ino]);
    expect((await snapshot("restore", undoSnapshot, "--yes")).stderr).toContain("to undo the restore");
    expect(await listing(at("data"))).toBe(present);

    await cluster.cfsMust(["admin", "reduce", "set", at("data/a"), "--dedupe", "on"]);
    await cluster.cfsMust(["admin", "quota", "set", "--path", at("data/closed"), "--inodes", "5"]);
    await snapshot("create", "/data", "--name", "with-settings");
    await sh(mount.path, "rm -r data");
    const { stdout } = await snapshot("restore", "with-settings", "--yes");
    expect(stdout).toContain("/data/closed has its quota again\n/data/a has its reduction again");

    await sh(mount.path, "rm -r data");
    const restore = ["admin", "snapshot", "restore", "s", "--yes", "--server", cluster.address];
    await stopAt(cluster, restore, at("data/many"), (pid) => process.kill(pid, "SIGKILL"));
    await cluster.cfsMust(restore);
    expect((await snapshot("restore", "s", "--to", at("to"))).code).toBe(0);
    expect([await listing(at("data")), await listing(at("to"))]).toEqual([wanted, wanted]);

    const restartServer = async (): Promise<void> => {
      await cluster.kill9Server();
      await cluster.startServer();
    };
    expect(await stopAt(cluster, [...restore, "--to", "/waited"], at("waited/many"), restartServer)).toBe(0);
    expect(await listing(at("waited"))).toBe(wanted);

    const killWorker = (): boolean => process.kill(mount.workerPid, "SIGKILL");
    expect(await stopAt(cluster, ["clone", at("data"), at("resumed")], at("resumed"), killWorker)).toBe(0);
    expect(await listing(at("resumed"))).toBe(wanted);

    await stopAt(cluster, ["clone", at("data"), at("copy")], at("copy/many"), () => mount.kill9());
    await mount.detach();
    await cluster.mount();
    // On a loaded machine the first run can end before the kill.
    expect((await cluster.cfs(["clone", at("data"), at("copy")])).stderr).toMatch(/^$|NOT_EMPTY/);
    expect(await listing(at("copy"))).toBe(wanted);
  });
});
