/** Needs root and FUSE. A machine may be switched off when sync(1) or umount(8) has returned. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { queryMount } from "@cfs/mount";
import { Cluster, programArguments } from "@cfs/testkit";
import type { ClusterMount } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";

describe.skipIf(whySkipped("sync and umount") !== null)("a mount whose server stands still", () => {
  let cluster: Cluster;
  let mount: ClusterMount;

  beforeAll(async () => {
    cluster = await Cluster.start({ drives: 1, shards: 1 });
    mount = await cluster.mount();
  });
  afterAll(() => cluster.destroy());

  /** The server goes on only when the lease has ended, or the program has. */
  async function waitsForChange(name: string, program: string, ...words: string[]): Promise<void> {
    // The mount knows all names of a directory that it made, and needs no server to add one.
    await mkdir(join(mount.path, name));
    await writeFile(join(mount.path, name, "first"), "", { flush: true });
    const logBytes = readFileSync(mount.logPath, "utf8").length;
    process.kill(cluster.serverPid, "SIGSTOP");
    await writeFile(join(mount.path, name, "last"), "result");
    const child = spawn(program, words, { env: { ...cluster.environment, CFS: join(cluster.base, "cfs") }, stdio: "inherit" });
    const ended = once(child, "exit");
    try {
      const hasLeaseEnded = (): boolean => readFileSync(mount.logPath, "utf8").includes("longer than the lease", logBytes);
      await expect.poll(() => child.exitCode !== null || (hasLeaseEnded() && hasSyncBelow(child.pid)), { timeout: 60_000 }).toBe(true);
      expect(child.exitCode).toBeNull();
    } finally {
      process.kill(cluster.serverPid, "SIGCONT");
    }
    expect(await ended).toEqual([0, null]);
  }

  test("keeps `sync -f` waiting", async () => {
    await waitsForChange("sync", "sync", "-f", join(mount.path, "sync"));
    expect(await queryMount({ mountpoint: mount.path, options: "" })).toMatchObject({ status: { undurableCommands: 0 } });
  });

  test("keeps the helper of umount waiting", async () => {
    const helper = join(cluster.base, "umount.fuse.cfs");
    symlinkSync(join(import.meta.dirname, "../../deploy/mount.fuse.cfs"), helper);
    const words = [process.execPath, ...programArguments([])].map((word) => `'${word}'`);
    writeFileSync(join(cluster.base, "cfs"), `#!/bin/sh\nexec ${words.join(" ")} "$@"\n`, { mode: 0o755 });
    await waitsForChange("umount", helper, mount.path, "-n");
    expect(mount.isMounted).toBe(false);
  });
});

function hasSyncBelow(pid: number | string | undefined): boolean {
  if (!existsSync(`/proc/${pid}/comm`)) return false;
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ").filter(Boolean);
  return readFileSync(`/proc/${pid}/comm`, "utf8") === "sync\n" || children.some(hasSyncBelow);
}
