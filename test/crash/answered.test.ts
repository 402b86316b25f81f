/**
 * What programs were answered is there after a restart: when server and mount are killed right
 * then, and when both are told to end and the memory of the machine goes too. Needs root and
 * /dev/fuse.
 */
import { closeSync, openSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { type Cluster, type ClusterMount, withCluster } from "@cfs/testkit";
import { describe, expect, test } from "vitest";
import { replayCommand, whySkipped } from "../settings.ts";

const reason = whySkipped("what was answered before a kill");
const smallCount = 100;
const largeBytes = 8 << 20;

function small(number: number): Buffer {
  return Buffer.from(`${number} `.repeat(50));
}

/** Ends with a rename, which nothing syncs. */
function write(directory: string): void {
  for (let number = 0; number < smallCount; number++) writeFileSync(join(directory, `small-${number}`), small(number));
  for (let number = 1; number <= 4; number++) writeFileSync(join(directory, `large-${number}`), Buffer.alloc(largeBytes, number));
  renameSync(join(directory, "small-0"), join(directory, "renamed"));
}

function expectWhole(directory: string): void {
  expect(readFileSync(join(directory, "renamed")).equals(small(0))).toBe(true);
  for (let number = 1; number < smallCount; number++)
    expect(readFileSync(join(directory, `small-${number}`)).equals(small(number))).toBe(true);
  for (let number = 1; number <= 4; number++) {
    expect(readFileSync(join(directory, `large-${number}`)).equals(Buffer.alloc(largeBytes, number)), `large-${number}`).toBe(true);
  }
  for (const name of readdirSync(directory)) rmSync(join(directory, name));
}

/** As a reboot does. */
async function forgetKept(cluster: Cluster, mount: ClusterMount): Promise<void> {
  // The files of other tests come and go meanwhile.
  const script = 'for file in /dev/shm/cfs-0/*; do head -c 4096 "$file" | grep -qaF "$0" && rm "$file"; done';
  await cluster.run("sh", ["-c", script, mount.path]);
}

async function again(cluster: Cluster, mount: ClusterMount): Promise<ClusterMount> {
  await mount.detach();
  await cluster.startServer();
  return cluster.mount();
}

describe.skipIf(reason !== null)("what programs were answered", () => {
  test("is there after server and mount were killed, or told to end", { timeout: 300_000 }, async () => {
    await withCluster({ replay: replayCommand("test/crash/answered.test.ts") }, async (cluster) => {
      let mount = await cluster.mount();
      write(mount.path);
      await Promise.all([cluster.kill9Server(), mount.kill9()]);
      mount = await again(cluster, mount);
      expectWhole(mount.path);

      write(mount.path);
      // The kernel alone has these bytes.
      const open = openSync(join(mount.path, "open"), "w");
      writeSync(open, "not closed");
      mount.signal("SIGTERM");
      expect(await cluster.stopServer()).toBe(0);
      await mount.kill9();
      expect(() => closeSync(open)).not.toThrow(/EBADF/);
      await forgetKept(cluster, mount);
      mount = await again(cluster, mount);
      expect(readFileSync(join(mount.path, "open"), "utf8")).toBe("not closed");
      rmSync(join(mount.path, "open"));
      expectWhole(mount.path);
      await mount.umount();
    });
  });

  test("is there after such a kill, although /dev/shm could not keep it", { timeout: 300_000 }, async () => {
    await withCluster({ replay: replayCommand("test/crash/answered.test.ts") }, async (cluster) => {
      const mount = await cluster.mount();
      await forgetKept(cluster, mount);
      write(mount.path);
      await Promise.all([cluster.kill9Server(), mount.kill9()]);
      expectWhole((await again(cluster, mount)).path);
    });
  });
});
