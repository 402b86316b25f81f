/**
 * Which leases this mount has given back, and when. That tells which answers of the server are too
 * old, and what other mounts are likely to ask for again. What happened to a slot counts for each
 * of its inodes.
 */
import { isSlotKey, slotOfKey } from "@cfs/core";
import type { Clock, LeaseKey } from "@cfs/core";

/**
 * A lease that was given back is asked for again: for so long the kernel is told nothing that it
 * would have to forget.
 */
const contestedMs = 10_000;
/** After a change of what others use too, the next one is expected for this long. */
const writerMs = 1_000;
const inodesMax = 16_384;

interface Past {
  /** The last release, by `releaseCount`. */
  releasedAt: number;
  contestedUntilMs: number;
  writerUntilMs: number;
  /** Another mount has waited for it. */
  wasWanted: boolean;
}

export class LeaseHistory {
  readonly #clock: Clock;
  readonly #slots: Map<LeaseKey, Past> = new Map();
  /** The oldest comes first. The slot of each is in `#slots`. */
  readonly #inodes: Map<LeaseKey, Past> = new Map();
  releaseCount = 0;
  /** No answer counts that was asked for before this `releaseCount`. */
  #voidAt = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Another mount wants the key. */
  contest(key: LeaseKey): void {
    const past = this.#touch(key);
    [past.contestedUntilMs, past.wasWanted] = [this.#clock.monotonicMs() + contestedMs, true];
  }

  /** Another mount may read the key from now on. */
  shared(key: LeaseKey, isWanted: boolean): void {
    this.#touch(key).wasWanted ||= isWanted;
  }

  /** `wasChanged` is null if nobody has wanted the lease. */
  released(key: LeaseKey, wasChanged: boolean | null): void {
    const past = this.#touch(key);
    past.releasedAt = ++this.releaseCount;
    // Mounts that only read now would go on to take turns with leases to write.
    if (wasChanged !== null) past.writerUntilMs = wasChanged ? this.#clock.monotonicMs() + writerMs : 0;
  }

  voidAnswers(): void {
    this.#voidAt = ++this.releaseCount;
  }

  isContested(key: LeaseKey): boolean {
    return this.#isAhead(this.#latest(key, "contestedUntilMs"));
  }

  wasContestedWithin(key: LeaseKey, spanMs: number): boolean {
    const untilMs = this.#latest(key, "contestedUntilMs");
    return untilMs > 0 && this.#isAhead(untilMs - contestedMs + spanMs);
  }

  isWriter(key: LeaseKey): boolean {
    return this.#isAhead(this.#latest(key, "writerUntilMs"));
  }

  /** Whether a lease on exactly this key was given back, also in part. Old inodes are forgotten. */
  has(key: LeaseKey): boolean {
    return (isSlotKey(key) ? this.#slots : this.#inodes).has(key);
  }

  wasWanted(ino: LeaseKey): boolean {
    return this.#inodes.get(ino)?.wasWanted === true;
  }

  isUnbrokenSince(key: LeaseKey, releaseCount: number): boolean {
    return Math.max(this.#voidAt, this.#latest(key, "releasedAt")) <= releaseCount;
  }

  #isAhead(timeMs: number): boolean {
    return timeMs > 0 && this.#clock.monotonicMs() < timeMs;
  }

  #latest(key: LeaseKey, field: Exclude<keyof Past, "wasWanted">): number {
    const ofSlot = this.#slots.get(slotOfKey(key));
    return ofSlot === undefined ? 0 : Math.max(ofSlot[field], this.#inodes.get(key)?.[field] ?? 0);
  }

  #touch(key: LeaseKey): Past {
    if (!isSlotKey(key)) this.#touch(slotOfKey(key));
    const all = isSlotKey(key) ? this.#slots : this.#inodes;
    const past = all.get(key) ?? { releasedAt: 0, contestedUntilMs: 0, writerUntilMs: 0, wasWanted: false };
    all.delete(key);
    all.set(key, past);
    if (this.#inodes.size > inodesMax) this.#forgetOldest();
    return past;
  }

  #forgetOldest(): void {
    for (const [key, { releasedAt }] of this.#inodes) {
      if (this.#inodes.size <= inodesMax / 2) return;
      this.#voidAt = Math.max(this.#voidAt, releasedAt);
      this.#inodes.delete(key);
    }
  }
}
