/** Block volumes of `cfs csi node`, with a real server. Needs root, FUSE, loop devices and ext4. */
import { execFileSync } from "node:child_process";
import { constants, existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { mkdir, open, readFile, stat, symlink, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { mountAt } from "@cfs/core";
import type { NodeGetVolumeStatsResponse } from "@cfs/csi";
import { Cluster } from "@cfs/testkit";
import type { ClusterMount } from "@cfs/testkit";
import { status } from "@grpc/grpc-js";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { NodeBed } from "./src/node-bed.ts";
import type { Pod } from "./src/node-bed.ts";

const timeout = 240_000;
const patiently = { timeout: 40_000, interval: 100 };
const mib = 1 << 20;
const hasLoops = existsSync("/dev/loop-control");
if (!hasLoops) console.warn("block volumes are left out: this kernel has no loop devices");
let cluster: Cluster;
let other: ClusterMount;
let bed: NodeBed;
let node: Pod;
let keeper: Pod;
/** Unique on this machine, which has other loop devices. */
const folder = `/images-${process.pid}`;

const at = (name: string): string => join(bed.kubelet, name);
const idOf = (image: string): string => `block:${folder}/${image}`;
const pathOf = (image: string): string => join(other.path, folder, image);
const nodes = (): string[] => readdirSync(join(bed.stateDirectory, "node/loops")).filter((name) => name !== "control");

function publish(image: string, name: string, more: object = {}): Promise<unknown> {
  const volumeCapability = { block: {}, accessMode: { mode: "SINGLE_NODE_MULTI_WRITER" } };
  return bed.call("nodePublishVolume", { volumeId: idOf(image), targetPath: at(name), volumeCapability, ...more });
}

function unpublish(image: string, name: string): Promise<unknown> {
  return bed.call("nodeUnpublishVolume", { volumeId: idOf(image), targetPath: at(name) });
}

function statistics(image: string, name: string): Promise<NodeGetVolumeStatsResponse> {
  return bed.call("nodeGetVolumeStats", { volumeId: idOf(image), volumePath: at(name) });
}

async function must(program: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await cluster.run(program, args, timeout);
  expect(code, `${program}: ${stdout}${stderr}`).toBe(0);
  return stdout.trim();
}

function attribute(disk: string, name: string): string {
  try {
    return readFileSync(`/sys/block/${disk}/${name}`, "utf8").trim();
  } catch {
    return "none";
  }
}

function disks(): string[] {
  return readdirSync("/sys/block").filter((disk) => attribute(disk, "loop/backing_file").includes(`${folder}/`));
}

async function makeImage(image: string, sizeBytes: number): Promise<void> {
  await writeFile(pathOf(image), "");
  await truncate(pathOf(image), sizeBytes);
}

async function startOf(path: string, lengthBytes: number): Promise<string> {
  await using file = await open(path);
  return (await file.read(Buffer.alloc(lengthBytes), 0, lengthBytes, 0)).buffer.toString();
}

async function whileServerIsStopped(work: () => Promise<void>): Promise<void> {
  process.kill(cluster.serverPid, "SIGSTOP");
  await work().finally(() => process.kill(cluster.serverPid, "SIGCONT"));
}

async function start(): Promise<void> {
  cluster = await Cluster.start({ serverFlags: ["--shards", "2", "--no-index"] });
  [other, bed] = await Promise.all([cluster.mount({ name: "other" }), NodeBed.start(cluster)]);
  await must("mount", "-o", "remount,bind,nodev", bed.kubelet);
  await mkdir(join(other.path, folder));
  await Promise.all([makeImage("raw", 16 * mib), makeImage("ext4", 64 * mib)]);
  [node, keeper] = await Promise.all([bed.startNode(), bed.startKeeper()]);
}

async function end(): Promise<void> {
  if (mountAt(at("files")) !== null) await cluster.run("umount", ["--lazy", at("files")]);
  for (const disk of disks()) await cluster.run("losetup", ["--detach", `/dev/${disk}`]);
  await cluster[Symbol.asyncDispose]();
}

describe.skipIf(whySkipped("block volumes") !== null || !hasLoops)("block volumes", { timeout }, () => {
  beforeAll(start, timeout);
  beforeEach(({ onTestFailed }) => onTestFailed(() => console.error(bed.pods.map((pod) => pod.log().slice(-1_500)).join("\n\n"))));
  afterAll(end, timeout);

  test("refuses what is no image", async () => {
    await Promise.all([symlink("raw", pathOf("link")), mkdir(pathOf("directory")), makeImage("odd", 1000), makeImage("empty", 0)]);
    for (const image of ["link", "directory", "none"])
      await expect(publish(image, "x"), image).rejects.toMatchObject({ code: status.NOT_FOUND });
    const invalid = { code: status.INVALID_ARGUMENT };
    for (const image of ["odd", "empty"]) await expect(publish(image, "x"), image).rejects.toMatchObject(invalid);
    await expect(publish("raw", "x", { volumeCapability: { mount: {} } })).rejects.toMatchObject(invalid);
    await expect(publish("raw", "x", { volumeId: folder })).rejects.toMatchObject(invalid);
    await writeFile(at("full"), "of somebody");
    await expect(unpublish("raw", "full")).rejects.toThrow("cannot be removed");
    expect([existsSync(at("x")), disks()]).toEqual([false, []]);
  });

  test("gives the pods of a volume one device, on which the kubelet can put its own", async () => {
    await Promise.all([publish("raw", "one"), publish("raw", "two")]);
    await publish("raw", "one");
    expect(disks().map((disk) => attribute(disk, "loop/dio"))).toEqual(["1"]);
    await expect(publish("ext4", "one")).rejects.toMatchObject({ code: status.ALREADY_EXISTS });
    await expect(publish("raw", "one", { readonly: true })).rejects.toMatchObject({ code: status.ALREADY_EXISTS });
    await using device = await open(at("one"), "r+");
    await device.write("cached", 0);
    expect(await startOf(at("two"), 6)).toBe("cached");
    await device.sync();
    expect(await startOf(pathOf("raw"), 6)).toBe("cached");
    await must("losetup", "--detach", await must("losetup", "--find", "--show", at("one")));
    await unpublish("raw", "two");
    expect([existsSync(at("two")), await startOf(at("one"), 6)]).toEqual([false, "cached"]);
  });

  test("lets no reader write", async () => {
    await publish("raw", "reader", { readonly: true });
    expect([await must("blockdev", "--getro", at("reader")), await startOf(at("reader"), 6)]).toEqual(["1", "cached"]);
    await expect(writeFile(at("reader"), "no", { flag: "r+", flush: true })).rejects.toMatchObject({ code: "EPERM" });
    await unpublish("raw", "reader");
    await expect.poll(disks, patiently).toHaveLength(1);
  });

  test("punches holes for a discard, and reports the space", async () => {
    await writeFile(at("one"), Buffer.alloc(8 * mib, "x"), { flag: "r+", flush: true });
    expect(await statistics("raw", "one")).toMatchObject({
      usage: [{ unit: "BYTES", total: 16 * mib, used: 8 * mib }],
      volumeCondition: { abnormal: false },
    });
    await must("blkdiscard", "--force", "--length", String(6 * mib), at("one"));
    expect([(await stat(pathOf("raw"))).blocks * 512, await startOf(pathOf("raw"), 2)]).toEqual([2 * mib, "\0\0"]);
    await expect(statistics("ext4", "one")).rejects.toMatchObject({ code: status.NOT_FOUND });
  });

  test("answers a flush only when the server has the data", async () => {
    await using device = await open(at("one"), constants.O_RDWR | constants.O_DIRECT);
    const sector = Buffer.from(new WebAssembly.Memory({ initial: 1 }).buffer, 0, 512);
    await device.write(sector.fill("a"), 0, 512, 0);
    let [isFlushed, flushed] = [false, Promise.resolve()];
    await whileServerIsStopped(async () => {
      flushed = device.write(sector.fill("b"), 0, 512, 0).then(async () => {
        await device.sync();
        isFlushed = true;
      });
      await expect.poll(async () => (await statistics("raw", "one")).volumeCondition?.abnormal, patiently).toBe(true);
      expect(isFlushed).toBe(false);
    });
    await flushed;
    expect(await startOf(pathOf("raw"), 2)).toBe("bb");
  });

  test("unpublishes without a server, and keeps what a last program has written", async () => {
    const device = await open(at("one"), "r+");
    await device.write(Buffer.alloc(4096, "late"), 0, 4096, 0);
    let keeperEnded = keeper.ended;
    let closed = Promise.resolve();
    await whileServerIsStopped(async () => {
      await unpublish("raw", "one");
      expect([existsSync(at("one")), disks().length]).toEqual([false, 1]);
      await node.signal("SIGKILL");
      keeperEnded = keeper.signal("SIGTERM");
      await expect.poll(() => keeper.log(), patiently).toContain("the keeper leaves when");
      const descriptor = `/proc/self/fd/${device.fd}`;
      closed = device.close();
      // A child with a copy of the descriptor would make the last close, and wait for the server.
      await expect.poll(() => statSync(descriptor, { throwIfNoEntry: false })?.isBlockDevice(), patiently).not.toBe(true);
      node = await bed.startNode();
      await unpublish("raw", "one");
    });
    await Promise.all([closed, keeperEnded]);
    keeper = await bed.startKeeper();
    await expect.poll(() => [disks(), nodes()], patiently).toEqual([[], []]);
    expect(await startOf(pathOf("raw"), 4)).toBe("late");
  });

  test("keeps ext4 and its writer through the death of either pod, and grows", async () => {
    await publish("ext4", "disk");
    await must("mkfs.ext4", "-q", at("disk"));
    await mkdir(at("files"));
    await must("mount", at("disk"), at("files"));
    const writer = bed.startWriter(at("files"));
    await writer.goOn();
    await node.signal("SIGKILL");
    node = await bed.startNode();
    await writer.goOn();
    await keeper.signal("SIGKILL");
    keeper = await bed.startKeeper();
    await Promise.all([writer.goOn(), publish("ext4", "disk")]);

    const expand = (): Promise<unknown> =>
      bed.call("nodeExpandVolume", { volumeId: idOf("ext4"), volumePath: at("disk"), capacityRange: { requiredBytes: 96 * mib } });
    await expect(expand()).rejects.toMatchObject({ code: status.OUT_OF_RANGE });
    await truncate(pathOf("ext4"), 96 * mib);
    expect(await expand()).toEqual({ capacityBytes: 96 * mib });
    expect(await must("blockdev", "--getsize64", at("disk"))).toBe(String(96 * mib));

    const count = await writer.end();
    await must("umount", at("files"));
    await unpublish("ext4", "disk");
    await must("e2fsck", "-fn", pathOf("ext4"));
    const lines = Array.from({ length: count }, (_, line) => line);
    expect(await must("debugfs", "-R", "cat /log", pathOf("ext4"))).toBe(lines.join("\n"));
    await expect.poll(() => [disks(), nodes()], patiently).toEqual([[], []]);
  });

  test("detaches what a killed driver has left, and no device of another program", async () => {
    await Promise.all([publish("raw", "left"), publish("ext4", "taken")]);
    await node.signal("SIGKILL");
    // As after a kill between the attach and the mount.
    await must("umount", at("left"));
    // As after a kill before the attach, when another program then gets the device.
    await must("umount", at("taken"));
    const taken = disks().find((disk) => attribute(disk, "loop/backing_file").includes("/ext4")) ?? "";
    await must("losetup", "--detach", `/dev/${taken}`);
    await expect.poll(disks, patiently).not.toContain(taken);
    await must("losetup", `/dev/${taken}`, pathOf("ext4"));
    node = await bed.startNode();
    await expect.poll(disks, patiently).toEqual([taken]);
    await unpublish("ext4", "taken");
    expect(disks()).toEqual([taken]);
    await must("losetup", "--detach", `/dev/${taken}`);
    await publish("raw", "left");
    expect(await startOf(at("left"), 4)).toBe("late");
  });

  test("gives a disk to one writing node, unless it is ReadWriteMany", async () => {
    const many = { volumeCapability: { block: {}, accessMode: { mode: "MULTI_NODE_MULTI_WRITER" } } };
    const mayShare = async () => (await cluster.run("flock", ["--shared", "--nonblock", pathOf("moved"), "true"])).code === 0;
    await makeImage("moved", mib);
    await publish("moved", "single");
    await publish("moved", "reader", { readonly: true });
    expect(await mayShare()).toBe(false);
    await unpublish("moved", "single");
    await expect.poll(mayShare, patiently).toBe(true);

    // As the device of another node does, it keeps a lock for as long as the file is open.
    {
      await using elsewhere = await open(pathOf("moved"));
      execFileSync("flock", ["--shared", "3"], { stdio: ["ignore", "ignore", "ignore", elsewhere.fd] });
      await expect(publish("moved", "single")).rejects.toThrow("another machine or program uses the image");
      await publish("moved", "many", many);
    }
    for (const name of ["many", "reader"]) await unpublish("moved", name);
  });

  test("lets an evicted node write nothing, not even what had waited", async () => {
    const [before = ""] = await bed.sessions();
    const worker = bed.workerOf(node);
    process.kill(worker, "SIGSTOP");
    const writing = writeFile(at("left"), Buffer.alloc(4096, "stale"), { flag: "r+", flush: true }).catch((reason: unknown) => reason);
    await cluster.cfsMust(["admin", "client", "evict", before, "--server", cluster.address]).finally(() => process.kill(worker, "SIGCONT"));
    expect(await writing).toMatchObject({ code: "EIO" });
    await expect.poll(async () => (await statistics("raw", "left")).volumeCondition?.message, patiently).toContain("restart the pod");
    await expect.poll(() => publish("raw", "next"), patiently).toEqual({});
    expect(await startOf(at("next"), 4)).toBe("late");
    await unpublish("raw", "left");
    await expect.poll(() => bed.sessions(), patiently).toHaveLength(1);
    expect(await statistics("raw", "next")).toMatchObject({ volumeCondition: { abnormal: false } });
  });

  test("removes the device of a mount that has ended, and leaves nothing", async () => {
    await Promise.all([keeper.signal("SIGKILL"), node.signal("SIGKILL")]);
    [node, keeper] = await Promise.all([bed.startNode(), bed.startKeeper()]);
    expect(await statistics("raw", "next")).toMatchObject({ volumeCondition: { abnormal: true } });
    await unpublish("raw", "next");
    await expect.poll(() => [disks(), nodes()], patiently).toEqual([[], []]);
    expect(await Promise.all([node.signal("SIGTERM"), keeper.signal("SIGTERM")])).toEqual([0, 0]);
    expect(await readFile("/proc/self/mounts", "utf8")).not.toContain(bed.stateDirectory);
  });
});
