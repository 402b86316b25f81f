/** The drive /d with a small device /dev0, in memory, and containers whose sectors carry tags. */
import type { Logger, Random } from "@cfs/core";
import { crc32c } from "@cfs/native";
import type { AttachedDevice } from "../../device/devices.ts";
import type { DeviceName } from "../../device/identity.ts";
import { blockBytes, openPlain } from "../../device/io.ts";
import type { Io, IoFile } from "../../device/io.ts";
import { MemoryIo } from "../../device/memory-io.ts";
import { seededRandom } from "../../device/seeded-random.ts";
import { containerName } from "../../segment/container-files.ts";
import type { DeviceIo } from "../device-io.ts";
import { Layout } from "../label-format.ts";
import type { Label } from "../label-format.ts";
import { FileDevices } from "./file-devices.ts";

export const sectorsPerBlock = 8;
const wordsPerSector = 128;

export interface DeviceBedOptions {
  readonly areaCount?: number;
  readonly shareBlocks?: number;
  readonly random?: Random;
  readonly schedule?: (settle: () => void) => void;
}

export class DeviceBed {
  readonly memory: MemoryIo;
  readonly host: FileDevices;
  readonly name: DeviceName;
  readonly layout: Layout;
  io!: DeviceIo;
  device!: AttachedDevice;

  private constructor(memory: MemoryIo, host: FileDevices, name: DeviceName) {
    this.memory = memory;
    this.host = host;
    this.name = name;
    this.layout = new Layout(host.labels.get(name.path) as Label, crc32c);
  }

  static async open({ areaCount = 4, shareBlocks = 66, random = seededRandom(1), schedule }: DeviceBedOptions = {}): Promise<DeviceBed> {
    const memory = new MemoryIo({ random, ...(schedule && { schedule }) });
    const host = new FileDevices(memory);
    // Short pauses end in their turn, like requests, and long ones never.
    const after = (ms: number, work: () => void): (() => void) => {
      if (ms < 1000) (schedule ?? queueMicrotask)(work);
      return () => undefined;
    };
    host.clock = { after };
    for (const path of ["/d", "/d/segments"]) await memory.makeDirectory(path);
    await memory.syncDirectory("/d");
    const bed = new DeviceBed(memory, host, await host.formatted("/dev0", areaCount, shareBlocks));
    await bed.attach();
    return bed;
  }

  /** As a new process does it. */
  async attach(below: Io = this.memory, logger?: Logger): Promise<void> {
    this.io = this.host.filter(below, logger);
    this.device = (await this.io.devices.attach("/d", this.name, false)) as AttachedDevice;
  }

  /** A clean stop and a start. */
  async reopen(): Promise<void> {
    this.device.close();
    this.device = (await this.io.devices.attach("/d", this.name, false)) as AttachedDevice;
  }

  pathOf(container: number): string {
    return `/d/segments/${containerName(container)}`;
  }

  open(container: number, create = false): Promise<IoFile> {
    return this.io.open(this.pathOf(container), { ...openPlain, direct: true, create });
  }

  async write(file: IoFile, begin: number, count: number, tag: number): Promise<void> {
    const bytes = this.io.pool.take(count * blockBytes);
    new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.length / 4).fill(tag);
    await this.io.write(file, [bytes], begin * blockBytes).finally(() => this.io.pool.give(bytes));
  }

  /** The tag of each sector before the end of the container. */
  async read(file: IoFile, begin: number, count: number): Promise<number[]> {
    const bytes = this.io.pool.take(count * blockBytes).fill(0xee);
    try {
      const words = new Uint32Array(bytes.buffer, bytes.byteOffset, (await this.io.read(file, bytes, begin * blockBytes)) / 4);
      return Array.from({ length: words.length / wordsPerSector }, (_, at) => words[at * wordsPerSector] as number);
    } finally {
      this.io.pool.give(bytes);
    }
  }

  /** The different tags of a range, in their order. */
  async tags(file: IoFile, begin: number, count: number): Promise<number[]> {
    return [...new Set(await this.read(file, begin, count))];
  }
}
