/**
 * The files of a cluster that lives for years, and the programs that change them.
 *
 * Promises: each file has the bytes that were synced. No write gets ENOSPC while `df` shows room
 * for it. A short mount uses few inode numbers. Each file survives the losses that its directory
 * asks for.
 */
import { CfsError, shardKeyCount } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import type { Mounted } from "../mount/mount-node.ts";
import { superuser } from "../mount/mount-user.ts";
import { PathShell } from "../mount/path-shell.ts";
import { bytesOf } from "../mount/saved-files.ts";
import { SafetyViolation } from "../violation.ts";
import type { AgingCluster } from "./aging-cluster.ts";

interface KeptFile {
  readonly ino: InodeNumber;
  bytes: Buffer;
}

const sizes = [3_000, 40_000, 150_000, 300_000, 300_000];
const plain = { killSetId: false, fromPageCache: false, appends: false } as const;
/** With so many for each mount, 32 bits last for a million mounts. */
const numbersPerMountMax = 4_096;

export class Household {
  callCount = 0;
  checkCount = 0;
  readonly #cluster: AgingCluster;
  readonly #files = new Map<string, KeptFile>();

  constructor(cluster: AgingCluster) {
    this.#cluster = cluster;
  }

  async moveIn(): Promise<void> {
    for (const [name, m] of Object.entries({ safe: 2, scratch: 1, data0: 0, data1: 0, logs: 0, out: 0 })) {
      const ino = await this.#cluster.makeDirectory(name);
      if (m === 0) continue;
      await this.#cluster.admin("a setting waits", async ({ engine: { storage, trees } }) => {
        await storage.set(ino, `/${name}`, { redundancy: { k: 1, m } });
        await trees.whenCounted(ino);
      });
    }
  }

  get #liveBytes(): number {
    return [...this.#files.values()].reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  get #churned(): string[] {
    return [...this.#files.keys()].filter((path) => path.startsWith("data"));
  }

  async #write({ vfs, session }: Mounted, path: string, offsetBytes: number, sizeBytes: number): Promise<InodeNumber> {
    const shell = new PathShell(vfs);
    session.checkLeases();
    const handle = await shell.open(path);
    const file = this.#files.get(path) ?? { ino: (await shell.stat(path)).ino, bytes: Buffer.alloc(0) };
    const bytes = bytesOf({ directory: file.ino, name: String(this.callCount++) as Name, sizeBytes });
    try {
      await vfs.write(handle, offsetBytes, bytes, plain);
      await vfs.sync(handle, false);
    } catch (reason) {
      if (!(reason instanceof CfsError) || reason.code !== "NO_SPACE") throw reason;
      throw new SafetyViolation("the space of df can be used", `${path} gets ENOSPC beside ${this.#liveBytes} bytes of files`);
    }
    await vfs.release(handle);
    file.bytes = Buffer.concat([file.bytes.subarray(0, offsetBytes), bytes, file.bytes.subarray(offsetBytes + sizeBytes)]);
    this.#files.set(path, file);
    return file.ino;
  }

  /** Deletes and overwrites some files, and adds others until this share of the space is used. */
  async churn(share: number): Promise<void> {
    const cluster = this.#cluster;
    const { random } = cluster;
    const goalBytes = share * (this.#liveBytes + (await cluster.availableBytes()));
    await cluster.withMount("the churn waits", async (mounted) => {
      const keptBytes = Math.min(goalBytes, 0.85 * this.#liveBytes);
      while (this.#liveBytes > keptBytes && this.#churned.length > 0) {
        const path = random.pick(this.#churned);
        await new PathShell(mounted.vfs).remove(path);
        this.#files.delete(path);
      }
      for (const path of this.#churned.filter(() => random.chance(0.05)))
        await this.#write(mounted, path, random.below(this.#files.get(path)?.bytes.length ?? 1), 20_000);
      for (let size = random.pick(sizes); this.#liveBytes + size < goalBytes; size = random.pick(sizes))
        await this.#write(mounted, `data${random.below(2)}/${this.callCount}`, 0, size);
    });
  }

  /** Each mount appends to a log and leaves a file. One also links a safe file into `scratch`. */
  async runShortJobs(): Promise<void> {
    const numbers: number[] = [];
    for (let job = 0; job < 3; job++) {
      await this.#cluster.withMount("a short job waits", async (mounted) => {
        const endBytes = this.#files.get("logs/log")?.bytes.length ?? 0;
        await this.#write(mounted, "logs/log", endBytes, endBytes === 0 ? 5_000 : 100);
        numbers.push(Math.floor((await this.#write(mounted, `out/${this.callCount}`, 0, 10)) / shardKeyCount));
        if (job > 0) return;
        const [shell, path] = [new PathShell(mounted.vfs), `safe/${this.callCount}`];
        await this.#write(mounted, path, 0, 10_000);
        await shell.link(path, "scratch/link");
        await shell.remove("scratch/link");
      });
      await this.#cluster.sleep(1);
    }
    // One step may lead into a new range.
    const step = Math.min(...numbers.slice(1).map((number, at) => Math.abs(number - (numbers[at] ?? 0))));
    if (step > numbersPerMountMax) throw new SafetyViolation("numbers last", `a short mount uses ${step} inode numbers`);
  }

  /** Reads each file through a new mount. */
  checkBytes(): Promise<void> {
    return this.#cluster.withMount("the reads wait", async ({ vfs }) => {
      for (const [path, { bytes }] of this.#files) {
        const { handle } = await vfs.open((await new PathShell(vfs).stat(path)).ino, 0, superuser);
        const read = await vfs.read(handle, 0, 1 << 20);
        if (!Buffer.concat(read.parts).equals(bytes)) throw new SafetyViolation("synced files last", `${path} has other bytes`);
        read.release();
        await vfs.release(handle);
        this.checkCount++;
      }
    });
  }

  /** Names a file that is less safe than it should be. It counts the drives in the bays itself. */
  get unsafeFile(): string | null {
    const { servers, engine } = this.#cluster;
    const present = new Set(servers.list.flatMap(({ bays }) => bays.list.map(({ driveId }) => driveId)));
    const { records } = engine.table;
    for (const [path, { ino }] of this.#files) {
      const state = servers.shards.find(({ id }) => id - 1 === shardOf(ino, engine.shards.count))?.state;
      if (state === undefined) return `nobody serves ${path}`;
      for (const { source } of state.region(ino, 0)?.extents ?? []) {
        const segment = source.kind === "chunk" ? state.segment(source.segment) : null;
        if (segment === null) return `${path} is not packed`;
        const indexes = new Set(segment.places.flatMap(({ drive, container }) => (container === 0 ? [] : [drive])));
        const drives = records.filter(({ id, index }) => indexes.has(index) && present.has(id));
        const loads = [...Map.groupBy(drives, ({ node }) => node).values()].map(({ length }) => length).sort((one, other) => other - one);
        const lostNodes = servers.list.length === 1 ? 0 : path.startsWith("safe") ? 2 : 1;
        const lostCount = Math.max(
          2,
          loads.slice(0, lostNodes).reduce((sum, count) => sum + count, 0),
        );
        if (drives.length - lostCount < segment.k)
          return `${path} has ${segment.k}+${segment.m} on the servers ${drives.map(({ node }) => node).join()}`;
      }
    }
    return null;
  }
}
