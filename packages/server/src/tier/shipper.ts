/**
 * Brings the shards of this node, as they were at a cut, into the bucket: first their segments,
 * then their records, with the payloads that are still in the log.
 *
 * Invariant: from a cut to the end of its upload, nothing that the cut uses is freed. After any
 * failure a new stream begins with a complete snapshot.
 */
import { assert, CfsError, Serial } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { decodeRegion, decodeSegment, encodeSegment, logRunKey, payloadKey, runOf, segmentKey } from "@cfs/namespace";
import type { KvKey, KvSnapshot, KvWrite, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { pause, StreamWriter } from "@cfs/tier";
import type { StreamEnd } from "@cfs/tier";
import { slicesOf } from "./job.ts";
import { recordPages } from "./record-pages.ts";
import { fullness } from "./tier-context.ts";
import type { TierContext } from "./tier-context.ts";
import type { Uploader, UploadOrder } from "./uploader.ts";

interface ShardCut {
  readonly shard: Shard;
  readonly index: number;
  readonly opening: Promise<KvSnapshot>;
  snapshot: KvSnapshot | null;
  /** Null: all records. */
  readonly keys: readonly KvKey[] | null;
}

interface Cut {
  readonly shards: ReadonlyMap<Shard, ShardCut>;
  readonly stream: StreamWriter;
  readonly atMs: number;
}

/** With more changed records than this, the next cut is a snapshot. */
const changedMax = 500_000;
/** A stream ends when it is twice as long as its snapshot, and longer than this. */
const streamSlack = { sizeBytes: 32 << 20, partCount: 1_000 };
/** So long may fast writers delay an upload. */
const politeMs = 30_000;
/** So long may a cut keep deleted data on full drives. */
const holdMs = 60_000;
/**
 * Trust and audit of the cluster, the keys of the tier, and payloads, which follow their extents.
 */
const unshippedKinds = "KVQL";

export class Shipper {
  readonly #tier: TierContext;
  readonly #uploader: Uploader;
  readonly #turns = new Serial();
  readonly #changed = new Map<Shard, Set<KvKey>>();
  readonly #shippedIndex = new Map<Shard, number>();
  #changedCount = 0;
  #closing = Promise.resolve();
  #stream: StreamWriter | null = null;
  #snapshotEnd: StreamEnd | null = null;
  #cut: Cut | null = null;

  constructor(tier: TierContext, uploader: Uploader) {
    this.#tier = tier;
    this.#uploader = uploader;
  }

  get streamIds(): string[] {
    return [this.#stream, this.#cut?.stream].flatMap((stream) => stream?.end.id ?? []);
  }

  stored(shard: Shard, batch: readonly KvWrite[]): void {
    if (this.#stream === null) return;
    const keys = this.#changed.get(shard) ?? new Set();
    this.#changed.set(shard, keys);
    this.#changedCount -= keys.size;
    for (const { key } of batch) keys.add(key);
    this.#changedCount += keys.size;
    if (this.#changedCount > changedMax) this.endStream();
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

  /** The next cut is a snapshot. */
  endStream(): void {
    this.#stream = null;
    this.#changed.clear();
    this.#changedCount = 0;
  }

  /** Takes all shards of this node in one turn. Returns their `changeCount`. */
  async cut(): Promise<number> {
    const { engine, clock, bucket } = this.#tier;
    this.drop();
    while (engine.shards.list.some(({ machine }) => machine.isCutting)) await pause(clock, 2);
    this.#tier.mustBeActive();
    const cutOf = (shard: Shard) => [shard, shard.machine.cut()] as const;
    const taken = new Map(engine.shards.list.filter((shard) => shard.appliedIndex !== this.#shippedIndex.get(shard)).map(cutOf));
    // Only now: a cut stores records, and that can end the stream.
    const isSnapshot = this.#stream === null;
    if (isSnapshot) this.#shippedIndex.clear();
    const shards = new Map<Shard, ShardCut>();
    for (const shard of isSnapshot ? engine.shards.list : taken.keys()) {
      const { index, snapshot: opening } = taken.get(shard) ?? shard.machine.cut();
      opening.catch(() => undefined); // `ship` reports it.
      shards.set(shard, { shard, index, opening, snapshot: null, keys: isSnapshot ? null : [...(this.#changed.get(shard) ?? [])] });
    }
    const stream = this.#stream ?? new StreamWriter(bucket);
    this.endStream();
    this.#stream = stream;
    this.#cut = { shards, stream, atMs: clock.monotonicMs() };
    return this.#tier.changeCount;
  }

  /** Resolves when the bucket has the cut. `isUrgent`: somebody waits for it. */
  ship(withSegments: boolean, isUrgent: () => boolean): Promise<StreamEnd> {
    const cut = this.#cut;
    const check = (): void => {
      this.#tier.mustBeActive();
      if (cut === null || this.#cut !== cut) throw new CfsError("INTERRUPTED", "the upload of a set was given up");
    };
    return this.#turns.run(async () => {
      check();
      assert(cut !== null, "a cut comes before its upload");
      const order = { check, isPolite: () => !isUrgent() && this.#tier.clock.monotonicMs() - cut.atMs < politeMs };
      const isSnapshot = cut.stream.end.partCount === 0;
      for (const one of cut.shards.values()) one.snapshot = await one.opening;
      if (withSegments) await this.#uploader.upload(await this.#lacking(cut, order), order);
      for (const one of cut.shards.values()) await this.#shipShard(one, cut.stream, order);
      await cut.stream.flush();
      check();
      this.#shipped(cut, isSnapshot);
      await closeSnapshots(cut);
      return cut.stream.end;
    });
  }

  #shipped({ shards, stream: { end } }: Cut, isSnapshot: boolean): void {
    this.#cut = null;
    for (const { shard, index } of shards.values()) this.#shippedIndex.set(shard, index);
    if (isSnapshot || this.#snapshotEnd === null) this.#snapshotEnd = end;
    const { sizeBytes, partCount } = this.#snapshotEnd;
    if (end.sizeBytes > 2 * sizeBytes + streamSlack.sizeBytes || end.partCount > 20 * partCount + streamSlack.partCount) this.endStream();
  }

  async #lacking({ shards }: Cut, { check }: UploadOrder): Promise<SegmentId[]> {
    const ids = new Set(this.#uploader.unreadable);
    for (const cut of shards.values()) {
      for await (const page of this.#records(cut, "S")) {
        check();
        for (const segment of page.flatMap(({ value }) => (value === null ? [] : decodeSegment(value))))
          if (lacksCopy(segment)) ids.add(segment.id);
      }
    }
    return [...ids];
  }

  async *#records({ opening, keys }: ShardCut, letter: string | null): AsyncGenerator<readonly KvWrite[], void> {
    const snapshot = await opening;
    if (keys === null) return yield* recordPages(snapshot, letter, 500);
    for (const slice of slicesOf(
      keys.filter((key) => key.startsWith(letter ?? "")),
      500,
    )) {
      yield slice.map((key) => ({ key, value: snapshot.get(key) }));
      await pause(this.#tier.clock, 0);
    }
  }

  async #shipShard(cut: ShardCut, stream: StreamWriter, order: UploadOrder): Promise<void> {
    const { shard } = cut;
    const payloads = new Set<number>();
    // An older payload that is in use now was in use at the last cut, so the stream has it.
    const shippedIndex = this.#shippedIndex.get(shard) ?? 0;
    const flush = async (): Promise<void> => (stream.isFull ? this.#uploader.pace(await stream.flush(), order) : order.check());
    for await (const page of this.#records(cut, null)) {
      for (const { key, value } of page) {
        const kind = key.charAt(0);
        if (!unshippedKinds.includes(kind)) stream.add(shard.id - 1, key, kind === "S" && value !== null ? withCopy(shard, value) : value);
        if (kind !== "E" || value === null) continue;
        for (const { source } of decodeRegion(value).extents)
          if (source.kind === "log" && source.entryIndex > shippedIndex) payloads.add(source.entryIndex);
      }
      await flush();
    }
    for (const indexes of slicesOf(
      [...payloads].sort((one, other) => one - other),
      16,
    )) {
      const bytes = await shard.readPayloads(indexes);
      indexes.forEach((index, at) => stream.add(shard.id - 1, payloadKey(index), bytes[at] as Uint8Array));
      await flush();
    }
  }

  /** Gives up the cut that is not in the bucket yet. */
  drop(): void {
    const cut = this.#cut;
    if (cut === null) return;
    this.#cut = null;
    this.endStream();
    this.#closing = this.#turns.run(() => closeSnapshots(cut));
  }

  async close(): Promise<void> {
    this.drop();
    await Promise.all([this.#closing, this.#turns.ended()]);
  }
}

export function lacksCopy({ copy, liveBytes, places }: Segment): boolean {
  return copy === undefined && liveBytes > 0 && places.length > 0;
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
