/** One shard as it was at a cut: which of its segments and records the bucket lacks, in pages. */
import { pause, slicesOf } from "@cfs/core";
import type { Clock, SegmentId } from "@cfs/core";
import {
  bequeathedTrust,
  decodeRegion,
  decodeSegment,
  decodeVersion,
  encodeSegment,
  isDerivedKey,
  lacksCopy,
  parseVersionKey,
  payloadKey,
  prefetchKeys,
  regionOf,
  segmentKey,
  segmentOfKey,
  tierListRange,
  trustKey,
} from "@cfs/namespace";
import type { Extent, KvKey, KvSnapshot, KvWrite } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { StreamWriter } from "../bucket/stream.ts";
import { recordPages } from "./record-pages.ts";
import type { Position, ShardChanges } from "./shard-changes.ts";

type Pages = AsyncGenerator<readonly KvWrite[], void>;

interface ShardCutParts {
  readonly changes: ShardChanges;
  readonly clock: Clock;
}

const recordsPerPage = 500;
/**
 * The audit of the cluster, the keys of the tier, payloads, which follow their extents, the
 * events of the feed, the comparison of the replicas, and a check. Of the trust book a part goes.
 */
const unshippedKinds = "VQLWdij";

function isShipped(key: KvKey): boolean {
  return !unshippedKinds.includes(key.charAt(0)) && !isDerivedKey(key);
}

export class ShardCut {
  readonly shard: Shard;
  readonly index: number;
  readonly term: number;
  readonly #parts: ShardCutParts;
  readonly #opening: Promise<KvSnapshot>;
  readonly #hasLists: boolean;
  #hasFound = false;
  /** Null until it is open. */
  snapshot: KvSnapshot | null = null;
  /** What the bucket has. Null: all records go there. */
  chain: Position | null;

  constructor(parts: ShardCutParts, shard: Shard, chain: Position | null) {
    const { index, snapshot } = shard.machine.cut();
    snapshot.catch(() => undefined); // `open` reports it.
    this.#parts = parts;
    this.#opening = snapshot;
    this.#hasLists = shard.state.derived.isComplete;
    this.shard = shard;
    this.index = index;
    this.term = shard.machine.terms.of(index);
    this.chain = chain;
  }

  async open(): Promise<void> {
    this.snapshot = await this.#opening;
  }

  /**
   * `isSearch`: also those that earlier sets have left out. Changed segments are found by their
   * records, so a damaged list keeps no new data out of the bucket.
   */
  async *lacking(isSearch: boolean): AsyncGenerator<SegmentId[], void> {
    for await (const page of this.#changed("S")) yield idsWithoutCopy(page);
    if (this.chain !== null && !isSearch) return;
    for await (const page of this.#withoutCopy()) {
      this.#hasFound ||= page.length > 0;
      yield idsWithoutCopy(page);
    }
  }

  async *#withoutCopy(): Pages {
    const snapshot = await this.#opening;
    const isListed = this.#hasLists && this.chain !== null;
    for await (const page of recordPages(snapshot, isListed ? tierListRange("drivesOnly") : "S", recordsPerPage)) {
      const records = isListed
        ? await read(
            snapshot,
            page.map(({ key }) => segmentKey(segmentOfKey(key))),
          )
        : page;
      yield records.filter(({ value }) => value !== null && lacksCopy(decodeSegment(value)));
    }
  }

  /** Gives the chain up when the changes are not known. */
  async *#changed(letter: string): Pages {
    const snapshot = await this.#opening;
    if (this.chain === null) return;
    for await (const keys of this.#parts.changes.between(this.shard.id - 1, this.chain, this)) {
      if (keys === null) this.chain = null;
      for (const slice of slicesOf(keys?.filter((key) => key.startsWith(letter) && isShipped(key)) ?? [], recordsPerPage)) {
        yield await read(snapshot, slice);
        await pause(this.#parts.clock, 0);
      }
    }
  }

  /** `afterPage` uploads a part that is full, and throws to give up. */
  async write(stream: StreamWriter, afterPage: () => Promise<void>): Promise<void> {
    if (this.chain !== null) {
      stream.beginShard(this.shard.id - 1, false);
      const count = await this.#add(stream, this.#changed(""), afterPage);
      // A part has one section for each shard.
      if (this.chain === null && count > 0) await stream.flush();
    }
    if (this.chain === null) {
      stream.beginShard(this.shard.id - 1, true);
      await this.#add(stream, recordPages(await this.#opening, null, recordsPerPage), afterPage);
    } else if (this.#hasFound) await this.#add(stream, this.#withoutCopy(), afterPage);
    stream.endShard(this);
  }

  /** Returns the number of pages. */
  async #add(stream: StreamWriter, pages: Pages, afterPage: () => Promise<void>): Promise<number> {
    // An older payload that is in use now was in use at the last cut, so the chain has it.
    const shippedIndex = this.chain?.index ?? 0;
    // The journal bounds their number.
    const payloads = new Set<number>();
    let count = 0;
    for await (const page of pages) {
      for (const { key, value } of page) {
        if (key === trustKey) stream.add(key, value && bequeathedTrust(value));
        else if (isShipped(key)) stream.add(key, key.startsWith("S") && value !== null ? withCopy(this.shard, value) : value);
        for (const { source } of extentsIn(key, value))
          if (source.kind === "log" && source.entryIndex > shippedIndex) payloads.add(source.entryIndex);
      }
      count++;
      await afterPage();
    }
    const sorted = [...payloads].sort((one, other) => one - other);
    for (const indexes of slicesOf(sorted, 16)) {
      const bytes: Uint8Array[] = [];
      await this.shard.readPayloads(indexes, (at, payload) => (bytes[at] = Buffer.from(payload)));
      indexes.forEach((index, at) => stream.add(payloadKey(index), bytes[at] as Uint8Array));
      await afterPage();
    }
    return count;
  }

  async close(): Promise<void> {
    await (await this.#opening).close();
  }
}

async function read(snapshot: KvSnapshot, keys: readonly KvKey[]): Promise<KvWrite[]> {
  await prefetchKeys(snapshot, keys);
  return keys.map((key) => ({ key, value: snapshot.get(key) }));
}

function idsWithoutCopy(page: readonly KvWrite[]): SegmentId[] {
  return page.flatMap(({ value }) => (value === null ? [] : decodeSegment(value))).flatMap((one) => (lacksCopy(one) ? one.id : []));
}

/** Of a region, or of a version of one. */
function extentsIn(key: KvKey, value: Uint8Array | null): readonly Extent[] {
  if (value === null) return [];
  if (key.startsWith("E")) return decodeRegion(value).extents;
  return key.startsWith("H") && parseVersionKey(key).key.startsWith("E") ? regionOf(decodeVersion(value)).extents : [];
}

/** The copy of a segment was made after the cut. */
function withCopy({ state }: Shard, record: Uint8Array): Uint8Array {
  const segment = decodeSegment(record);
  const copy = lacksCopy(segment) ? state.segment(segment.id)?.copy : undefined;
  return copy === undefined ? record : encodeSegment({ ...segment, copy });
}
