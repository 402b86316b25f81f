/**
 * Which regions use a segment, and what else waits to be freed (docs/adr/0108-back-references.md).
 *
 * Invariant, once the first pass has ended: each region that uses a segment, live or in a version,
 * is one of its homes or has a back reference. Homes stay as long as their segment. A back
 * reference goes only after a look at its region, so no wrong count can take it away.
 */
import type { SegmentId } from "@cfs/core";
import { backReferenceCodec } from "../dedupe/dedupe-format.ts";
import type { BackReference } from "../dedupe/dedupe-records.ts";
import * as keys from "../format/keys.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import type { KvEntry, KvKey, KvRange } from "../kv/ordered-kv.ts";
import { rulesWithReferences } from "../rules-version.ts";
import { versionsOfRegion } from "../snapshots/region-versions.ts";
import type { CacheCapacity } from "../state/generations.ts";
import { scanCache } from "../state/kv-scan.ts";
import type { StoreParts } from "../state/kv-scan.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { FragmentPlace, Segment } from "../state/records.ts";
import type { ContentState } from "../state/state.ts";
import { addHome, hasHome, regionsOf } from "./homes.ts";
import type { Homes, RegionId } from "./homes.ts";
import { homesCodec, leftFragmentCodec, lenientKind, referencePassCodec, zombieBytesCodec } from "./reference-format.ts";
import type { LeftFragment, ReferencePass } from "./reference-format.ts";

export interface ReferenceStateParts extends StoreParts {
  readonly state: Pick<ContentState, "segment" | "superblock" | "region" | "versions">;
}

const regionsPerPage = 256;
/** For records that are alone, or are hardly read twice. */
const fewRecords = 4;

const sameKey = (key: KvKey): KvKey => key;

/** Its further users get back references. Those of any other segment become its homes. */
export function refersBack({ isShared, isIndexed }: Segment): boolean {
  return isShared || isIndexed === true;
}

export class ReferenceState {
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #parts: ReferenceStateParts;
  readonly #homes: RecordCache<SegmentId, Homes | null>;
  readonly #back: RecordCache<KvKey, number | null>;
  readonly #left: RecordCache<KvKey, LeftFragment | null>;
  readonly #pass: RecordCache<KvKey, ReferencePass | null>;
  readonly #zombieBytes: RecordCache<KvKey, number | null>;

  constructor(parts: ReferenceStateParts, capacity: CacheCapacity) {
    const cacheOf = <Key, Value>(keyOf: (key: Key) => KvKey, codec: RecordCodec<Value>, max: CacheCapacity = fewRecords) =>
      new RecordCache(parts.kv, lenientKind(keyOf, codec), max);
    this.#parts = parts;
    this.#homes = cacheOf(keys.homesKey, homesCodec);
    this.#back = cacheOf(sameKey, backReferenceCodec, capacity);
    this.#left = cacheOf(sameKey, leftFragmentCodec);
    this.#pass = cacheOf(sameKey, referencePassCodec);
    this.#zombieBytes = cacheOf(sameKey, zombieBytesCodec);
    this.caches = [this.#homes, this.#back, this.#left, this.#pass, this.#zombieBytes];
  }

  /** Older rules keep only the back references of indexed segments. */
  get areKept(): boolean {
    return (this.#parts.state.superblock()?.rulesVersion ?? 1) >= rulesWithReferences;
  }

  /** Null: it has not begun. */
  get pass(): ReferencePass | null {
    return this.areKept ? this.#pass.get(keys.referencePassKey) : null;
  }

  setPass(pass: ReferencePass | null): void {
    this.#pass.set(keys.referencePassKey, pass);
  }

  /** Whether `usersOf` misses none. A segment that died before the first pass has no homes. */
  areKnown(id: SegmentId): boolean {
    return this.pass === "ended" && this.#homes.get(id) !== null;
  }

  homesOf(id: SegmentId): RegionId[] {
    return regionsOf(this.#homes.get(id) ?? []);
  }

  setHomes(id: SegmentId, homes: Homes | null): void {
    if (this.areKept) this.#homes.set(id, homes);
  }

  addHome(id: SegmentId, region: RegionId): void {
    if (!this.areKept) return;
    const homes = this.#homes.get(id) ?? [];
    if (addHome(homes, region)) this.#homes.set(id, homes);
  }

  /** How many extents of the region and its versions point into the segment. A home may have 0. */
  extentCount(reference: BackReference): number {
    return this.#back.get(keys.backReferenceKey(reference)) ?? 0;
  }

  setExtentCount(reference: BackReference, count: number): void {
    this.#back.set(keys.backReferenceKey(reference), count > 0 ? count : null);
  }

  /** For each segment, the extents that the region and its versions really have there. */
  recount({ ino, index }: RegionId): Map<SegmentId, number> {
    const { state } = this.#parts;
    const counts = new Map<SegmentId, number>();
    for (const region of [state.region(ino, index), ...versionsOfRegion(state, ino, index, "chunk").map((version) => version.region)])
      for (const { source } of region?.extents ?? [])
        if (source.kind === "chunk") counts.set(source.segment, (counts.get(source.segment) ?? 0) + 1);
    return counts;
  }

  /** A command has ended, and has changed the region by so many extents of shared segments. */
  follow(region: RegionId, deltas: ReadonlyMap<SegmentId, number>): void {
    let counts: Map<SegmentId, number> | null = null;
    for (const [segment, delta] of deltas) {
      if (delta === 0) continue;
      // The pass may be past this region, and all other users may go before it comes to them.
      if (this.pass !== "ended" && this.#homes.get(segment) === null) this.setHomes(segment, []);
      const reference = { segment, ...region };
      const old = this.extentCount(reference);
      if (old > 0 && old + delta > 0) this.setExtentCount(reference, old + delta);
      else if (old > 0 || delta > 0) this.setExtentCount(reference, (counts ??= this.recount(region)).get(segment) ?? 0);
    }
  }

  /** For a region whose references may be missing. */
  noteUser(region: RegionId): void {
    for (const [id, count] of this.recount(region)) {
      const segment = this.#parts.state.segment(id);
      if (segment === null) continue;
      if (!refersBack(segment)) {
        this.addHome(id, region);
        continue;
      }
      const reference = { segment: id, ...region };
      if (this.#homes.get(id) === null) this.setHomes(id, []);
      if (this.extentCount(reference) !== count) this.setExtentCount(reference, count);
    }
  }

  /** Judges anew what reference-faults.ts has found. */
  mend({ segment: id, ino, index }: BackReference): void {
    if (this.#parts.state.segment(id) === null || this.#homes.get(id) === null) this.setHomes(id, null);
    this.setExtentCount({ segment: id, ino, index }, 0);
    this.noteUser({ ino, index });
  }

  /** The regions that may use the segment, each once. The first page has the homes. */
  async *usersOf(id: SegmentId): AsyncGenerator<readonly RegionId[], void, void> {
    const homes = this.#homes.get(id) ?? [];
    yield regionsOf(homes);
    const range = { ...keys.backReferenceRangeOf(id), limit: regionsPerPage };
    for (;;) {
      const page = await scanCache(this.#parts, this.#back, range);
      yield page.map(({ key }) => keys.parseBackReferenceKey(key)).filter((region) => !hasHome(homes, region));
      const last = page[regionsPerPage - 1];
      if (last === undefined) return;
      range.begin = keys.keyAfter(last.key);
    }
  }

  /** Those that have a back reference. It reads at most one record for each. */
  async referredAmong(ids: readonly SegmentId[]): Promise<Set<SegmentId>> {
    const found = new Set<SegmentId>();
    const { end } = keys.backReferenceRangeOf(Math.max(0, ...ids) as SegmentId);
    let next = 0;
    for (const id of ids.toSorted((one, other) => one - other)) {
      if (id > next) {
        const [entry] = await scanCache(this.#parts, this.#back, { begin: keys.backReferenceRangeOf(id).begin, end, limit: 1 });
        next = entry === undefined ? Infinity : keys.parseBackReferenceKey(entry.key).segment;
      }
      if (id === next) found.add(id);
    }
    return found;
  }

  /** The record of the segment stops naming these places. */
  leave({ id, fragmentBytes }: Pick<Segment, "id" | "fragmentBytes">, places: readonly FragmentPlace[]): void {
    if (!this.areKept) return;
    for (const place of places) if (place.container !== 0) this.#left.set(keys.leftPlaceKey(place), { segment: id, fragmentBytes });
  }

  /** Null if the entry is missing or damaged. */
  leftAt(key: KvKey): LeftFragment | null {
    return this.#left.get(key);
  }

  forgetLeft(key: KvKey): void {
    this.#left.set(key, null);
  }

  get leftChangeCount(): number {
    return this.#left.emptiness.setCount;
  }

  scanLeft(range: KvRange): Promise<KvEntry[]> {
    return scanCache(this.#parts, this.#left, range);
  }

  /** The content that has lost its inode. Only the figures of progress use it. */
  get zombieBytes(): number {
    return this.#zombieBytes.get(keys.zombieBytesKey) ?? 0;
  }

  addZombieBytes(bytes: number): void {
    if (!this.areKept) return;
    const sum = Math.min(Number.MAX_SAFE_INTEGER, this.zombieBytes + bytes);
    this.#zombieBytes.set(keys.zombieBytesKey, sum > 0 ? sum : null);
  }
}
