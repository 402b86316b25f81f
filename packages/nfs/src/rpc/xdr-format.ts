/**
 * XDR (RFC 4506): big-endian words, and byte strings with padding to four bytes.
 *
 * A string here has one character for each byte. The reader checks every length before it uses it.
 */

/** The bytes are not what the procedure takes. */
export class XdrError extends Error {
  override readonly name: string = "XdrError";
}

const twoTo32 = 0x1_0000_0000;

export function padded(lengthBytes: number): number {
  return lengthBytes + (-lengthBytes & 3);
}

export class XdrReader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  /** Of the whole message. */
  get lengthBytes(): number {
    return this.#bytes.length;
  }

  /** What has not been read yet. */
  get rest(): Buffer {
    return this.#bytes.subarray(this.#at);
  }

  /** What has been read. */
  get passed(): Buffer {
    return this.#bytes.subarray(0, this.#at);
  }

  /** Passes bytes and their padding, and returns where they begin. */
  skip(lengthBytes: number): number {
    const begin = this.#at;
    const end = begin + padded(lengthBytes);
    if (end > this.#bytes.length) throw new XdrError(`the message ends at byte ${this.#bytes.length}, before byte ${end}`);
    this.#at = end;
    return begin;
  }

  u32(): number {
    const bytes = this.#bytes;
    const at = this.skip(4);
    return (
      (((bytes[at] as number) << 24) | ((bytes[at + 1] as number) << 16) | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number)) >>>
      0
    );
  }

  /** A length, or the value of an enumeration. */
  upTo(max: number): number {
    const value = this.u32();
    if (value > max) throw new XdrError(`${value} is more than ${max}`);
    return value;
  }

  bool(): boolean {
    return this.upTo(1) === 1;
  }

  /** Values from 2^53 on are rounded. */
  u64(): number {
    return this.u32() * twoTo32 + this.u32();
  }

  i64(): number {
    return (this.u32() | 0) * twoTo32 + this.u32();
  }

  bigint(): bigint {
    return this.#bytes.readBigUInt64BE(this.skip(8));
  }

  fixed(lengthBytes: number): string {
    const begin = this.skip(lengthBytes);
    return this.#bytes.toString("latin1", begin, begin + lengthBytes);
  }

  string(bytesMax: number = twoTo32): string {
    return this.fixed(this.upTo(bytesMax));
  }

  /** A view of the message. */
  bytes(bytesMax: number = twoTo32): Buffer {
    const lengthBytes = this.upTo(bytesMax);
    const begin = this.skip(lengthBytes);
    return this.#bytes.subarray(begin, begin + lengthBytes);
  }

  words(countMax: number): number[] {
    const words: number[] = [];
    for (let left = this.upTo(countMax); left > 0; left--) words.push(this.u32());
    return words;
  }
}

/** File data that a message carries without a copy. */
export interface Attachment {
  readonly lengthBytes: number;
  readonly parts: readonly Uint8Array[];
  release(): void;
}

export class XdrWriter {
  #bytes: Buffer = Buffer.allocUnsafe(320);
  #at = 0;
  readonly #attached: { readonly at: number; readonly data: Attachment }[] = [];
  #attachedBytes = 0;

  /** A place for `patch`, `rewind` and `views`. */
  get mark(): number {
    return this.#at;
  }

  get lengthBytes(): number {
    return this.#at + this.#attachedBytes;
  }

  #reserve(lengthBytes: number): number {
    const begin = this.#at;
    this.#at += lengthBytes;
    if (this.#at > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(2 * this.#at);
      this.#bytes.copy(larger, 0, 0, begin);
      this.#bytes = larger;
    }
    return begin;
  }

  patch(mark: number, value: number): this {
    const bytes = this.#bytes;
    bytes[mark] = value >>> 24;
    bytes[mark + 1] = value >>> 16;
    bytes[mark + 2] = value >>> 8;
    bytes[mark + 3] = value;
    return this;
  }

  wordAt(mark: number): number {
    return this.#bytes.readUInt32BE(mark);
  }

  u32(value: number): this {
    return this.patch(this.#reserve(4), value);
  }

  bool(value: boolean): this {
    return this.u32(value ? 1 : 0);
  }

  /** Negative values become their two's complement. */
  u64(value: number): this {
    return this.u32(Math.floor(value / twoTo32)).u32(value >>> 0);
  }

  bigint(value: bigint): this {
    const at = this.#reserve(8);
    this.#bytes.writeBigUInt64BE(value, at);
    return this;
  }

  /** Writes the first `lengthBytes` of the text, without a length. */
  fixed(text: string, lengthBytes: number = text.length): this {
    const at = this.#reserve(lengthBytes);
    for (let index = 0; index < lengthBytes; index++) this.#bytes[at + index] = text.charCodeAt(index);
    return this.#pad(lengthBytes);
  }

  #pad(lengthBytes: number): this {
    for (let at = this.#reserve(-lengthBytes & 3); at < this.#at; at++) this.#bytes[at] = 0;
    return this;
  }

  string(text: string): this {
    return this.u32(text.length).fixed(text);
  }

  words(words: readonly number[]): this {
    this.u32(words.length);
    for (const word of words) this.u32(word);
    return this;
  }

  /** Writes the data with its length. The writer owns it from now on. */
  attach(data: Attachment): this {
    return this.u32(data.lengthBytes).append(data);
  }

  /** As `attach`, without the length. Something must have been written before. */
  append(data: Attachment): this {
    this.#attached.push({ at: this.#at, data });
    this.#attachedBytes += data.lengthBytes;
    return this.#pad(data.lengthBytes);
  }

  /** Drops what was written after the mark, and releases its attachments. */
  rewind(mark: number): this {
    for (let last = this.#attached.at(-1); last !== undefined && last.at > mark; last = this.#attached.at(-1)) {
      this.#attached.pop();
      this.#attachedBytes -= last.data.lengthBytes;
      last.data.release();
    }
    this.#at = mark;
    return this;
  }

  /** The bytes after a mark that is before all attachments. */
  views(mark = 0): Uint8Array[] {
    const views: Uint8Array[] = [];
    let begin = mark;
    for (const { at, data } of this.#attached) {
      views.push(this.#bytes.subarray(begin, at), ...data.parts);
      begin = at;
    }
    if (begin < this.#at) views.push(this.#bytes.subarray(begin, this.#at));
    return views;
  }

  /** A copy of `views`. */
  text(mark = 0): string {
    return this.#attached.length === 0
      ? this.#bytes.toString("latin1", mark, this.#at)
      : Buffer.concat(this.views(mark)).toString("latin1");
  }
}
