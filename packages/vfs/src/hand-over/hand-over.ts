/**
 * What the next worker of a mount needs, in a sparse file that the supervisor keeps
 * (docs/internals/hand-over.md). The workers keep it up to date, because they can end at any
 * moment.
 *
 * Any change of an area or of the records of a shelf needs a new `handOverVersion`. A new shelf
 * needs none: it is empty after an older worker, and such a worker leaves its records alone.
 */
import { CfsError } from "@cfs/core";
import type { ClientCommand } from "@cfs/namespace";
import { CountTable } from "./count-table.ts";
import { chunkBytes, Shelves } from "./shelves.ts";
import type { MappedMemory, Shelf } from "./shelves.ts";

export const handOverVersion = 1;

const gib = 2 ** 30;
/** Offsets in the file. The note of the supervisor comes first. */
export const handOverAreas: Readonly<Record<"header" | "device" | "names" | "changes" | "lookups" | "shelves", number>> = {
  header: 1 << 16, device: gib, names: 2 * gib, changes: 3 * gib, lookups: 4 * gib, shelves: 128 * gib,
}; // prettier-ignore
export const handOverBytes: number = 1024 * gib;
/** Fields of the header, each an f64. */
const field = { version: 0, lastNumber: 1, lookupBytes: 2 } as const;

const shelfNumbers = {
  facts: 1, requests: 2, effects: 3, files: 4, directories: 5, orphans: 6, errors: 7, lockHolders: 8, locks: 9,
  snapshotBlocks: 10, snapshotFiles: 11, snapshotLocks: 12, backings: 13, versions: 14,
} as const; // prettier-ignore
const factKeys = { config: 1, negotiated: 2, history: 3, servers: 4, top: 5, isShutDown: 6, device: 7, lineage: 8, clientId: 9 } as const;

export type MapMemory = (offsetBytes: number, lengthBytes: number) => MappedMemory;

export function mustKnowHandOver(version: number): void {
  if (version === handOverVersion) return;
  throw new CfsError("NOT_SUPPORTED", `the mount hands its state over in version ${version}, and this release reads ${handOverVersion}`);
}

export class HandOver {
  readonly map: MapMemory;
  /** How many lookups of each inode the kernel holds. After a kill, a count can be too high. */
  readonly lookups: CountTable;
  /** The number of the kernel's request for which code runs now; 0 for none. */
  request = 0;
  /** `request` is about to get this command. `runBytes`: the length of the write that it joins. */
  onCommand: (command: ClientCommand, seq: number, runBytes: number) => void = () => undefined;
  readonly #header: Float64Array;
  readonly #shelves: Shelves;
  readonly #tables: Map<number, MappedMemory> = new Map();

  constructor(map: MapMemory) {
    this.map = map;
    this.#header = new Float64Array(map(handOverAreas.header, 4096).memory);
    mustKnowHandOver((this.#header[field.version] ||= handOverVersion));
    this.#shelves = new Shelves((index) => map(handOverAreas.shelves + index * chunkBytes, chunkBytes));
    const leftBytes = this.#header[field.lookupBytes] as number;
    this.lookups = new CountTable({
      left: leftBytes === 0 ? null : this.#table(leftBytes).memory,
      replace: (lengthBytes, fill) => this.#replaceTable(lengthBytes, fill),
    });
  }

  shelf(name: keyof typeof shelfNumbers): Shelf {
    return this.#shelves.shelf(shelfNumbers[name]);
  }

  /** Facts change seldom, and are kept as JSON. Undefined if nobody has noted this one. */
  fact(name: keyof typeof factKeys): unknown {
    const record = this.shelf("facts").get(factKeys[name]);
    return record && JSON.parse(Buffer.from(record.bytes).toString());
  }

  note(name: keyof typeof factKeys, value: unknown): void {
    this.shelf("facts").put(factKeys[name], [], Buffer.from(JSON.stringify(value)));
  }

  /** No worker of this mount has had it before. */
  newNumber(): number {
    return ++(this.#header[field.lastNumber] as number);
  }

  /** For a step that runs later, but for the present request. */
  bound<T>(step: () => T): () => T {
    const { request } = this;
    if (request === 0) return step;
    return () => {
      const before = this.request;
      this.request = request;
      try {
        return step();
      } finally {
        this.request = before;
      }
    };
  }

  /** Lengths double, so each has a place of its own. It begins at a page, also of 64 KiB. */
  #table(lengthBytes: number): MappedMemory {
    const table = this.#tables.get(lengthBytes) ?? this.map(handOverAreas.lookups + 16 * lengthBytes, lengthBytes);
    this.#tables.set(lengthBytes, table);
    return table;
  }

  #replaceTable(lengthBytes: number, fill: (memory: ArrayBuffer) => void): void {
    const [oldBytes, table] = [this.#header[field.lookupBytes] as number, this.#table(lengthBytes)];
    table.release(0, lengthBytes);
    fill(table.memory);
    this.#header[field.lookupBytes] = lengthBytes;
    if (oldBytes !== 0) this.#table(oldBytes).release(0, oldBytes);
  }
}
