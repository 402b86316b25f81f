/** Needs root and FUSE. No mount whose server is away keeps its machine from going down. */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { hasEnded } from "@cfs/core";
import { whyNoFuseSyncs } from "@cfs/native";
import { Cluster, type ClusterMount } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";

if (whyNoFuseSyncs() !== "") console.warn(`syncs in an outage are skipped: ${whyNoFuseSyncs()}`);
const skip = whySkipped("syncs in an outage") !== null || whyNoFuseSyncs() !== "";
const patiently = { timeout: 70_000 };

/** Takes one step for each line of input. At last it prints the errno of syncfs(2). */
const writer = `import ctypes, mmap, os, sys
libc, name = ctypes.CDLL(None, use_errno=True), sys.argv[1]
os.mkdir(name); file = os.open(name + "/file", os.O_CREAT | os.O_RDWR); os.write(file, b"....."); os.fsync(file)
def step(): print(flush=True); input()
step()
if name == "served": page = mmap.mmap(file, 0); page[:5] = b"saved"
step()
if name != "served": os.pwrite(file, b"saved", 0)
if name in ("unmounted", "stopped"): sys.exit()
step()
print(libc.syncfs(file) and ctypes.get_errno(), flush=True)`;

async function step(child: ChildProcessWithoutNullStreams): Promise<void> {
  child.stdin.write("\n");
  await Promise.race([once(child.stdout, "data"), once(child, "exit")]);
}

test("sync(2), syncfs(2), umount(2) and SIGTERM end without the server, and no change is lost", { skip }, async () => {
  await using cluster = await Cluster.start({ drives: 1, shards: 1 });
  const env = cluster.environment;
  const names = ["served", "restarted", "unmounted", "stopped"];
  const mounts = await Promise.all(names.map((name) => cluster.mount({ name })));
  const [served, restarted, unmounted, stopped] = mounts as [ClusterMount, ClusterMount, ClusterMount, ClusterMount];
  const writers = mounts.map(({ path }, at) => spawn("python3", ["-c", writer, names[at] ?? ""], { cwd: path, env }));
  await Promise.all(writers.map(({ stdout }) => once(stdout, "data")));
  await Promise.all(writers.map(step));

  process.kill(cluster.serverPid, "SIGSTOP");
  await Promise.all(writers.map(step));
  await cluster.kill9Server();
  process.kill(restarted.workerPid, "SIGKILL");
  stopped.signal("SIGTERM");
  const errnos: string[] = [];
  for (const { stdin, stdout } of writers.slice(0, 2))
    stdin.write("\n", () => stdout.once("data", (text: Buffer) => errnos.push(String(text))));
  const killed = spawn("stat", ["--cached=never", restarted.path], { env });
  const patient = spawn("mkdir", [join(restarted.path, "later")], { env });
  const callers = [spawn("sync", { env }), spawn("umount", ["-ci", unmounted.path], { env })];
  await expect.poll(() => [...callers.map(({ exitCode }) => exitCode), ...errnos], patiently).toEqual([0, 0, "5\n", "5\n"]);
  expect(readFileSync(unmounted.logPath, "utf8")).toContain("do not switch this machine off");
  expect(hasEnded(stopped.pid)).toBe(true);
  // The new worker has read its request by now.
  killed.kill("SIGKILL");
  await expect.poll(() => killed.signalCode).toBe("SIGKILL");

  await cluster.startServer();
  await expect.poll(() => [patient, ...writers].map(({ exitCode }) => exitCode), patiently).toEqual([0, 0, 0, 0, 0]);
  await expect.poll(() => hasEnded(unmounted.pid), patiently).toBe(true);
  await Promise.all([served.umount(), restarted.umount()]);
  const { path } = await cluster.mount({ name: "next" });
  await expect
    .poll(() => Promise.all(names.map((name) => readFile(join(path, name, "file"), "utf8"))), patiently)
    .toEqual(names.map(() => "saved"));
});
