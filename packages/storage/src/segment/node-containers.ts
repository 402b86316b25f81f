/**
 * The containers of all drives of this node, by drive id.
 *
 * The store of segments uses them while this node serves, and another serving node uses them from
 * afar. So they belong to neither, and are closed with the drive.
 */
import { CfsError } from "@cfs/core";
import { DiskQueue } from "../device/disk-queue.ts";
import type { DiskUseParts } from "../device/disk-use.ts";
import type { Io } from "../device/io.ts";
import { Containers } from "./containers.ts";
import { ShardFences } from "./shard-fences.ts";

export class NodeContainers {
  readonly #io: Io;
  readonly #spareFiles: number;
  readonly #clock: DiskUseParts["clock"] | undefined;
  readonly #byDrive: Map<string, Containers> = new Map();
  readonly fences: ShardFences = new ShardFences();
  /** Asked when a drive is full: true when it has found space there. */
  onFull: ((driveId: string) => Promise<boolean>) | null = null;
  /** See `DiskUseParts`. */
  classOf: (driveId: string) => string | undefined = () => undefined;
  takeThreadReads: (driveId: string) => readonly [number, number] = () => [0, 0];

  /**
   * `spareFiles`: descriptors that the drives share, beyond those that each one has. With a clock,
   * background work yields to users on hard disks.
   */
  constructor(io: Io, spareFiles = 0, clock?: DiskUseParts["clock"]) {
    this.#clock = clock;
    this.#io = io;
    this.#spareFiles = spareFiles;
  }

  /** Opens those of a drive that comes into service. */
  async open(driveId: string, directory: string): Promise<Containers> {
    await this.release(driveId);
    const containers = await Containers.open(this.#io, directory);
    containers.fences = this.fences;
    containers.onFull = async () => (await this.onFull?.(driveId)) ?? false;
    containers.spareFiles = () => Math.floor(this.#spareFiles / Math.max(1, this.#byDrive.size));
    const [driveClass, takeThreadReads] = [() => this.classOf(driveId), () => this.takeThreadReads(driveId)];
    if (this.#clock !== undefined) containers.queue = new DiskQueue(this.#io, { clock: this.#clock, driveClass, takeThreadReads });
    this.#byDrive.set(driveId, containers);
    return containers;
  }

  /** Null when the drive is not in service. */
  get(driveId: string): Containers | null {
    return this.#byDrive.get(driveId) ?? null;
  }

  /** Null unless each drive has a fragment under way. It rises when one of them is stored. */
  get progress(): number | null {
    let count: number | null = null;
    for (const { stores } of this.#byDrive.values()) {
      if (stores.begunCount === stores.endedCount) return null;
      count = (count ?? 0) + stores.endedCount;
    }
    return count;
  }

  get driveIds(): readonly string[] {
    return [...this.#byDrive.keys()];
  }

  /** The drive is out of service: nobody finds its containers any more. */
  async release(driveId: string): Promise<void> {
    const containers = this.#byDrive.get(driveId);
    this.#byDrive.delete(driveId);
    await containers?.close();
  }

  async close(): Promise<void> {
    for (const driveId of this.driveIds) {
      try {
        await this.release(driveId);
      } catch (reason) {
        // A drive that failed: nothing is left to lose there.
        if (!(reason instanceof CfsError)) throw reason;
      }
    }
  }
}
