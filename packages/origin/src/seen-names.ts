/**
 * The hashes of the names of one listing, with 8 bytes for each. They lie in sorted runs, so no
 * turn sorts more than one run.
 */

const runLength = 1 << 18;

export class SeenNames {
  readonly #runs: Float64Array[] = [];
  #loose: number[] = [];

  add(hash: number): void {
    if (this.#loose.push(hash) === runLength) this.#seal();
  }

  has(hash: number): boolean {
    if (this.#loose.length > 0) this.#seal();
    return this.#runs.some((run) => {
      let [begin, end] = [0, run.length];
      while (begin < end) {
        const middle = (begin + end) >>> 1;
        if ((run[middle] as number) < hash) begin = middle + 1;
        else end = middle;
      }
      return run[begin] === hash;
    });
  }

  #seal(): void {
    this.#runs.push(Float64Array.from(this.#loose).sort());
    this.#loose = [];
  }
}
