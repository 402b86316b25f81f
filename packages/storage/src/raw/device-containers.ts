/**
 * The containers on one raw device: their sizes, their blocks, and the way of their bytes.
 *
 * Invariants: a container gets only blocks that are zeros on stable storage. Requests see them only
 * when both copies of their tables name them. So a store needs no write of a table, and damage of
 * one copy loses nothing. The changes of one container take turns.
 */
import { allEnded, CfsError, Serial } from "@cfs/core";
import { blockBytes } from "../device/io.ts";
import type { DeviceSpace, Hold } from "./device-space.ts";
import { blocksIn, cut, extentsOf, fill, hole, listOf, piecesOf } from "./extents.ts";
import type { Extents, Piece } from "./extents.ts";
import type { Layout } from "./label-format.ts";
import type { Medium } from "./medium.ts";
import { containerBlocksMax } from "./area-format.ts";
import type { AreaRecord } from "./area-format.ts";
import type { Area } from "./area-tables.ts";

/** It exists while somebody has it open. */
export class Container {
  /** Below 0 when it has lost its name. */
  key: number;
  /** Those with a record of it; null until they are read. None: it does not exist. */
  areas: number[] | null = null;
  sizeBlocks = 0;
  extents: Extents = [];
  openCount = 0;
  readonly turns: Serial = new Serial();
  /** The reads and writes that are under way. */
  readonly transfers: Set<Promise<unknown>> = new Set();
  /** Of a container without a name: only memory has its records. */
  readonly pins: Set<Area> = new Set();

  constructor(key: number) {
    this.key = key;
  }

  get allocatedBytes(): number {
    return blocksIn(listOf(this.extents)) * blockBytes;
  }
}

export interface DeviceContainersParts {
  readonly medium: Medium;
  readonly layout: Layout;
  readonly space: DeviceSpace;
  /** Is called before a block that the container has lost can get another owner. */
  readonly onExtents: (key: number, extents: Extents) => void;
}

const noRecord: AreaRecord = { sizeBlocks: 0, extents: [] };

export class DeviceContainers {
  readonly #parts: DeviceContainersParts;
  readonly #open = new Map<number, Container>();
  #namelessCount = 0;

  constructor(parts: DeviceContainersParts) {
    this.#parts = parts;
  }

  /** `close` must follow. `what` names the request in errors. */
  async open(
    key: number,
    { create, exclusive }: { readonly create: boolean; readonly exclusive: boolean },
    what: string,
  ): Promise<Container> {
    const container = this.#open.get(key) ?? new Container(key);
    this.#open.set(key, container);
    container.openCount++;
    try {
      await container.turns.run(async () => {
        if (container.areas === null) await this.#withAreas(container, (areas) => this.#refresh(container, areas));
        const isThere = container.areas?.length !== 0;
        if (isThere && create && exclusive) throw new CfsError("EXISTS", `${what}: it is there already`);
        if (!isThere && !create) throw new CfsError("NOT_FOUND", `${what}: ${this.#parts.medium.file.path} has no such container`);
        if (!isThere) await this.#create(container, what);
      });
      return container;
    } catch (reason) {
      this.close(container);
      throw reason;
    }
  }

  async #create(container: Container, what: string): Promise<void> {
    const { space, medium } = this.#parts;
    medium.mustBeSound();
    const [hold] = (await space.take(0, container.key, [], what)) as [Hold];
    this.#setRecord(container, hold.area, noRecord);
    this.#refresh(container, [hold.area]);
    space.changed(hold.area);
    space.handOver(hold);
  }

  /** No request of this caller is under way. */
  close(container: Container): void {
    if (--container.openCount > 0) return;
    if (container.key >= 0) return void this.#open.delete(container.key);
    const { space } = this.#parts;
    for (const area of container.pins) {
      const { extents } = area.records.get(container.key) ?? noRecord;
      area.records.delete(container.key);
      space.changed(area, listOf(extents));
      space.tables.unpin(area);
    }
  }

  /** It is durable when it resolves. The blocks stay until the last `close`. */
  unlink(container: Container, what: string): Promise<void> {
    const { space, onExtents } = this.#parts;
    return this.#change(container, async (areas) => {
      const { key } = container;
      if (key < 0) throw new CfsError("NOT_FOUND", `${what}: it was removed meanwhile`);
      this.#open.delete(key);
      onExtents(key, []);
      container.key = -++this.#namelessCount;
      for (const area of areas) {
        this.#setRecord(container, area, area.records.get(key) ?? noRecord);
        area.records.delete(key);
        space.tables.index.delete(key, area.index);
        space.changed(area);
      }
      await this.#storedTwice(areas);
    });
  }

  /** Gives the range blocks where it has none, and makes the container at least that long. */
  allocate(container: Container, begin: number, end: number, what: string): Promise<void> {
    const { space, medium, layout } = this.#parts;
    return this.#change(container, async (areas) => {
      mustFit(end, what);
      const holes = piecesOf(container.extents, begin, end).filter(({ block }) => block === hole);
      const holds = holes.length === 0 ? [] : await space.take(blocksIn(holes), container.key, container.areas ?? [], what);
      const runs = holds.flatMap((hold) => hold.runs);
      // An earlier punch of this range must not come back with an older copy of another area.
      await allEnded([medium.zero(runs), this.#storedTwice(areas)]).catch((reason: unknown) => {
        for (const hold of holds) space.giveBack(hold);
        throw reason;
      });
      const added = Map.groupBy(fill(holes, runs), ({ block }) => layout.areaOf(block));
      const all = [...new Set([...areas, ...holds.map(({ area }) => area)])];
      for (const area of all) area.pinCount++;
      try {
        this.#extend(container, all, Math.max(end, container.sizeBlocks), added);
        for (const hold of holds) space.handOver(hold);
        await this.#storedTwice(all);
        this.#refresh(container, all);
      } finally {
        for (const area of all) space.tables.unpin(area);
      }
    });
  }

  #extend(container: Container, areas: readonly Area[], sizeBlocks: number, added: ReadonlyMap<number, Piece[]> = new Map()): void {
    for (const area of areas) {
      const { extents } = area.records.get(container.key) ?? noRecord;
      this.#setRecord(container, area, { sizeBlocks, extents: extentsOf([...listOf(extents), ...(added.get(area.index) ?? [])]) });
      this.#parts.space.changed(area);
    }
  }

  punch(container: Container, begin: number, end: number): Promise<void> {
    return this.#change(container, (areas) => this.#free(container, areas, begin, end, Infinity));
  }

  truncate(container: Container, sizeBlocks: number, what: string): Promise<void> {
    return this.#change(container, async (areas) => {
      if (sizeBlocks <= container.sizeBlocks) return this.#free(container, areas, sizeBlocks, Infinity, sizeBlocks);
      mustFit(sizeBlocks, what);
      await this.#storedTwice(areas);
      this.#extend(container, areas, sizeBlocks);
      await this.#storedTwice(areas);
      this.#refresh(container, areas);
    });
  }

  #free(container: Container, areas: readonly Area[], begin: number, end: number, sizeMax: number): void {
    for (const area of areas) {
      const { sizeBlocks, extents } = area.records.get(container.key) ?? noRecord;
      const { kept, freed } = cut(extents, begin, end);
      if (freed.length === 0 && sizeBlocks <= sizeMax) continue;
      this.#setRecord(container, area, { sizeBlocks: Math.min(sizeBlocks, sizeMax), extents: kept });
      this.#parts.space.changed(area, freed, container.transfers);
    }
    this.#refresh(container, areas);
  }

  /** Covers the writes, punches and cuts that have resolved. */
  sync(container: Container): Promise<void> {
    const { medium, space } = this.#parts;
    return allEnded([medium.flushWrites(), space.tables.allStored("one", container.areas ?? [])]);
  }

  /** Resolves with the bytes before the end of the container. Holes give zeros. */
  async read(container: Container, target: Uint8Array, begin: number): Promise<number> {
    const { medium } = this.#parts;
    const end = Math.max(begin, Math.min(begin + target.length / blockBytes, container.sizeBlocks));
    await this.#transfer(container, piecesOf(container.extents, begin, end), async ({ logical, block, count }) => {
      const part = target.subarray((logical - begin) * blockBytes, (logical - begin + count) * blockBytes);
      if (block === hole) part.fill(0);
      else if ((await medium.io.read(medium.lanes.newData.file, part, block * blockBytes)) < part.length) throw medium.endsEarly(block);
    });
    return (end - begin) * blockBytes;
  }

  /** Calls `move` with the places of a range. They get no other owner until it has ended. */
  async write(container: Container, begin: number, end: number, what: string, move: (pieces: Piece[]) => Promise<void>): Promise<void> {
    let pieces = piecesOf(container.extents, begin, end);
    while (pieces.some(({ block }) => block === hole)) {
      await this.allocate(container, begin, end, what);
      pieces = piecesOf(container.extents, begin, end);
    }
    await this.#transfer(container, [pieces], move);
    this.#parts.medium.writtenCount++;
  }

  /** It must be called in the turn in which the places were looked up. */
  async #transfer<Part>({ transfers }: Container, parts: readonly Part[], move: (part: Part) => Promise<void>): Promise<void> {
    const moving = parts.length === 1 ? move(parts[0] as Part) : allEnded(parts.map(move));
    transfers.add(moving);
    try {
      await moving;
    } finally {
      transfers.delete(moving);
    }
  }

  #change(container: Container, work: (areas: readonly Area[]) => void | Promise<void>): Promise<void> {
    return container.turns.run(() => {
      this.#parts.medium.mustBeSound();
      return this.#withAreas(container, work);
    });
  }

  async #withAreas(container: Container, work: (areas: readonly Area[]) => void | Promise<void>): Promise<void> {
    const [{ tables }, areas] = [this.#parts.space, new Array<Area>()];
    try {
      for (const index of container.areas ?? tables.index.areasOf(container.key)) areas.push(await tables.pin(index));
      // An area can be lost, or its newer copy.
      for (const { index, records } of areas) if (!records.has(container.key)) tables.index.delete(container.key, index);
      await work(areas.filter(({ records }) => records.has(container.key)));
    } finally {
      for (const area of areas) tables.unpin(area);
    }
  }

  #storedTwice(areas: readonly Area[]): Promise<void> {
    return allEnded(areas.map((area) => this.#parts.space.tables.stored(area, "both")));
  }

  #setRecord({ key, pins }: Container, area: Area, record: AreaRecord): void {
    if (key >= 0 && !area.records.has(key)) this.#parts.space.tables.index.add(key, area.index);
    if (key < 0 && !pins.has(area)) {
      pins.add(area);
      area.pinCount++;
    }
    area.records.set(key, record);
  }

  /** Shows requests what the records say. */
  #refresh(container: Container, areas: readonly Area[]): void {
    const records = areas.map((area) => area.records.get(container.key) ?? noRecord);
    container.areas = areas.map(({ index }) => index);
    Object.assign(container, joinRecords(records));
    if (container.key >= 0) this.#parts.onExtents(container.key, container.extents);
  }
}

/** The whole container. */
export function joinRecords(records: readonly AreaRecord[]): AreaRecord {
  if (records.length <= 1) return records[0] ?? noRecord;
  const sizeBlocks = records.reduce((most, record) => Math.max(most, record.sizeBlocks), 0);
  return { sizeBlocks, extents: extentsOf(records.flatMap(({ extents }) => listOf(extents))) };
}

function mustFit(sizeBlocks: number, what: string): void {
  if (sizeBlocks > containerBlocksMax)
    throw new CfsError("FILE_TOO_LARGE", `${what}: a container on a device has at most ${containerBlocksMax * blockBytes} bytes`);
}
