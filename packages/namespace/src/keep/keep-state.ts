/**
 * The part of a shard's state that retention and cache directories add.
 *
 * Invariants: the sums count the records of both lists. While a list is empty, no call reads it
 * from the store.
 */
import type { InodeNumber } from "@cfs/core";
import * as keys from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { scanCache } from "../state/kv-scan.ts";
import type { StoreParts } from "../state/kv-scan.ts";
import { RecordCache } from "../state/record-cache.ts";
import { keepSettingsCodec, keepSumsCodec, lockedFileCodec, waitingFileCodec } from "./keep-format.ts";
import type { Due, KeepSettings, KeepSums, LockedFile, WaitingFile } from "./keep-records.ts";

type Cache = Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain" | "dirtyBetween">;

const fewRecords = 4;

export class KeepState {
  readonly caches: readonly Cache[];
  readonly #parts: StoreParts;
  readonly #settingsRecord: RecordCache<KvKey, KeepSettings>;
  readonly #sumsRecord: RecordCache<KvKey, KeepSums>;
  readonly #locked: RecordCache<KvKey, LockedFile>;
  readonly #waiting: RecordCache<KvKey, WaitingFile>;
  #settings: KeepSettings;
  #sums: KeepSums;

  constructor(parts: StoreParts) {
    const { kv } = parts;
    const keyOf = (key: KvKey): KvKey => key;
    this.#parts = parts;
    this.#settingsRecord = new RecordCache(kv, { keyOf, ...keepSettingsCodec }, fewRecords);
    this.#sumsRecord = new RecordCache(kv, { keyOf, ...keepSumsCodec }, fewRecords);
    this.#locked = new RecordCache(kv, { keyOf, ...lockedFileCodec }, fewRecords);
    this.#waiting = new RecordCache(kv, { keyOf, ...waitingFileCodec }, fewRecords);
    this.caches = [this.#settingsRecord, this.#sumsRecord, this.#locked, this.#waiting];
    this.#settings = this.#settingsRecord.get(keys.keepSettingsKey) ?? { number: 0, defaults: [], caches: [] };
    this.#sums = this.#sumsRecord.get(keys.keepSumsKey) ?? { lockedCount: 0, heldCount: 0, waitingCount: 0 };
  }

  get settings(): KeepSettings {
    return this.#settings;
  }

  get sums(): KeepSums {
    return this.#sums;
  }

  setSettings(settings: KeepSettings): void {
    this.#settings = settings;
    this.#settingsRecord.set(keys.keepSettingsKey, settings);
  }

  #count(name: keyof KeepSums, wasCounted: boolean, isCounted: boolean): void {
    if (wasCounted === isCounted) return;
    this.#sums = { ...this.#sums, [name]: Math.max(0, this.#sums[name] + (isCounted ? 1 : -1)) };
    this.#sumsRecord.set(keys.keepSumsKey, this.#sums);
  }

  locked(due: Due): LockedFile | null {
    return this.#sums.lockedCount === 0 ? null : this.#locked.get(keys.dueKey("locked", due));
  }

  setLocked(due: Due, file: LockedFile | null): void {
    const old = this.locked(due);
    this.#locked.set(keys.dueKey("locked", due), file);
    this.#count("lockedCount", old !== null, file !== null);
    this.#count("heldCount", old?.isHeld === true, file?.isHeld === true);
  }

  waiting(due: Due): WaitingFile | null {
    return this.#sums.waitingCount === 0 ? null : this.#waiting.get(keys.dueKey("waiting", due));
  }

  setWaiting(due: Due, file: WaitingFile | null): void {
    const old = this.waiting(due);
    this.#waiting.set(keys.dueKey("waiting", due), file);
    this.#count("waitingCount", old !== null, file !== null);
  }

  /** The worker finds out whether a default covers the directory: that needs other shards. */
  arrived(ino: InodeNumber, directory: InodeNumber): void {
    const due = { ino, dueSec: 0 };
    this.setWaiting(due, { directory, round: (this.waiting(due)?.round ?? 0) + 1, stamp: "", sinceSec: 0 });
  }

  /** Those that are due first come first; fewer than `limit` only at the end. */
  async list(list: keys.DueList, after: Due | null, limit: number): Promise<Due[]> {
    if (this.#sums[`${list}Count`] === 0) return [];
    const cache = list === "locked" ? this.#locked : this.#waiting;
    const { begin, end } = keys.dueRanges[list];
    const found = await scanCache(this.#parts, cache, {
      begin: after === null ? begin : keys.keyAfter(keys.dueKey(list, after)),
      end,
      limit,
    });
    return found.map(({ key }) => keys.parseDueKey(key));
  }
}
