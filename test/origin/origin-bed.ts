/** Real servers and a mount, with a mock of a bucket that the directory /data can show. */
import { deepEqual } from "node:assert/strict";
import { hash } from "node:crypto";
import { join } from "node:path";
import { adminService } from "@cfs/api";
import { systemClock } from "@cfs/core";
import { MockBucket } from "@cfs/object-store/testing";
import { UnaryClient } from "@cfs/rpc";
import { run, withNodes } from "@cfs/testkit";
import { vi } from "vitest";
import type { OriginAddRequest, OriginInfo, TierProgress } from "@cfs/api";
import type { CommandResult, NodeCluster, TestNode } from "@cfs/testkit";

export interface OriginBedOptions {
  readonly nodes?: number;
  readonly drives?: number;
  /** Each drive is a tmpfs of this size. Default: 1024. */
  readonly driveMiB?: number;
}

const calling = { timeoutMs: 90_000 };

export function shortOf(bytes: Buffer): string {
  return bytes.length > 100 ? `${bytes.length} ${hash("md5", bytes)}` : bytes.toString();
}

export class OriginBed {
  readonly cluster: NodeCluster;
  readonly bucket: MockBucket;
  readonly mnt: string;

  constructor(cluster: NodeCluster, bucket: MockBucket) {
    this.cluster = cluster;
    this.bucket = bucket;
    this.mnt = join(cluster.base, "mnt");
  }

  get address(): string {
    return this.cluster.nodes.find(({ isRunning }) => isRunning)?.address ?? "";
  }

  /** In the first mount. */
  at(key = ""): string {
    return join(this.mnt, "data", key);
  }

  cfs(...args: string[]): Promise<CommandResult> {
    return this.cluster.cfs([...args, "--server", this.address]);
  }

  async must(...args: string[]): Promise<string> {
    return (await this.cluster.cfsMust([...args, "--server", this.address])).stdout;
  }

  #connect(): Promise<UnaryClient> {
    return UnaryClient.open({ clock: systemClock() }, { host: "127.0.0.1", port: Number(this.address.split(":")[1]) }, calling);
  }

  async add(options: Partial<OriginAddRequest> = {}): Promise<OriginInfo> {
    await using client = await this.#connect();
    const request = { path: "/data", url: "s3://bucket", endpoint: this.bucket.endpoint, ...options };
    return await client.call(adminService.originAdd, request, calling);
  }

  addWritable(options: Partial<OriginAddRequest> = {}): Promise<OriginInfo> {
    this.bucket.isWritable = true;
    return this.add({ hasWriteBack: true, ...options });
  }

  /** The objects after a flush. Those of more than 100 bytes appear by their hash. */
  async flushed(path = "/data"): Promise<Record<string, string>> {
    await this.job("originFlush", path);
    return Object.fromEntries(Object.entries(this.bucket.objects).map(([key, bytes]) => [key, shortOf(bytes)]));
  }

  async status(path = "/data"): Promise<OriginInfo> {
    await using client = await this.#connect();
    return (await client.call(adminService.originStatus, { path }, calling)).origins[0] as OriginInfo;
  }

  /** Resolves with the last progress. */
  async job(
    name: "originRefresh" | "originFlush" | "originEvict" | "originRemove" | "warmup",
    path = "/data",
    isAll = false,
  ): Promise<TierProgress> {
    await using client = await this.#connect();
    return (await Array.fromAsync(client.stream(adminService[name], { path, isAll, force: false }, calling))).at(-1) as TierProgress;
  }

  async fsck(): Promise<void> {
    await using client = await this.#connect();
    const steps = await Array.fromAsync(client.stream(adminService.fsck, { repair: false }, calling));
    deepEqual([steps.flatMap(({ findings }) => findings), steps.at(-1)?.isDone], [[], true]);
  }

  /** So that the kernel has nothing in its cache. */
  async remount(): Promise<void> {
    await this.cluster.mounts[0]?.umount();
    this.cluster.mounts.shift();
    await this.cluster.mount();
  }
}

export async function withOriginBed(
  { nodes = 1, drives = 3, driveMiB = 1024 }: OriginBedOptions,
  body: (bed: OriginBed) => Promise<void>,
): Promise<void> {
  using bucket = await MockBucket.start();
  for (const [name, value] of Object.entries(MockBucket.env)) vi.stubEnv(name, value);
  const prepare = async (node: TestNode): Promise<void> => {
    for (const path of node.data)
      await run("mount", ["--mkdir", "-t", "tmpfs", "-o", `size=${driveMiB}m,mode=700`, "cfs-test", path], { timeoutMs: 60_000 });
  };
  await withNodes({ nodes, drives, prepare, serverFlags: ["--shards", "4"] }, async (cluster) => {
    await cluster.mount();
    await body(new OriginBed(cluster, bucket));
  });
}
