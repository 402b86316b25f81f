/** Volumes on each back end, with drives, servers and buckets in memory. */
import { silentLogger, systemClock, systemRandom } from "@cfs/core";
import type { Clock, Random } from "@cfs/core";
import type { ObjectStore } from "@cfs/object-store";
import { MemoryIo, seededRandom } from "@cfs/storage";
import type { Io } from "@cfs/storage";
import { CachedVfs } from "@cfs/vfs";
import { ClusterBackend, Exports, FileChunks, LocalBackend, MemoryChunks, S3Chunks, Volumes } from "@cfs/volumes";
import type { Backend, Disk, OpenExport } from "@cfs/volumes";
import type { MemoryRemote } from "../memory-remote.ts";
import type { MemoryServer } from "../memory-server.ts";

export const MiB: number = 1 << 20;
const real = systemClock();
/** Waits end a hundred times sooner, and background work runs only when a test calls it. */
const clock: Clock = {
  ...real,
  monotonicMs: () => 100 * real.monotonicMs(),
  after: (delayMs, callback) => (delayMs < 1_000 ? real.after(0, callback) : () => {}),
};
const parts = { clock, random: systemRandom(), logger: silentLogger };

export class Bed {
  readonly backend: Backend;
  readonly volumes: Volumes;
  readonly exports: Exports;

  readonly #watches = new Set<() => void>();

  constructor(backend: Backend, machine?: string) {
    const after: Clock["after"] = (delayMs, callback) => {
      if (delayMs < 1_000) return clock.after(delayMs, callback);
      this.#watches.add(callback);
      return () => void this.#watches.delete(callback);
    };
    this.backend = backend;
    this.volumes = new Volumes({ ...parts, clock: { ...clock, after }, backend });
    this.exports = new Exports(this.volumes, machine);
  }

  /** Starts what a gateway does once a second. */
  tick(): void {
    const due = [...this.#watches];
    this.#watches.clear();
    for (const watch of due) watch();
  }

  open(exportName: string): Promise<OpenExport> {
    return this.exports.open(exportName, { name: "tester", end() {} });
  }

  async newDisk(name: string, sizeBytes: number): Promise<OpenExport> {
    await this.volumes.create(name, sizeBytes);
    return this.open(name);
  }

  async content(name: string): Promise<Buffer> {
    const opened = await this.open(`${name}/ro`);
    const bytes = await readBytes(opened.disk, 0, opened.sizeBytes);
    await opened.close();
    return bytes;
  }
}

export async function readBytes(disk: Disk, offsetBytes: number, lengthBytes: number): Promise<Buffer> {
  const bytes = Buffer.alloc(lengthBytes, 0xee);
  await disk.read(offsetBytes, bytes);
  return bytes;
}

export function below(random: Random, end: number): number {
  return Math.floor(random.next() * end);
}

/** A drive with the directory /v, whose requests end in any order. */
export async function newDrive(seed = 1, capacityBytes: number = 2 ** 40): Promise<MemoryIo> {
  const random = seededRandom(seed);
  const schedule = (settle: () => void): void => void setImmediate(() => (random.next() < 0.5 ? schedule(settle) : settle()));
  const io = new MemoryIo({ random, schedule }, { capacityBytes, poolBytes: 4 * MiB });
  await io.makeDirectory("/v");
  await io.syncDirectory("/");
  return io;
}

export function memoryBed(bytesMax: number = 2 ** 30): Bed {
  return new Bed(new LocalBackend(new MemoryChunks(bytesMax), parts.random));
}

export async function fileBed(io: Io): Promise<Bed> {
  return new Bed(new LocalBackend(await FileChunks.open({ ...parts, io }, "/v", 30), parts.random));
}

export async function s3Bed(
  io: Io,
  store: ObjectStore,
  options: Partial<Parameters<typeof S3Chunks.open>[1]> = {},
): Promise<Bed & { chunks: S3Chunks }> {
  const chunks = await S3Chunks.open({ ...parts, io, store }, { directory: "/v", owner: "first", logBytesMax: 4 * MiB, ...options });
  return Object.assign(new Bed(new LocalBackend(chunks, parts.random)), { chunks });
}

export async function clusterBed(server: MemoryServer, machine?: string): Promise<Bed & { remote: MemoryRemote; vfs: CachedVfs }> {
  const remote = server.connect();
  const vfs = new CachedVfs({ ...parts, remote });
  const backend = await ClusterBackend.open({ ...parts, vfs, checkLeases() {} }, "the cluster");
  return Object.assign(new Bed(backend, machine), { remote, vfs });
}
