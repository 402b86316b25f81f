/**
 * Brings the shards of this node, as they were at a cut, into the bucket: first their segments,
 * then their records, with the payloads that are still in the log.
 *
 * Invariant: from a cut to the end of its upload, nothing that the cut uses is freed. After any
 * failure a new stream continues the last set. A shard whose changes are not known gets a snapshot.
 */
import { assert, CfsError, pause, Serial, slicesOf } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import {
  bequeathedTrust,
  decodeRegion,
  decodeSegment,
  decodeVersion,
  encodeSegment,
  isCacheOnly,
  logRunKey,
  parseVersionKey,
  payloadKey,
  regionOf,
  runOf,
  segmentKey,
  trustKey,
} from "@cfs/namespace";
import type { Extent, KvKey, KvSnapshot, KvWrite, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { StreamEnd } from "../bucket/catalog.ts";
import { StreamWriter } from "../bucket/stream.ts";
import type { Chain } from "../bucket/stream.ts";
import type { Uploader, UploadOrder } from "../data/uploader.ts";
import { fullness } from "../tier-context.ts";
import type { TierContext } from "../tier-context.ts";
import { recordPages } from "./record-pages.ts";

interface ShardCut {
  readonly shard: Shard;
  readonly index: number;
  readonly term: number;
  readonly opening: Promise<KvSnapshot>;
  snapshot: KvSnapshot | null;
  /** Null: all records. */
  keys: Set<KvKey> | null;
}

interface Cut {
  readonly shards: ReadonlyMap<Shard, ShardCut>;
  readonly stream: StreamWriter;
  readonly atMs: number;
  readonly isSearch: boolean;
}

export interface Shipped {
  readonly end: StreamEnd;
  /** The streams that the shards of this node need. */
  readonly usedStreams: readonly string[];
}

/** So long may fast writers delay an upload. */
const politeMs = 30_000;
/** So long may a cut keep deleted data on full drives. */
const holdMs = 60_000;
/**
 * The audit of the cluster, the keys of the tier, payloads, which follow their extents, the
 * events of the feed, and the comparison of the replicas. Of the trust book only a part goes.
 */
const unshippedKinds = "VQLWd";

export class Shipper {
  readonly #tier: TierContext;
  readonly #uploader: Uploader;
  readonly #turns = new Serial();
  #closing = Promise.resolve();
  #stream: StreamWriter | null = null;
  #cut: Cut | null = null;
  /** The next cut looks at all segments, because earlier sets may have left some out. */
  isSearchDue = true;

  constructor(tier: TierContext, uploader: Uploader) {
    this.#tier = tier;
    this.#uploader = uploader;
  }

  get streamIds(): string[] {
    return this.#stream === null ? [] : [this.#stream.end.id];
  }

  begin(chains: readonly Chain[]): void {
    this.drop();
    this.isSearchDue = true;
    const machines = new Map(this.#tier.engine.shards.list.map(({ id, machine }) => [id - 1, machine]));
    // Any other chain can show entries that a damaged journal has lost.
    const own = chains.filter(({ shard, index, term }) => {
      const machine = machines.get(shard);
      return machine !== undefined && index <= machine.appliedIndex && term > 0 && term === machine.terms.of(index);
    });
    this.#stream = new StreamWriter(this.#tier.bucket, own);
  }

  needsPayload(shard: Shard, index: number): boolean {
    const cut = this.#held(shard);
    return cut !== undefined && index <= cut.index && cut.snapshot?.get(logRunKey(runOf(index))) !== null;
  }

  needs({ id }: Segment): boolean {
    const snapshot = this.#held(this.#tier.engine.shards.ofSegment(id))?.snapshot;
    if (snapshot === undefined || snapshot === null) return snapshot === null;
    const bytes = snapshot.get(segmentKey(id));
    if (bytes === null || !lacksCopy(decodeSegment(bytes))) return false;
    const isTooLong = this.#tier.clock.monotonicMs() - (this.#cut?.atMs ?? 0) > holdMs;
    if (isTooLong && this.#tier.fullness >= fullness.writeThrough) this.drop();
    return true;
  }

  #held(shard: Shard): ShardCut | undefined {
    return this.#cut?.shards.get(shard);
  }

  /** Takes all shards of this node in one turn. Returns their `changeCount`. */
  async cut(): Promise<number> {
    const { engine, clock } = this.#tier;
    const { team } = engine.shards;
    while (engine.shards.list.some(({ machine }) => machine.isCutting)) await pause(clock, 2);
    team.mustLast();
    this.#tier.mustBeActive();
    const stream = this.#stream;
    if (stream === null || this.#cut !== null) throw new CfsError("INTERRUPTED", "the upload of a set was given up");
    const isSearch = this.isSearchDue && this.#tier.settings.options.mode === "cache";
    const shards = new Map<Shard, ShardCut>();
    for (const shard of engine.shards.list.filter(({ id, appliedIndex }) => isSearch || appliedIndex !== stream.indexOf(id - 1))) {
      const { index, snapshot: opening } = shard.machine.cut();
      opening.catch(() => undefined); // `ship` reports it.
      shards.set(shard, { shard, index, term: shard.machine.terms.of(index), opening, snapshot: null, keys: null });
    }
    this.isSearchDue = false;
    this.#cut = { shards, stream, isSearch, atMs: clock.monotonicMs() };
    return this.#tier.changeCount;
  }

  /** Resolves when the bucket has the cut. `isUrgent`: somebody waits for it. */
  ship(withSegments: boolean, isUrgent: () => boolean): Promise<Shipped> {
    const cut = this.#cut;
    const check = (): void => {
      this.#tier.mustBeActive();
      if (cut === null || this.#cut !== cut) throw new CfsError("INTERRUPTED", "the upload of a set was given up");
    };
    return this.#turns.run(async () => {
      check();
      assert(cut !== null, "a cut comes before its upload");
      const order = { check, isPolite: () => !isUrgent() && this.#tier.clock.monotonicMs() - cut.atMs < politeMs };
      const { shards, stream } = cut;
      for (const one of shards.values()) {
        const shippedIndex = stream.indexOf(one.shard.id - 1);
        one.snapshot = await one.opening;
        one.keys = shippedIndex === null ? null : await one.shard.machine.changedKeys(shippedIndex, one.index);
      }
      if (withSegments) await this.#uploader.upload(await this.#lacking(cut, order), order);
      for (const one of shards.values()) await this.#shipShard(one, stream, order);
      if (shards.size > 0 || stream.end.partCount === 0) await stream.endCut();
      check();
      this.#cut = null;
      await closeSnapshots(cut);
      return { end: stream.end, usedStreams: stream.usedStreams };
    });
  }

  async #lacking({ shards, isSearch }: Cut, { check }: UploadOrder): Promise<SegmentId[]> {
    const ids = new Set(this.#uploader.unreadable);
    for (const cut of shards.values()) {
      for await (const page of this.#records(isSearch ? { ...cut, keys: null } : cut, "S")) {
        check();
        for (const { id } of page.flatMap(({ value }) => (value === null ? [] : decodeSegment(value))).filter(lacksCopy)) {
          ids.add(id);
          cut.keys?.add(segmentKey(id));
        }
      }
    }
    return [...ids];
  }

  async *#records({ opening, keys }: ShardCut, letter: string | null): AsyncGenerator<readonly KvWrite[], void> {
    const snapshot = await opening;
    if (keys === null) return yield* recordPages(snapshot, letter, 500);
    for (const slice of slicesOf(
      [...keys].filter((key) => key.startsWith(letter ?? "")),
      500,
    )) {
      yield slice.map((key) => ({ key, value: snapshot.get(key) }));
      await pause(this.#tier.clock, 0);
    }
  }

  async #shipShard(cut: ShardCut, stream: StreamWriter, order: UploadOrder): Promise<void> {
    const { shard } = cut;
    const payloads = new Set<number>();
    stream.beginShard(shard.id - 1, cut.keys === null);
    // An older payload that is in use now was in use at the last cut, so the chain has it.
    const shippedIndex = stream.indexOf(shard.id - 1) ?? 0;
    const flush = async (): Promise<void> => (stream.isFull ? this.#uploader.pace(await stream.flush(), order) : order.check());
    for await (const page of this.#records(cut, null)) {
      for (const { key, value } of page) {
        const kind = key.charAt(0);
        if (key === trustKey) stream.add(key, value && bequeathedTrust(value));
        else if (!unshippedKinds.includes(kind)) stream.add(key, kind === "S" && value !== null ? withCopy(shard, value) : value);
        for (const { source } of extentsIn(key, value))
          if (source.kind === "log" && source.entryIndex > shippedIndex) payloads.add(source.entryIndex);
      }
      await flush();
    }
    for (const indexes of slicesOf(
      [...payloads].sort((one, other) => one - other),
      16,
    )) {
      const bytes = await shard.readPayloads(indexes);
      indexes.forEach((index, at) => stream.add(payloadKey(index), bytes[at] as Uint8Array));
      await flush();
    }
    stream.endShard(cut);
  }

  /** Gives up the stream, and the cut that is not in the bucket yet. */
  drop(): void {
    const cut = this.#cut;
    [this.#cut, this.#stream] = [null, null];
    if (cut !== null) this.#closing = this.#turns.run(() => closeSnapshots(cut));
  }

  async close(): Promise<void> {
    this.drop();
    await Promise.all([this.#closing, this.#turns.ended()]);
  }
}

export function lacksCopy(segment: Segment): boolean {
  return segment.copy === undefined && segment.liveBytes > 0 && segment.places.length > 0 && !isCacheOnly(segment);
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

async function closeSnapshots({ shards }: Cut): Promise<void> {
  await Promise.allSettled([...shards.values()].map(async ({ opening }) => (await opening).close()));
}
