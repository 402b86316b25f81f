/**
 * Needs root, FUSE, Python and a C compiler. Prints the figures of the CSI driver.
 * test/bench/README.md explains the cases and their variables.
 *
 * The two sides of a figure take turns, because machines change their speed.
 */
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { readdir, rename, stat, statfs, writeFile } from "node:fs/promises";
import { loadavg } from "node:os";
import { dirname, join } from "node:path";
import { connectGateway } from "@cfs/client";
import { parseServers, silentLogger } from "@cfs/core";
import type { Name } from "@cfs/core";
import { Cluster, run, whyNoMounts } from "@cfs/testkit";
import type { ClusterOptions } from "@cfs/testkit";
import { expect, test } from "vitest";
import { capability, sized, TestController } from "./src/controller-bed.ts";
import { NodeBed } from "./src/node-bed.ts";

const setting = (name: string, usual: number): number => Number(process.env[name] ?? usual);
const volumeCount = setting("VOLUMES", 1_000);
const nodeVolumeCount = setting("NODE_VOLUMES", 100);
const deletedFileCount = setting("DELETED_FILES", 1_000_000);
const yardstickRounds = setting("ROUNDS", 3);
const chunks = (process.env["CHUNKS"] ?? "A B C D").split(" ");

const isSkipped = whyNoMounts() !== null;
const timeout = 1_800_000;
const volumeBytes = 2 ** 40;
const volumeCapability = capability("mount", "MULTI_NODE_MULTI_WRITER");

const median = (all: readonly number[]): number => all.toSorted((one, other) => one - other)[all.length >> 1] ?? NaN;
/** No side is always the first. */
const inTurn = <Side>(round: number, sides: readonly Side[]): readonly Side[] => (round % 2 === 0 ? sides : sides.toReversed());

async function msOf(work: () => Promise<unknown>): Promise<number> {
  const beganMs = performance.now();
  await work();
  return performance.now() - beganMs;
}

function compare(what: string, own: readonly number[], other: readonly number[], goal: string): void {
  const shown = (all: readonly number[]): string =>
    `${median(all).toFixed(1)} (${Math.min(...all).toFixed(1)} to ${Math.max(...all).toFixed(1)})`;
  const ratio = (median(own) / median(other)).toFixed(2);
  console.log(`${what}: ${shown(own)} against ${shown(other)}; ratio ${ratio}, goal ${goal}; load ${loadavg()[0]}`);
}

function withDescendants(pid: number): number[] {
  const children = readdirSync(`/proc/${pid}/task`).flatMap((task) =>
    readFileSync(`/proc/${pid}/task/${task}/children`, "utf8").split(" "),
  );
  return [pid, ...children.filter(Boolean).map(Number).flatMap(withDescendants)];
}

/** A server, a controller, and one node with its keeper. Volumes go by their names. */
class Driver implements AsyncDisposable {
  readonly cluster: Cluster;
  readonly controller: TestController;
  readonly bed: NodeBed;
  readonly ids = new Map<string, string>();

  private constructor(cluster: Cluster, bed: NodeBed) {
    [this.cluster, this.controller, this.bed] = [cluster, new TestController(cluster), bed];
  }

  static async start(options: ClusterOptions = {}): Promise<Driver> {
    await using stack = new AsyncDisposableStack();
    const cluster = stack.use(await Cluster.start(options));
    const driver = new Driver(cluster, await NodeBed.start(cluster));
    await driver.bed.startKeeper();
    await driver.bed.startNode();
    await driver.controller.start();
    stack.move();
    return driver;
  }

  pathOf(name: string): string {
    return join(this.bed.kubelet, name);
  }

  async create(name: string, parameters: Record<string, string> = {}): Promise<void> {
    this.ids.set(name, await this.controller.create(name, { ...sized(volumeBytes), volumeCapabilities: [volumeCapability], parameters }));
  }

  publish(name: string): Promise<unknown> {
    return this.bed.call("nodePublishVolume", { volumeId: this.ids.get(name), targetPath: this.pathOf(name), volumeCapability });
  }

  unpublish(name: string): Promise<unknown> {
    return this.bed.call("nodeUnpublishVolume", { volumeId: this.ids.get(name), targetPath: this.pathOf(name) });
  }

  delete(name: string): Promise<unknown> {
    return this.controller.call("deleteVolume", { volumeId: this.ids.get(name) ?? "" });
  }

  /** Resolves with the path at which a pod has it. */
  async add(name: string): Promise<string> {
    await this.create(name);
    await this.publish(name);
    return this.pathOf(name);
  }

  /** The PSS of each process in the pods of the node. */
  memoryMiB(): number[] {
    const pids = this.bed.pods.flatMap(({ pid }) => withDescendants(pid));
    return pids.map((pid) => Number(/^Pss: +(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, "utf8"))?.[1]) / 1024);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cluster.destroy();
  }
}

/**
 * As many calls as the other side makes, or cold code would make the 10th call look slow. Most make
 * no volume, because the servers keep records of a deleted one for a while.
 */
async function warmUp(driver: Driver, count: number): Promise<void> {
  for (let at = 0; at < count; at++) {
    const name = `warm-${Math.floor(at / 20)}`;
    if (at % 20 === 0) await driver.create(name);
    await driver.controller.call("controllerExpandVolume", {
      volumeId: driver.ids.get(name) ?? "",
      ...sized(volumeBytes + (at + 1) * 4096),
    });
    await driver.publish(name);
    await driver.unpublish(name);
    if (at % 20 === 19 || at === count - 1) await driver.delete(name);
  }
}

test.skipIf(isSkipped)("calls", { timeout }, async () => {
  // The pods that start first do not get the mounts of the other node into their table.
  await using few = await Driver.start();
  await using many = await Driver.start();
  const fill = async (): Promise<void> => {
    for (let at = 0; at < volumeCount - 10; at++) await many.add(`old-${at}`);
  };
  await Promise.all([fill(), warmUp(few, volumeCount - 10)]);
  const [early, late] = [few, many].map((driver) => ({ driver, createMs: [] as number[], publishMs: [] as number[] }));
  // The 10th and the 1,000th call are each the middle one of 19.
  for (let round = 0; round < 19; round++)
    for (const { driver, createMs, publishMs } of inTurn(round, [early!, late!])) {
      createMs.push(await msOf(() => driver.create(`new-${round}`)));
      publishMs.push(await msOf(() => driver.publish(`new-${round}`)));
    }
  expect([few, many].map(({ bed }) => bed.pods.some((pod) => pod.hasEnded()))).toEqual([false, false]);
  compare(`CreateVolume, ms, number ${volumeCount} and 10`, late!.createMs, early!.createMs, "at most 1.2");
  compare(`NodePublishVolume, ms, number ${volumeCount} and 10`, late!.publishMs, early!.publishMs, "at most 1.2");
});

test.skipIf(isSkipped)("memory", { timeout }, async () => {
  await using one = await Driver.start();
  await using many = await Driver.start();
  const sides = [
    { driver: many, count: nodeVolumeCount, totalsMiB: [] as number[] },
    { driver: one, count: 1, totalsMiB: [] as number[] },
  ] as const;
  for (const { driver, count } of sides) for (let at = 0; at < count; at++) await driver.add(`volume-${at}`);
  for (let round = 0; round < 3; round++) {
    for (const { driver } of inTurn(round, sides))
      for (const name of driver.ids.keys())
        await writeFile(join(driver.pathOf(name), `file-${round}`), randomBytes(64 << 10), { flush: true });
    for (const { driver, totalsMiB } of sides) totalsMiB.push(driver.memoryMiB().reduce((sum, own) => sum + own));
  }
  expect(many.memoryMiB()).toHaveLength(one.memoryMiB().length);
  for (const { driver, count } of sides) console.log(`MiB of each process with ${count}: ${driver.memoryMiB().map(Math.round).join(", ")}`);
  compare(`PSS of a node, MiB, with ${nodeVolumeCount} volumes and 1`, sides[0].totalsMiB, sides[1].totalsMiB, "at most 1.5");
});

/** Those that test/bench/side-by-side counts for one mount. */
const steps =
  "W1 W2cold W3direct W4 W4f8 W5create1 W5create8 W5stat1cold W5read1cold W5unlink1 W6rename W6mkdirs W6lscold W7untar W7ducold W7rm";

/** By step. More is faster. */
async function speedsIn(path: string, env: NodeJS.ProcessEnv): Promise<Map<string, number>> {
  const { code, stdout, stderr } = await run(join(import.meta.dirname, "../bench/run-workloads.sh"), [path, ...chunks], {
    env,
    timeoutMs: timeout,
  });
  expect(code, stderr).toBe(0);
  const speeds = new Map<string, number>();
  for (const line of stdout.trim().split("\n")) {
    const { step, MBps, iops, ops, secs, failed, errs, rc, badblocks } = JSON.parse(line) as { step: string } & Record<string, number>;
    expect([failed, errs, rc, badblocks].filter(Boolean), line).toEqual([]);
    speeds.set(step, MBps ?? iops ?? ops ?? 1 / (secs ?? NaN));
  }
  return speeds;
}

test.skipIf(isSkipped)("yardstick", { timeout }, async () => {
  await using driver = await Driver.start();
  // The first quota of a cluster gives all its mounts more work. So this one has its own server.
  await using cluster = await Cluster.start();
  const sides = [
    { path: await driver.add("volume"), runs: [] as Map<string, number>[] },
    { path: (await cluster.mount()).path, runs: [] as Map<string, number>[] },
  ] as const;
  const env = { MB: "256", FILES: "1000", SECONDS_B: "2", TREE_FILES: "1000", ...cluster.environment, WORK: cluster.base };
  for (const { path } of sides) await speedsIn(path, env);
  for (let round = 0; round < yardstickRounds; round++)
    for (const { path, runs } of inTurn(round, sides)) runs.push(await speedsIn(path, env));
  const measured = steps.split(" ").filter((step) => sides[0].runs[0]?.has(step));
  const speedOf = (side: 0 | 1, step: string): number => median(sides[side].runs.map((speeds) => speeds.get(step) ?? NaN));
  const ratios = measured.map((step) => speedOf(0, step) / speedOf(1, step));
  const mean = ratios.reduce((product, ratio) => product * ratio) ** (1 / ratios.length);
  expect(mean).toBeGreaterThan(0);
  console.log(measured.map((step, at) => `${step} ${ratios[at]?.toFixed(2)}`).join(", "));
  console.log(
    `a volume against a plain mount, mean of ${ratios.length} steps: ${mean.toFixed(2)}, goal at least 0.95; load ${loadavg()[0]}`,
  );
});

/**
 * Empty files, 1,000 in each directory. A session is quicker than a mount, because it has no
 * kernel.
 */
async function fillBySession({ cluster }: Driver, id: string, directoryCount: number): Promise<void> {
  const connected = await connectGateway(silentLogger, { server: parseServers(cluster.address), home: cluster.base, name: "fill" });
  await using _ = { [Symbol.asyncDispose]: () => connected.close() };
  const { vfs } = connected;
  const [caller, node] = [
    { uid: 0, gid: 0, pid: 0, groups: null },
    { mode: 0o755, umask: 0, rdev: 0, target: null },
  ];
  let top = vfs.root;
  for (const name of id.split("/").slice(1)) top = (await vfs.lookup(top, name as Name, caller)).attributes.ino;
  for (let number = 0; number < directoryCount; number++) {
    const { ino } = (await vfs.makeNode(top, `${number}` as Name, { ...node, kind: "directory" }, caller)).attributes;
    for (let at = 0; at < 1000; at++)
      vfs.forget((await vfs.makeNode(ino, `file-${at}` as Name, { ...node, kind: "file" }, caller)).attributes.ino, 1);
  }
  await vfs.whenDurable();
}

/** Of all calls that make a file, mknod needs the fewest requests. */
const fillScript = `
import os, sys, tempfile
for left in range(int(sys.argv[2]), 0, -1000):
    directory = os.open(tempfile.mkdtemp(dir=sys.argv[1]), os.O_RDONLY)
    for number in range(min(left, 1000)): os.mknod(f"file-{number}", dir_fd=directory)
    os.close(directory)`;

/**
 * Through the mount of the node, so that it has the leases and the cache that a pod would leave.
 */
async function fillUp({ cluster }: Driver, path: string, fileCount: number): Promise<void> {
  const inodeCount = (): Promise<number> => statfs(path).then(({ files, ffree }) => files - ffree);
  // With a directory for each 1,000 files, and the top.
  const wanted = fileCount === 0 ? 1 : fileCount + Math.ceil(fileCount / 1000) + 1;
  const { code, stderr } = await cluster.run("python3", ["-c", fillScript, path, `${wanted - (await inodeCount())}`], timeout);
  expect(code, stderr).toBe(0);
  expect(await inodeCount()).toBeGreaterThanOrEqual(wanted);
}

test.skipIf(isSkipped)("delete", { timeout }, async () => {
  // The index would only slow the filling.
  await using driver = await Driver.start({ serverFlags: ["--no-index"] });
  const { path: root } = await driver.cluster.mount();
  const discards = join(root, ".cfs-draft-discard-0");
  /** With a limit, statfs counts the inodes of the volume. */
  const parameters = { "quota.inodes": `${2 * deletedFileCount}` };
  const deleteMs = async (name: string, fileCount: number): Promise<number> => {
    await driver.create(name, parameters);
    await driver.publish(name);
    await fillUp(driver, driver.pathOf(name), fileCount);
    await driver.unpublish(name);
    return msOf(() => driver.delete(name));
  };
  for (let round = 0; round < 10; round++) await deleteMs(`warm-${round}`, 0);
  await driver.create("large", parameters);
  const sessionMs = await msOf(() => fillBySession(driver, driver.ids.get("large") ?? "", Math.floor((0.9 * deletedFileCount) / 1000)));
  console.log(`nine tenths of the files were made in ${(sessionMs / 1000).toFixed(0)} s; the mount of the node makes the rest`);
  const [largeMs, emptyMs] = [[] as number[], [] as number[]];
  for (let round = 0; round < 9; round++) {
    largeMs.push(await deleteMs("large", deletedFileCount));
    // Root takes the tree back, so the next round replaces only what the servers have deleted.
    const name = (await readdir(discards)).find((one) => one.endsWith("-large"));
    expect(name, "the servers have deleted all files already; raise DELETED_FILES").toBeDefined();
    const place = join(discards, name ?? "");
    // As mv does. During a rename, the kernel cannot correct the old place that it has for a
    // directory.
    await stat(place);
    await rename(place, join(root, dirname(driver.ids.get("large") ?? "")));
    emptyMs.push(await deleteMs(`empty-${round}`, 0));
  }
  console.log(`the first DeleteVolume, right after all files were made: ${largeMs[0]?.toFixed(1)} ms`);
  compare(`DeleteVolume, ms, with ${deletedFileCount} files and none`, largeMs, emptyMs, "at most 2");
});
