/** The blocks that a file in memory takes of its drive, counted as a file system counts them. */
import { blockBytes } from "./io.ts";

const down = (bytes: number): number => Math.floor(bytes / blockBytes) * blockBytes;
const up = (bytes: number): number => Math.ceil(bytes / blockBytes) * blockBytes;

export class UsedBlocks {
  /** In bytes, in any order. No two of them touch. */
  #runs: readonly { readonly begin: number; readonly end: number }[] = [];

  get totalBytes(): number {
    return this.#runs.reduce((sum, { begin, end }) => sum + end - begin, 0);
  }

  /** What `add` would add. */
  missingBytes(beginBytes: number, endBytes: number): number {
    const [begin, end] = [down(beginBytes), up(endBytes)];
    return this.#runs.reduce((left, run) => left - Math.max(0, Math.min(end, run.end) - Math.max(begin, run.begin)), end - begin);
  }

  /** Each block that the range touches. */
  add(beginBytes: number, endBytes: number): void {
    if (this.missingBytes(beginBytes, endBytes) === 0) return;
    const added = { begin: down(beginBytes), end: up(endBytes) };
    const runs = [added];
    for (const run of this.#runs) {
      if (run.end < added.begin || run.begin > added.end) runs.push(run);
      else [added.begin, added.end] = [Math.min(added.begin, run.begin), Math.max(added.end, run.end)];
    }
    this.#runs = runs;
  }

  /** Only the blocks that lie in the range as a whole. */
  remove(beginBytes: number, endBytes: number): void {
    const [begin, end] = [up(beginBytes), down(endBytes)];
    if (begin >= end) return;
    const before = this.#runs.filter((run) => run.begin < begin).map((run) => ({ begin: run.begin, end: Math.min(run.end, begin) }));
    const behind = this.#runs.filter((run) => run.end > end).map((run) => ({ begin: Math.max(run.begin, end), end: run.end }));
    this.#runs = [...before, ...behind];
  }

  clone(): UsedBlocks {
    const copy = new UsedBlocks();
    copy.#runs = this.#runs;
    return copy;
  }
}
