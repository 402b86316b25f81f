/**
 * Small drives of unequal sizes that come and go. They take only fragments, and the log has a drive
 * of its own. They reserve nothing ahead, because one container would fill them.
 */
import { CfsError } from "@cfs/core";
import type { OwnDrives } from "@cfs/drives";
import type { Io } from "@cfs/storage";
import type { SimDisk } from "../engine/sim-disk.ts";
import { plainDrives } from "./sim-drive.ts";
import type { SimDrive } from "./sim-drive.ts";

export interface Bay {
  readonly driveId: string;
  readonly path: string;
  readonly sizeBytes: number;
}

export class DriveBays {
  /** A server sees a change at its next start. */
  list: readonly Bay[] = [];
  readonly #disk: SimDisk;
  readonly #node: number;
  #count = 0;

  constructor(disk: SimDisk, node: number) {
    this.#disk = disk;
    this.#node = node;
  }

  insert(sizeBytes: number): void {
    const driveId = String(++this.#count).padStart(4, "0") + String(this.#node).padStart(28, "0");
    this.list = [...this.list, { driveId, path: `/bay${this.#count}`, sizeBytes }];
  }

  pull(bay: Bay): void {
    this.list = this.list.filter((one) => one !== bay);
  }

  #freeBytesOf({ path, sizeBytes }: Bay): number {
    return Math.max(0, sizeBytes - this.#disk.usedBytesIn(`${path}/segments`));
  }

  /** Makes `io` keep to the sizes. */
  async open(io: Io): Promise<SimDrive> {
    const { list } = this;
    const bayOf = (file: { readonly path: string }): Bay | undefined => list.find(({ path }) => file.path.startsWith(`${path}/`));
    const [allocate, write] = [io.allocate.bind(io), io.write.bind(io)];
    io.allocate = (file, offsetBytes, lengthBytes) =>
      bayOf(file) === undefined ? allocate(file, offsetBytes, lengthBytes) : io.truncate(file, offsetBytes + lengthBytes);
    io.write = (file, views, offsetBytes) => {
      const bay = file.path.endsWith("/term") ? undefined : bayOf(file);
      const isFull = bay !== undefined && views.reduce((sum, { length }) => sum + length, 0) > this.#freeBytesOf(bay);
      return isFull ? Promise.reject(new CfsError("NO_SPACE", `${file.path}: the drive is full`)) : write(file, views, offsetBytes);
    };
    const measure: SimDrive["measure"] = async () =>
      list.map((bay, device) => ({ driveId: bay.driveId, device, totalBytes: bay.sizeBytes, freeBytes: this.#freeBytesOf(bay) }));
    return { drives: await plainDrives(io, list), measure };
  }

  /** The unused end of a container is free space already. */
  countNothingAhead({ space }: OwnDrives): void {
    const measure = space.measure.bind(space);
    space.measure = async () => (await measure()).map((room) => ({ ...room, preparedBytes: 0 }));
  }
}
