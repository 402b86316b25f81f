/**
 * The journal keeps packed writes until their shard makes a checkpoint, which is rare. Where that
 * space matters, this asks for checkpoints early.
 */
import { pause } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Capacity } from "@cfs/drives";
import type { PackQueue } from "../pack/pack-queue.ts";
import type { NodeLog } from "../../shards/node-log.ts";
import type { Replicas } from "../../shards/replicas.ts";
import type { Shards } from "../../shards/shards.ts";

export interface JournalWasteParts {
  readonly log: Pick<NodeLog, "log" | "fileBytes">;
  readonly replicas: Pick<Replicas, "driver">;
  readonly queue: Pick<PackQueue, "bytes">;
  readonly capacity: Pick<Capacity, "availableBytes" | "spend">;
  readonly shards: Pick<Shards, "usage">;
  readonly clock: Clock;
}

/** A drive has whole copies of the journal, and only a quarter of each segment. */
const costFactor = 4;
/** With more free space, the reserve covers what is written between two measurements. */
const shortBytes = 1 << 30;
/** A journal that keeps its length for so long is needed, as for a follower that is behind. */
const patienceMs = 3_000;
/** Writers pause once for so many new files of the journal, and more often at the very end. */
const filesPerPause = 4;
const [packLookMs, packLooksMax] = [100, 50];
/** All replicas make a checkpoint in this time, and see that nothing uses their payloads. */
const releaseMs = 1_000;

export class JournalWaste {
  readonly #parts: JournalWasteParts;
  #last = { bytes: 0, atMs: 0 };
  #retryAtMs = 0;
  /** The fewest files since the last pause. */
  #fileCountMin = 1;
  #pause: Promise<void> | null = null;

  constructor(parts: JournalWasteParts) {
    this.#parts = parts;
  }

  /** A write has gone to the journal. Its admission has counted only its later segment. */
  written(bytes: number): void {
    const { capacity } = this.#parts;
    if (capacity.availableBytes < shortBytes) capacity.spend((costFactor / 2) * bytes);
  }

  /**
   * Null, or what writers have to wait for. One unpacked write keeps the payloads of its whole run
   * of entries. So under steady writes the journal could take the space that the packer needs.
   */
  pace(): Promise<void> | null {
    const { log, capacity } = this.#parts;
    const { fileCount } = log.log;
    this.#fileCountMin = Math.min(this.#fileCountMin, fileCount);
    // So many more files would take all free space.
    const leftCount = capacity.availableBytes / (costFactor * log.fileBytes);
    if (fileCount > leftCount && fileCount - this.#fileCountMin >= Math.max(1, Math.min(filesPerPause, leftCount / 2)))
      this.#pause ??= this.#awaitRelease().finally(() => ([this.#pause, this.#fileCountMin] = [null, log.log.fileCount]));
    return this.#pause;
  }

  async #awaitRelease(): Promise<void> {
    const { shards, clock } = this.#parts;
    const isPacking = (): boolean => shards.usage().journalLiveBytes > 0;
    for (let look = 0; look < packLooksMax && isPacking(); look++) await pause(clock, packLookMs);
    await pause(clock, releaseMs);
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
