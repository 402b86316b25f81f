/** Which blocks of a chunk hold data: one bit for each. */
export class BlockSet {
  readonly #bits: Uint8Array;
  #count = 0;

  /** `capacity` is a multiple of 8. */
  constructor(capacity: number) {
    this.#bits = new Uint8Array(capacity / 8);
  }

  static parse(text: string, capacity: number): BlockSet {
    const set = new BlockSet(capacity);
    if (text === "all") {
      set.#bits.fill(0xff);
      set.#count = capacity;
    } else {
      set.#bits.set(Buffer.from(text, "base64"));
      set.#count = set.countBefore(capacity);
    }
    return set;
  }

  get text(): string {
    return this.isFull ? "all" : Buffer.from(this.#bits).toString("base64");
  }

  get count(): number {
    return this.#count;
  }

  get isFull(): boolean {
    return this.#count === this.#bits.length * 8;
  }

  has(block: number): boolean {
    return ((this.#bits[block >> 3] as number) & (1 << (block & 7))) !== 0;
  }

  countBefore(end: number): number {
    if (this.isFull) return end;
    let count = 0;
    for (let block = 0; block < end; block++) if (this.has(block)) count++;
    return count;
  }

  /** Returns whether anything has changed. */
  set(begin: number, end: number, hasData: boolean): boolean {
    const before = this.#count;
    for (let block = begin; block < end; block++) {
      if (this.has(block) === hasData) continue;
      this.#bits[block >> 3] = (this.#bits[block >> 3] as number) ^ (1 << (block & 7));
      this.#count += hasData ? 1 : -1;
    }
    return this.#count !== before;
  }

  /** The first block before `end` that differs from block `begin`, or else `end`. */
  runEnd(begin: number, end: number): number {
    if (this.isFull) return end;
    const hasData = this.has(begin);
    let block = begin + 1;
    while (block < end && this.has(block) === hasData) block++;
    return block;
  }

  /** The runs of blocks that hold data. A run goes on across a hole of up to `holeBlocksMax`. */
  *runs(holeBlocksMax = 0): Iterable<readonly [begin: number, end: number]> {
    const capacity = this.#bits.length * 8;
    let first = 0;
    for (let begin = 0, end = 0; begin < capacity; begin = end) {
      end = this.runEnd(begin, capacity);
      if (this.has(begin) || (begin > 0 && end < capacity && end - begin <= holeBlocksMax)) continue;
      if (first < begin) yield [first, begin];
      first = end;
    }
    if (first < capacity) yield [first, capacity];
  }

  copy(): BlockSet {
    const set = new BlockSet(this.#bits.length * 8);
    set.#bits.set(this.#bits);
    set.#count = this.#count;
    return set;
  }
}
