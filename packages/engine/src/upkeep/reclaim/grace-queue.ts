/**
 * A queue whose entries must wait before their space is freed, because a read may still use it.
 * Many pages wait at the same time, so the wait does not limit the rate.
 *
 * Invariant: a ripe entry was seen a whole grace time ago, by this tenure.
 */
import type { KvKey } from "@cfs/namespace";
import { entriesPerPage, QueueCursor } from "./queue-cursor.ts";
import type { Queue } from "./queue-cursor.ts";

export class GraceQueue<Entry> {
  readonly cursor: QueueCursor;
  readonly #graceMs: number;
  /** The oldest come first. */
  readonly #ripeAtMs = new Map<Entry, number>();
  #nextLapMs = 0;

  constructor(queue: Queue, graceMs: number) {
    this.cursor = new QueueCursor(queue);
    this.#graceMs = graceMs;
  }

  get waitingCount(): number {
    return this.#ripeAtMs.size;
  }

  hasWork(nowMs: number): boolean {
    return this.waitingCount > 0 || this.cursor.isDue(nowMs);
  }

  /** Each lap also reads the entries that wait, so laps are rare while these are many. */
  async next(nowMs: number): Promise<KvKey[]> {
    if (!this.cursor.isInLap && this.waitingCount >= entriesPerPage && nowMs < this.#nextLapMs) return [];
    const keys = await this.cursor.next(nowMs);
    if (keys.length > 0) this.#nextLapMs = nowMs + this.#graceMs;
    return keys;
  }

  has(entry: Entry): boolean {
    return this.#ripeAtMs.has(entry);
  }

  isRipe(entry: Entry, nowMs: number): boolean {
    return (this.#ripeAtMs.get(entry) ?? Infinity) <= nowMs;
  }

  add(entry: Entry, nowMs: number): void {
    if (!this.has(entry)) this.#ripeAtMs.set(entry, nowMs + this.#graceMs);
  }

  delete(entry: Entry): void {
    this.#ripeAtMs.delete(entry);
  }

  /** At most a page. They stay until they are deleted. */
  ripe(nowMs: number): Entry[] {
    const entries: Entry[] = [];
    for (const [entry, ripeAtMs] of this.#ripeAtMs) if (ripeAtMs > nowMs || entries.push(entry) === entriesPerPage) break;
    return entries;
  }
}
