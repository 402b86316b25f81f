/**
 * Whether a drive behaves as a hard disk, and when a user has last needed it.
 *
 * The class alone does not tell: many virtual drives claim to rotate and are fast. The time of
 * reads alone does not either, because a busy machine delays those of an SSD.
 */
import type { Clock } from "@cfs/core";

export interface DiskUseParts {
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  /** As the table of drives has it now. */
  readonly driveClass: () => string | undefined;
  /** The reads that drive threads have made for mounts since the last call. */
  readonly takeThreadReads: () => readonly [quickCount: number, slowCount: number];
}

/** A read is slow from this time on, plus that of its bytes. The drive threads have these too. */
const seekMsMin = 2;
const bytesPerMs = 500_000;
/** A slow read adds 1 to the score, and a quick one takes 2 off. From the half on it is a disk. */
const scoreMax = 16;

/** A class with a name of the administrator can have any drives. */
export function mayBeDisk(driveClass: string | undefined): boolean {
  return driveClass !== undefined && driveClass !== "ssd" && driveClass !== "nvme";
}

export class DiskUse {
  readonly #parts: DiskUseParts;
  #score = 0;
  #userCount = 0;
  #lastUserMs = Number.NEGATIVE_INFINITY;

  constructor(parts: DiskUseParts) {
    this.#parts = parts;
  }

  get isDisk(): boolean {
    this.#askThreads();
    return this.#score >= scoreMax / 2 && mayBeDisk(this.#parts.driveClass());
  }

  /** A new drive has had no reads that could tell. */
  get mayBeDisk(): boolean {
    return mayBeDisk(this.#parts.driveClass());
  }

  /** For how long no user has needed the drive. */
  get unusedMs(): number {
    this.#askThreads();
    return this.#userCount > 0 ? 0 : this.#parts.clock.monotonicMs() - this.#lastUserMs;
  }

  /** Notes a request that has just begun, and returns it. `readBytes` is 0 unless it reads. */
  watch<T>(request: Promise<T>, readBytes: number, isOfUser: boolean): Promise<T> {
    const { clock } = this.#parts;
    const slowAtMs = clock.monotonicMs() + seekMsMin + readBytes / bytesPerMs;
    if (isOfUser) this.#userCount++;
    const ended = (): void => {
      const nowMs = clock.monotonicMs();
      if (readBytes > 0) this.#count(Number(nowMs < slowAtMs), Number(nowMs >= slowAtMs));
      if (!isOfUser) return;
      this.#userCount--;
      this.#lastUserMs = nowMs;
    };
    request.then(ended, ended);
    return request;
  }

  #askThreads(): void {
    const [quickCount, slowCount] = this.#parts.takeThreadReads();
    this.#count(quickCount, slowCount);
    if (quickCount + slowCount > 0) this.#lastUserMs = this.#parts.clock.monotonicMs();
  }

  #count(quickCount: number, slowCount: number): void {
    this.#score = Math.min(scoreMax, Math.max(0, this.#score + slowCount - 2 * quickCount));
  }
}
