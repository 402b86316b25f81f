/** For the benchmark of the cache: three servers with TLS, and a client behind a slow link. */
import { spawn } from "node:child_process";
import { randomFillSync } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { queryMount } from "@cfs/mount";
import type { MountStatus } from "@cfs/mount";
import { Network } from "../../troubles/network.ts";
import type { Host } from "../../troubles/network.ts";
import { environmentOf } from "../../troubles/site.ts";
import type { Mount, Site } from "../../troubles/site.ts";

export interface DataSet {
  readonly name: string;
  readonly fileCount: number;
  readonly fileBytes: number;
  readonly readerCount: number;
}

export interface Epoch {
  readonly seconds: number;
  readonly longestMs: number;
  /** All that the client has received, as a share of the data. */
  readonly received: number;
}

const sourceOf = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

export class CacheBed {
  readonly mountpoint: string;
  /** Has the data sets on the disk of the cache. */
  readonly local: string;
  readonly #site: Site;
  readonly #near: Mount;
  readonly #client: Host;

  private constructor(site: Site, near: Mount, client: Host) {
    this.#site = site;
    this.#near = near;
    this.#client = client;
    this.mountpoint = join(site.base, "far");
    this.local = join(site.base, "local");
    mkdirSync(this.mountpoint);
  }

  static async start(site: Site): Promise<CacheBed> {
    const env = environmentOf(site.base);
    await site.must("cc", "-O2", "-pthread", "-o", "epoch", sourceOf("epoch.c"));
    // With jumbo frames, the program that plays the link leaves the cores to the others.
    await site.must("cc", "-O2", "-DFRAME_BYTES=9216", "-DQUEUE_MS=20", "-o", "link", sourceOf("../../sites/src/long-path.c"));
    await site.growTo(3);
    const far = await Network.start(env, 100);
    const bed = new CacheBed(site, await site.mount(), await far.addHost());
    const { bridge } = site.network;
    const link = spawn("nsenter", bridge.enter([join(site.base, "link"), "near", "far", "0.5", "0", "1000"]), { env });
    await once(link.stdout, "data");
    await bridge.must(`ip link set far netns ${far.bridge.pid}`.split(" "));
    await bridge.must("ip link set near up master switch txqueuelen 10000".split(" "));
    await far.bridge.must("ip link set far up master switch txqueuelen 10000".split(" "));
    const jumbo = "for name in $(ip -br link | cut -d' ' -f1 | cut -d@ -f1 | grep -v lo); do ip link set $name mtu 9000; done";
    for (const host of [bridge, far.bridge, ...site.network.hosts, ...far.hosts]) await host.must(["sh", "-ec", jumbo]);
    const { token } = await site.admin<{ token: string }>("admin", "token", "create", "--client", "--grant", "root");
    await bed.#cfs("mount", "--token", token, bed.mountpoint);
    return bed;
  }

  /** Writes it to the local disk and to the cluster. Returns its path in a snapshot. */
  async make({ name, fileCount, fileBytes }: DataSet): Promise<string> {
    const bytes = Buffer.alloc(fileBytes);
    for (let number = 0; number < fileCount; number++) {
      randomFillSync(bytes).writeBigUInt64LE(BigInt(number));
      for (const top of [this.local, this.#near.path]) {
        const path = join(top, name, `c${Math.floor(number / 1000)}`, String(number));
        if (number % 1000 === 0) mkdirSync(dirname(path), { recursive: true });
        writeFileSync(path, bytes);
      }
    }
    await this.#near.remount();
    await this.#site.admin("admin", "snapshot", "create", `/${name}`, "--name", name);
    await this.#untilServersRest();
    return join(this.mountpoint, name, ".snapshots", name);
  }

  /** They pack the small files after the writes. */
  async #untilServersRest(): Promise<void> {
    const writtenKib = (): number => Number(/^pgpgout (\d+)/m.exec(readFileSync("/proc/vmstat", "utf8"))?.[1]);
    for (let before = -Infinity; writtenKib() - before > 20_000; await this.#site.must("sh", "-c", "sync; sleep 4")) before = writtenKib();
  }

  async remount(...flags: string[]): Promise<void> {
    await this.#cfs("umount", this.mountpoint);
    await this.#cfs("mount", "--server", this.#site.serving.address, ...flags, this.mountpoint);
  }

  async status(): Promise<MountStatus> {
    const answer = await queryMount({ mountpoint: this.mountpoint, options: "" });
    if (answer.kind !== "answers") throw new Error(`the mount is ${answer.kind}`);
    return answer.status;
  }

  /** The local data sets by WebDAV over the same link. rclone never asks whether they change. */
  async mountRclone(): Promise<string> {
    const { base, serving } = this.#site;
    const path = join(base, "rclone");
    const address = `${serving.host.address}:8080`;
    const options = { env: { ...environmentOf(base), HOME: base }, stdio: "inherit" } as const;
    const flags = `--vfs-cache-mode full --read-only --dir-cache-time 24h --attr-timeout 24h --cache-dir ${path}-cache`.split(" ");
    mkdirSync(path);
    spawn("nsenter", serving.host.enter(["rclone", "serve", "webdav", "--addr", address, this.local]), options);
    await this.#site.until("rclone listens", async () => (await serving.host.must(["ss", "-Hltn", "sport = 8080"])) !== "");
    spawn("nsenter", this.#client.enter(["rclone", "mount", ":webdav:", path, "--webdav-url", `http://${address}`, ...flags]), options);
    await this.#site.until("rclone has mounted", () => statSync(path).dev !== statSync(base).dev);
    return path;
  }

  async epoch(path: string, { fileCount, fileBytes, readerCount }: DataSet, seed: number): Promise<Epoch> {
    await this.#site.must("sh", "-c", "sync; echo 3 >/proc/sys/vm/drop_caches; sleep 1");
    const before = this.#receivedBytes();
    const printed = await this.#site.must("./epoch", path, ...[fileCount, fileBytes, readerCount, seed].map(String));
    const [seconds = NaN, longestMs = NaN] = printed.split(" ").map(Number);
    return { seconds, longestMs, received: (this.#receivedBytes() - before) / (fileCount * fileBytes) };
  }

  #receivedBytes(): number {
    return Number(/eth0: *(\d+)/.exec(readFileSync(`/proc/${this.#client.pid}/net/dev`, "utf8"))?.[1]);
  }

  #cfs(...args: string[]): Promise<string> {
    return this.#client.must([...this.#site.program, ...args], { ...environmentOf(this.#site.base), HOME: this.#site.base });
  }
}
