/**
 * A log of checksummed frames. The NFS stores, volumes and pools keep their changes in one.
 *
 *   | mark | checksum of the rest 4 | length of each part 4 | fields | parts |
 *
 * Invariant: a reader gets only whole frames, and none behind the first one that is not whole.
 * Whether that place is a torn write or damage, only the owner knows, because it decides the syncs.
 * An owner that uses space again changes the mark or the checksum's seed, so old frames fail too.
 * The checksum does not cover the mark. So a mark that changes needs its header inside one sector.
 */

export interface FrameLayout {
  /** What each frame begins with. */
  readonly mark?: Uint8Array;
  /** The size of the owner's own fields in the header. */
  readonly fieldBytes?: number;
  /** Default 1. */
  readonly partCount?: 1 | 2;
  /** Of both views in a row. Only a layout with two parts gets `more`, which is never empty. */
  readonly checksum: (bytes: Uint8Array, more?: Uint8Array) => number;
}

/** Fills the target from this position of the log, and returns how many bytes there were. */
export type ReadAt = (position: number, target: Buffer) => Promise<number>;

const noMark = new Uint8Array(0);
const readAheadBytes = 4 << 20;
/** A longer frame counts as not whole, so a damaged length allocates no more. */
const frameBytesMax = 2 ** 31 - 1 - readAheadBytes;

export class FrameLog {
  readonly fieldsAt: number;
  readonly headerBytes: number;
  readonly #mark: Uint8Array;
  readonly #lengthsAt: number;
  readonly #checksum: FrameLayout["checksum"];

  constructor({ mark = noMark, fieldBytes = 0, partCount = 1, checksum }: FrameLayout) {
    this.#mark = mark;
    this.#checksum = checksum;
    this.#lengthsAt = mark.length + 4;
    this.fieldsAt = this.#lengthsAt + 4 * partCount;
    this.headerBytes = this.fieldsAt + fieldBytes;
  }

  /**
   * Completes the header of `head`, which has its fields and the first part. The second part stays
   * where it is, so that file data is not copied.
   */
  seal(head: Buffer, second: Uint8Array = noMark): Buffer {
    head.set(this.#mark);
    head.writeUInt32LE(head.length - this.headerBytes, this.#lengthsAt);
    if (this.fieldsAt > this.#lengthsAt + 4) head.writeUInt32LE(second.length, this.#lengthsAt + 4);
    const rest = head.subarray(this.#lengthsAt);
    head.writeUInt32LE(second.length === 0 ? this.#checksum(rest) : this.#checksum(rest, second), this.#mark.length);
    return head;
  }

  /** How many bytes the frame at the begin of these needs, as far as they tell. */
  lengthOf(bytes: Buffer): number {
    let lengthBytes = this.headerBytes;
    if (bytes.length >= this.headerBytes) for (let at = this.#lengthsAt; at < this.fieldsAt; at += 4) lengthBytes += bytes.readUInt32LE(at);
    return lengthBytes;
  }

  /** The frame at the begin of the bytes, as a view. Null unless it is whole. */
  first(bytes: Buffer): Buffer | null {
    const end = this.lengthOf(bytes);
    if (end > bytes.length || !bytes.subarray(0, this.#mark.length).equals(this.#mark)) return null;
    return this.#checksum(bytes.subarray(this.#lengthsAt, end)) === bytes.readUInt32LE(this.#mark.length) ? bytes.subarray(0, end) : null;
  }

  firstPart(frame: Buffer): Buffer {
    return frame.subarray(this.headerBytes, this.headerBytes + frame.readUInt32LE(this.#lengthsAt));
  }

  /** The whole frames from `begin` on. Each stays valid after the next is read. */
  async *read(readAt: ReadAt, begin: number, end: number): AsyncGenerator<Buffer> {
    let rest: Buffer = Buffer.alloc(0);
    for (let position = begin; ;) {
      const wantedBytes = this.lengthOf(rest);
      if (position + wantedBytes > end || wantedBytes > frameBytesMax) return;
      if (rest.length < wantedBytes) {
        const target = Buffer.alloc(Math.min(wantedBytes + readAheadBytes, end - position));
        rest = target.subarray(0, await readAt(position, target));
        if (rest.length < wantedBytes) return;
        continue;
      }
      const frame = this.first(rest);
      if (frame === null) return;
      yield frame;
      position += frame.length;
      rest = rest.subarray(frame.length);
    }
  }
}
