/**
 * Numbers that the servers of a bed share with the program that measures them, in one small file.
 * So a drive can note the count of records at the very moment of its first change. An admin call
 * would come thousands of records late.
 */
import { closeSync, constants, openSync, readSync, writeSync } from "node:fs";
import { join } from "node:path";

/**
 * By drive: hollow fragments `added` and `freed`. By server: records `read`, and those of them that
 * workers have read. `first` has the sums of these two at the awaited change.
 */
const rows = ["added", "freed", "read", "readByWorkers", "first", "awaited"] as const;
type Row = (typeof rows)[number];
export type Change = "added" | "freed";
const columnCount = 32;

export class Tally implements Disposable {
  readonly #fd: number;
  readonly #row = new Float64Array(columnCount);

  constructor(base: string) {
    this.#fd = openSync(join(base, "tally"), constants.O_RDWR | constants.O_CREAT);
  }

  #read(row: Row): Float64Array {
    readSync(this.#fd, this.#row.fill(0), 0, this.#row.byteLength, rows.indexOf(row) * this.#row.byteLength);
    return this.#row;
  }

  #set(row: Row, column: number, value: number): void {
    writeSync(this.#fd, Float64Array.of(value), 0, 8, 8 * (rows.indexOf(row) * columnCount + column));
  }

  get(row: Row, column: number): number {
    return this.#read(row)[column] ?? 0;
  }

  sum(row: Row): number {
    return this.#read(row).reduce((sum, value) => sum + value, 0);
  }

  /** Only one process adds to a column. */
  add(row: Row, column: number, count: number): void {
    this.#set(row, column, this.get(row, column) + count);
  }

  note(change: Change, drive: number, count: number): void {
    this.add(change, drive, count);
    if (this.get("awaited", rows.indexOf(change)) === 0) return;
    this.#set("first", 0, this.sum("read"));
    this.#set("first", 1, this.sum("readByWorkers"));
    this.#set("awaited", rows.indexOf(change), 0);
  }

  /** The result gives the records between now and the next such change, or null before that. */
  watch(change: Change, row: "read" | "readByWorkers"): () => number | null {
    const [before, column] = [this.sum(row), rows.indexOf(change)];
    this.#set("awaited", column, 1);
    return () => (this.get("awaited", column) === 1 ? null : this.get("first", row === "read" ? 0 : 1) - before);
  }

  [Symbol.dispose](): void {
    closeSync(this.#fd);
  }
}
