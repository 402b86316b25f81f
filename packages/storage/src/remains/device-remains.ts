/**
 * The containers on the raw device of a drive that may be failing.
 *
 * Invariants: the device is only read, and not claimed. What cannot be found gives zeros, so each
 * reader must verify a checksum.
 */
import { RecentMap } from "@cfs/core";
import { crc32c } from "@cfs/native";
import { blockBytes } from "../device/io.ts";
import { ContainerIndex } from "../raw/container-index.ts";
import { joinRecords } from "../raw/device-containers.ts";
import { hole, piecesOf } from "../raw/extents.ts";
import { Layout } from "../raw/label-format.ts";
import type { Label } from "../raw/label-format.ts";
import { containersIn, keyOf, summaryOf } from "../raw/area-format.ts";
import type { AreaSummary, AreaTable } from "../raw/area-format.ts";
import { readArea, surveyAreas } from "../raw/area-reading.ts";
import type { BlockReader } from "../raw/area-reading.ts";

/** As it lies on the drive, so perhaps encrypted. */
export interface StoredBytes {
  readonly sizeBytes: number;
  /** Both numbers are multiples of 4096. It never rejects. */
  read(offsetBytes: number, lengthBytes: number): Promise<Buffer>;
}

const tablesCached = 128;

export class DeviceRemains {
  readonly #device: StoredBytes;
  readonly #layout: Layout;
  readonly #reader: BlockReader;
  readonly #index = new ContainerIndex();
  readonly #tables = new RecentMap<number, Promise<AreaTable | null>>(tablesCached);

  private constructor(device: StoredBytes, label: Label) {
    this.#device = device;
    this.#layout = new Layout(label, crc32c);
    this.#reader = { read: (block, count, use) => device.read(block * blockBytes, count * blockBytes).then(use) };
  }

  static async open(device: StoredBytes, label: Label): Promise<DeviceRemains> {
    const remains = new DeviceRemains(device, label);
    const enter = (area: number, { keys }: AreaSummary): void => keys.forEach((key) => remains.#index.add(key, area));
    for (const area of await surveyAreas(remains.#reader, remains.#layout, enter)) {
      const table = await remains.#tableOf(area);
      if (table !== null) enter(area, summaryOf(table));
    }
    return remains;
  }

  #tableOf(area: number): Promise<AreaTable | null> {
    const read = async (): Promise<AreaTable | null> => (await readArea(this.#reader, this.#layout, area)).table;
    return this.#tables.get(area) ?? this.#tables.set(area, read());
  }

  list(isEncrypted: boolean): number[] {
    return containersIn(this.#index.keys(), isEncrypted);
  }

  /** One that the device does not have is empty. */
  async container(number: number, isEncrypted: boolean): Promise<StoredBytes> {
    const key = keyOf(number, isEncrypted);
    const tables = await Promise.all(this.#index.areasOf(key).map((area) => this.#tableOf(area)));
    const { sizeBlocks, extents } = joinRecords(tables.flatMap((table) => table?.records.get(key) ?? []));
    const read = async (offsetBytes: number, lengthBytes: number): Promise<Buffer> => {
      const bytes = Buffer.alloc(lengthBytes);
      for (const { logical, block, count } of piecesOf(extents, offsetBytes / blockBytes, (offsetBytes + lengthBytes) / blockBytes))
        if (block !== hole) bytes.set(await this.#device.read(block * blockBytes, count * blockBytes), logical * blockBytes - offsetBytes);
      return bytes;
    };
    return { sizeBytes: sizeBlocks * blockBytes, read };
  }
}
