/**
 * The journal keeps packed writes until their shard makes a checkpoint, which is rare. Where that
 * space matters, this asks for checkpoints early.
 */
import type { Clock } from "@cfs/core";
import type { Capacity } from "@cfs/drives";
import type { PackQueue } from "../pack/pack-queue.ts";
import type { NodeLog } from "../shards/node-log.ts";
import type { Replicas } from "../shards/replicas.ts";

export interface JournalWasteParts {
  readonly log: Pick<NodeLog, "log" | "fileBytes">;
  readonly replicas: Pick<Replicas, "driver">;
  readonly queue: Pick<PackQueue, "bytes">;
  readonly capacity: Pick<Capacity, "availableBytes" | "spend">;
  readonly clock: Pick<Clock, "monotonicMs">;
}

/** A drive has whole copies of the journal, and only a quarter of each segment. */
const costFactor = 4;
/** With more free space, the reserve covers what is written between two measurements. */
const shortBytes = 1 << 30;
/** A journal that keeps its length for so long is needed, as for a follower that is behind. */
const patienceMs = 3_000;

export class JournalWaste {
  readonly #parts: JournalWasteParts;
  #last = { bytes: 0, atMs: 0 };
  #retryAtMs = 0;

  constructor(parts: JournalWasteParts) {
    this.#parts = parts;
  }

  /** A write has gone to the journal. Its admission has counted only its later segment. */
  written(bytes: number): void {
    const { capacity } = this.#parts;
    if (capacity.availableBytes < shortBytes) capacity.spend((costFactor / 2) * bytes);
  }

  /** Space for file data that old journal files may soon give back. */
  comingBytes(): number {
    const { log, queue, capacity, clock } = this.#parts;
    const oldBytes = costFactor * (log.log.fileCount - 1) * log.fileBytes;
    const bytes = oldBytes > capacity.availableBytes ? oldBytes + queue.bytes : 0;
    if (bytes !== this.#last.bytes) this.#last = { bytes, atMs: clock.monotonicMs() };
    return clock.monotonicMs() < this.#last.atMs + patienceMs ? bytes : 0;
  }

  trim(): void {
    const { driver } = this.#parts.replicas;
    const nowMs = this.#parts.clock.monotonicMs();
    // A follower that was behind has limited the last checkpoints.
    if (this.comingBytes() === 0 && (this.#last.bytes === 0 || nowMs < this.#retryAtMs)) return;
    this.#retryAtMs = nowMs + patienceMs;
    for (const group of driver.groups) driver.compact(group);
  }
}
