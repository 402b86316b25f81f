/**
 * Little-endian readers and writers for the binary formats of cfs.
 *
 * Invariant: a reader never reads past its end; a short or malformed input is CORRUPT, never undefined behaviour.
 * Varints are LEB128 with at most 8 bytes, so that every value is a safe integer.
 */
import { assert } from "./assert.ts";
import { CfsError } from "./errors.ts";

const loopBytesMax = 96;
const copiedBytesMax = 16 << 10;
const safeMax = Number.MAX_SAFE_INTEGER;

/** Grows as it is written; `take()` gives the bytes and starts anew. One writer may be reused for many records. */
export class ByteWriter {
  #bytes: Buffer;
  #length = 0;
  /** While `gather` runs: what comes before the bytes in the writer. */
  #pieces: Uint8Array[] | null = null;

  constructor(initialBytes = 256) {
    this.#bytes = Buffer.allocUnsafeSlow(initialBytes);
  }

  get length(): number {
    return this.#length;
  }

  #room(count: number): number {
    const at = this.#length;
    if (at + count > this.#bytes.length) {
      const grown = Buffer.allocUnsafeSlow(Math.max(this.#bytes.length * 2, at + count));
      this.#bytes.copy(grown, 0, 0, at);
      this.#bytes = grown;
    }
    this.#length = at + count;
    return at;
  }

  /** Forgets what was written and not taken: a shared writer begins so, lest a failure leave something behind. */
  begin(): this {
    this.#length = 0;
    return this;
  }

  u8(value: number): this {
    const at = this.#room(1);
    this.#bytes[at] = value;
    return this;
  }

  u16(value: number): this {
    const at = this.#room(2);
    this.#bytes.writeUInt16LE(value, at);
    return this;
  }

  u32(value: number): this {
    const at = this.#room(4);
    this.#bytes.writeUInt32LE(value, at);
    return this;
  }

  /** A safe integer in 8 bytes; negative values as two's complement. */
  i64(value: number): this {
    const at = this.#room(8);
    const high = Math.floor(value / 0x1_0000_0000);
    this.#bytes.writeUInt32LE(value - high * 0x1_0000_0000, at);
    this.#bytes.writeInt32LE(high, at + 4);
    return this;
  }

  /** A non-negative safe integer in 1 to 8 bytes. */
  varint(value: number): this {
    // Written as it is, it could never be read again.
    assert(value >= 0 && value <= safeMax, "a varint is a safe integer and not negative");
    let at = this.#room(8);
    const bytes = this.#bytes;
    // `&` gives the low bits of any safe integer, and is much faster than `%` of a large one.
    for (; value >= 0x80; value = Math.floor(value / 0x80)) bytes[at++] = (value & 0x7f) | 0x80;
    bytes[at] = value;
    this.#length = at + 1;
    return this;
  }

  /** varint count, then each number as a varint. */
  varints(values: readonly number[]): this {
    this.varint(values.length);
    for (const value of values) this.varint(value);
    return this;
  }

  /** varint count, then what `write` makes of each item. */
  list<Item>(items: readonly Item[], write: (writer: ByteWriter, item: Item) => unknown): this {
    this.varint(items.length);
    for (const item of items) write(this, item);
    return this;
  }

  /** Raw bytes without a length. */
  raw(bytes: Uint8Array): this {
    const at = this.#room(bytes.length);
    this.#bytes.set(bytes, at);
    return this;
  }

  /** varint length, then the bytes. */
  bytes(bytes: Uint8Array): this {
    this.varint(bytes.length);
    if (this.#pieces === null || bytes.length <= copiedBytesMax) return this.raw(bytes);
    this.#pieces.push(this.take(), bytes);
    return this;
  }

  /** What `write` writes, in pieces. Large arguments of `bytes` are among them without a copy. */
  gather(write: () => void): Uint8Array[] {
    const pieces: Uint8Array[] = [];
    this.#pieces = pieces;
    try {
      this.begin();
      write();
      if (this.#length > 0) pieces.push(this.take());
      return pieces;
    } finally {
      this.#pieces = null;
    }
  }

  /** varint length, then one byte per char code (0 to 255): for names. */
  latin1(text: string): this {
    this.varint(text.length);
    const at = this.#room(text.length);
    const bytes = this.#bytes;
    if (text.length > loopBytesMax) bytes.write(text, at, text.length, "latin1");
    else for (let index = 0; index < text.length; index++) bytes[at + index] = text.charCodeAt(index);
    return this;
  }

  utf8(text: string): this {
    // Names of fields are short and ASCII, and a buffer for each costs more than all the rest.
    let isPlain = text.length <= loopBytesMax;
    for (let at = 0; isPlain && at < text.length; at++) isPlain = text.charCodeAt(at) < 0x80;
    return isPlain ? this.latin1(text) : this.bytes(Buffer.from(text, "utf8"));
  }

  /**
   * A copy of what was written; the writer is empty afterwards. Small copies share slabs of 8 KiB, which spares the garbage collector an
   * ArrayBuffer each: whoever keeps one for long copies it out.
   */
  take(): Uint8Array {
    const copy = Buffer.allocUnsafe(this.#length);
    // Most records are so short that a loop is faster than a call into the runtime.
    if (this.#length > loopBytesMax) this.#bytes.copy(copy, 0, 0, this.#length);
    else for (let at = 0; at < this.#length; at++) copy[at] = this.#bytes[at] as number;
    this.#length = 0;
    return copy;
  }

  /** What was written, without a copy: borrowed until the next call. The writer is empty afterwards. */
  lend(): Uint8Array {
    const lent = this.#bytes.subarray(0, this.#length);
    this.#length = 0;
    return lent;
  }
}

/** Reads what ByteWriter wrote. `what` names the structure in errors. The input is borrowed; `bytes()` returns views of it. */
export class ByteReader {
  readonly #bytes: Buffer;
  readonly #what: string;
  #at = 0;

  constructor(bytes: Uint8Array, what: string) {
    this.#bytes = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.#what = what;
  }

  get remaining(): number {
    return this.#bytes.length - this.#at;
  }

  #take(count: number): number {
    const at = this.#at;
    if (count > this.#bytes.length - at) {
      throw new CfsError("CORRUPT", `${this.#what} ends early: ${count} bytes wanted at ${at} of ${this.#bytes.length}`);
    }
    this.#at = at + count;
    return at;
  }

  u8(): number {
    return this.#bytes[this.#take(1)] as number;
  }

  u16(): number {
    return this.#bytes.readUInt16LE(this.#take(2));
  }

  u32(): number {
    return this.#bytes.readUInt32LE(this.#take(4));
  }

  i64(): number {
    const at = this.#take(8);
    const value = this.#bytes.readInt32LE(at + 4) * 0x1_0000_0000 + this.#bytes.readUInt32LE(at);
    if (value > safeMax || value < -safeMax) throw new CfsError("CORRUPT", `${this.#what} holds a number past 2^53`);
    return value;
  }

  varint(): number {
    const first = this.u8();
    return first < 0x80 ? first : this.#longVarint(first & 0x7f);
  }

  #longVarint(value: number): number {
    let scale = 0x80;
    for (let count = 1; count < 8; count++) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (value > safeMax) break;
        return value;
      }
      scale *= 0x80;
    }
    throw new CfsError("CORRUPT", `${this.#what} holds a varint past 2^53`);
  }

  varints(): number[] {
    const values: number[] = [];
    for (let left = this.varint(); left > 0; left--) values.push(this.varint());
    return values;
  }

  /** A view of the next `count` bytes of the input. */
  raw(count: number): Uint8Array {
    const at = this.#take(count);
    return this.#bytes.subarray(at, at + count);
  }

  bytes(): Uint8Array {
    return this.raw(this.varint());
  }

  latin1(): string {
    const count = this.varint();
    const at = this.#take(count);
    return this.#bytes.toString("latin1", at, at + count);
  }

  utf8(): string {
    const count = this.varint();
    const at = this.#take(count);
    return this.#bytes.toString("utf8", at, at + count);
  }

  /** Everything must have been read: trailing bytes are CORRUPT. */
  end(): void {
    if (this.remaining !== 0) throw new CfsError("CORRUPT", `${this.#what} has ${this.remaining} bytes too many`);
  }
}
