/**
 * The part of a shard's state that origins add: their settings, sums, fills and skipped keys.
 *
 * No read of a file depends on a sum.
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
import { hasOrigin, isBacked, isOriginTop, originName } from "./origin-marks.ts";
import { noOriginSums } from "./origin-records.ts";
import type { OriginMark, OriginRange, OriginSums, SkippedKeys } from "./origin-records.ts";
import { UnsentState } from "./unsent-state.ts";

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
  readonly unsent: UnsentState;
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
    this.unsent = new UnsentState(parts, this);
    this.caches = [this.#settings, this.#sums, this.#fills, this.#skipped, ...this.unsent.caches];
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

  /** No eviction drops inline data. */
  countBacked(id: number, { sizeBytes, allocatedBytes, hasExtents }: Inode, sign: 1 | -1): void {
    this.count(id, { fileCount: sign, sizeBytes: sign * sizeBytes, cachedBytes: hasExtents ? sign * allocatedBytes : 0 });
  }

  voidDeletions(id: number): void {
    const { serial, voidSerial } = this.sums(id);
    this.count(id, { voidSerial: serial - voidSerial });
  }

  /** The numbers order the queue: those of segments, or serial numbers with write-back. */
  setFill(id: number, number: number, ranges: readonly OriginRange[] | null): void {
    const key = fillPrefix + big8(id) + big8(number);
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
    else if (isBacked(inode)) this.countBacked(id, inode, -1);
    if (this.sums(id).recordCount > 0) this.unsent.setInode(id, inode.ino, null);
    if (isOriginTop(inode)) this.count(id, { serial: -Infinity, voidSerial: -Infinity });
  }

  /** The oldest first. */
  async listFills(id: number, limit: number): Promise<{ readonly number: number; readonly ranges: readonly OriginRange[] }[]> {
    const found = await scanCache(this.#parts, this.#fills, { begin: fillPrefix + big8(id), end: fillPrefix + big8(id + 1), limit });
    return found.map(({ key, value }) => ({ number: number8(key, key.length - 8), ranges: fillCodec.decode(value) }));
  }

  async listSkipped(id: number, limit: number): Promise<SkippedKeys[]> {
    const range = { begin: skippedPrefix + big8(id), end: skippedPrefix + big8(id + 1), limit };
    return (await scanCache(this.#parts, this.#skipped, range)).map(({ value }) => skippedKeysCodec.decode(value));
  }
}
