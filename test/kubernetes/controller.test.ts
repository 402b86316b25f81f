/** Needs root and FUSE. `cfs csi controller` with a real server; a mount shows what it has done. */
import { randomBytes } from "node:crypto";
import { constants, existsSync } from "node:fs";
import { mkdir, open, readdir, readFile, rename, rm, stat, statfs, symlink, truncate, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { Cluster, type ClusterMount, freePort, NodeCluster, whyNoMounts } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { capability, fromSnapshot, fromVolume, sized, TestController } from "./src/controller-bed.ts";

const mib = 2 ** 20;
const nodeId = hostname();
let cluster: Cluster;
let mount: ClusterMount;
let csi: TestController;
let httpPort: number;
let serverHttpPort: number;

const at = (id: string, ...names: string[]): string => join(mount.path, id, ...names);
const cfs = async (...words: string[]): Promise<string> => (await cluster.cfsMust([...words, "--server", cluster.address])).stdout;
const holders = (): Promise<string[]> => readdir(at("/k8s/volumes"));

async function sizeOf(id: string): Promise<number> {
  const { blocks, bsize } = await statfs(at(id));
  return blocks * bsize;
}

const block = { volumeCapabilities: [capability("block")] };
const imageOf = (id: string): string => at(id.slice("block:".length));
const conditionOf = async (volumeId: string) => (await csi.call("controllerGetVolume", { volumeId })).status?.volumeCondition;

async function writeAt(path: string, offsetBytes: number, data: Buffer): Promise<void> {
  await using file = await open(path, "r+");
  await file.write(data, 0, data.length, offsetBytes);
  await file.sync();
}

/** All file data that the server has ever written to its drives. */
async function writtenBytes(): Promise<number> {
  const text = await (await fetch(`http://127.0.0.1:${serverHttpPort}/metrics`)).text();
  return Number(/^cfs_segment_written_bytes_total\S* (\S+)/m.exec(text)?.[1]);
}

async function killed(step: string, call: () => Promise<unknown>): Promise<void> {
  csi.order = `kill ${step}`;
  await expect(call(), step).rejects.toThrow(/^UNAVAILABLE/);
  await csi.stop("SIGKILL");
  await csi.start();
}

describe.skipIf(whyNoMounts() !== null)("the controller", () => {
  beforeAll(async () => {
    serverHttpPort = await freePort();
    cluster = await Cluster.start({ drives: 1, serverFlags: ["--shards", "2", "--no-index", "--http", `127.0.0.1:${serverHttpPort}`] });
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

    const condition = () => conditionOf(volumeId);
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

  test("a volume is abnormal when writes fail, although a little space is left", async () => {
    const volumeId = await csi.create("nearly-full", { ...block, ...sized(64 * mib) });
    // Unlike `cfs policy set`, this returns only when the image counts for the new quota.
    await cfs("admin", "quota", "set", "/k8s/volumes/nearly-full", "--bytes", "4M");
    expect(await conditionOf(volumeId)).toMatchObject({ abnormal: false });
    await writeAt(imageOf(volumeId), 0, randomBytes(4 * mib - mib / 8));
    await expect(writeAt(imageOf(volumeId), 8 * mib, randomBytes(mib / 4))).rejects.toThrow(/-122|EDQUOT/);
    await expect.poll(() => conditionOf(volumeId)).toMatchObject({ abnormal: true, message: expect.stringContaining("is full") as string });
    await csi.call("deleteVolume", { volumeId });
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
    [{ ...block, parameters: { retention: "1d" } }, /^INVALID_ARGUMENT.*would lock the disk/],
    [{ ...block, parameters: { "cache.ttl": "1d" } }, /^INVALID_ARGUMENT.*would delete the disk/],
    [{ ...block, parameters: { "quota.soft-bytes": "1M" } }, /^INVALID_ARGUMENT.*the size of the disk is its limit/],
    [{ ...block, parameters: { trash: "1d" } }, /^INVALID_ARGUMENT.*no trash/],
    [{ ...block, ...sized(2 ** 52 + 1) }, /^OUT_OF_RANGE/],
    [{ ...block, ...sized(1, 4095) }, /^OUT_OF_RANGE/],
    [{ parameters: { tenant: "../volumes" } }, /^INVALID_ARGUMENT.*is no name/],
    [{ parameters: { tenant: "" } }, /^INVALID_ARGUMENT.*is no name/],
    [{ name: "n".repeat(48), parameters: { tenant: "t".repeat(63) } }, /^INVALID_ARGUMENT.*128 bytes/],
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

  test("a block volume is a sparse image that can be rewritten in full, and only grows", async () => {
    const request = { ...block, ...sized(4 * mib - 1), parameters: { dedupe: "on" } };
    const volumeId = await csi.create("disk", request);
    expect([volumeId, await csi.create("disk", request)]).toEqual(["block:/k8s/volumes/disk/data/disk", volumeId]);
    await expect(csi.create("disk")).rejects.toThrow(/^ALREADY_EXISTS.*volumeMode/);
    expect(await cfs("policy", "show", "/k8s/volumes/disk/data")).toMatch(/dedupe.*on/);
    const image = imageOf(volumeId);
    const { size, mode, blocks } = await stat(image);
    expect([size, mode & 0o777, blocks <= 8]).toEqual([4 * mib, 0o600, true]);
    const data = randomBytes(4 * mib);
    for (const bytes of [randomBytes(4 * mib), data]) await writeAt(image, 0, bytes);
    expect(await conditionOf(volumeId)).toMatchObject({ abnormal: false });

    const expand = (sizeMib: number) => csi.call("controllerExpandVolume", { volumeId, ...sized(sizeMib * mib) });
    for (const sizeMib of [6, 6, 2]) expect(await expand(sizeMib)).toEqual({ capacityBytes: 6 * mib, nodeExpansionRequired: true });
    csi.order = "hold open";
    const stalled = expand(7);
    await expect.poll(() => csi.order).toBe("held open");
    await truncate(image, 8 * mib);
    await writeAt(image, 4 * mib, data);
    csi.order = "";
    await stalled;
    expect((await readFile(image)).equals(Buffer.concat([data, data]))).toBe(true);

    const validate = (more: object) => csi.call("validateVolumeCapabilities", { volumeId, ...more });
    expect((await validate({ volumeCapabilities: [capability("block", "MULTI_NODE_MULTI_WRITER")] })).confirmed).not.toBeNull();
    expect((await validate({ volumeCapabilities: [capability()] })).message).toContain("volumeMode Block");
    expect((await csi.call("listVolumes", {})).entries.map(({ volume }) => volume?.volumeId)).toContain(volumeId);
    await expect(csi.call("deleteVolume", { volumeId: "/k8s/volumes/disk/data" })).rejects.toThrow(/^FAILED_PRECONDITION/);
    await truncate(image, mib);
    expect((await conditionOf(volumeId))?.message).toContain("cut short");
    await rm(image);
    expect((await conditionOf(volumeId))?.message).toContain("moved or deleted");
    for (let round = 0; round < 2; round++) await csi.call("deleteVolume", { volumeId });
    expect(await holders()).not.toContain("disk");
  });

  test("direct I/O on an image sees what another mount has written, without a flush", async () => {
    const volumeId = await csi.create("shared-disk", { volumeCapabilities: [capability("block", "MULTI_NODE_MULTI_WRITER")] });
    const other = await cluster.mount({ name: "other" });
    const flags = constants.O_RDWR | constants.O_DIRECT;
    await using one = await open(imageOf(volumeId), flags);
    await using two = await open(imageOf(volumeId).replace(mount.path, other.path), flags);
    for (let round = 0; round < 10; round++) {
      const [writer, reader, data] = round % 2 === 0 ? [one, two, randomBytes(4096)] : [two, one, randomBytes(4096)];
      await writer.write(data, 0, 4096, 8192);
      expect((await reader.read(Buffer.alloc(4096), 0, 4096, 8192)).buffer).toEqual(data);
    }
  });

  test("the copy of a block volume shares its data, keeps its holes, can be larger, and needs the same mode", async () => {
    const [tib, data] = [2 ** 40, randomBytes(mib)];
    const volumeId = await csi.create("sparse", { ...block, ...sized(tib) });
    await writeAt(imageOf(volumeId), tib / 2, data);
    const snapshotId = await csi.snapshot("sparse-monday", volumeId);
    expect(await csi.snapshot("sparse-monday", volumeId)).toBe(snapshotId);
    await cfs("admin", "snapshot", "create", "/k8s/volumes/sparse/data", "--name", "as-scheduled");
    const clone = await csi.create("sparse-clone", { ...block, ...fromVolume(volumeId) });
    await writeAt(imageOf(volumeId), tib / 2, randomBytes(mib));
    const files = await csi.create("files");
    for (const source of [fromSnapshot(snapshotId), fromVolume(volumeId)])
      await expect(csi.create("mixed", source)).rejects.toThrow(/^INVALID_ARGUMENT.*volumeMode Block/);
    for (const source of [fromSnapshot(await csi.snapshot("files", files)), fromVolume(files)])
      await expect(csi.create("mixed", { ...block, ...source })).rejects.toThrow(/^INVALID_ARGUMENT.*volumeMode Filesystem/);
    await csi.call("deleteVolume", { volumeId });

    const { entries } = await csi.call("listSnapshots", { sourceVolumeId: volumeId });
    expect(entries).toMatchObject([{ snapshot: { snapshotId, sourceVolumeId: volumeId, sizeBytes: tib } }]);
    await expect(csi.create("mixed", { ...block, ...fromSnapshot(snapshotId), ...sized(mib, mib) })).rejects.toThrow(/^OUT_OF_RANGE/);
    const beforeBytes = await writtenBytes();
    const larger = await csi.create("larger", { ...block, ...fromSnapshot(snapshotId), ...sized(2 * tib) });
    expect([beforeBytes > mib, (await writtenBytes()) - beforeBytes < mib]).toEqual([true, true]);
    const scheduled = await csi.create("scheduled", { ...block, ...fromSnapshot("as-scheduled") });
    for (const id of [clone, larger, scheduled]) {
      await using file = await open(imageOf(id));
      const [{ size, blocks }, { buffer }] = [await file.stat(), await file.read(Buffer.alloc(mib), 0, mib, tib / 2)];
      expect([size, blocks * 512 < 2 * mib, buffer.equals(data)]).toEqual([id === larger ? 2 * tib : tib, true, true]);
    }
  });

  test("any raw image is a static block volume, and no image is made below a retention", async () => {
    await writeFile(at("/raw.img"), Buffer.alloc(8192));
    await symlink("raw.img", at("/link.img"));
    const volumeId = "block:/raw.img";
    expect((await csi.call("controllerGetVolume", { volumeId })).volume?.capacityBytes).toBe(8192);
    for (const id of ["block:/link.img", "block:/k8s", "/raw.img"]) await expect(conditionOf(id)).rejects.toThrow(/^NOT_FOUND/);
    await expect(csi.call("deleteVolume", { volumeId })).rejects.toThrow(/^FAILED_PRECONDITION/);
    await expect(csi.call("controllerExpandVolume", { volumeId, ...sized(mib) })).rejects.toThrow(/^FAILED_PRECONDITION/);
    await expect(csi.snapshot("raw", volumeId)).rejects.toThrow(/^INVALID_ARGUMENT.*static block volume/);
    await cfs("policy", "set", "/k8s", "retention=1d");
    await expect(csi.create("locked-disk", block)).rejects.toThrow(/^INVALID_ARGUMENT.*retention.* of \/k8s, because it would lock/);
    await cfs("policy", "unset", "/k8s", "retention");
  });

  test("a block volume, its larger clone and its expansion get through a kill behind each step", async () => {
    const make = (): Promise<string> => csi.create("killed-disk", { ...block, ...sized(mib) });
    for (const step of ["open", "allocate"]) await killed(step, make);
    const [source, data] = [await make(), randomBytes(mib)];
    await writeAt(imageOf(source), 0, data);
    const clone = (): Promise<string> => csi.create("killed-copy", { ...block, ...fromVolume(source), ...sized(2 * mib) });
    for (const step of ["rename", "allocate"]) await killed(step, clone);
    const volumeId = await clone();
    expect((await stat(imageOf(volumeId))).size).toBe(2 * mib);
    const expand = () => csi.call("controllerExpandVolume", { volumeId, ...sized(3 * mib) });
    await killed("allocate", expand);
    expect((await expand()).capacityBytes).toBe(3 * mib);
    expect((await readFile(imageOf(volumeId))).equals(Buffer.concat([data], 3 * mib))).toBe(true);
  });

  test("an attach needs the session of a driver, and a detach evicts only that, when it is silent", async () => {
    const volumeId = await csi.create("fenced");
    const request = { volumeId, nodeId, volumeCapability: capability() };
    const attach = () => csi.call("controllerPublishVolume", request);
    await expect(attach()).rejects.toThrow(/^NOT_FOUND.*has no session/);
    const lost = await cluster.mount({ name: "lost/node/mnt" });
    await attach();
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
      await expect(attach()).rejects.toThrow(/^NOT_FOUND.*has no session/);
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

test.skipIf(whyNoMounts() !== null)("with several servers, no node is called unknown after the loss of the coordinator", async () => {
  await using servers = await NodeCluster.start({ drives: 1, serverFlags: ["--shards", "2", "--no-index"] });
  const coordinator = await servers.serving();
  const [one, other] = servers.nodes.filter((node) => node !== coordinator);
  const controller = new TestController({ base: servers.base, environment: servers.environment, address: one?.address ?? "" });
  const [driver] = await Promise.all([servers.mount("driver/node/mnt", other), controller.start()]);
  const request = { volumeId: await controller.create("pvc"), volumeCapability: capability() };
  const attach = (id: string) => controller.call("controllerPublishVolume", { ...request, nodeId: id }).then(() => "attached", String);
  expect([await attach(nodeId), await attach("nobody")]).toEqual(["attached", expect.stringContaining("NOT_FOUND")]);

  await controller.stop();
  driver.signal("SIGSTOP");
  try {
    await coordinator.end("SIGKILL");
    await servers.until((all) => all.some(({ role, address }) => role === "ROLE_COORDINATES" && address !== coordinator.address));
    await controller.start();
    // The new coordinator may or may not have the host name of the silent mount.
    expect(await attach(nodeId)).toMatch(/^attached$|UNAVAILABLE.*has not come back/);
  } finally {
    driver.signal("SIGCONT");
  }
  await expect.poll(() => attach(nodeId), { interval: 500 }).toBe("attached");
  await expect.poll(() => attach("nobody"), { interval: 500 }).toContain("NOT_FOUND");
});
