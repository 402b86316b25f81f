/**
 * Where the payloads of one group lie in the log, by the index of their entry: columns of numbers,
 * for a log may hold a million of them.
 *
 * Invariant: rows are in the order of their indexes, one for each index. A row's number is good
 * until the next change.
 */
import { assert } from "@cfs/core";

export interface PayloadPlace {
  readonly term: number;
  /** The file of the log and the place of the record in it whose payload this is. */
  readonly fileId: number;
  readonly offsetBytes: number;
  readonly sizeBytes: number;
}

const rowsMin = 16;

export class PayloadPlaces {
  #size = 0;
  #indexes: Float64Array = new Float64Array(0);
  #terms: Float64Array = new Float64Array(0);
  /** File, offset and size of each row. */
  #places: Uint32Array = new Uint32Array(0);

  get size(): number {
    return this.#size;
  }

  /** The first row at or behind `index`. */
  #lowerBound(index: number): number {
    let low = 0;
    let high = this.#size;
    // Most often it is a new one, or the last.
    if (high > 0 && (this.#indexes[high - 1] as number) < index) return high;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#indexes[middle] as number) < index) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Row of an index, or -1. */
  rowOf(index: number): number {
    const row = this.#lowerBound(index);
    return row < this.#size && this.#indexes[row] === index ? row : -1;
  }

  fileIdAt(row: number): number {
    return this.#places[3 * row] as number;
  }

  offsetAt(row: number): number {
    return this.#places[3 * row + 1] as number;
  }

  sizeAt(row: number): number {
    return this.#places[3 * row + 2] as number;
  }

  termAt(row: number): number {
    return this.#terms[row] as number;
  }

  get(index: number): PayloadPlace | null {
    const row = this.rowOf(index);
    return row === -1 ? null : this.#at(row);
  }

  #at(row: number): PayloadPlace {
    return { term: this.termAt(row), fileId: this.fileIdAt(row), offsetBytes: this.offsetAt(row), sizeBytes: this.sizeAt(row) };
  }

  has(index: number): boolean {
    return this.rowOf(index) !== -1;
  }

  set(index: number, term: number, fileId: number, offsetBytes: number, sizeBytes: number): void {
    const row = this.#lowerBound(index);
    if (row === this.#size || this.#indexes[row] !== index) this.#insert(row);
    this.#indexes[row] = index;
    this.#terms[row] = term;
    this.#places[3 * row] = fileId;
    this.#places[3 * row + 1] = offsetBytes;
    this.#places[3 * row + 2] = sizeBytes;
  }

  #insert(row: number): void {
    if (this.#size === this.#indexes.length) this.#resize(Math.max(rowsMin, 2 * this.#size));
    this.#move(row + 1, row, this.#size);
    this.#size++;
  }

  #resize(capacity: number): void {
    assert(capacity >= this.#size, "no row is lost");
    const [indexes, terms, places] = [new Float64Array(capacity), new Float64Array(capacity), new Uint32Array(3 * capacity)];
    indexes.set(this.#indexes.subarray(0, this.#size));
    terms.set(this.#terms.subarray(0, this.#size));
    places.set(this.#places.subarray(0, 3 * this.#size));
    this.#indexes = indexes;
    this.#terms = terms;
    this.#places = places;
  }

  delete(index: number): void {
    if (this.has(index)) this.#keep(() => false, index, index);
  }

  /** Rows from `index` on go. */
  deleteFrom(index: number): void {
    this.#size = this.#lowerBound(index);
  }

  /** Rows of a file go. They are all among these indexes. */
  deleteFile(fileId: number, firstIndex = 0, lastIndex: number = Infinity): void {
    this.#keep((row) => this.fileIdAt(row) !== fileId, firstIndex, lastIndex);
    if (this.#indexes.length > rowsMin && this.#size < this.#indexes.length / 4) this.#resize(Math.max(rowsMin, 2 * this.#size));
  }

  #keep(isKept: (row: number) => boolean, firstIndex: number, lastIndex: number): void {
    const end = this.#lowerBound(lastIndex + 1);
    let to = this.#lowerBound(firstIndex);
    for (let row = to; row < end; row++) if (isKept(row)) this.#move(to++, row, row + 1);
    this.#move(to, end, this.#size);
    this.#size -= end - to;
  }

  #move(to: number, begin: number, end: number): void {
    if (to === begin || begin === end) return;
    this.#indexes.copyWithin(to, begin, end);
    this.#terms.copyWithin(to, begin, end);
    this.#places.copyWithin(3 * to, 3 * begin, 3 * end);
  }

  *[Symbol.iterator](): Generator<[number, PayloadPlace]> {
    for (let row = 0; row < this.#size; row++) yield [this.#indexes[row] as number, this.#at(row)];
  }
}
