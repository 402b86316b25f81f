/**
 * The progress of all nodes that move data. A node that finishes or gives its shards away reports
 * no more, so a plain sum would forget what it has done.
 */
import { jointProgress } from "@cfs/core";
import type { Progress } from "@cfs/core";

export class JointHealing {
  /** By node: what it had done at its last report. */
  readonly #countedBytes = new Map<number, number>();
  #doneBytes = 0;
  #totalBytes = 0;

  /** Unless `isCurrent`, a shard that has moved can be in no report, or in two. */
  update(reports: ReadonlyMap<number, Progress | null>, isCurrent: boolean): Progress | null {
    for (const [node, report] of reports) {
      const beforeBytes = this.#countedBytes.get(node) ?? 0;
      const bytes = report?.doneBytes ?? 0;
      // Reports can overtake each other, so only one without work begins a new count.
      this.#doneBytes += Math.max(0, bytes - beforeBytes);
      this.#countedBytes.set(node, report === null ? 0 : Math.max(bytes, beforeBytes));
    }
    const working = [...reports.values()].filter((one) => one !== null);
    if (working.length === 0) {
      if (isCurrent) this.#reset();
      return null;
    }
    const sum = jointProgress(working);
    const doneBytes = this.#doneBytes;
    if (isCurrent || this.#totalBytes <= doneBytes) this.#totalBytes = doneBytes + sum.remainingBytes;
    return jointProgress([{ ...sum, doneBytes, remainingBytes: this.#totalBytes - doneBytes }]);
  }

  #reset(): void {
    this.#countedBytes.clear();
    this.#doneBytes = 0;
    this.#totalBytes = 0;
  }
}
