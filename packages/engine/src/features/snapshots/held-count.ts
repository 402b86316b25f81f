/**
 * Counts what snapshots hold in a part of a shard, and finds the versions that none of them shows.
 * The figures are bytes of files, before compression and parity.
 *
 * Invariant: a holding names the cuts on which it rests. The end of any other cut leaves it right.
 */
import { pause } from "@cfs/core";
import type { Clock, InodeNumber, SegmentId } from "@cfs/core";
import {
  emptyHolding,
  endOfLot,
  extentsNotIn,
  keyAfter,
  listVersionedKeys,
  lotOf,
  ownerOfKey,
  parseRegionKey,
  refersBack,
  regionKey,
  regionOf,
  segmentOfKey,
  versionsOfRegion,
} from "@cfs/namespace";
import type { Extent, Holding, KvKey, KvState, Lot, Region, Snapshot, VersionId } from "@cfs/namespace";
import { several, SharedChunks } from "./shared-chunks.ts";
import type { SnapshotTenants } from "./snapshot-tenants.ts";
import type { Trimmer } from "./trimmer.ts";

/** For one pass. */
export interface HeldCountParts {
  readonly trimmer: Pick<Trimmer, "readersOf">;
  readonly tenants: Pick<SnapshotTenants, "holderOf">;
  /** The snapshots by their cuts. */
  readonly named: ReadonlyMap<number, Snapshot>;
  readonly clock: Clock;
}

/** What a version has that the next one lacks, and that both of its neighbours lack. */
interface Measured extends VersionId {
  readonly lostBytes: number;
  readonly ownBytes: number;
  /** Its extents in shared segments, which those two leave out. */
  readonly shared: readonly Extent[];
  /** `lostBytes` as a quota counts them: with those in shared segments. */
  readonly quotaBytes: number;
}

const keysPerPage = 32;
/** Versions or chunks in one turn of the event loop. */
const itemsPerTurn = 256;

const bytesOf = (extents: readonly Extent[]): number => extents.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);
const addTo = (sums: Map<number, number>, id: number, bytes: number): unknown => sums.set(id, (sums.get(id) ?? 0) + bytes);

/** The versions of a region, of inline data or of an attribute that hold bytes. */
function measure(state: KvState, key: KvKey): Measured[] {
  const all = state.versions.marksOf(key).map(({ cut }) => ({ cut, version: state.versions.get({ cut, key }) }));
  const held = all.flatMap(({ cut, version }) => (typeof version === "string" ? [] : [{ cut, version }]));
  if (!key.startsWith("E"))
    return held.map(({ cut, version: { length } }) => ({ cut, key, lostBytes: length, ownBytes: length, shared: [], quotaBytes: length }));
  const none: Region = { extents: [] };
  const regions = [...held.map(({ version }) => regionOf(version)), state.region(ownerOfKey(key), parseRegionKey(key).index) ?? none];
  const isShared = ({ source }: Extent): boolean => {
    const segment = source.kind === "chunk" ? state.segment(source.segment) : null;
    return segment !== null && refersBack(segment);
  };
  return held.map(({ cut }, at) => {
    const { plain = [], shared = [] } = Object.groupBy((regions[at] ?? none).extents, (extent) => (isShared(extent) ? "shared" : "plain"));
    const lost = extentsNotIn(plain, regions[at + 1] ?? none);
    const quotaBytes = bytesOf(lost) + bytesOf(extentsNotIn(shared, regions[at + 1] ?? none));
    return { cut, key, lostBytes: bytesOf(lost), ownBytes: bytesOf(extentsNotIn(lost, regions[at - 1] ?? none)), shared, quotaBytes };
  });
}

export class HeldCount {
  readonly holding: Holding = emptyHolding();
  readonly unshown: VersionId[] = [];
  /** After `ofLot`: the shared segments that its versions use. They are lots of their own. */
  readonly segments: Set<SegmentId> = new Set();
  readonly #parts: HeldCountParts;
  readonly #state: KvState;
  readonly #chunks = new SharedChunks();
  #itemCount = 0;

  constructor(parts: HeldCountParts, state: KvState) {
    this.#parts = parts;
    this.#state = state;
  }

  /** Null if no version of the lot holds data. */
  async ofLot(lot: Lot): Promise<Holding | null> {
    if (lot.startsWith("S")) return this.#ofSegment(segmentOfKey(lot));
    // A damaged name could stand for any range.
    if (lot.length < 9 || !"EFX".includes(lot.charAt(0))) return null;
    for (let begin = lot, end = endOfLot(lot); begin < end;) {
      const keys = await listVersionedKeys(this.#state, begin, end, keysPerPage);
      for (const key of keys) if (lotOf(key) === lot) await this.addRecord(key, "apart");
      const last = keys[keysPerPage - 1];
      if (last === undefined) break;
      begin = lotOf(last) === lot || !last.startsWith("E") ? keyAfter(last) : regionKey((ownerOfKey(last) + 1) as InodeNumber, 0);
    }
    return this.holding.ownBytes.size > 0 ? this.holding : null;
  }

  /** With `shared` "here", `addShared` must follow the last record of the shard. */
  async addRecord(key: KvKey, shared: "here" | "apart"): Promise<void> {
    const [state, { holding }] = [this.#state, this];
    // Old values of attributes are no file data, so only the quota of a tenant counts them.
    const isData = !key.startsWith("X");
    for (const one of isData || state.trees.number > 0 ? measure(state, key) : []) {
      await this.#pace();
      if (state.versions.cutsOf(one).length === 0) continue;
      if (isData) {
        const reader = await this.#readerOf(one);
        if (reader === null) {
          this.unshown.push(one);
          continue;
        }
        holding.totalBytes += one.lostBytes;
        if (reader !== several) addTo(holding.ownBytes, reader, one.ownBytes);
        if (shared === "here") this.#addExtents(one.shared, reader);
        else for (const { source } of one.shared) if (source.kind === "chunk") this.segments.add(source.segment);
      }
      const { tenant, cuts } = await this.#parts.tenants.holderOf(state, one, this.#parts.named);
      for (const cut of cuts) addTo(holding.ownBytes, cut, 0);
      if (tenant !== 0 && one.quotaBytes > 0) addTo(holding.bytesByTenant, tenant, one.quotaBytes);
    }
  }

  async addShared(): Promise<void> {
    for (const freed of this.#chunks.freed(({ segment, chunkIndex }) => this.#state.segment(segment)?.chunks[chunkIndex])) {
      this.holding.totalBytes += freed.totalBytes;
      for (const [cut, bytes] of freed.ownBytes) addTo(this.holding.ownBytes, cut, bytes);
      await this.#pace();
    }
  }

  async #ofSegment(id: SegmentId): Promise<Holding | null> {
    const state = this.#state;
    const unusedBytes = state.segment(id)?.chunks.map(({ refs, rawBytes }) => (refs === 0 ? 0 : rawBytes)) ?? [];
    const isHere = ({ source }: Extent): boolean => source.kind === "chunk" && source.segment === id;
    let hasVersions = false;
    for await (const users of state.references.usersOf(id)) {
      for (const { ino, index } of users) {
        for (const { source, lengthBytes } of state.region(ino, index)?.extents.filter(isHere) ?? [])
          if (source.kind === "chunk") unusedBytes[source.chunkIndex] = (unusedBytes[source.chunkIndex] ?? 0) - lengthBytes;
        for (const version of versionsOfRegion(state, ino, index, "chunk")) {
          const extents = version.region.extents.filter(isHere);
          const reader = extents.length === 0 ? null : await this.#readerOf(version);
          if (reader !== null) this.#addExtents(extents, reader);
          hasVersions ||= extents.length > 0;
          await this.#pace();
        }
        // Live files use all of it, so the other clones of an image need not be read.
        if (hasVersions && unusedBytes.every((bytes) => bytes <= 0)) return emptyHolding();
      }
    }
    await this.addShared();
    return hasVersions ? this.holding : null;
  }

  /** The only cut that shows the version, or `several`. Null if none does. */
  async #readerOf(id: VersionId): Promise<number | null> {
    const readers = await this.#parts.trimmer.readersOf(this.#state, id);
    for (const cut of readers) addTo(this.holding.ownBytes, cut, 0);
    return readers.length > 1 ? several : (readers[0] ?? null);
  }

  #addExtents(extents: readonly Extent[], reader: number): void {
    for (const { source, lengthBytes } of extents) if (source.kind === "chunk") this.#chunks.add(source, lengthBytes, reader);
  }

  async #pace(): Promise<void> {
    if (++this.#itemCount % itemsPerTurn === 0) await pause(this.#parts.clock, 0);
  }
}
