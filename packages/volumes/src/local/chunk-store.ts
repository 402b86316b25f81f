/**
 * What the back ends without a cluster have in common. One process has all records and maps in its
 * memory. An image is a map of chunks of one size. A copy of an image is a copy of its map, and
 * the first change of a shared chunk gives the image a chunk of its own.
 */
import { CfsError } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import type { Disk } from "../backend.ts";
import type { VolumeRecord } from "../volume-record.ts";
import type { BlockSet } from "./block-set.ts";
import { ChunkMap } from "./chunk-map.ts";
import { Gate } from "../gate.ts";

export interface Chunk {
  /** How many images have it. */
  userCount: number;
  blocks: BlockSet;
}

export interface Image<C extends Chunk> {
  readonly id: string;
  readonly chunks: ChunkMap<C>;
  /** Every access to the chunks passes it. */
  readonly gate: Gate;
  writer: Disk | null;
}

export type TableChange =
  | { readonly type: "record"; readonly name: string; readonly record: VolumeRecord | null }
  | { readonly type: "image"; readonly id: string; readonly source: string | null }
  | { readonly type: "remove"; readonly id: string };

/** Keeps the bytes. Ranges are whole blocks inside one chunk, and `index` counts chunks. */
export interface ChunkStore<C extends Chunk> {
  readonly location: string;
  readonly blocksPerChunk: number;
  readonly table: ImageTable<C>;
  /** All these blocks hold data. */
  read(chunk: C, block: number, target: Uint8Array): Awaitable<void>;
  /** Runs alone in its image if the chunk is shared. */
  write(image: Image<C>, index: number, block: number, data: Uint8Array): Awaitable<void>;
  /** Runs alone in its image. The chunk exists. */
  zero(image: Image<C>, index: number, begin: number, end: number): Awaitable<void>;
  change(change: TableChange): Awaitable<void>;
  flush(): Awaitable<void>;
  close(): Awaitable<void>;
}

export class ImageTable<C extends Chunk> {
  readonly records: Map<string, VolumeRecord> = new Map();
  readonly images: Map<string, Image<C>> = new Map();
  readonly #release: (chunk: C) => void;

  /** `release` is called when an image drops a chunk. It must lower `userCount`, now or later. */
  constructor(release: (chunk: C) => void) {
    this.#release = release;
  }

  image(id: string): Image<C> {
    const image = this.images.get(id);
    if (image === undefined) throw new CfsError("NOT_FOUND", `image ${id} does not exist`);
    return image;
  }

  put({ chunks }: Image<C>, index: number, chunk: C | null): void {
    const old = chunks.get(index);
    if (old === chunk) return;
    chunks.set(index, chunk);
    if (chunk !== null) chunk.userCount++;
    if (old !== undefined) this.#release(old);
  }

  apply(change: TableChange): void {
    if (change.type === "record") {
      if (change.record === null) this.records.delete(change.name);
      else this.records.set(change.name, change.record);
    } else if (change.type === "image") {
      const chunks = change.source === null ? new ChunkMap<C>() : this.image(change.source).chunks.copy();
      chunks.forEach((chunk) => void chunk.userCount++);
      this.images.set(change.id, { id: change.id, chunks, gate: new Gate(), writer: null });
    } else {
      const { chunks } = this.image(change.id);
      chunks.forEach(this.#release);
      chunks.clear();
      this.images.delete(change.id);
    }
  }

  /** The changes that make all records and images. An image can begin as a copy of another. */
  *outline(): Iterable<[change: TableChange, chunks: [index: number, chunk: C | null][]]> {
    for (const [name, record] of this.records) yield [{ type: "record", name, record }, []];
    const images = [...this.images.values()];
    const bases = ChunkMap.basesOf(images.map(({ chunks }) => chunks));
    for (const [position, { id, chunks }] of images.entries()) {
      const base = images[bases[position] ?? -1];
      yield [{ type: "image", id, source: base?.id ?? null }, chunks.changesSince(base?.chunks ?? new ChunkMap())];
    }
  }
}
