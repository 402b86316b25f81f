/**
 * Needs root, FUSE, and the controllers of cgroups in version 1. A server and a mount run as in a
 * pod: the limits are on the group above theirs.
 */
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { freePort, run, whyNoMounts, withNodes } from "@cfs/testkit";
import { expect, onTestFinished, test, vi } from "vitest";

const launcher = fileURLToPath(new URL("../../cfs", import.meta.url));
const patiently = { timeout: 120_000, interval: 100 };

function ownGroup(controller: string): string {
  const group = new RegExp(`^\\d+:(?:.*,)?${controller}(?:,.*)?:(/.*)$`, "m").exec(readFileSync("/proc/self/cgroup", "latin1"))?.[1];
  return join("/sys/fs/cgroup", controller, group ?? "/missing");
}

const why =
  whyNoMounts() ?? (["memory", "cpu"].every((one) => existsSync(ownGroup(one))) ? null : "this machine has no cgroups of version 1");
if (why !== null) console.warn(`skipped: ${why}`);

/** Returns the arguments for sh that run cfs there. The janitor has ended all processes before. */
function makePod(memoryMiB: number, cores: number): string[] {
  const name = `cfs-test-${randomBytes(6).toString("hex")}`;
  const [memory, cpu] = [join(ownGroup("memory"), name), join(ownGroup("cpu"), name)];
  for (const pod of [memory, cpu]) {
    mkdirSync(join(pod, "container"), { recursive: true });
    onTestFinished(() => vi.waitFor(() => rmdirSync(join(pod, "container")), patiently).then(() => rmdirSync(pod)), patiently.timeout);
  }
  writeFileSync(join(memory, "memory.limit_in_bytes"), `${memoryMiB}M`);
  writeFileSync(join(cpu, "cpu.cfs_quota_us"), `${cores * 100_000}`);
  const script = 'echo $$ >"$0/container/cgroup.procs" && echo $$ >"$1/container/cgroup.procs" && shift && exec "$@"';
  return ["-c", script, memory, cpu, launcher];
}

const flagsOf = (pid: number | undefined): string[] => readFileSync(`/proc/${pid}/cmdline`, "latin1").split("\0");

test.skipIf(why !== null)("a server with too little memory says what it needs, and touches no drive", { timeout: 200_000 }, () =>
  withNodes({ nodes: 0 }, async ({ base, environment: env }) => {
    const words = ["server", "start", "--data", join(base, "drive"), "--listen", `127.0.0.1:${await freePort()}`];
    const { code, stderr } = await run("sh", [...makePod(240, 2), ...words], { env, timeoutMs: patiently.timeout });
    expect(stderr).toContain("may use 240 MiB of memory, and a server needs 256 MiB");
    expect([code, existsSync(join(base, "drive"))]).toEqual([1, false]);
  }),
);

test.skipIf(why !== null)("a server and a mount size themselves, and work in 384 MiB and half a core", { timeout: 400_000 }, () =>
  withNodes({ nodes: 0 }, async ({ base, environment: env }) => {
    const [drive, mnt, address] = [join(base, "drive"), join(base, "mnt"), `127.0.0.1:${await freePort()}`];
    for (const path of [drive, mnt]) mkdirSync(path);
    const server = spawn("sh", [...makePod(384, 0.5), "server", "start", "--data", drive, "--shards", "2", "--listen", address], { env });
    let log = "";
    server.stderr.on("data", (chunk: Buffer) => (log += chunk.toString()));
    await Promise.race([once(server.stdout, "data"), once(server, "exit")]);
    await expect.poll(() => log, patiently).toContain('"message":"serving"');
    expect(flagsOf(server.pid)).toEqual(expect.arrayContaining(["--max-old-space-size=192", "--v8-pool-size=1"]));
    expect(log).toContain("direct reads by 1 drive thread");
    for (const text of ["give it 512 MiB or more", "give it 1.00 GiB, or use --no-index", "may use 0.50 cores"])
      expect(log).toContain(text);

    const limit = { env, timeoutMs: patiently.timeout };
    const mounted = await run("sh", [...makePod(384, 0.5), "mount", "--server", address, mnt], limit);
    expect(mounted).toMatchObject({ code: 0 });
    const bytes = randomBytes(32 << 20);
    // More than either may keep.
    for (let number = 0; number < 14; number++) await writeFile(join(mnt, `f${number}`), bytes, { flush: true });
    expect((await readFile(join(mnt, "f0"))).equals(bytes)).toBe(true);
    expect([server.exitCode, server.signalCode]).toEqual([null, null]);
  }),
);
