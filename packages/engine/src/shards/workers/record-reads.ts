/**
 * Counts the records of shards that a node reads from its store: each get, and each row of a scan.
 * A record that a shard has in its cache does not count. Unlike time, the count shows on any
 * machine whether work grows with what is stored.
 */
import { currentWorker, noteProgress } from "./worker-guard.ts";

export class RecordReads {
  #total = 0;
  readonly #byWorker = new Map<string, number>();

  /** Also for mounts, admin calls and other nodes. */
  get total(): number {
    return this.#total;
  }

  of(worker: string): number {
    return this.#byWorker.get(worker) ?? 0;
  }

  note(count: number): void {
    this.#total += count;
    const worker = currentWorker();
    if (worker === null) return;
    this.#byWorker.set(worker, this.of(worker) + count);
    noteProgress();
  }
}
