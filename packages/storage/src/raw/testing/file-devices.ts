/** Block devices for tests: files of any Io, also in memory. */
import { CfsError, silentLogger, systemClock } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { DeviceName } from "../../device/identity.ts";
import { blockBytes, openPlain } from "../../device/io.ts";
import type { Io, IoFile } from "../../device/io.ts";
import type { BlockDevice, BlockDevices } from "../block-devices.ts";
import { DeviceIo } from "../device-io.ts";
import { guardBlocks } from "../label-format.ts";
import type { Label } from "../label-format.ts";
import { Medium } from "../medium.ts";
import { writeEmptyDevice } from "../new-device.ts";

interface FileDevice {
  sizeBytes: number;
  users: string[];
  signatures: string[];
}

export class FileDevices implements BlockDevices {
  readonly byPath: Map<string, FileDevice> = new Map();
  readonly labels: Map<string, Label> = new Map();
  clock: Pick<Clock, "after"> = systemClock();
  readonly #io: Io;

  constructor(io: Io) {
    this.#io = io;
  }

  /** `io`: the one of these devices, or a filter over it. */
  filter(io: Io = this.#io, logger: Logger = silentLogger): DeviceIo {
    return new DeviceIo({ io, host: this, clock: this.clock, logger });
  }

  async #with<T>(path: string, work: (file: IoFile) => Promise<T>, direct = false): Promise<T> {
    const file = await this.#io.open(path, { ...openPlain, direct, create: true });
    try {
      return await work(file);
    } finally {
      await this.#io.close(file);
    }
  }

  async add(path: string, sizeBytes: number): Promise<FileDevice> {
    await this.#with(path, (file) => this.#io.truncate(file, sizeBytes).then(() => this.#io.syncData(file)));
    await this.#io.syncDirectory(path.slice(0, path.lastIndexOf("/")) || "/");
    const device = { sizeBytes, users: [], signatures: [] };
    this.byPath.set(path, device);
    return device;
  }

  /** An empty device of any size. Each area has `shareBlocks` with its tables. */
  async formatted(path: string, areaCount: number, shareBlocks: number): Promise<DeviceName> {
    const deviceId = String(this.labels.size + 1).padStart(32, "0");
    const label = { deviceId, clusterId: "ab".repeat(16), blockCount: 2 * guardBlocks + areaCount * shareBlocks, shareBlocks };
    const { sizeBytes } = await this.add(path, label.blockCount * blockBytes);
    await this.#with(path, (file) => writeEmptyDevice(new Medium(this.#io, file), label), true);
    this.labels.set(path, label);
    return { id: deviceId, path, sizeBytes };
  }

  /** Durable when it resolves. */
  overwrite(path: string, offsetBytes: number, bytes: Uint8Array): Promise<void> {
    return this.#with(path, (file) => this.#io.write(file, [bytes], offsetBytes).then(() => this.#io.syncData(file)));
  }

  async at(path: string): Promise<BlockDevice> {
    const device = this.byPath.get(path);
    if (device === undefined) throw new CfsError("NOT_FOUND", `there is no ${path}`);
    return { ...device, path, number: `7:${[...this.byPath.keys()].indexOf(path)}`, flaw: null };
  }

  async ofSizeOrMore(sizeBytes: number): Promise<BlockDevice[]> {
    return (await Promise.all([...this.byPath.keys()].map((path) => this.at(path)))).filter((one) => one.sizeBytes >= sizeBytes);
  }

  readBlock({ path }: Pick<BlockDevice, "path">, block: number, count = 1): Promise<Buffer> {
    const bytes = Buffer.alloc(count * blockBytes);
    return this.#with(path, (file) => this.#io.read(file, bytes, block * blockBytes).then(() => bytes));
  }

  async signaturesOn({ path }: BlockDevice): Promise<string[]> {
    return this.byPath.get(path)?.signatures ?? [];
  }

  async wipe({ path }: BlockDevice): Promise<void> {
    this.byPath.get(path)?.signatures.splice(0);
  }
}
