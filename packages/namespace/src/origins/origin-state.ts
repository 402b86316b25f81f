/**
 * The part of a shard's state that origins add: their settings, sums, fills and skipped keys.
 *
 * These records only steer the eviction and the status. No read of a file depends on a sum.
 */
import type { InodeNumber } from "@cfs/core";
import { big8, number8 } from "../format/keys.ts";
import { corrupt } from "../format/record-format.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { scanCache } from "../state/kv-scan.ts";
import type { StoreParts } from "../state/kv-scan.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { Inode } from "../state/records.ts";
import type { State } from "../state/state.ts";
import { fillCodec, originMarkCodec, originSettingsCodec, originSumsCodec, skippedKeysCodec } from "./origin-format.ts";
import { hasOrigin, originName } from "./origin-marks.ts";
import { noOriginSums } from "./origin-records.ts";
import type { OriginMark, OriginRange, OriginSums, SkippedKeys } from "./origin-records.ts";

type Cache = Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain" | "dirtyBetween">;

const settingsKey: KvKey = "o\x00";
const [sumsPrefix, fillPrefix, skippedPrefix] = ["o\x01", "o\x02", "o\x03"];
const fewRecords = 4;
const sumsCapacity = 1024;

/** Null for an inode without an origin. */
export function originMarkOf(state: Pick<State, "xattr">, inode: Pick<Inode, "ino" | "xattrNames">): OriginMark | null {
  if (!hasOrigin(inode)) return null;
  return originMarkCodec.decode(state.xattr(inode.ino, originName) ?? corrupt(`inode ${inode.ino} has lost the name of its object`));
}

export function bytesOfRanges(ranges: readonly OriginRange[]): number {
  return ranges.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);
}

export class OriginState {
  readonly caches: readonly Cache[];
  readonly #parts: StoreParts;
  readonly #settings: RecordCache<KvKey, Uint8Array>;
  readonly #sums: RecordCache<KvKey, OriginSums>;
  readonly #fills: RecordCache<KvKey, readonly OriginRange[]>;
  readonly #skipped: RecordCache<KvKey, SkippedKeys>;

  constructor(parts: StoreParts) {
    const { kv } = parts;
    const keyOf = (key: KvKey): KvKey => key;
    this.#parts = parts;
    this.#settings = new RecordCache(kv, { keyOf, ...originSettingsCodec }, fewRecords);
    this.#sums = new RecordCache(kv, { keyOf, ...originSumsCodec }, sumsCapacity);
    this.#fills = new RecordCache(kv, { keyOf, ...fillCodec }, fewRecords);
    this.#skipped = new RecordCache(kv, { keyOf, ...skippedKeysCodec }, fewRecords);
    this.caches = [this.#settings, this.#sums, this.#fills, this.#skipped];
  }

  /** Null without an origin, and in all shards but the first. */
  get settings(): Uint8Array | null {
    return this.#settings.get(settingsKey);
  }

  setSettings(settings: Uint8Array | null): void {
    this.#settings.set(settingsKey, settings);
  }

  sums(id: number): OriginSums {
    return this.#sums.get(sumsPrefix + big8(id)) ?? noOriginSums;
  }

  count(id: number, change: Partial<OriginSums>): void {
    const sums = { ...this.sums(id) };
    for (const [name, more] of Object.entries(change) as [keyof OriginSums, number][])
      sums[name] = Math.min(Math.max(0, sums[name] + more), Number.MAX_SAFE_INTEGER);
    this.#sums.set(sumsPrefix + big8(id), Object.values(sums).some((sum) => sum > 0) ? sums : null);
  }

  /** Segment numbers rise, so they order the queue. */
  setFill(id: number, segment: number, ranges: readonly OriginRange[] | null): void {
    const key = fillPrefix + big8(id) + big8(segment);
    this.count(id, { queuedBytes: bytesOfRanges(ranges ?? []) - bytesOfRanges(this.#fills.get(key) ?? []) });
    this.#fills.set(key, ranges);
  }

  setSkipped(id: number, directory: InodeNumber, skipped: SkippedKeys | null): void {
    const key = skippedPrefix + big8(id) + big8(directory);
    const old = this.skippedIn(id, directory);
    if (old === null && (skipped?.count ?? 0) === 0) return;
    this.count(id, { skippedCount: (skipped?.count ?? 0) - (old?.count ?? 0) });
    this.#skipped.set(key, skipped?.count === 0 ? null : skipped);
  }

  skippedIn(id: number, directory: InodeNumber): SkippedKeys | null {
    return this.sums(id).skippedCount === 0 ? null : this.#skipped.get(skippedPrefix + big8(id) + big8(directory));
  }

  /** The inode is about to be destroyed. */
  forget(inode: Inode, { id }: OriginMark): void {
    if (inode.kind === "directory") this.setSkipped(id, inode.ino, null);
    else this.count(id, { fileCount: -1, sizeBytes: -inode.sizeBytes, cachedBytes: -inode.allocatedBytes });
  }

  /** The oldest first. */
  async listFills(id: number, limit: number): Promise<{ readonly segment: number; readonly ranges: readonly OriginRange[] }[]> {
    const found = await scanCache(this.#parts, this.#fills, { begin: fillPrefix + big8(id), end: fillPrefix + big8(id + 1), limit });
    return found.map(({ key, value }) => ({ segment: number8(key, key.length - 8), ranges: fillCodec.decode(value) }));
  }

  async listSkipped(id: number, limit: number): Promise<SkippedKeys[]> {
    const range = { begin: skippedPrefix + big8(id), end: skippedPrefix + big8(id + 1), limit };
    return (await scanCache(this.#parts, this.#skipped, range)).map(({ value }) => skippedKeysCodec.decode(value));
  }
}
