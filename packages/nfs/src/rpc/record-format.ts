/**
 * Record marking (RFC 5531, section 11): how RPC messages travel in a TCP stream.
 *
 * Fragment: | is the last one: 1 bit | lengthBytes: 31 bits | bytes |
 */
import { XdrError } from "./xdr-format.ts";
import type { XdrWriter } from "./xdr-format.ts";

export interface RecordMemory {
  take(lengthBytes: number): Buffer;
  give(buffer: Buffer): void;
}

const lastFragment = 0x8000_0000;

/** Fills in the first word of a message, which was left free for this. */
export function sealRecord(message: XdrWriter): XdrWriter {
  return message.patch(0, lastFragment + message.lengthBytes - 4);
}

export class RecordReader {
  readonly #memory: RecordMemory;
  readonly #bytesMax: number;
  #header = 0;
  #headerBytes = 0;
  #record: Buffer | null = null;
  #filledBytes = 0;
  #fragmentEnd = 0;

  constructor(memory: RecordMemory, bytesMax: number) {
    this.#memory = memory;
    this.#bytesMax = bytesMax;
  }

  get heldBytes(): number {
    return this.#record?.length ?? 0;
  }

  /** What the fragment still lacks. A caller may fill it directly, and then calls `filled`. */
  get gap(): Buffer | null {
    return this.#record === null || this.#filledBytes === this.#fragmentEnd
      ? null
      : this.#record.subarray(this.#filledBytes, this.#fragmentEnd);
  }

  filled(lengthBytes: number): void {
    this.#filledBytes += lengthBytes;
    if (this.#filledBytes === this.#fragmentEnd && this.#header < lastFragment) this.#headerBytes = 0;
  }

  get #isComplete(): boolean {
    return this.#headerBytes === 4 && this.#filledBytes === this.#fragmentEnd;
  }

  /** Consumes bytes until a record is complete, and returns where it stopped. */
  push(bytes: Buffer, begin: number, end: number): number {
    let at = begin;
    while (at < end && !this.#isComplete) {
      if (this.#headerBytes < 4) {
        this.#header = ((this.#header << 8) | (bytes[at++] as number)) >>> 0;
        if (++this.#headerBytes === 4) this.#beginFragment();
      } else {
        const count = bytes.copy(this.#record as Buffer, this.#filledBytes, at, Math.min(end, at + this.#fragmentEnd - this.#filledBytes));
        at += count;
        this.filled(count);
      }
    }
    return at;
  }

  #beginFragment(): void {
    this.#fragmentEnd += this.#header & ~lastFragment;
    if (this.#fragmentEnd > this.#bytesMax) throw new XdrError(`a record has ${this.#fragmentEnd} bytes; the limit is ${this.#bytesMax}`);
    this.#record ??= this.#memory.take(this.#header >= lastFragment ? this.#fragmentEnd : this.#bytesMax);
    this.filled(0);
  }

  /** The complete record, which the caller gives back to the memory. */
  take(): Buffer | null {
    if (this.#record === null || !this.#isComplete) return null;
    const record = this.#record.length === this.#filledBytes ? this.#record : this.#record.subarray(0, this.#filledBytes);
    this.#record = null;
    this.#headerBytes = this.#filledBytes = this.#fragmentEnd = 0;
    return record;
  }

  close(): void {
    if (this.#record !== null) this.#memory.give(this.#record);
    this.#record = null;
  }
}
