/**
 * Small maps in memory that outlives the process. Records lie in chunks, and their fields are f64:
 *
 *     | size in fields | shelf | stamp | key | count of values | count of bytes | values | bytes |
 *
 * Sizes are powers of two and never change. Size 0 ends a chunk, and shelf 0 marks a free record.
 * Invariant: a process may end between any two stores. The shelf is stored last, and a record is
 * freed after the one that replaces it is whole. Of two with one key, the higher stamp counts.
 */
import { assert, ChurnMap } from "@cfs/core";

export interface MappedMemory {
  readonly memory: ArrayBuffer;
  /** The range reads as zeros afterwards. */
  release(offsetBytes: number, lengthBytes: number): void;
}

export interface ShelfRecord {
  readonly key: number;
  readonly values: readonly number[];
  /** Borrowed until the record is replaced or deleted. */
  readonly bytes: Uint8Array;
}

interface Chunk {
  readonly mapped: MappedMemory;
  readonly fields: Float64Array;
  readonly bytes: Uint8Array;
}

interface Place {
  readonly chunk: Chunk;
  readonly at: number;
}

const field = { size: 0, shelf: 1, stamp: 2, key: 3, valueCount: 4, byteCount: 5, values: 6 } as const;
export const chunkBytes: number = 16 << 20;
/** Of free records with more fields, only a few keep their pages. */
const smallFieldsMax = 8_192;
const warmCount = 4;

export class Shelves {
  readonly #mapChunk: (index: number) => MappedMemory;
  readonly #shelves: Map<number, Shelf> = new Map();
  /** By the leading zeros of their size. */
  readonly #free: Place[][] = Array.from({ length: 32 }, () => []);
  #chunkCount = 0;
  #chunk: Chunk;
  #end = 0;
  #stamp = 0;

  /** Takes over what the chunks hold. A chunk that was never used has zeros. */
  constructor(mapChunk: (index: number) => MappedMemory) {
    this.#mapChunk = mapChunk;
    const used: Place[] = [];
    this.#chunk = this.#map(0);
    for (let chunk = this.#chunk; chunk.fields[0] !== 0; chunk = this.#map(++this.#chunkCount)) {
      this.#chunk = chunk;
      for (this.#end = 0; (chunk.fields[this.#end] ?? 0) !== 0; this.#end += chunk.fields[this.#end] as number) {
        const place = { chunk, at: this.#end };
        if (read(place, field.shelf) === 0) this.free(place);
        else used.push(place);
      }
    }
    this.#chunkCount ||= 1;
    for (const place of used.toSorted((one, other) => read(one, field.stamp) - read(other, field.stamp))) {
      this.#stamp = read(place, field.stamp);
      this.shelf(read(place, field.shelf)).adopt(read(place, field.key), place);
    }
  }

  shelf(number: number): Shelf {
    const shelf = this.#shelves.get(number) ?? new Shelf(this, number);
    this.#shelves.set(number, shelf);
    return shelf;
  }

  write(shelf: number, key: number, values: readonly number[], bytes?: Uint8Array): Place {
    const byteCount = bytes?.length ?? 0;
    const size = 1 << (32 - Math.clz32(field.values + values.length + ((byteCount + 7) >>> 3) - 1));
    const place = this.#free[Math.clz32(size)]?.pop() ?? this.#append(size);
    const { chunk, at } = place;
    const { fields } = chunk;
    fields[at + field.stamp] = ++this.#stamp;
    fields[at + field.key] = key;
    fields[at + field.valueCount] = values.length;
    fields[at + field.byteCount] = byteCount;
    for (let index = 0; index < values.length; index++) fields[at + field.values + index] = values[index] as number;
    if (bytes !== undefined) chunk.bytes.set(bytes, 8 * (at + field.values + values.length));
    fields[at + field.shelf] = shelf;
    return place;
  }

  free(place: Place): void {
    const size = read(place, field.size);
    place.chunk.fields[place.at + field.shelf] = 0;
    const count = (this.#free[Math.clz32(size)] as Place[]).push(place);
    if (size > smallFieldsMax && count > warmCount) place.chunk.mapped.release(8 * (place.at + 1), 8 * (size - 1));
  }

  #append(size: number): Place {
    assert(8 * size <= chunkBytes, "a record fits into a chunk");
    if (8 * (this.#end + size) > chunkBytes) [this.#chunk, this.#end] = [this.#map(this.#chunkCount++), 0];
    this.#chunk.fields[this.#end] = size;
    this.#end += size;
    return { chunk: this.#chunk, at: this.#end - size };
  }

  #map(index: number): Chunk {
    const mapped = this.#mapChunk(index);
    return { mapped, fields: new Float64Array(mapped.memory), bytes: new Uint8Array(mapped.memory) };
  }
}

export class Shelf {
  readonly #shelves: Shelves;
  readonly #number: number;
  readonly #places: ChurnMap<number, Place> = new ChurnMap();

  constructor(shelves: Shelves, number: number) {
    this.#shelves = shelves;
    this.#number = number;
  }

  get size(): number {
    return this.#places.size;
  }

  has(key: number): boolean {
    return this.#places.has(key);
  }

  get(key: number): ShelfRecord | undefined {
    const place = this.#places.get(key);
    return place && recordAt(place);
  }

  /** In the order of their keys. */
  all(): ShelfRecord[] {
    const records = this.#places.values().map(recordAt);
    return records.toSorted((one, other) => one.key - other.key);
  }

  put(key: number, values: readonly number[], bytes?: Uint8Array): void {
    this.adopt(key, this.#shelves.write(this.#number, key, values, bytes));
  }

  adopt(key: number, place: Place): void {
    const old = this.#places.get(key);
    this.#places.set(key, place);
    if (old !== undefined) this.#shelves.free(old);
  }

  delete(key: number): void {
    const place = this.#places.get(key);
    if (place === undefined) return;
    this.#places.delete(key);
    this.#shelves.free(place);
  }
}

function read({ chunk, at }: Place, index: number): number {
  return chunk.fields[at + index] as number;
}

function recordAt(place: Place): ShelfRecord {
  const values: number[] = [];
  while (values.length < read(place, field.valueCount)) values.push(read(place, field.values + values.length));
  const begin = 8 * (place.at + field.values + values.length);
  return { key: read(place, field.key), values, bytes: place.chunk.bytes.subarray(begin, begin + read(place, field.byteCount)) };
}
