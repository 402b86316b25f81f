/** Needs root and FUSE. A machine may be switched off when a sync or an unmount has returned. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, globSync, readFileSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { queryMount } from "@cfs/mount";
import { whyNoFuseSyncs } from "@cfs/native";
import { Cluster, programArguments } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { installHelpers } from "./mount-command.ts";

const hasSyncs = whyNoFuseSyncs() === "";
if (!hasSyncs) console.warn(`the tests of sync(2), syncfs(2) and umount(2) are skipped: ${whyNoFuseSyncs()}`);

describe.skipIf(whySkipped("sync and umount") !== null)("a mount", () => {
  let cluster: Cluster;
  let withHelpers: ReturnType<typeof installHelpers>;

  beforeAll(async () => {
    cluster = await Cluster.start({ drives: 1, shards: 1 });
    withHelpers = installHelpers(cluster);
  });
  afterAll(() => cluster.destroy());

  /** Without the right to make a device node it gets no block device, as in a container. */
  async function mountPlain(name: string, ...flags: string[]): Promise<string> {
    const path = join(cluster.base, name);
    await mkdir(path);
    const words = programArguments(["mount", "--server", cluster.address, "--log", `${path}.log`, ...flags, path]);
    const limited = ["-u", "CFS_MOUNT_WRITE_BEHIND", "setpriv", "--bounding-set=-mknod", "--inh-caps=-mknod", process.execPath];
    expect(await cluster.run("env", [...limited, ...words])).toMatchObject({ code: 0 });
    return path;
  }

  /**
   * Runs each script of Python in a directory of its own, while the server stands still. Returns
   * those that end before the lease of the mount does. The others must end with the server's help.
   */
  async function endingAlone(path: string, scripts: readonly string[]): Promise<string[]> {
    const logBytes = readFileSync(`${path}.log`, "utf8").length;
    const children = scripts.map((script, at) => {
      // The mount knows all names of a directory that it made, and needs no server to add one.
      const program = `import ctypes, os, subprocess, sys
libc, top = ctypes.CDLL(None), "${path}"
os.mkdir(own := f"{top}/${process.hrtime.bigint()}-${at}"); os.chdir(own)
os.fsync(first := os.open("first", os.O_CREAT | os.O_WRONLY)); os.close(first)
def put(): open("last", "wb", 0).write(b"result")
print(flush=True); input()
${script}`;
      const child = spawn("python3", ["-c", program], { env: { ...cluster.environment, CFS: join(cluster.base, "cfs") } });
      child.stderr.pipe(process.stderr);
      return { script, child, ready: once(child.stdout, "data"), ended: once(child, "exit") };
    });
    await Promise.all(children.map(({ ready }) => ready));
    process.kill(cluster.serverPid, "SIGSTOP");
    let alone: string[];
    try {
      for (const { child } of children) child.stdin.end("\n");
      const hasLeaseEnded = (): boolean => readFileSync(`${path}.log`, "utf8").includes("longer than the lease", logBytes);
      const isAtRest = ({ child }: (typeof children)[number]): boolean =>
        child.exitCode !== null || (hasLeaseEnded() && waitsInFuse(child.pid));
      await expect.poll(() => children.every(isAtRest), { timeout: 25_000 }).toBe(true);
      alone = children.filter(({ child }) => child.exitCode !== null).map(({ script }) => script);
    } finally {
      process.kill(cluster.serverPid, "SIGCONT");
    }
    expect(await Promise.all(children.map(({ ended }) => ended))).toEqual(scripts.map(() => [0, null]));
    return alone;
  }

  test.skipIf(!hasSyncs)("of root keeps sync(2), syncfs(2) and umount(2) waiting for its server, but no close", async () => {
    const mount = await cluster.mount();
    const syncs = ["put(); os.sync()", "put(); assert libc.syncfs(os.open('.', os.O_RDONLY)) == 0"];
    expect(await endingAlone(mount.path, ["put()", ...syncs])).toEqual(["put()"]);
    expect(await endingAlone(mount.path, ["put(); os.chdir('/'); assert libc.umount(top.encode()) == 0"])).toEqual([]);
    expect(mount.isMounted).toBe(false);
  });

  test("to which the kernel reports no sync waits at a close, and at each change that no close follows", async () => {
    const path = await mountPlain("plain");
    const quick = ["open('first').close()"];
    const slow = ["put()", "os.rename('first', 'last')", "os.chmod('first', 0o600)", "os.symlink('first', 'link')"];
    expect(await endingAlone(path, [...quick, ...slow])).toEqual(quick);
    expect(await queryMount({ mountpoint: path, options: "" })).toMatchObject({
      status: { whyChangesWait: expect.stringMatching(/no sync/) as string },
    });
    await cluster.cfsMust(["umount", path]);
  });

  test("with --write-behind does not, and the helper of umount waits for it", async () => {
    const path = await mountPlain("behind", "--write-behind");
    const umount = `put(); os.chdir('/'); subprocess.run(['${cluster.base}/sbin/umount.fuse.cfs', top, '-n'], check=True)`;
    expect(await endingAlone(path, ["put()", umount])).toEqual(["put()"]);
  });

  test.skipIf(!hasSyncs)("with a block device names its server, and takes that device with it", async () => {
    const mount = await cluster.mount({ name: "whole" });
    await mkdir(join(mount.path, "a b"));
    await writeFile(join(mount.path, "a b/file"), "text");
    await mount.umount();
    const script = `mkdir part bound; echo "${cluster.address}:/a\\040b $PWD/part fuse.cfs _netdev,nosupervisor 0 0" >fstab
      mount -T fstab -a; mount -T fstab -a
      findmnt -no FSTYPE,SOURCE part; df --output=source part | tail -1
      device=$(mountpoint -d part); cat /sys/class/bdi/$device-fuseblk/read_ahead_kb
      mount --bind part bound; umount part; cat bound/file; echo
      first=$(cat /sys/dev/block/$device/diskseq)
      echo 1 >$(mkdir control; mount -t fusectl none control; echo control/$(( \${device%:*} << 20 | \${device#*:} ))/abort)
      umount bound
      until [ $(cat /sys/dev/block/$device/diskseq) != $first ]; do sleep 0.1; done`;
    const { stdout, stderr } = await cluster.run(...withHelpers(script));
    const source = `${cluster.address}:/a b`;
    expect([stderr, ...stdout.split("\n")]).toEqual(["", `fuseblk.cfs ${source}`, source, "8192", "text", ""]);
  });

  test("that is killed as the last of its mount namespace ends", async () => {
    // The helpers of the mount would outlive it, so they go first.
    const script = `mkdir last; $CFS mount --json --no-supervisor --server ${cluster.address} last`;
    const { pid } = JSON.parse((await cluster.run(...withHelpers(script))).stdout) as { pid: number };
    const helpers = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ").filter(Boolean).map(Number);
    for (const one of [...helpers, pid]) {
      process.kill(one, "SIGKILL");
      await expect.poll(() => !existsSync(`/proc/${one}/ns/mnt`) && !waitsInFuse(one) && threadCountOf(one) <= 1).toBe(true);
    }
  });
});

function threadCountOf(pid: number): number {
  return globSync(`/proc/${pid}/task/*`).length;
}

/** Also if one of its descendants does. */
function waitsInFuse(pid: number | string | undefined): boolean {
  try {
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ").filter(Boolean);
    return readFileSync(`/proc/${pid}/stack`, "utf8").includes("fuse_") || children.some(waitsInFuse);
  } catch (reason) {
    if (existsSync(`/proc/${pid}/stack`)) throw reason;
    return false;
  }
}
