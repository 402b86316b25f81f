/** Real servers and a mount over an S3 server behind a faulty proxy, and what tests do to them. */
import { deepEqual, equal, ok } from "node:assert/strict";
import { hash, randomBytes } from "node:crypto";
import { mkdir, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { adminService } from "@cfs/api";
import type { TierStatus } from "@cfs/api";
import { systemClock } from "@cfs/core";
import { S3Store } from "@cfs/object-store";
import { FaultyProxy, MotoServer, S3Server } from "@cfs/object-store/testing";
import { UnaryClient } from "@cfs/rpc";
import { run, withNodes } from "@cfs/testkit";
import type { CommandResult, NodeCluster, TestNode } from "@cfs/testkit";
import { onTestFinished, vi } from "vitest";

export interface TierBedOptions {
  /** A URL names a server that runs already, with a bucket "bucket". Default: s3rver. */
  readonly store?: string;
  readonly nodes?: number;
  readonly drives?: number;
  readonly shards?: number;
  /**
   * Each drive is a tmpfs of this size. Default: 1024, so that the machine's disk does not count.
   */
  readonly driveMiB?: number | null;
  /** Runs before the first start of each node. */
  readonly prepareNode?: (node: TestNode) => Promise<void>;
}

interface RepairReport {
  readonly missing: readonly { readonly path: string; readonly reason: string }[];
  readonly nodeToken?: string;
}

export const patiently = { timeout: 90_000, interval: 300 } as const;

export class TierBed {
  readonly cluster: NodeCluster;
  readonly proxy: FaultyProxy;
  /** Past the proxy. */
  readonly store: S3Store;
  readonly url: string;
  readonly keyFile: string;
  readonly mnt: string;
  /** The hash of each file that `write` has made. */
  readonly files: Map<string, string> = new Map();

  constructor(cluster: NodeCluster, proxy: FaultyProxy, store: S3Store, url: string) {
    this.cluster = cluster;
    this.proxy = proxy;
    this.store = store;
    this.url = url;
    this.keyFile = join(cluster.base, "tier.key");
    this.mnt = join(cluster.base, "mnt");
  }

  get first(): TestNode {
    return this.cluster.nodes[0] as TestNode;
  }

  get #address(): string {
    return this.cluster.nodes.find(({ isRunning }) => isRunning)?.address ?? "";
  }

  get bucketFlags(): string[] {
    return [this.url, "--s3-endpoint", this.proxy.endpoint, "--key-file", this.keyFile];
  }

  cfs(...args: string[]): Promise<CommandResult> {
    return this.cluster.cfs([...args, "--server", this.#address]);
  }

  async must(...args: string[]): Promise<string> {
    return (await this.cluster.cfsMust([...args, "--server", this.#address])).stdout;
  }

  setTier(...flags: string[]): Promise<string> {
    return this.must("admin", "tier", "set", "--s3", ...this.bucketFlags, "--interval", "300ms", ...flags);
  }

  #connect(): Promise<UnaryClient> {
    return UnaryClient.open(
      { clock: systemClock() },
      { host: "127.0.0.1", port: Number(this.#address.split(":")[1]) },
      { timeoutMs: 30_000 },
    );
  }

  async status(): Promise<TierStatus> {
    await using client = await this.#connect();
    return (await client.call(adminService.tierStatus, {}, { timeoutMs: 30_000 })).tier as TierStatus;
  }

  /** Tries again after a fail-over or an outage. */
  flush(): Promise<void> {
    return vi.waitFor(async () => {
      await using client = await this.#connect();
      for await (const { findings } of client.stream(adminService.tierFlush, {}, { timeoutMs: 90_000 })) deepEqual(findings, []);
    }, patiently);
  }

  async fsck(): Promise<void> {
    await using client = await this.#connect();
    const steps = [];
    for await (const step of client.stream(adminService.fsck, { repair: false }, { timeoutMs: 90_000 })) steps.push(step);
    deepEqual([steps.flatMap(({ findings }) => findings), steps.at(-1)?.isDone], [[], true]);
  }

  until(isIt: (status: TierStatus) => boolean): Promise<TierStatus> {
    return vi.waitFor(async () => {
      const status = await this.status();
      if (!isIt(status)) throw new Error(`the tier did not get to ${String(isIt)}: ${JSON.stringify(status)}`);
      return status;
    }, patiently);
  }

  async write(name: string, bytes: Uint8Array, mnt: string = this.mnt): Promise<void> {
    await mkdir(dirname(join(mnt, name)), { recursive: true });
    await writeFile(join(mnt, name), bytes, { flush: true });
    this.files.set(name, hash("sha1", bytes));
  }

  /** The names of the files that fail with EIO. Wrong bytes fail the test. */
  async unreadable(mnt: string = this.mnt): Promise<string[]> {
    const names: string[] = [];
    for (const [name, sum] of this.files) {
      const bytes = await readFile(join(mnt, name)).catch((reason: unknown) => equal((reason as NodeJS.ErrnoException).code, "EIO"));
      if (bytes instanceof Buffer) equal(hash("sha1", bytes), sum, name);
      else names.push(name);
    }
    return names.sort();
  }

  async setPolicy(name: string, policy: string): Promise<number> {
    return (await run("setfattr", ["-n", "user.cfs.tier", "-v", policy, join(this.mnt, name)], { timeoutMs: 60_000 })).code;
  }

  async objects(prefix = ""): Promise<Map<string, number>> {
    const sizes = new Map<string, number>();
    for await (const { key, sizeBytes } of this.store.list(prefix)) sizes.set(key, sizeBytes);
    return sizes;
  }

  /** The size of the objects that `before` lacks. */
  async bytesSince(before: ReadonlyMap<string, number>, prefix: string): Promise<number> {
    return [...(await this.objects(prefix))].reduce((sum, [key, sizeBytes]) => sum + (before.has(key) ? 0 : sizeBytes), 0);
  }

  /** So that the kernel has nothing in its cache. */
  async remount(): Promise<void> {
    // A failure shows the logs of the mounts in this list.
    await this.cluster.mounts[0]?.umount();
    this.cluster.mounts.shift();
    await this.cluster.mount();
  }

  /** Kills all processes, and empties all drives. */
  async loseEverything(): Promise<void> {
    await Promise.all(this.cluster.nodes.map((node) => node.end("SIGKILL")));
    for (const mount of this.cluster.mounts.splice(0)) await mount.kill9().then(() => mount.detach());
    for (const path of this.cluster.nodes.flatMap(({ data }) => data))
      for (const name of await readdir(path)) await rm(join(path, name), { recursive: true });
  }

  repairArguments(node: TestNode = this.first): string[] {
    return ["repair", "--from-s3", ...this.bucketFlags, ...node.data.flatMap((path) => ["--data", path])];
  }

  /** Resolves when mounts can read. */
  beginRepair(...flags: string[]): Promise<void> {
    return this.first.run(["repair", "--from-s3", ...this.bucketFlags, "--json", ...flags], this.cluster.environment);
  }

  /** Resolves with the report when the server runs. */
  async whenRepaired(): Promise<RepairReport> {
    const { first } = this;
    await vi.waitUntil(() => first.output.includes('"pid"') || !first.isRunning, patiently);
    ok(first.isRunning, first.output);
    return JSON.parse(first.output.split(/^(?=\{)/m)[1] ?? "") as RepairReport;
  }

  /** Restores, starts and mounts. Returns the reason for each file that lacks data. */
  async repair(...flags: string[]): Promise<Record<string, string>> {
    await this.beginRepair("--start", "--force", ...flags);
    const { missing } = await this.whenRepaired();
    await this.cluster.mount();
    return Object.fromEntries(missing.map(({ path, reason }) => [path.slice(1), reason]));
  }
}

export async function withTierBed(
  { store = "s3rver", nodes = 1, drives = 3, shards = 4, driveMiB = 1024, prepareNode }: TierBedOptions,
  body: (bed: TierBed) => Promise<void>,
): Promise<void> {
  await using server = store === "moto" ? await MotoServer.start() : store === "s3rver" ? await S3Server.start() : null;
  if (server !== null) for (const name of ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]) vi.stubEnv(name, "S3RVER");
  const [url, endpoint] = [`s3://bucket/${randomBytes(4).toString("hex")}`, server?.endpoint ?? store];
  using proxy = await FaultyProxy.start(endpoint);
  const direct = await S3Store.open({ url, endpoint });
  onTestFinished(() => direct.close());
  const prepare = async (node: TestNode): Promise<void> => {
    await prepareNode?.(node);
    for (const path of driveMiB === null ? [] : node.data)
      await run("mount", ["--mkdir", "-t", "tmpfs", "-o", `size=${driveMiB}m,mode=700`, "cfs-test", path], { timeoutMs: 60_000 });
  };
  await withNodes({ nodes, drives, prepare, serverFlags: ["--shards", String(shards)] }, async (cluster) => {
    await cluster.mount();
    await body(new TierBed(cluster, proxy, direct, url));
  });
}
