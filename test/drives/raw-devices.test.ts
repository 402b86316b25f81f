/** Drives with raw devices, on loop devices of the test. Needs root, /dev/fuse and loop devices. */
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { mkdir, open, readdir, rm, symlink, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Drive, StatusReply } from "@cfs/api";
import { areDrivesThere } from "@cfs/server";
import type { NodeDetails } from "@cfs/server";
import { TestDevice, whyNoDrives, withCluster } from "@cfs/testkit";
import type { Cluster, ClusterMount, TestNode } from "@cfs/testkit";
import { describe, expect, test, vi } from "vitest";
import { Operator } from "../cluster/operator.ts";
import { expectSalvaged, noise, report, shell } from "../rescue/reports.ts";
import { whySkipped } from "../settings.ts";
import { DrivesRun } from "./drives-run.ts";

const reason = whySkipped("raw devices") ?? (await whyNoDrives("loop"));
if (reason !== null) console.warn(`raw devices are not tested: ${reason}`);
const [patiently, slowly] = [{ timeout: 400_000 }, { timeout: 90_000, interval: 500 }];
const [deviceBytes, replay] = [256 << 20, "pnpm test:system test/drives/raw-devices"];

/** With one partition of type 0x83, from sector 2048 on. */
const partitionTable = Buffer.concat([
  Buffer.alloc(446),
  Buffer.from("00000000830000000008000000100000", "hex"),
  Buffer.alloc(48),
  Buffer.from([0x55, 0xaa]),
]);

const admin = (cluster: Cluster, ...args: string[]) => cluster.cfs(["admin", ...args, "--server", cluster.address]);
const must = async (cluster: Cluster, ...args: string[]) => (await cluster.cfsMust(["admin", ...args, "--server", cluster.address])).stdout;

async function status(cluster: Cluster): Promise<StatusReply & { details: NodeDetails }> {
  return JSON.parse((await admin(cluster, "status", "--json")).stdout) as StatusReply & { details: NodeDetails };
}

async function drivesOf(cluster: Cluster): Promise<Drive[]> {
  return (JSON.parse((await admin(cluster, "drive", "list", "--json")).stdout) as { drives: Drive[] }).drives;
}

async function folder(cluster: Cluster, name: string): Promise<string> {
  await mkdir(join(cluster.base, name));
  return join(cluster.base, name);
}

async function store(mount: ClusterMount, files: Map<string, Buffer>): Promise<Map<string, Buffer>> {
  for (const [name, bytes] of files) await writeFile(join(mount.path, name), bytes, { flush: true });
  return files;
}

async function expectFiles(cluster: Cluster, files: Map<string, Buffer>): Promise<void> {
  const cold = await cluster.mount({ name: `cold${cluster.mounts.length}` });
  expect([...files].filter(([name, bytes]) => !readFileSync(join(cold.path, name)).equals(bytes)).map(([name]) => name)).toEqual([]);
  await cold.umount();
}

describe.skipIf(reason !== null)("raw devices", () => {
  test("a device that is not ours is refused with what it has, and stays as it is", patiently, async () => {
    await withCluster({ drives: 1, deviceBytes }, async (cluster) => {
      const [device, dir] = [await TestDevice.make(join(cluster.base, "other.img"), deviceBytes), await folder(cluster, "new")];
      const expectRefusal = async (text: RegExp, path = device.path, ...flags: string[]): Promise<void> => {
        const before = await shell('sync "$1"; cksum <"$1"', device.path);
        const { code, stderr } = await admin(cluster, "drive", "add", dir, "--device", path, ...flags);
        expect([code === 0, stderr]).toEqual([false, expect.stringMatching(text)]);
        expect([await shell('cksum <"$1"', device.path), readdirSync(dir).filter((name) => name !== "lock")]).toEqual([before, []]);
      };
      await expectRefusal(/other\.img is no block device/, device.image);
      await expectRefusal(/needs 256 MiB/, (await TestDevice.make(join(cluster.base, "small.img"), 64 << 20)).path);
      await expectRefusal(/in use: a program has it/, cluster.devices[0]!.path, "--wipe", "--yes");
      await writeFile(device.path, partitionTable, { flush: true });
      await expectRefusal(/has a partition table \(dos\)[^]*--wipe/);
      await shell('wipefs -qaf "$1"; mkfs.ext4 -q -L photos "$1"', device.path);
      await expectRefusal(/has a file system \(ext4\) with the label "photos"/);
      await expectRefusal(/would destroy data: server .*photos[^]*--yes/, device.path, "--wipe");
      await shell('mount -o ro "$1" "$2"', device.path, await folder(cluster, "photos"));
      await expectRefusal(/in use: it is mounted at \S+photos/, device.path, "--wipe", "--yes");
      await shell('umount "$1"', device.path);

      await symlink(device.path, join(cluster.base, "by-id"));
      const add = ["drive", "add", dir, "--device", join(cluster.base, "by-id"), "--wipe", "--yes"];
      expect(await must(cluster, ...add)).toContain(`${dir} with ${device.path}`);
      const files = await store(await cluster.mount(), new Map([["file", randomBytes(3 << 20)]]));
      // A command that is given again wipes nothing.
      await must(cluster, ...add);
      expect((await admin(cluster, "drive", "add", dir, "--device", device.image)).stderr).toMatch(/is a drive already, with the device/);
      await expectFiles(cluster, files);

      // Somebody takes the device while the server is down. The label at its end stays.
      await cluster.mounts[0]!.umount();
      await cluster.stopServer();
      await shell('mkswap -q "$1"; sync "$1"', device.path);
      const before = await shell('cksum <"$1"', device.path);
      await expect(cluster.startServer()).rejects.toThrow(/another program has put a signature \(swap\) on it[^]*--degraded/);
      cluster.serverFlags = ["--degraded"];
      await cluster.startServer();
      await expectFiles(cluster, files);
      expect(await shell('cksum <"$1"', device.path)).toBe(before);
    });
  });

  test("other programs see that a device is in use, and one that has grown under a new name gives its space", patiently, async () => {
    await withCluster({ drives: 1, deviceBytes }, async (cluster) => {
      const [device, mount] = [cluster.devices[0]!, await cluster.mount()];
      const files = await store(mount, new Map([["before", randomBytes(3 << 20)]]));
      const [{ driveId, capacityBytes } = expect.unreachable()] = await drivesOf(cluster);
      await mount.umount();
      await cluster.stopServer();
      expect(await shell('blkid -p "$1"', device.path)).toMatch(new RegExp(`LABEL="cfs-${driveId.slice(0, 8)}".*TYPE="jbd"`));

      const oldPath = device.path;
      await device.detach();
      await TestDevice.make(join(cluster.base, "other.img"), deviceBytes);
      await truncate(device.image, 3 * deviceBytes);
      await device.attach();
      expect(device.path).not.toBe(oldPath);
      await cluster.startServer();
      await expect.poll(async () => (await drivesOf(cluster))[0]?.capacityBytes, slowly).toBeGreaterThan(2.9 * capacityBytes);
      const again = await cluster.mount({ name: "again" });
      await store(again, files.set("after", randomBytes(8 << 20)));
      await again.umount();
      await cluster.kill9Server();
      await cluster.startServer();
      await expectFiles(cluster, files);
    });
  });

  test("kills, new names, damage and a dead device lose nothing", patiently, async () => {
    await DrivesRun.with({ deviceBytes: 1 << 30, replay }, async (run) => {
      const { cluster } = run;
      const [first, second, third] = cluster.devices as [TestDevice, TestDevice, TestDevice];
      const files = await store(run.mount, new Map([["large", randomBytes(24 << 20)]]));
      await run.workload.begin(run.mount);
      for (let round = 1; round <= 2; round++) {
        await run.workload.untilProgress(20 * round);
        await cluster.kill9Server();
        await cluster.startServer();
      }
      await run.workload.endWell();
      await run.compareCold();
      expect(cluster.drives.flatMap(({ path }) => readdirSync(`${path}/segments`)).filter((name) => name !== "term")).toEqual([]);

      await cluster.stopServer();
      const names = [first.path, second.path];
      await Promise.all([first.detach(), second.detach()]);
      const areThere = () => areDrivesThere([0, 1, 2].map((at) => run.drive(at).path));
      await second.attach();
      expect(await areThere(), "a boot waits for the last device").toBe(false);
      const doctor = await cluster.cfs(["doctor", ...[0, 1].flatMap((at) => ["--data", run.drive(at).path]), "--listen", cluster.address]);
      expect(doctor.stdout.match(/the device of \S+ is missing/g)).toEqual([`the device of ${run.drive(0).path} is missing`]);
      await first.attach();
      expect(await areThere()).toBe(true);
      expect([first.path, second.path]).not.toEqual(names);
      // The first label and a copy of the table of one device; a few fragments of another.
      await shell('dd if=/dev/zero of="$1" bs=1M count=9 conv=fsync status=none', first.path);
      const at = readFileSync(second.image).indexOf(files.get("large")!.subarray(5 << 20, (5 << 20) + 64));
      await shell(
        'dd if=/dev/urandom of="$1" bs=4K seek="$2" count=8 conv=fsync status=none',
        second.path,
        String(at < 0 ? 2700 : at >> 12),
      );
      await cluster.startServer();
      expect((await drivesOf(cluster)).map(({ device }) => device?.path)).toEqual(cluster.devices.map(({ path }) => path));
      await admin(cluster, "scrub");
      expect(JSON.parse(await must(cluster, "scrub", "--json"))).toMatchObject({ fragmentsBad: 0 });

      await third.destroy();
      await vi.waitFor(async () => expect((await drivesOf(cluster))[2]).toMatchObject({ state: "DRIVE_FAILED" }), slowly);
      await run.work(10, "without a device");
      await cluster.stopServer();
      cluster.serverFlags = [...cluster.serverFlags, "--degraded"];
      await cluster.startServer();
      expect((await drivesOf(cluster))[2]).toMatchObject({
        state: "DRIVE_MISSING",
        device: { path: expect.stringMatching(/^\/dev\/loop/) as string },
      });
      for (const words of [["status"], ["drive", "add", run.drive(2).path]])
        expect(Object.values(await admin(cluster, ...words)).join()).toContain("NEWDIR --device NEWDEVICE");
      const heir = await TestDevice.make(join(cluster.base, "heir.img"), 1 << 30);
      const replace = (dir: string) => admin(cluster, "drive", "replace", run.drive(2).path, dir, "--device", heir.path);
      expect((await replace(run.drive(2).path)).stderr).toMatch(/name an empty directory/);
      expect((await replace(await folder(cluster, "heir"))).stdout).toMatch(/all data is redundant again/);
      await cluster.cfsMust(["fsck", "--server", cluster.address]);
      await Promise.all([first.destroy(), second.destroy()]);
      await expectFiles(cluster, files);
    });
  });

  test("a folder becomes a device by a drain, which is encrypted later, and salvaged", patiently, async () => {
    await withCluster({ drives: 1 }, async (cluster) => {
      const [device, dir] = [await TestDevice.make(join(cluster.base, "new.img"), deviceBytes), await folder(cluster, "new")];
      const [mount, secret] = [await cluster.mount(), "Quarterly-Salaries"];
      const files = new Map(["a", "b", "c"].map((name) => [name, noise(name, 5 << 20)]));
      for (const bytes of files.values()) for (let at = 0; at < bytes.length; at += 100_000) bytes.write(secret, at);
      await store(mount, files);
      await must(cluster, "drive", "replace", cluster.drives[0]!.path, dir, "--device", device.path);
      await mount.umount();
      await cluster.stopServer();
      const hasSecret = async (): Promise<boolean> => (await shell('grep -caF "$2" "$1" || true', device.path, secret)) !== "0\n";
      const salvage = async (name: string, ...flags: string[]): Promise<void> => {
        const to = join(cluster.base, name);
        expectSalvaged(await report(["salvage", "--to", to, ...flags], [dir]), to, files);
      };
      expect(await hasSecret()).toBe(true);
      await salvage("plain");

      writeFileSync(join(cluster.base, "key"), randomBytes(32).toString("hex"), { mode: 0o600 });
      cluster.serverFlags = ["--drive-key-file", join(cluster.base, "key")];
      await cluster.startServer([dir]);
      const again = await cluster.mount();
      files.set("d", noise("d", 5 << 20));
      await store(again, new Map([["d", files.get("d")!]]));
      await again.umount();
      await cluster.kill9Server();
      await salvage("half", ...cluster.serverFlags);
      await cluster.startServer([dir]);
      await must(cluster, "encryption", "convert");
      await expectFiles(cluster, files);
      await cluster.stopServer();
      expect([await hasSecret(), readdirSync(dir).includes("unconverted")]).toEqual([false, false]);
      await salvage("encrypted", ...cluster.serverFlags);
    });
  });

  test("a full device of disk images shows no signature, starts after a kill, and frees its space", patiently, async () => {
    await withCluster({ drives: 1, deviceBytes, driveKind: "loop" }, async (cluster) => {
      const [mount, device, image] = [await cluster.mount(), cluster.devices[0]!, join(cluster.base, "image")];
      await shell('truncate -s 4M "$1"; mkfs.ext4 -q "$1"', image);
      const head = Buffer.concat([partitionTable, readFileSync(image).subarray(512, 4096)]);
      const emptyBytes = (await status(cluster)).availableBytes;
      const fill = async (): Promise<void> => {
        for (let count = 0; count < 200; count++) {
          const bytes = randomBytes(2 << 20);
          for (let at = 0; at < bytes.length; at += 64 << 10) head.copy(bytes, at);
          await writeFile(join(mount.path, `f${count}`), bytes, { flush: true });
        }
      };
      await expect(fill()).rejects.toMatchObject({ code: "ENOSPC" });
      const names = await readdir(mount.path);
      expect(names.length * (2 << 20)).toBeGreaterThan(0.9 * emptyBytes);
      expect((await status(cluster)).details.space).toMatchObject({ absentBytes: 0 });
      await cluster.kill9Server();
      expect(await shell('blkid -p -o value -s TYPE -s PTTYPE "$1"; partx -s "$1" 2>/dev/null || true', device.path)).toBe("jbd\n");
      await cluster.startServer();
      for (const name of names) await rm(join(mount.path, name));
      await vi.waitFor(async () => expect((await status(cluster)).availableBytes).toBeGreaterThan(0.95 * emptyBytes), slowly);

      // Journal and state need the folder, so its space counts too.
      await shell('fallocate -l $(($(df -B1 --output=avail "$1" | tail -1) - (80 << 20))) "$1/filler"', cluster.drives[0]!.path);
      await vi.waitFor(async () => expect((await status(cluster)).availableBytes).toBe(0), slowly);
      expect((await admin(cluster, "status")).stdout).toMatch(/has \d\d MiB free, and cfs needs[^]*the device does not help/);
      await rm(`${cluster.drives[0]!.path}/filler`);
      await vi.waitFor(async () => expect((await status(cluster)).availableBytes).toBeGreaterThan(0.95 * emptyBytes), slowly);
      await using file = await open(join(mount.path, "again"), "w");
      await file.write(randomBytes(8 << 20));
      await file.sync();
    });
  });

  test("directories on one file system are named, and share a ballast when their devices are full", patiently, async () => {
    await withCluster({ drives: 3, deviceBytes }, async (cluster) => {
      const mount = await cluster.mount();
      const fill = async () => {
        for (let count = 0; count < 400; count++) await writeFile(join(mount.path, `f${count}`), randomBytes(2 << 20), { flush: true });
      };
      await expect(fill()).rejects.toMatchObject({ code: "ENOSPC" });
      const reasons = (await status(cluster)).verdict.reasons;
      expect(reasons.map(({ text }) => text)).toContainEqual(
        expect.stringMatching(/^3 drives have their directories on one disk, so its failure can lose/),
      );
      expect(reasons.filter(({ code }) => code === "reserve-used")).toEqual([]);

      const { path } = await TestDevice.make(join(cluster.base, "other.img"), deviceBytes);
      const flags = ["--data", await folder(cluster, "a"), "--data", await folder(cluster, "b"), "--device", path, "--device", path];
      expect(await cluster.cfs(["doctor", ...flags])).toMatchObject({
        code: 3,
        stdout: expect.stringContaining("is the same device as") as string,
      });
      expect((await admin(cluster, "drive", "add", path)).stderr).toMatch(/is not a directory[^]*--device/);
    });
  });

  test("a replacement does not call data redundant that was written to one drive", patiently, async () => {
    await withCluster({ drives: 2, deviceBytes, serverFlags: ["--rebuild-rate", "1M"] }, async (cluster) => {
      await cluster.devices[1]!.destroy();
      await vi.waitFor(async () => expect((await drivesOf(cluster))[1]).toMatchObject({ state: "DRIVE_FAILED" }), slowly);
      await store(await cluster.mount(), new Map([["large", randomBytes(40 << 20)]]));
      const { path } = await TestDevice.make(join(cluster.base, "heir.img"), deviceBytes);
      const replaced = await must(cluster, "drive", "replace", cluster.drives[1]!.path, await folder(cluster, "heir"), "--device", path);
      expect(replaced).toContain("other data still lacks redundancy");
    });
  });

  test("servers join with devices, get more from afar, and one can be lost", patiently, async () => {
    const prepare = (node: TestNode): void => void (node.hasDevices = true);
    await Operator.with({ nodes: 3, drives: 1, host: "127.0.0.2", prepare }, async (operator) => {
      const { cluster } = operator;
      const [device, dir] = [await TestDevice.make(join(cluster.base, "more.img")), join(cluster.base, "more")];
      await mkdir(dir);
      await operator.must(`admin drive add ${dir} --node 2 --device ${device.path}`);
      await operator.write("one", 20);
      const { drives } = await operator.settled();
      expect(drives.map((drive) => drive.device?.canZero)).toEqual([true, true, true, true]);
      const { stdout } = await cluster.cfs(["doctor", "--server", operator.node(1).address]);
      expect(stdout).toMatch(new RegExp(`${device.path} of ${dir} on server 2: no passthrough: .*NVMe.*; no write streams`));
      expect(await operator.metrics(await cluster.serving())).toContain(`device="${device.path}",passthrough="false",streams="false"} 1`);
      await operator.node(3).end("SIGKILL");
      await operator.write("two", 5);
      await operator.compare();
      await cluster.restart(operator.node(3));
      await operator.settled();
      await operator.node(1).end("SIGKILL");
      await operator.compare();
    });
  });
});
