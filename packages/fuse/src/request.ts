/**
 * A cursor over requests in the device's memory: moved from slot to slot, so that the hot path
 * allocates nothing.
 *
 * fuse_in_header: | length 4 | opcode 4 | unique 8 | nodeid 8 | uid 4 | gid 4 | pid 4 | extension words 2 | padding 2 |
 * Invariant: nothing outside the request is ever read; what the kernel could not have sent is a
 * CfsError, never a crash. 64-bit fields are two u32 reads. `unique` stays two words: bit 63 marks
 * a request that was sent again.
 */
import { CfsError, rootInode, type InodeNumber, type Name } from "@cfs/core";
import { inHeaderBytes, rootNodeId } from "./protocol.ts";

const high = 0x1_0000_0000;
const highSafeMax = 0x1f_ffff;
const nameBytesMax = 255;
const inodeMin = 65_536;

/** Unique numbers count up from 1, so they stay exact. */
export function keyOf(low: number, upper: number): number {
  return upper === 0 ? low : (upper & 0x7fff_ffff) * high + low;
}

export class Request {
  readonly #words: Uint32Array;
  readonly #bytes: Buffer;
  /** Word index of the header, byte offsets of the body's begin and end. */
  #header = 0;
  #begin = 0;
  #end = 0;
  #textEnd = 0;
  /** Each close(2) of a process names the same lock owner. */
  #lastHex = { low: -1, upper: -1, text: "" };

  constructor(memory: ArrayBuffer) {
    this.#words = new Uint32Array(memory);
    this.#bytes = Buffer.from(memory);
  }

  /**
   * Moves to the request of `lengthBytes` at `offsetBytes` (a multiple of 8). False when it is not
   * a whole request.
   */
  moveTo(offsetBytes: number, lengthBytes: number): boolean {
    this.#header = offsetBytes >>> 2;
    this.#begin = offsetBytes + inHeaderBytes;
    this.#end = offsetBytes + lengthBytes;
    if (lengthBytes < inHeaderBytes || this.#word(0) !== lengthBytes) return false;
    const extensionBytes = (this.#word(9) & 0xffff) * 8;
    if (extensionBytes > lengthBytes - inHeaderBytes) return false;
    this.#end -= extensionBytes;
    return true;
  }

  #word(index: number): number {
    return this.#words[this.#header + index] as number;
  }

  get opcode(): number {
    return this.#word(1);
  }

  get uniqueLow(): number {
    return this.#word(2);
  }

  get uniqueHigh(): number {
    return this.#word(3);
  }

  get uid(): number {
    return this.#word(6);
  }

  get gid(): number {
    return this.#word(7);
  }

  get pid(): number {
    return this.#word(8);
  }

  /** Bytes after the header, extensions left out. */
  get bodyBytes(): number {
    return this.#end - this.#begin;
  }

  /** The inode of the header. STALE_HANDLE for a number that cfs never gave out. */
  get ino(): InodeNumber {
    return inodeOfNode(this.#word(4), this.#word(5));
  }

  /** The same as the kernel numbers it, and not checked. */
  get node(): number {
    return this.#word(5) * high + this.#word(4);
  }

  /** Body fields, by byte offset. The dispatcher has checked that the fixed part is there. */
  u32(offset: number): number {
    return this.#words[(this.#begin + offset) >>> 2] as number;
  }

  /** A non-negative safe integer; anything larger is INVALID. */
  u64(offset: number): number {
    const at = (this.#begin + offset) >>> 2;
    const upper = this.#words[at + 1] as number;
    if (upper > highSafeMax) throw new CfsError("INVALID", `FUSE opcode ${this.opcode}: the field at ${offset} passes 2^53`);
    return upper * high + (this.#words[at] as number);
  }

  /** As text, for numbers that only name something: 16 hex digits. */
  hex64(offset: number): string {
    const low = this.u32(offset);
    const upper = this.u32(offset + 4);
    if (low !== this.#lastHex.low || upper !== this.#lastHex.upper) this.#lastHex = { low, upper, text: hex32(upper) + hex32(low) };
    return this.#lastHex.text;
  }

  bigint(offset: number): bigint {
    return (BigInt(this.u32(offset + 4)) << 32n) | BigInt(this.u32(offset));
  }

  /** A file offset or size: FILE_TOO_LARGE past 2^53-1. */
  offset64(offset: number): number {
    const at = (this.#begin + offset) >>> 2;
    const upper = this.#words[at + 1] as number;
    if (upper > highSafeMax) throw new CfsError("FILE_TOO_LARGE", `FUSE opcode ${this.opcode}: the offset at ${offset} passes 2^53-1`);
    return upper * high + (this.#words[at] as number);
  }

  /**
   * A signed 64-bit number, or the nearest safe integer: times end there, and no file reaches so
   * far.
   */
  i64(offset: number): number {
    const at = (this.#begin + offset) >>> 2;
    const value = ((this.#words[at + 1] as number) | 0) * high + (this.#words[at] as number);
    return Math.min(Math.max(value, Number.MIN_SAFE_INTEGER), Number.MAX_SAFE_INTEGER);
  }

  /** An inode number in the body. */
  inode(offset: number): InodeNumber {
    return inodeOfNode(this.u32(offset), this.u32(offset + 4));
  }

  /** The NUL-ended byte string at `offset`; `next` is then the offset after it. */
  text(offset: number): string {
    const from = this.#begin + offset;
    if (from >= this.#end) throw new CfsError("CORRUPT", `FUSE opcode ${this.opcode}: no string at ${offset}`);
    let end = from;
    while (end < this.#end && this.#bytes[end] !== 0) end++;
    if (end === this.#end) throw new CfsError("CORRUPT", `FUSE opcode ${this.opcode}: no end of the string at ${offset}`);
    this.#textEnd = end;
    return this.#bytes.toString("latin1", from, end);
  }

  /** Body offset after the string that `text` or `name` read last. */
  get next(): number {
    return this.#textEnd + 1 - this.#begin;
  }

  name(offset: number): Name {
    const text = this.text(offset);
    if (text.length > nameBytesMax) throw new CfsError("NAME_TOO_LONG", `a name of ${text.length} bytes; ${nameBytesMax} are allowed`);
    if (text.length === 0 || text.includes("/")) throw new CfsError("INVALID", "an empty name, or one with a slash");
    return text as Name;
  }

  /** A view of `length` bytes at `offset`: borrowed until the batch ends. */
  view(offset: number, length: number): Uint8Array {
    const from = this.#begin + offset;
    if (length > this.#end - from) {
      throw new CfsError("CORRUPT", `FUSE opcode ${this.opcode}: ${length} bytes announced, ${this.#end - from} there`);
    }
    return this.#bytes.subarray(from, from + length);
  }

  /** A copy of `length` bytes at `offset`, for what outlives the batch. */
  copy(offset: number, length: number): Uint8Array {
    return Uint8Array.prototype.slice.call(this.view(offset, length)) as Uint8Array;
  }
}

function hex32(value: number): string {
  return value.toString(16).padStart(8, "0");
}

function inodeOfNode(low: number, upper: number): InodeNumber {
  if (low === rootNodeId && upper === 0) return rootInode;
  // The files in snapshots have negative numbers.
  const value = (upper | 0) * high + low;
  if (!Number.isSafeInteger(value) || Math.abs(value) < inodeMin)
    throw new CfsError("STALE_HANDLE", `no inode has the node number ${value}`);
  return value as InodeNumber;
}
