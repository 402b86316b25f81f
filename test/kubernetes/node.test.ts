/** `cfs csi node` and `cfs csi keeper` as pods, with a real server. Needs root and FUSE. */
import { existsSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { chmod, mkdir, open, readdir, readFile, stat, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { mountAt } from "@cfs/core";
import type { NodeGetVolumeStatsResponse } from "@cfs/csi";
import { openBeneath } from "@cfs/native";
import { Cluster, programArguments } from "@cfs/testkit";
import type { ClusterMount } from "@cfs/testkit";
import { status } from "@grpc/grpc-js";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { holdReader } from "../mounts/held-reader.ts";
import { whySkipped } from "../settings.ts";
import { childOf, NodeBed } from "./src/node-bed.ts";
import type { Pod } from "./src/node-bed.ts";

const timeout = 240_000;
const patiently = { timeout: 40_000, interval: 100 };
let cluster: Cluster;
let other: ClusterMount;
let bed: NodeBed;
let node: Pod;
let keeper: Pod;

const at = (name: string): string => join(bed.kubelet, name);
const ownMount = (): string => join(bed.stateDirectory, "node/mnt");

function publish(volumeId: string, name: string, mount: object = {}, more: object = {}): Promise<unknown> {
  const volumeCapability = { mount, accessMode: { mode: "MULTI_NODE_MULTI_WRITER" } };
  return bed.call("nodePublishVolume", { volumeId, targetPath: at(name), volumeCapability, ...more });
}

function unpublish(volumeId: string, name: string): Promise<unknown> {
  return bed.call("nodeUnpublishVolume", { volumeId, targetPath: at(name) });
}

function statistics(volumeId: string, name: string): Promise<NodeGetVolumeStatsResponse> {
  return bed.call("nodeGetVolumeStats", { volumeId, volumePath: at(name) });
}

/** How many descriptors of mounts the first process of a pod has. */
function heldBy({ pid }: Pod): number {
  const links = readdirSync(`/proc/${pid}/fd`).map((fd) => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${fd}`);
    } catch {
      return "closed meanwhile";
    }
  });
  return links.filter((link) => link.endsWith("/fuse") || link.includes("cfs-hand-over")).length;
}

async function untilHeld(): Promise<void> {
  await expect.poll(() => heldBy(keeper), patiently).toBe(2);
}

async function start(): Promise<void> {
  cluster = await Cluster.start({ serverFlags: ["--shards", "2", "--no-index"] });
  [other, bed] = await Promise.all([cluster.mount({ name: "other" }), NodeBed.start(cluster)]);
  for (const name of ["a", "b", "group", "größe 1"]) await mkdir(join(other.path, "k8s", name), { recursive: true });
  await writeFile(join(other.path, "k8s/b/secret"), "of b");
  [node, keeper] = await Promise.all([bed.startNode(), bed.startKeeper()]);
}

describe.skipIf(whySkipped("the node of the driver") !== null)("the node of the driver", { timeout }, () => {
  beforeAll(start, timeout);
  beforeEach(({ onTestFailed }) => onTestFailed(() => console.error(bed.pods.map((pod) => pod.log().slice(-1_200)).join("\n\n"))));
  afterAll(() => cluster?.[Symbol.asyncDispose](), timeout);

  test("mounts once, at its start, and repeats nothing", async () => {
    expect(await bed.call("nodeGetInfo", {})).toMatchObject({ nodeId: "node-1" });
    await expect.poll(() => bed.sessions(), patiently).toHaveLength(1);
    await Promise.all([publish("/k8s/a", "a"), publish("/k8s/größe 1", "with space", { mountFlags: ["noexec,suid"] }, { readonly: true })]);
    await publish("/k8s/a", "a");
    expect(readFileSync("/proc/self/mounts", "utf8").split(` ${at("a")} `)).toHaveLength(2);
    expect(await bed.sessions()).toHaveLength(1);
    expect(mountAt(at("a"))?.options).toMatch(/^rw,nosuid,nodev,relatime/);
    expect(mountAt(at("with space"))?.options).toMatch(/^ro,nodev,noexec/);
    await writeFile(at("a/hello"), "world");
    expect(await readFile(join(other.path, "k8s/a/hello"), "utf8")).toBe("world");
    await expect(writeFile(at("with space/x"), "")).rejects.toMatchObject({ code: "EROFS" });
    await expect(publish("/k8s/b", "a")).rejects.toMatchObject({ code: status.ALREADY_EXISTS });
    await expect(publish("/k8s/a", "a", {}, { readonly: true })).rejects.toMatchObject({ code: status.ALREADY_EXISTS });
  });

  test.each([
    ["SINGLE_NODE_SINGLE_WRITER", false],
    ["SINGLE_NODE_WRITER", false],
    ["SINGLE_NODE_READER_ONLY", false],
    ["SINGLE_NODE_MULTI_WRITER", true],
    ["MULTI_NODE_READER_ONLY", true],
    ["MULTI_NODE_SINGLE_WRITER", true],
    ["MULTI_NODE_MULTI_WRITER", true],
  ])("answers a second publish as the table of CSI says: %s", async (own, allowsMany) => {
    const codeOf = (name: string, mode: string, mount: object = {}): Promise<status> =>
      publish("/k8s/b", name, {}, { volumeCapability: { mount, accessMode: { mode } } }).then(
        () => status.OK,
        (reason: unknown) => (reason as { code: status }).code,
      );
    const atSecondPath = allowsMany ? status.OK : status.FAILED_PRECONDITION;
    const racing = await Promise.all([codeOf("one", own), codeOf("two", own)]);
    expect(racing.toSorted((a, b) => a - b)).toEqual([status.OK, atSecondPath]);
    await Promise.all(["one", "two"].map((name) => unpublish("/k8s/b", name)));

    expect([await codeOf("one", own), await codeOf("one", own)]).toEqual([status.OK, status.OK]);
    const otherMode = own === "MULTI_NODE_MULTI_WRITER" ? "SINGLE_NODE_MULTI_WRITER" : "MULTI_NODE_MULTI_WRITER";
    expect(await codeOf("one", otherMode)).toBe(status.ALREADY_EXISTS);
    expect(await codeOf("one", own, { mountFlags: ["noexec"] })).toBe(status.ALREADY_EXISTS);
    if (!own.endsWith("READER_ONLY")) expect(await codeOf("one", own, { volumeMountGroup: "7" })).toBe(status.ALREADY_EXISTS);
    expect([await codeOf("two", own), await codeOf("three", otherMode)]).toEqual([atSecondPath, atSecondPath]);
    expect(await codeOf("four", "SINGLE_NODE_SINGLE_WRITER")).toBe(status.FAILED_PRECONDITION);
    await Promise.all(["one", "two", "three"].map((name) => unpublish("/k8s/b", name)));
  });

  test("refuses links, unknown options and wrong targets", async () => {
    await symlink("../b", at("a/link"));
    await symlink("..", at("a/up"));
    for (const id of ["/k8s/a/link", "/k8s/a/up/b", "/k8s/a/../b", "/k8s/none", "/k8s/a/hello", "/"])
      await expect(publish(id, "x"), id).rejects.toMatchObject({ code: status.NOT_FOUND });
    // As if the link had come between the worker's look and the kernel's.
    await expect(openBeneath(ownMount(), "k8s/a/up/b")).rejects.toMatchObject({ code: "SYMLINK_LOOP" });
    const invalid = { code: status.INVALID_ARGUMENT };
    await expect(publish("/k8s/a", "x", { mountFlags: ["remount"] })).rejects.toMatchObject(invalid);
    await expect(publish("/k8s/a", "x", { volumeMountGroup: "-1" })).rejects.toMatchObject(invalid);
    await expect(publish("/k8s/a", "x", {}, { targetPath: "relative" })).rejects.toMatchObject(invalid);
    await expect(unpublish("/k8s/a", "cfs.csi/node/mnt")).rejects.toMatchObject(invalid);
    expect(existsSync(at("x"))).toBe(false);
    await mkdir(at("foreign"));
    await cluster.run("mount", ["-t", "tmpfs", "foreign", at("foreign")]);
    await expect(unpublish("/k8s/a", "foreign")).rejects.toMatchObject({ code: status.FAILED_PRECONDITION });
  });

  test("shows a pod only its volume", async () => {
    await cluster.cfsMust(["admin", "snapshot", "create", "/", "--name", "all", "--server", cluster.address]);
    expect(await readdir(`${at("a")}/..`)).toContain("cfs.csi");
    await expect.poll(() => readdir(at("a/.snapshots/all")), patiently).toEqual(expect.arrayContaining(["hello"]));
    expect(await readdir(`${at("a")}/.snapshots/all/../../..`)).toContain("cfs.csi");
    for (const path of ["a/link/secret", "a/.snapshots/all/link/secret"])
      await expect(readFile(at(path))).rejects.toMatchObject({ code: "ENOENT" });
    expect((await stat(join(bed.stateDirectory, "node"))).mode & 0o777).toBe(0o700);
    expect(await cluster.cfs(["du", at("a")])).toMatchObject({
      stdout: "",
      stderr: expect.stringContaining("takes no commands") as string,
    });
  });

  test("lets no privileged pod shut down the mount of all pods", async () => {
    await publish("/k8s/b", "privileged");
    const shutDown = "import fcntl, os, sys; fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587d, bytes(4))";
    // The chart lets the driver see all processes.
    const { stderr } = await cluster.run("nsenter", ["--target", `${node.pid}`, "--pid", "python3", "-c", shutDown, at("privileged")]);
    expect(stderr).toContain("Operation not permitted");
    await writeFile(at("privileged/goes-on"), "");
    await unpublish("/k8s/b", "privileged");
  });

  test("gives the top of a volume to a group, once", async () => {
    const top = join(other.path, "k8s/group");
    await writeFile(join(top, "old"), "");
    await publish("/k8s/group", "g", { volumeMountGroup: "2000" });
    expect(await stat(at("g"))).toMatchObject({ gid: 2000, mode: 0o4_2775 });
    const member = await cluster.run("sh", ["-c", 'cd "$0" && setpriv --reuid=1000 --regid=1000 --groups=2000 touch new', at("g")]);
    expect(member).toMatchObject({ code: 0 });
    expect([await stat(join(top, "old")), await stat(join(top, "new"))]).toMatchObject([{ gid: 0 }, { uid: 1000, gid: 2000 }]);
    await chmod(top, 0o2750);
    await publish("/k8s/group", "g2", { volumeMountGroup: "2000" });
    expect((await stat(top)).mode).toBe(0o4_2750);
    for (const name of ["g", "g2", "g2"]) await unpublish("/k8s/group", name);
    expect(existsSync(at("g"))).toBe(false);
  });

  test("reports a quota", async () => {
    await cluster.cfsMust(["policy", "set", "/k8s/b", "quota.bytes=64M", "quota.inodes=100", "--server", cluster.address]);
    await publish("/k8s/b", "b");
    await writeFile(at("b/data"), Buffer.alloc(1 << 20, 1), { flush: true });
    const usedMiB = async (): Promise<number> => ((await statistics("/k8s/b", "b")).usage[0]?.used ?? 0) >> 20;
    await expect.poll(usedMiB, patiently).toBe(1);
    expect(await statistics("/k8s/b", "b")).toMatchObject({
      usage: [
        { unit: "BYTES", total: 64 << 20 },
        { unit: "INODES", total: 100 },
      ],
      volumeCondition: { abnormal: false },
    });
    await expect(statistics("/k8s/a", "b")).rejects.toMatchObject({ code: status.NOT_FOUND });
  });

  test("keeps a writer, its open files and its lock through the end of either pod, and of both", async () => {
    const [writer, sessions] = [bed.startWriter(at("a")), await bed.sessions()];
    await Promise.all([writer.goOn(), untilHeld()]);
    await node.signal("SIGKILL");
    node = await bed.startNode();
    await writer.goOn();

    await keeper.signal("SIGKILL");
    keeper = await bed.startKeeper();
    await Promise.all([writer.goOn(), untilHeld()]);
    process.kill(childOf(node.pid), "SIGKILL");
    await writer.goOn();

    // The node hears it first.
    expect(await node.signal("SIGTERM")).toBe(0);
    const keeperEnded = keeper.signal("SIGTERM");
    await expect.poll(() => keeper.log(), patiently).toContain("the keeper leaves when");
    node = await bed.startNode();
    expect(await keeperEnded).toBe(0);
    await writer.goOn();

    // The keeper has heard it first.
    const nodeEnded = node.signal("SIGTERM");
    await expect.poll(() => node.log(), patiently).toContain("the node leaves when");
    await writer.goOn();
    keeper = await bed.startKeeper();
    expect(await nodeEnded).toBe(0);
    node = await bed.startNode();
    await writer.goOn();

    [node, keeper] = await Promise.all([
      node.signal("SIGTERM").then(() => bed.startNode()),
      keeper.signal("SIGTERM").then(() => bed.startKeeper()),
    ]);
    await writer.goOn();

    const locker = "import fcntl, sys; fcntl.lockf(open(sys.argv[1], 'r+'), fcntl.LOCK_EX | fcntl.LOCK_NB)";
    expect((await cluster.run("python3", ["-c", locker, join(other.path, "k8s/a/log")])).stderr).toContain("BlockingIOError");
    const count = await writer.end();
    expect(await readFile(join(other.path, "k8s/a/log"), "utf8")).toBe(Array.from({ length: count }, (_, line) => `${line}\n`).join(""));
    expect(await bed.sessions()).toEqual(sessions);
    await publish("/k8s/größe 1", "with space", { mountFlags: ["noexec", "suid", "ro"] });
    expect(await statistics("/k8s/a", "a")).toMatchObject({ volumeCondition: { abnormal: false } });
  });

  test("unpublishes, answers and restarts while the server is stopped", async () => {
    await Promise.all([untilHeld(), writeFile(at("b/late"), "sent")]);
    process.kill(cluster.serverPid, "SIGSTOP");
    try {
      await unpublish("/k8s/b", "b");
      expect(existsSync(at("b"))).toBe(false);
      const condition = async (): Promise<unknown> => (await statistics("/k8s/a", "a")).volumeCondition;
      await expect
        .poll(condition, patiently)
        .toMatchObject({ abnormal: true, message: expect.stringContaining("the servers have") as string });
      await node.signal("SIGKILL");
      node = await bed.startNode();
      await unpublish("/k8s/größe 1", "with space");
      await expect(publish("/k8s/b", "b")).rejects.toMatchObject({ code: status.UNAVAILABLE });
    } finally {
      process.kill(cluster.serverPid, "SIGCONT");
    }
    await expect.poll(() => publish("/k8s/b", "b"), patiently).toEqual({});
    expect(await readFile(join(other.path, "k8s/b/late"), "utf8")).toBe("sent");
  });

  test("frees a killed worker that waits for a page, and leaves none behind after SIGTERM", async () => {
    await writeFile(join(other.path, "k8s/a/unread"), "read late", { flush: true });
    using reader = await holdReader(at("a/unread"), 9);
    const untilWaiting = (workerCount: number): Promise<void> =>
      expect.poll(() => node.log().split("operations wait").length, patiently).toBeGreaterThan(workerCount);
    process.kill(cluster.serverPid, "SIGSTOP");
    let stuck: Pod;
    try {
      await reader.beginRead();
      await node.signal("SIGKILL");
      // Its worker drops the pages of open files, and the read has locked one.
      stuck = node = await bed.startNode();
      await untilWaiting(1);
      const tasks = `/proc/${bed.workerOf(stuck)}/task`;
      expect(
        readdirSync(tasks)
          .map((task) => readFileSync(`${tasks}/${task}/wchan`, "utf8"))
          .join(),
      ).toMatch(/folio|page/);
      process.kill(stuck.pid, "SIGKILL");
      node = await bed.startNode();
      await untilWaiting(1);
      process.kill(node.pid, "SIGTERM");
      // In Linux 7.3 a kill ends that wait, so no pod needs the server to end.
      if (stuck.hasEnded()) await expect.poll(() => node.hasEnded(), patiently).toBe(true);
      else {
        await untilWaiting(2);
        expect([stuck.hasEnded(), node.hasEnded()]).toEqual([false, false]);
      }
    } finally {
      process.kill(cluster.serverPid, "SIGCONT");
    }
    expect(await node.ended).toBe(0);
    await stuck.ended;
    node = await bed.startNode();
    expect((await reader.bytes).toString()).toBe("read late");
  });

  test("replaces the mount after both pods have died", async () => {
    await Promise.all([keeper.signal("SIGKILL"), node.signal("SIGKILL")]);
    [node, keeper] = await Promise.all([bed.startNode(), bed.startKeeper()]);
    const ended = { volumeCondition: { abnormal: true, message: expect.stringContaining("restart the pod") as string } };
    expect(await statistics("/k8s/a", "a")).toMatchObject(ended);
    await publish("/k8s/a", "a");
    expect(await readFile(at("a/hello"), "utf8")).toBe("world");
    expect(await statistics("/k8s/b", "b")).toMatchObject(ended);
    await unpublish("/k8s/b", "b");
  });

  test("serves the volumes of a mount that somebody has unmounted, and releases it after the last", async () => {
    await cluster.run("umount", ["--lazy", ownMount()]);
    await publish("/k8s/b", "b");
    await expect.poll(() => heldBy(keeper), patiently).toBe(4);
    await node.signal("SIGKILL");
    node = await bed.startNode();
    await Promise.all(["a", "b"].map((name) => writeFile(at(`${name}/after`), "", { flush: true })));
    await unpublish("/k8s/a", "a");
    await expect.poll(() => [heldBy(keeper), heldBy(node)], patiently).toEqual([2, 2]);
  });

  test("replaces a mount that was aborted while no node ran", async () => {
    await node.signal("SIGKILL");
    await cluster.run("umount", ["--force", "--no-canonicalize", "--internal-only", at("b")]);
    node = await bed.startNode();
    // Only a worker finds out that the connection is gone.
    await expect.poll(() => node.log(), patiently).toMatch(/"unmounted"|is replaced/);
    await publish("/k8s/b", "b");
    await untilHeld();
    expect(await readFile(at("b/secret"), "utf8")).toBe("of b");
  });

  test("fails the volumes of an evicted mount, also in its next worker, and mounts again", async () => {
    const evict = async (): Promise<void> => {
      for (const client of await bed.sessions()) await cluster.cfsMust(["admin", "client", "evict", client, "--server", cluster.address]);
    };
    const withoutNode = async (): Promise<void> => {
      await node.signal("SIGKILL");
      await evict();
      node = await bed.startNode();
    };
    for (const how of [evict, withoutNode]) {
      await how();
      await expect.poll(() => heldBy(keeper), patiently).toBe(4);
      await expect(writeFile(at("b/stale"), "")).rejects.toMatchObject({ code: "EIO" });
      expect((await statistics("/k8s/b", "b")).volumeCondition?.message).toContain("restart the pod");
      await unpublish("/k8s/b", "b");
      await untilHeld();
      await publish("/k8s/b", "b");
    }
  });

  test("leaves nothing when no volume is published", async () => {
    await unpublish("/k8s/b", "b");
    expect(await Promise.all([node.signal("SIGTERM"), keeper.signal("SIGTERM")])).toEqual([0, 0]);
    expect(mountAt(ownMount())).toBeNull();
  });

  test("starts, registers and leaves without a server, and mounts when that is back", async () => {
    process.kill(cluster.serverPid, "SIGSTOP");
    try {
      [node, keeper] = await Promise.all([bed.startNode(), bed.startKeeper()]);
      await unpublish("/k8s/b", "b");
      expect(await Promise.all([node.signal("SIGTERM"), keeper.signal("SIGTERM")])).toEqual([0, 0]);
      node = await bed.startNode();
      expect(await bed.call("nodeGetInfo", {})).toMatchObject({ nodeId: "node-1" });
      await expect.poll(() => node.log(), patiently).toContain("the node cannot mount");
    } finally {
      process.kill(cluster.serverPid, "SIGCONT");
    }
    await expect.poll(() => node.log(), patiently).toContain('"mounted"');
    expect(await node.signal("SIGTERM")).toBe(0);
    expect(mountAt(ownMount())).toBeNull();
  });

  test("leaves its unsent changes to the keeper, and else both pods leave without a server", async () => {
    [node, keeper] = await Promise.all([bed.startNode("--write-behind"), bed.startKeeper()]);
    await publish("/k8s/b", "b");
    const file = await open(at("b/unsent"), "w");
    await Promise.all([file.write("first"), untilHeld()]);
    process.kill(cluster.serverPid, "SIGSTOP");
    try {
      await file.write(" and last");
      await file.close();
      await unpublish("/k8s/b", "b");
      await node.signal("SIGKILL");
      node = await bed.startNode();
      await expect.poll(() => node.log(), patiently).toContain("operations wait");
      expect(await node.signal("SIGTERM")).toBe(0);
      expect([mountAt(ownMount()) !== null, heldBy(keeper)]).toEqual([true, 2]);
    } finally {
      process.kill(cluster.serverPid, "SIGCONT");
    }
    node = await bed.startNode();
    await expect.poll(() => node.log(), patiently).toContain('"mounted"');
    expect(await readFile(join(other.path, "k8s/b/unsent"), "utf8")).toBe("first and last");
    process.kill(cluster.serverPid, "SIGSTOP");
    const codes = await Promise.all([node.signal("SIGTERM"), keeper.signal("SIGTERM")]);
    process.kill(cluster.serverPid, "SIGCONT");
    expect([codes, mountAt(ownMount())]).toEqual([[0, 0], null]);
  });

  test("says that a directory cannot be made", async () => {
    const { stderr } = await cluster.run(process.execPath, programArguments(["csi", "keeper", "--state-dir", "/proc/x"]), 30_000);
    expect(stderr).toContain("name another --state-dir");
  });

  test("waits only so long for a keeper", async () => {
    node = await bed.startNode("--keeper-wait", "1s");
    await publish("/k8s/a", "a");
    await node.signal("SIGTERM");
    expect(node.log()).toContain("no keeper has come");
  });
});
