/**
 * Which writes share a segment, and so skip the log. A mount groups the writes that it stores
 * itself, and a server those that reach it with their payload.
 *
 * Invariants: a group has writes of one shard in their order, and never changes once it is sealed.
 * Only a stream passes the usual size. So a large segment is one range of one file, and dies whole.
 */
import { assert } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Write as WriteCommand } from "@cfs/namespace";
import { allottedWritesMax, streamWritesMax } from "../format/allotment-format.ts";
import type { NumberedWrite } from "../format/allotment-format.ts";

/** A range of a file that goes into a segment. */
export interface SegmentPiece {
  /** The bytes in order; borrowed until the segment is stored. */
  readonly views: readonly Uint8Array[];
  readonly lengthBytes: number;
  readonly ino: InodeNumber;
  readonly offsetBytes: number;
}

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
  readonly shard: number;
  readonly #bytesMin: number;
  readonly #bytesMax: number;
  readonly #streamBytesOf: (ino: InodeNumber) => number;
  /** Where the next write continues all others; null if there is no such place. */
  #end: { readonly ino: InodeNumber; readonly offsetBytes: number } | null = null;
  #isSealed = false;
  protected writesMax: number = allottedWritesMax;

  /** `streamBytesOf` says how large the segments of a stream into a file may be at present. */
  constructor(shard: number, bytesMin: number, bytesMax: number, streamBytesOf: (ino: InodeNumber) => number = () => 0) {
    this.#streamBytesOf = streamBytesOf;
    this.shard = shard;
    this.#bytesMin = bytesMin;
    this.#bytesMax = bytesMax;
  }

  get isFull(): boolean {
    return !this.#hasRoom(1) && !this.#hasStreamRoom(1);
  }

  /** It may pass the usual size. */
  get isStream(): boolean {
    return this.#end !== null && this.#streamBytesOf(this.#end.ino) > this.#bytesMax;
  }

  #hasRoom(lengthBytes: number): boolean {
    return this.bytes + lengthBytes <= this.#bytesMax && this.writes.length < this.writesMax;
  }

  #hasStreamRoom(lengthBytes: number): boolean {
    return this.#end !== null && this.bytes + lengthBytes <= this.#streamBytesOf(this.#end.ino) && this.writes.length < streamWritesMax;
  }

  #isContinuedBy({ ino, offsetBytes }: WriteCommand): boolean {
    return ino === this.#end?.ino && offsetBytes === this.#end.offsetBytes;
  }

  get skipsLog(): boolean {
    return this.bytes >= this.#bytesMin;
  }

  /** False: that write has to begin another group. */
  takes(shard: number, lengthBytes: number, command?: WriteCommand): boolean {
    if (this.#isSealed || shard !== this.shard) return false;
    return this.#hasRoom(lengthBytes) || (command !== undefined && this.#isContinuedBy(command) && this.#hasStreamRoom(lengthBytes));
  }

  /** The first write, or one that the group `takes`. */
  add(write: Write, lengthBytes: number): void {
    assert(!this.#isSealed, "a write joins only a group whose segment is not being stored");
    const { command } = write;
    // A writer under a range lease leaves its last group open, so that group must fit a small
    // window.
    const mayStream = lengthBytes >= groupThresholds.writeBytesMin && command.isShared !== true;
    const isInRow = mayStream && (this.writes.length === 0 || this.#isContinuedBy(command));
    this.#end = isInRow ? { ino: command.ino, offsetBytes: command.offsetBytes + lengthBytes } : null;
    this.writes.push(write);
    this.bytes += lengthBytes;
  }

  seal(): void {
    this.#isSealed = true;
  }
}
