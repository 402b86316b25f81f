/**
 * The names of blocks that a client has learned, in 40 bytes each. A Map would need four times as
 * much, and the garbage collector would visit millions of entries.
 *
 *     slot  | ino f64 | version f64, or the cut negated | block f64 | name 16 |       ino 0: free
 *
 * A block has one bucket. A full bucket doubles the table, or at its maximum loses a slot.
 * Invariant: a name is found only for the content for which it was set.
 */
import { assert, blockNameBytes } from "@cfs/core";
import type { BlockName } from "@cfs/core";
import type { StoredFile } from "@cfs/vfs";

type Content = Pick<StoredFile, "cut" | "ino" | "version">;

const slotFields = 5;
const nameField = 3;
const bucketSlots = 16;
const bucketFields = bucketSlots * slotFields;
const bucketBytes = 8 * bucketFields;
const firstBucketCount = 16;

function tagOf({ cut, version }: Content): number {
  return cut > 0 ? -cut : version;
}

function mix(sum: number, word: number): number {
  const product = Math.imul(sum ^ word, 0x9e37_79b1);
  return product ^ (product >>> 15);
}

export class NameTable {
  readonly #bucketsMax: number;
  #fields: Float64Array = new Float64Array(firstBucketCount * bucketFields);
  #bytes: Buffer = Buffer.from(this.#fields.buffer);
  #lossCount = 0;

  constructor(bytesMax: number) {
    this.#bucketsMax = Math.floor(bytesMax / bucketBytes);
  }

  get sizeBytes(): number {
    return this.#bytes.length;
  }

  get(file: Content, block: number): BlockName | null {
    const tag = tagOf(file);
    const at = this.#slotOf(file.ino, tag, block);
    if (at < 0 || this.#fields[at] === 0 || this.#fields[at + 1] !== tag) return null;
    return this.#bytes.toString("latin1", 8 * (at + nameField), 8 * (at + slotFields));
  }

  set(file: Content, block: number, name: BlockName): void {
    assert(name.length === blockNameBytes && file.version >= 0, "a name fills its slot, and no version looks like a cut");
    const tag = tagOf(file);
    if (this.#slotOf(file.ino, tag, block) < 0) this.#grow();
    let at = this.#slotOf(file.ino, tag, block);
    if (at < 0) at = this.#bucketOf(file.ino, tag, block) + (this.#lossCount++ % bucketSlots) * slotFields;
    this.#fields.set([file.ino, tag, block], at);
    this.#bytes.write(name, 8 * (at + nameField), "latin1");
  }

  /** All versions of a live block share a slot, so a file that changes leaves nothing behind. */
  #bucketOf(ino: number, tag: number, block: number): number {
    const hash = mix(mix(mix(mix(0, ino), ino / 2 ** 32), block), Math.min(tag, 0));
    return ((hash >>> 0) % (this.#fields.length / bucketFields)) * bucketFields;
  }

  /** That of the block, or else a free one, or else -1. */
  #slotOf(ino: number, tag: number, block: number): number {
    const fields = this.#fields;
    const first = this.#bucketOf(ino, tag, block);
    for (let at = first; at < first + bucketFields; at += slotFields) {
      if (fields[at] === 0) return at;
      if (fields[at] === ino && fields[at + 2] === block && Math.min(fields[at + 1] as number, 0) === Math.min(tag, 0)) return at;
    }
    return -1;
  }

  #grow(): void {
    const old = this.#fields;
    const length = Math.min(2 * old.length, this.#bucketsMax * bucketFields);
    if (length <= old.length) return;
    this.#fields = new Float64Array(length);
    this.#bytes = Buffer.from(this.#fields.buffer);
    // As words, because the bits of a name may be those of a NaN, which a copy need not keep.
    const source = new Int32Array(old.buffer);
    const target = new Int32Array(this.#fields.buffer);
    for (let from = 0; from < old.length; from += slotFields) {
      const to = old[from] === 0 ? -1 : this.#slotOf(old[from] as number, old[from + 1] as number, old[from + 2] as number);
      for (let word = 0; to >= 0 && word < 2 * slotFields; word++) target[2 * to + word] = source[2 * from + word] as number;
    }
  }
}
