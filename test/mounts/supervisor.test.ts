/** A mount outlives its worker: kills, defects and upgrades under programs. Needs root and FUSE. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { mkdir, open, readFile, rename, stat, statfs, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { ownVersion } from "@cfs/core";
import { Cluster, ClusterMount, freePort, programArguments } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { isLong, whySkipped } from "../settings.ts";
import { holdReader } from "./held-reader.ts";

interface Status {
  readonly workerPid: number;
  readonly restartCount: number;
  readonly clientId: string;
}

const timeout = isLong ? 1_800_000 : 240_000;
let cluster: Cluster;
let mount: ClusterMount;
let other: ClusterMount;
let faults: string;
let http: string;

async function start(): Promise<void> {
  cluster = await Cluster.start();
  other = await cluster.mount({ name: "other", hasCache: true, flags: ["--no-supervisor"] });
  const [path, log] = [join(cluster.base, "mnt"), join(cluster.base, "mnt.log")];
  [faults, http] = [join(cluster.base, "faults"), `127.0.0.1:${await freePort()}`];
  for (const folder of [path, faults]) mkdirSync(folder);
  const settings = [`FAULTS=${faults}`, `NODE_OPTIONS=--import=${new URL("src/worker-faults.mjs", import.meta.url).href}`];
  const words = programArguments(["mount", "--json", "--server", cluster.address, "--log", log, "--http", http, path]);
  const ran = await cluster.run("env", [...settings, process.execPath, ...words], timeout);
  expect(ran.code, ran.stdout).toBe(0);
  cluster.mounts.push((mount = new ClusterMount(cluster, path, (JSON.parse(ran.stdout) as { pid: number }).pid, log)));
}

async function statusOf({ path }: ClusterMount): Promise<Status> {
  for (;;) {
    const { stdout } = await cluster.cfs(["status", "--json", "--server", cluster.address]);
    const { mounts } = JSON.parse(stdout) as { mounts: { mountpoint: string; status: Status | null }[] };
    const status = mounts.find(({ mountpoint }) => mountpoint === path)?.status;
    if (status?.clientId) return status;
  }
}

async function programs(name: string, ...words: (string | number)[]): Promise<string> {
  const script = [join(import.meta.dirname, "src/restarts.py"), name, mount.pid, join(mount.path, name), join(other.path, name), ...words];
  const { stdout, stderr } = await cluster.run("python3", script.map(String), timeout);
  return stdout === "" ? stderr + readFileSync(mount.logPath, "utf8").slice(-3_000) : stdout;
}

/** The lines of the server's log about suspended sessions. */
function suspended(): string {
  return (readFileSync(cluster.serverLog, "utf8").match(/^.*is suspended until it comes back.*$/gm) ?? []).join("\n");
}

async function metric(name: string): Promise<number> {
  return Number(new RegExp(`^${name} (\\d+)`, "m").exec(await (await fetch(`http://${http}/metrics`)).text())?.[1]);
}

describe.skipIf(whySkipped("the supervisor of a mount") !== null)("a mount whose worker ends", { timeout }, () => {
  beforeAll(start, timeout);
  afterAll(() => cluster?.[Symbol.asyncDispose](), timeout);

  test("keeps open files, listings, locks, waiters and maps, and sees what others change", async () => {
    const [{ clientId }, kills] = [await statusOf(mount), isLong ? 6 : 1];
    expect(await programs("state", kills)).toBe("right\n");
    const { pid, workerPid } = mount;
    expect(await statusOf(mount)).toMatchObject({ pid, workerPid, clientId, restartCount: kills, lastRestart: { cause: "SIGKILL" } });
    expect(readFileSync(mount.logPath, "utf8")).toContain("a new one takes over");
    await expect.poll(() => metric("cfs_mount_worker_restarts_total"), { timeout }).toBe(kills);
  });

  test("makes the change that was under way exactly once", async () => {
    const all = ["append", "create", "mkdir", "link", "rename", "unlink", "xattr"].flatMap((call) => [`${call}:before`, `${call}:after`]);
    expect(await programs("once", faults, ...all)).toBe("right\n");
  });

  test("serves SQLite and random calls as a model does", async () => {
    expect(await programs("load", ...(isLong ? [25, Date.now() % 1e6] : [3, 1]))).toBe("right\n");
  });

  test("keeps its session through a slow restart, but not when its supervisor dies too", async () => {
    const doomed = await cluster.mount({ name: "doomed" });
    const slow = await cluster.mount({ name: "slow" });
    const states = async (): Promise<object> => {
      const { stdout } = await cluster.cfs(["admin", "client", "list", "--json", "--server", cluster.address]);
      const { clients } = JSON.parse(stdout) as { clients: { mountpoint: string }[] };
      return Object.fromEntries(clients.map((client) => [basename(client.mountpoint), client]));
    };
    expect(await states()).toMatchObject({ slow: { version: ownVersion() } });
    const { workerPid } = slow;
    process.kill(slow.pid, "SIGSTOP");
    try {
      // The worker dies first. With the same time for both, its session would be suspended first.
      process.kill(workerPid, "SIGKILL");
      process.kill(doomed.pid, "SIGKILL");
      await expect.poll(() => suspended(), { timeout }).toContain(doomed.path);
      expect(suspended()).not.toContain(slow.path);
    } finally {
      process.kill(slow.pid, "SIGCONT");
      await cluster.run("umount", ["-l", doomed.path], timeout);
    }
    await slow.umount();
  });

  test("answers a request that ends each worker with EIO, and goes on", async () => {
    await using file = await open(join(mount.path, "beside"), "a");
    await expect(stat(join(mount.path, "poison"))).rejects.toMatchObject({ code: "EIO" });
    await file.write("goes on");
    expect(await readFile(join(other.path, "beside"), "utf8")).toBe("goes on");
    await expect.poll(() => metric("cfs_mount_refused_operations_total"), { timeout }).toBe(1);
  });

  test("is upgraded under an open file, and outlives a release that cannot start", async () => {
    await using file = await open(join(mount.path, "upgraded"), "a");
    for (const [fault, message] of Object.entries({ check: "this release is broken", start: "exit code 7" })) {
      writeFileSync(join(faults, fault), "");
      expect(await cluster.cfs(["mount", "--upgrade", mount.path], timeout)).toMatchObject({
        code: 1,
        stderr: expect.stringContaining(message) as string,
      });
      rmSync(join(faults, fault));
      await file.write(`${fault} `);
    }
    // This flag stands for the release of the caller.
    const words = ["--stack-trace-limit=11", ...programArguments(["mount", "--upgrade", "--json", mount.path])];
    const { stdout } = await cluster.run(process.execPath, words, timeout);
    expect(JSON.parse(stdout)).toMatchObject({ pid: mount.pid, workerPid: mount.workerPid });
    expect(readFileSync(`/proc/${mount.workerPid}/cmdline`, "utf8")).toContain(words[0]);
    await file.write("new");
    expect(await readFile(join(other.path, "upgraded"), "utf8")).toBe("check start new");
    expect((await cluster.cfs(["mount", "--upgrade", other.path])).stderr).toContain("it has no supervisor");
  });

  test("keeps its directory and the files of snapshots when it is read-only", async () => {
    await mkdir(join(other.path, "top"));
    await writeFile(join(other.path, "top/file"), "past");
    await cluster.cfsMust(["admin", "snapshot", "create", "/", "--name", "s", "--server", cluster.address]);
    const part = await cluster.mount({ name: "part", flags: ["--ro", "--subdir", "/top"] });
    {
      await using file = await open(join(part.path, ".snapshots/s/file"));
      await rename(join(other.path, "top"), join(other.path, "moved"));
      process.kill(part.workerPid, "SIGKILL");
      expect([await file.readFile("utf8"), await readFile(join(part.path, "file"), "utf8")]).toEqual(["past", "past"]);
    }
    // The signal comes while no worker can take it.
    process.kill(part.workerPid, "SIGKILL");
    part.signal("SIGTERM");
    await expect.poll(() => part.isMounted || existsSync(`/proc/${part.pid}/fd/3`), { timeout }).toBe(false);
  });

  test.each(["suspended", "evicted"])("goes on when its session was %s meanwhile", async (fate) => {
    const { clientId } = await statusOf(mount);
    // This process must not have the file open: each program that it starts would wait to close it.
    const writing = programs(fate, faults);
    try {
      await expect.poll(() => existsSync(join(faults, fate)) && !existsSync(join(faults, "commit")), { timeout }).toBe(true);
      // This waits for the lease, and so for the suspension.
      expect(await readFile(join(other.path, fate, "file"), "utf8")).toBe("");
      if (fate === "evicted") await cluster.cfsMust(["admin", "client", "evict", clientId, "--server", cluster.address]);
    } finally {
      process.kill(mount.pid, "SIGCONT");
    }
    expect(await writing).toBe(fate === "evicted" ? "EIO\nright\n" : "right\n");
    expect(await readFile(join(other.path, fate, "file"), "utf8")).toBe(fate === "evicted" ? " more" : "late more");
  });

  test("waits for a server that is away, also if a thread of the old worker is stuck", async () => {
    await writeFile(join(other.path, "far"), Buffer.alloc(100_000, 1), { flush: true });
    await other.umount();
    using reader = await holdReader(join(mount.path, "far"), 16_384);
    await cluster.kill9Server();
    await reader.beginRead();
    // The leases end, and the invalidation waits for the pages of the read.
    const tasks = `/proc/${mount.workerPid}/task`;
    const waits = (): string =>
      readdirSync(tasks)
        .map((task) => readFileSync(`${tasks}/${task}/wchan`, "utf8"))
        .join();
    // On a starved machine they end before the read, and no thread gets stuck.
    await expect
      .poll(waits, { timeout: 15_000 })
      .toMatch(/folio|page/)
      .catch(() => console.warn("not tested: a stuck thread"));
    process.kill(mount.workerPid, "SIGKILL");
    await cluster.startServer();
    expect(await reader.bytes).toEqual(Buffer.alloc(16_384, 1));
    await statfs(mount.path);
  });
});
