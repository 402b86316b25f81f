/**
 * Which writes share a segment, and so skip the log. A mount groups the writes that it stores
 * itself, and a server those that reach it with their payload.
 *
 * Invariant: a group has writes of one shard in their order, and never changes once it is sealed.
 */
import { assert } from "@cfs/core";
import { allottedWritesMax } from "./format/allotment-format.ts";
import type { NumberedWrite } from "./format/allotment-format.ts";

export interface GroupThresholds {
  /** A smaller write joins no group. */
  readonly writeBytesMin: number;
  /** A smaller group goes through the log. */
  readonly groupBytesMin: number;
}

export const groupThresholds: GroupThresholds = { writeBytesMin: 64 << 10, groupBytesMin: 512 << 10 };

export class WriteGroup<Write extends NumberedWrite> {
  readonly writes: Write[] = [];
  bytes = 0;
  readonly #shard: number;
  readonly #bytesMin: number;
  readonly #bytesMax: number;
  #isSealed = false;

  constructor(shard: number, bytesMin: number, bytesMax: number) {
    this.#shard = shard;
    this.#bytesMin = bytesMin;
    this.#bytesMax = bytesMax;
  }

  get isFull(): boolean {
    return this.bytes >= this.#bytesMax || this.writes.length >= allottedWritesMax;
  }

  get skipsLog(): boolean {
    return this.bytes >= this.#bytesMin;
  }

  /** False: that write has to begin another group. */
  takes(shard: number, lengthBytes: number): boolean {
    return !this.#isSealed && !this.isFull && shard === this.#shard && this.bytes + lengthBytes <= this.#bytesMax;
  }

  /** The first write, or one that the group `takes`. */
  add(write: Write, lengthBytes: number): void {
    assert(!this.#isSealed, "a write joins only a group whose segment is not being stored");
    this.writes.push(write);
    this.bytes += lengthBytes;
  }

  seal(): void {
    this.#isSealed = true;
  }
}
