/**
 * The part of a shard's state that the trash adds.
 *
 * Invariants: each entry has one record in the order of expiry. The hold of an inode counts its
 * entries, and the sums are those of all holds. While there is no entry, no call reads the store.
 * Each account of a hold has such sums too, and its own order of the entries that have a time.
 */
import type { InodeNumber } from "@cfs/core";
import * as keys from "../format/keys.ts";
import { corrupt } from "../format/record-format.ts";
import type { KvEntry, KvKey } from "../kv/ordered-kv.ts";
import type { Account } from "../quotas/quota-records.ts";
import type { CacheCapacity } from "../state/generations.ts";
import { scanCache } from "../state/kv-scan.ts";
import type { StoreParts } from "../state/kv-scan.ts";
import { RecordCache } from "../state/record-cache.ts";
import { restoreJobsCodec, trashEntryCodec, trashHoldCodec, trashSettingsCodec, trashSumsCodec } from "./trash-format.ts";
import type { TrashEntry, TrashHold, TrashId, TrashSettings, TrashSums } from "./trash-records.ts";

type Cache = Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain" | "dirtyBetween">;

const fewRecords = 4;
const noBytes: Uint8Array = new Uint8Array(0);

export class TrashState {
  readonly caches: readonly Cache[];
  readonly #parts: StoreParts;
  readonly #settingsRecord: RecordCache<KvKey, TrashSettings>;
  readonly #sumsRecord: RecordCache<KvKey, TrashSums>;
  readonly #shares: RecordCache<KvKey, TrashSums>;
  readonly #jobsRecord: RecordCache<KvKey, string>;
  readonly #holds: RecordCache<InodeNumber, TrashHold>;
  readonly #entries: RecordCache<KvKey, TrashEntry>;
  readonly #expiries: RecordCache<KvKey, true>;
  #settings: TrashSettings = { number: 0, roots: [] };
  #sums: TrashSums;
  /** By trash directory. */
  keepMsOf: ReadonlyMap<InodeNumber, number> = new Map();

  constructor(parts: StoreParts, capacity: CacheCapacity) {
    const { kv } = parts;
    const keyOf = (key: KvKey): KvKey => key;
    this.#parts = parts;
    this.#settingsRecord = new RecordCache(kv, { keyOf, ...trashSettingsCodec }, fewRecords);
    this.#sumsRecord = new RecordCache(kv, { keyOf, ...trashSumsCodec }, fewRecords);
    this.#shares = new RecordCache(kv, { keyOf, ...trashSumsCodec }, capacity);
    this.#jobsRecord = new RecordCache(kv, { keyOf, ...restoreJobsCodec }, fewRecords);
    this.#holds = new RecordCache(kv, { keyOf: keys.trashHoldKey, ...trashHoldCodec }, capacity);
    this.#entries = new RecordCache(kv, { keyOf, ...trashEntryCodec }, capacity);
    this.#expiries = new RecordCache<KvKey, true>(kv, { keyOf, encode: () => noBytes, decode: () => true }, fewRecords);
    this.caches = [this.#settingsRecord, this.#sumsRecord, this.#holds, this.#entries, this.#expiries, this.#jobsRecord, this.#shares];
    this.#sums = this.#sumsRecord.get(keys.trashSumsKey) ?? { entryCount: 0, heldBytes: 0 };
    this.#use(this.#settingsRecord.get(keys.trashSettingsKey) ?? this.#settings);
  }

  get settings(): TrashSettings {
    return this.#settings;
  }

  get sums(): TrashSums {
    return this.#sums;
  }

  #use(settings: TrashSettings): void {
    this.#settings = settings;
    this.keepMsOf = new Map(settings.roots.map(({ root, keepMs }) => [root, keepMs]));
  }

  setSettings(settings: TrashSettings): void {
    this.#use(settings);
    this.#settingsRecord.set(keys.trashSettingsKey, settings);
  }

  /** The restores that servers have run. Only the first shard has them. */
  get jobs(): string | null {
    return this.#jobsRecord.get(keys.restoreJobsKey);
  }

  setJobs(text: string): void {
    this.#jobsRecord.set(keys.restoreJobsKey, text);
  }

  hold(ino: InodeNumber): TrashHold | null {
    return this.#sums.entryCount === 0 ? null : this.#holds.get(ino);
  }

  entry(id: TrashId): TrashEntry | null {
    return this.#sums.entryCount === 0 ? null : this.#entries.get(keys.trashEntryKey(id));
  }

  /** Adds, replaces or, with null, removes. */
  setEntry(id: TrashId, entry: TrashEntry | null, accounts: readonly Account[] = []): void {
    const old = this.entry(id);
    const hold = this.hold(id.ino) ?? { entryCount: 0, heldBytes: 0, name: id.name, ...(accounts.length > 0 && { accounts }) };
    if (old === null && entry === null) return;
    if (old !== null) this.#setExpiry(hold, { expiresMs: old.expiresMs, id }, null);
    if (entry !== null) this.#setExpiry(hold, { expiresMs: entry.expiresMs, id }, true);
    this.#entries.set(keys.trashEntryKey(id), entry);
    if (old === null) this.#setHold(id.ino, { ...hold, entryCount: hold.entryCount + 1, name: id.name });
    else if (entry === null) this.#setHold(id.ino, hold.entryCount > 1 ? { ...hold, entryCount: hold.entryCount - 1 } : null);
  }

  #setExpiry({ accounts = [] }: TrashHold, { expiresMs, id }: Expiry, value: true | null): void {
    const key = keys.expiryKey(expiresMs, id);
    this.#expiries.set(key, value);
    if (expiresMs > 0) for (const account of accounts) this.#expiries.set(keys.accountExpiryRange(account).begin + key, value);
  }

  /** Says how many bytes of the inode only the trash keeps. False when it has no entry. */
  countHeld(ino: InodeNumber, heldBytes: number): boolean {
    const hold = this.hold(ino);
    if (hold !== null && hold.heldBytes !== heldBytes) this.#setHold(ino, { ...hold, heldBytes });
    return hold !== null;
  }

  #setHold(ino: InodeNumber, hold: TrashHold | null): void {
    const old = this.hold(ino);
    const changed = (sums: TrashSums): TrashSums => {
      const sum = (name: keyof TrashSums): number => Math.max(0, sums[name] - (old?.[name] ?? 0)) + (hold?.[name] ?? 0);
      return { entryCount: sum("entryCount"), heldBytes: Math.min(sum("heldBytes"), Number.MAX_SAFE_INTEGER) };
    };
    for (const account of (old ?? hold)?.accounts ?? []) {
      const share = changed(this.shareOf(account));
      this.#shares.set(keys.trashShareKey(account), share.entryCount > 0 ? share : null);
    }
    this.#holds.set(ino, hold);
    this.#sums = changed(this.#sums);
    this.#sumsRecord.set(keys.trashSumsKey, this.#sums);
  }

  shareOf(account: Account): TrashSums {
    return (this.#sums.entryCount === 0 ? null : this.#shares.get(keys.trashShareKey(account))) ?? { entryCount: 0, heldBytes: 0 };
  }

  /** The accounts that have entries; fewer than `limit` only at the end. */
  async listShares(after: Account | null, limit: number): Promise<(Account & TrashSums)[]> {
    const found = await this.#scan(this.#shares, keys.trashShareRange, after && keys.trashShareKey(after), limit);
    return found.map(({ key, value }) => ({
      ...(keys.parseQuotaUsageKey(key) ?? corrupt("a sum of the trash has a damaged key")),
      ...trashSumsCodec.decode(value),
    }));
  }

  /** Those that expire first come first. Those that the worker has not seen are left out. */
  async listOfAccount(account: Account, after: Expiry | null, limit: number): Promise<Expiry[]> {
    const range = keys.accountExpiryRange(account);
    const found = await this.#scan(this.#expiries, range, after && range.begin + keys.expiryKey(after.expiresMs, after.id), limit);
    return found.map(({ key }) => keys.parseExpiryKey(key.slice(range.begin.length)));
  }

  #scan(cache: Cache, { begin, end }: { begin: KvKey; end: KvKey }, after: KvKey | null, limit: number): Promise<KvEntry[]> {
    const from = after === null || after < begin ? begin : keys.keyAfter(after);
    if (this.#sums.entryCount === 0 || from >= end) return Promise.resolve([]);
    return scanCache(this.#parts, cache, { begin: from, end, limit });
  }

  /** By directory, the newest first; fewer than `limit` only at the end. `parent` 0: of all. */
  async list(parent: InodeNumber | 0, after: TrashId | null, limit: number): Promise<TrashId[]> {
    const range = parent === 0 ? keys.kindRange("u") : keys.fileRange("u", parent);
    const found = await this.#scan(this.#entries, range, after && keys.trashEntryKey(after), limit);
    return found.map(({ key }) => keys.parseTrashEntryKey(key));
  }

  /** Those that the worker has not seen come first, and then those that expire first. */
  async listByExpiry(after: Expiry | null, limit: number): Promise<Expiry[]> {
    const found = await this.#scan(this.#expiries, keys.expiryRange, after && keys.expiryKey(after.expiresMs, after.id), limit);
    return found.map(({ key }) => keys.parseExpiryKey(key));
  }
}

export interface Expiry {
  readonly expiresMs: number;
  readonly id: TrashId;
}
