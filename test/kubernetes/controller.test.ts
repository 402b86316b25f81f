/** Needs root and FUSE. `cfs csi controller` with a real server; a mount shows what it has done. */
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdir, readdir, readFile, rename, stat, statfs, symlink, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { Cluster, type ClusterMount, freePort, programArguments, whyNoMounts } from "@cfs/testkit";
import { command, commandFlag, TestClient } from "@cfs/volumes/nbd/testing";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { capability, fromSnapshot, fromVolume, sized, TestController } from "./src/controller-bed.ts";

const mib = 2 ** 20;
const nodeId = hostname();
let cluster: Cluster;
let mount: ClusterMount;
let csi: TestController;
let httpPort: number;

const at = (id: string, ...names: string[]): string => join(mount.path, id, ...names);
const cfs = async (...words: string[]): Promise<string> => (await cluster.cfsMust([...words, "--server", cluster.address])).stdout;
const holders = (): Promise<string[]> => readdir(at("/k8s/volumes"));

async function sizeOf(id: string): Promise<number> {
  const { blocks, bsize } = await statfs(at(id));
  return blocks * bsize;
}

const write = (disk: TestClient, data: Buffer): Promise<number> => disk.request(command.write, 0, data, commandFlag.fua);

/** Resolves with its port. The testbed ends it. */
async function startGateway(): Promise<number> {
  const port = await freePort();
  const args = programArguments(["gateway", "nbd", "--server", cluster.address, "--listen", `127.0.0.1:${port}`]);
  await once(spawn(process.execPath, args, { env: cluster.environment, stdio: ["ignore", "pipe", "ignore"] }).stdout, "data");
  return port;
}

describe.skipIf(whyNoMounts() !== null)("the controller", () => {
  beforeAll(async () => {
    cluster = await Cluster.start({ drives: 1, serverFlags: ["--shards", "2", "--no-index"] });
    httpPort = await freePort();
    csi = new TestController(cluster, { hasSteps: true, flags: ["--http", `127.0.0.1:${httpPort}`, "--fence-after", "2s"] });
    [mount] = await Promise.all([cluster.mount(), csi.start()]);
  });
  afterAll(() => cluster.destroy());

  test("a volume has its size as a quota and the settings of its class, and grows", async () => {
    const request = { ...sized(4 * mib), parameters: { trash: "7d", "quota.inodes": "1000", "csi.storage.k8s.io/pvc/name": "db" } };
    const volumeId = await csi.create("pvc-1", request);
    expect(volumeId).toBe("/k8s/volumes/pvc-1/data");
    expect(await csi.create("pvc-1", { ...request, parameters: { "quota.inodes": "1000", trash: "168h" } })).toBe(volumeId);
    await expect(csi.create("pvc-1", { ...request, ...sized(8 * mib) })).rejects.toThrow(/^ALREADY_EXISTS.*size/);
    await expect(csi.create("pvc-1", sized(4 * mib))).rejects.toThrow(/^ALREADY_EXISTS.*parameters/);
    expect(await cfs("policy", "show", volumeId)).toMatch(/trash.*7d/);
    expect([(await stat(at(volumeId))).mode & 0o777, (await stat(at(dirname(volumeId)))).mode & 0o777]).toEqual([0o777, 0o700]);
    expect(await sizeOf(volumeId)).toBe(4 * mib);

    const condition = async () => (await csi.call("controllerGetVolume", { volumeId })).status?.volumeCondition;
    await writeFile(at(volumeId, "a"), randomBytes(4 * mib), { flush: true });
    await expect(writeFile(at(volumeId, "b"), randomBytes(mib))).rejects.toThrow(/-122|EDQUOT/);
    await expect.poll(condition).toMatchObject({ abnormal: true, message: expect.stringContaining("it is full") as string });
    for (const wantedMib of [8, 8, 2])
      expect(await csi.call("controllerExpandVolume", { volumeId, ...sized(wantedMib * mib) })).toMatchObject({ capacityBytes: 8 * mib });
    await writeFile(at(volumeId, "b"), randomBytes(mib), { flush: true });
    await expect.poll(condition).toMatchObject({ abnormal: false });

    for (let round = 0; round < 2; round++) await csi.call("deleteVolume", { volumeId });
    expect(await holders()).not.toContain("pvc-1");
    expect(await readdir(at(await csi.create("pvc-1")))).toEqual([]);
  });

  test.each([
    [{ parameters: { colour: "red" } }, /^INVALID_ARGUMENT.*"colour" is not a setting/],
    [{ parameters: { "trash=1d dedupe": "on" } }, /^INVALID_ARGUMENT.*is not a setting/],
    [{ parameters: { trash: "soon" } }, /^INVALID_ARGUMENT.*trash: .*soon/],
    [{ parameters: { "quota.bytes": "none" } }, /^INVALID_ARGUMENT.*the size of the claim/],
    [{ parameters: { "snapshots.every": "1h" } }, /^INVALID_ARGUMENT.*needs snapshots.keep/],
    [{ parameters: { "cache.ttl": "1h", trash: "1d" } }, /^INVALID_ARGUMENT.*go to no trash/],
    [{ parameters: { "quota.soft-bytes": "2G" } }, /^INVALID_ARGUMENT.*is not below/],
    [{ parameters: { redundancy: "8+3" } }, /^INVALID_ARGUMENT.*add drives/],
    [{ volumeCapabilities: [capability("block", "MULTI_NODE_MULTI_WRITER")] }, /^INVALID_ARGUMENT.*one writer/],
    [{ volumeCapabilities: [{ ...capability(), mount: { fsType: "ext4" } }] }, /^INVALID_ARGUMENT.*ext4/],
    [{ name: "n".repeat(129) }, /^INVALID_ARGUMENT.*129 bytes/],
    [sized(-1), /^INVALID_ARGUMENT/],
    [sized(2 ** 60), /^OUT_OF_RANGE/],
    [fromSnapshot("../x"), /^NOT_FOUND/],
    [fromVolume("/k8s/../k8s"), /^NOT_FOUND/],
  ])("%j is refused, and leaves nothing", async (request, message) => {
    const before = await holders();
    await expect(csi.create("wrong", request)).rejects.toThrow(message);
    expect(await holders()).toEqual(before);
  });

  test("any name gets a directory of its own, and pages list each volume once", async () => {
    const names = ["..", ".", "../../x", "a/b", "A", "a", "a-b", ".snapshots", "-rf", "$(id)\n\u001b[2J", "a\0b", "\\x2f", "é".repeat(64)];
    const ids = await Promise.all(names.map((name) => csi.create(name)));
    expect(new Set(ids).size).toBe(names.length);
    for (const id of ids) expect(id).toMatch(/^\/k8s\/volumes\/[\w-]+\/data$/);
    const listed: string[] = [];
    let startingToken = "";
    do {
      const { entries, nextToken } = await csi.call("listVolumes", { maxEntries: 3, startingToken });
      const page = entries.map(({ volume }) => volume?.volumeId ?? "").filter((id) => ids.includes(id));
      for (const volumeId of page) await csi.call("deleteVolume", { volumeId });
      listed.push(...page);
      startingToken = nextToken;
    } while (startingToken !== "");
    expect(listed).toEqual(ids.toSorted());
  });

  test("it deletes nothing that it has not made", async () => {
    const own = await csi.create("own");
    await mkdir(at(own, "sub"));
    await mkdir(at("/k8s/volumes/by-hand/data"), { recursive: true });
    await mkdir(at("/static"));
    await symlink("own", at("/k8s/volumes/link"));
    await rename(at(dirname(await csi.create("moved"))), at("/k8s/volumes/renamed"));
    const kept = ["/static", "/k8s", dirname(own), `${own}/sub`, "/k8s/volumes/by-hand/data", "/k8s/volumes/renamed/data"];
    for (const volumeId of kept) await expect(csi.call("deleteVolume", { volumeId })).rejects.toThrow(/^FAILED_PRECONDITION.*has not made/);
    for (const volumeId of ["/", `${own}/`, `${own}/../data`, "/k8s/volumes/link/data", "k8s"])
      await csi.call("deleteVolume", { volumeId });
    await expect(csi.create("by-hand")).rejects.toThrow(/^ALREADY_EXISTS/);
    await expect(csi.create("link")).rejects.toThrow(/^ALREADY_EXISTS/);
    expect([own, ...kept].filter((id) => !existsSync(at(id)))).toEqual([]);

    await writeFile(at("/static/file"), "static");
    await cfs("admin", "snapshot", "create", "/static", "--name", "weekly");
    await expect(csi.call("deleteSnapshot", { snapshotId: "weekly" })).rejects.toThrow(/^FAILED_PRECONDITION/);
    expect(await readFile(at(await csi.create("from-weekly", fromSnapshot("weekly")), "file"), "utf8")).toBe("static");
    const locked = await csi.create("locked", { parameters: { retention: "1d" } });
    await expect(csi.call("deleteVolume", { volumeId: locked })).rejects.toThrow(/^FAILED_PRECONDITION.*retention/);
  });

  test("a snapshot restores after its volume is deleted, and a clone is independent", async () => {
    const [volumeId, data] = [await csi.create("source", sized(8 * mib)), randomBytes(mib)];
    await mkdir(at(volumeId, "d"));
    await writeFile(at(volumeId, "d/file"), data);
    const snapshotId = await csi.snapshot("monday", volumeId);
    await writeFile(at(volumeId, "d/file"), "later");
    expect(await csi.snapshot("monday", volumeId)).toBe(snapshotId);
    const clone = await csi.create("clone", fromVolume(volumeId));
    await writeFile(at(volumeId, "d/file"), "last");
    await csi.call("deleteVolume", { volumeId });
    await expect.poll(async () => readdir(at((await readdir(mount.path)).find((name) => name.includes("discard")) ?? ""))).toEqual([]);

    const { entries } = await csi.call("listSnapshots", { sourceVolumeId: volumeId });
    expect(entries).toMatchObject([{ snapshot: { snapshotId, sourceVolumeId: volumeId, sizeBytes: 8 * mib, readyToUse: true } }]);
    await expect(csi.create("small", { ...fromSnapshot(snapshotId), ...sized(mib, mib) })).rejects.toThrow(/^OUT_OF_RANGE/);
    const restored = await csi.create("restored", { ...fromSnapshot(snapshotId), ...sized(16 * mib) });
    for (let round = 0; round < 2; round++) await csi.call("deleteSnapshot", { snapshotId });
    expect(await csi.create("restored", fromSnapshot(snapshotId))).toBe(restored);
    expect((await readFile(at(restored, "d/file"))).equals(data)).toBe(true);
    expect([await readFile(at(clone, "d/file"), "utf8"), await sizeOf(clone), await sizeOf(restored)]).toEqual([
      "later",
      8 * mib,
      16 * mib,
    ]);
    const cache = await csi.create("cache", { parameters: { "cache.ttl": "1h" } });
    await expect(csi.snapshot("empty", cache)).rejects.toThrow(/^INVALID_ARGUMENT.*is a cache/);
    await csi.call("deleteVolume", { volumeId: cache });
  });

  test("a copy goes on when its caller gives up, and a stalled one cannot touch the volume", async () => {
    const source = await csi.create("long-source");
    await writeFile(at(source, "file"), "first");
    const giveUp = async (name: string): Promise<void> => {
      csi.order = "hold copy";
      const cancel = new AbortController();
      const call = csi.create(name, fromVolume(source), cancel.signal);
      await expect.poll(() => csi.order).toBe("held copy");
      cancel.abort();
      await expect(call).rejects.toThrow(/^CANCELLED/);
    };
    await giveUp("long");
    csi.order = "";
    const volumeId = "/k8s/volumes/long/data";
    await expect.poll(() => csi.call("controllerGetVolume", { volumeId })).toMatchObject({ volume: { volumeId } });
    expect(await csi.create("long", fromVolume(source))).toBe(volumeId);

    await giveUp("stalled");
    const second = await new TestController(cluster, { name: "second" }).start();
    const id = await second.create("stalled", fromVolume(source));
    await writeFile(at(id, "file"), "from a pod");
    csi.order = "";
    expect(await csi.create("stalled", fromVolume(source)).catch(String)).toMatch(/ABORTED: another controller/);
    expect(await csi.create("stalled", fromVolume(source))).toBe(id);
    expect([await readFile(at(id, "file"), "utf8"), await readdir(at(dirname(id)))]).toEqual(["from a pod", ["data"]]);
    expect(await second.stop()).toBe(0);
  });

  test("a clone, an expansion and a deletion get through a kill behind each step", async () => {
    const source = await csi.create("kill-source", sized(4 * mib));
    await writeFile(at(source, "file"), "kept");
    const killed = async (step: string, call: () => Promise<unknown>): Promise<void> => {
      csi.order = `kill ${step}`;
      await expect(call(), step).rejects.toThrow(/^UNAVAILABLE/);
      await csi.stop("SIGKILL");
      await csi.start();
    };
    const create = (): Promise<string> => csi.create("killed", fromVolume(source));
    for (const step of ["directory", "record", "SnapshotCreate", "copy", "rename", "SnapshotDelete"]) await killed(step, create);
    const volumeId = await create();
    expect([await readFile(at(volumeId, "file"), "utf8"), await readdir(at(dirname(volumeId)))]).toEqual(["kept", ["data"]]);
    expect(await cfs("admin", "snapshot", "list")).not.toContain("clone.");
    const expand = () => csi.call("controllerExpandVolume", { volumeId, ...sized(8 * mib) });
    await killed("PolicySet", expand);
    expect([(await expand()).capacityBytes, await sizeOf(volumeId)]).toEqual([8 * mib, 8 * mib]);
    await killed("TreeDiscard", () => csi.call("deleteVolume", { volumeId }));
    await csi.call("deleteVolume", { volumeId });
    expect(await holders()).not.toContain("killed");
  });

  test("a block volume has one writer, whom a detach cuts off, and snapshots that outlive it", async () => {
    const [block, volumeCapability] = [{ volumeCapabilities: [capability("block")] }, capability("block")];
    const volumeId = await csi.create("disk", { ...block, ...sized(mib + 1) });
    expect(await csi.create("disk", { ...block, ...sized(mib + 1) })).toBe(volumeId);
    await expect(csi.create("disk")).rejects.toThrow(/^ALREADY_EXISTS.*volumeMode/);
    const port = await startGateway();
    const publish = async (id: string): Promise<string> =>
      (await csi.call("controllerPublishVolume", { volumeId: id, nodeId, volumeCapability })).publishContext["export"] ?? "";
    const exportName = await publish(volumeId);
    expect(await publish(volumeId)).toBe(exportName);
    const data = randomBytes(4096);
    await using disk = await TestClient.open(port, exportName);
    expect(await write(disk, data)).toBe(0);
    const snapshotId = await csi.snapshot("disk-monday", volumeId);
    expect(await write(disk, randomBytes(4096))).toBe(0);
    expect(await csi.call("controllerExpandVolume", { volumeId, ...sized(2 * mib) })).toMatchObject({ capacityBytes: 2 * mib });
    await expect(csi.call("deleteVolume", { volumeId })).rejects.toThrow(/^FAILED_PRECONDITION.*attached/);
    await csi.call("controllerUnpublishVolume", { volumeId, nodeId: "another" });
    expect(await write(disk, randomBytes(4096))).toBe(0);
    for (let round = 0; round < 2; round++) await csi.call("controllerUnpublishVolume", { volumeId, nodeId });
    expect(await write(disk, data)).not.toBe(0);
    await disk[Symbol.asyncDispose]();
    await csi.call("deleteVolume", { volumeId });

    await expect(csi.create("files", fromSnapshot(snapshotId))).rejects.toThrow(/^INVALID_ARGUMENT.*Block/);
    await expect(publish(snapshotId)).rejects.toThrow(/^NOT_FOUND/);
    const restored = await csi.create("disk-2", { ...block, ...fromSnapshot(snapshotId), ...sized(4 * mib) });
    await csi.call("deleteSnapshot", { snapshotId });
    await using again = await TestClient.open(port, await publish(restored));
    expect([(await again.read(0, 4096)).equals(data), (await again.read(3 * mib, 4096)).equals(Buffer.alloc(4096))]).toEqual([true, true]);
    await cfs("volume", "create", "by-hand", "--size", "1M");
    await expect(csi.call("deleteVolume", { volumeId: "block:by-hand" })).rejects.toThrow(/^FAILED_PRECONDITION/);
  });

  test("a detach evicts the silent session of its node, and no other", async () => {
    const volumeId = await csi.create("fenced");
    const request = { volumeId, nodeId, volumeCapability: capability() };
    await csi.call("controllerPublishVolume", request);
    const lost = await cluster.mount({ name: "lost/node/mnt" });
    await writeFile(join(lost.path, volumeId, "file"), "old", { flush: true });
    lost.signal("SIGSTOP");
    try {
      await writeFile(at(volumeId, "file"), "new", { flush: true });
      await csi.call("controllerUnpublishVolume", { volumeId, nodeId: "another" });
      expect(await cfs("admin", "client", "list")).toContain(lost.path);
      const detach = () => csi.call("controllerUnpublishVolume", request).then(() => "free", String);
      await expect.poll(detach, { interval: 500 }).toBe("free");
      const clients = await cfs("admin", "client", "list");
      expect([clients.includes(lost.path), clients.includes(mount.path)]).toEqual([false, true]);
    } finally {
      lost.signal("SIGCONT");
    }
  });

  test("it says when the servers are away, works when they are back, and stops in order", async () => {
    const get = (path: string): Promise<string> => fetch(`http://127.0.0.1:${httpPort}${path}`).then((reply) => reply.text());
    expect((await csi.call("getCapacity", {})).availableCapacity).toBeGreaterThan(0);
    expect([await get("/healthz"), await get("/metrics")]).toEqual(["ok\n", expect.stringContaining('method="getCapacity",code="OK"} 1')]);
    await cluster.kill9Server();
    // A call that has begun waits for the servers. This one needs none.
    await expect
      .poll(() => csi.call("deleteVolume", { volumeId: "no id" }).catch(String), { interval: 500 })
      .toMatch(/UNAVAILABLE: no server of cfs/);
    await cluster.startServer();
    await expect.poll(() => csi.create("after")).toBe("/k8s/volumes/after/data");
    expect(await csi.stop()).toBe(0);
  });
});
