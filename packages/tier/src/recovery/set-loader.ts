/**
 * Loads a consistent set from the bucket into a state store, for a restore or a drill. A shard that
 * somebody waits for goes first. In the loaded state all segments are evicted.
 *
 * Invariant: each shard gets the parts of its chain in their order, and no others.
 */
import { CfsError, Serial } from "@cfs/core";
import {
  applyCommand,
  decodeSegment,
  decodeTrustBook,
  decodeUsage,
  encodeSegment,
  encodeUsage,
  isDerivedKey,
  keepSettingsCodec,
  keepSettingsKey,
  KvState,
  leftPlaceRange,
  nextPassStep,
  rulesVersionMax,
  trustKey,
  usageKey,
} from "@cfs/namespace";
import type { KeySpace, KvStateOptions, KvWrite, SnapshotKv } from "@cfs/namespace";
import { stateSpace } from "@cfs/replication";
import type { Bucket } from "../bucket/bucket.ts";
import type { ConsistentSet, StreamEnd } from "../bucket/catalog.ts";
import { partKey, readChains, readPart, recordsOf, sectionsOf } from "../bucket/stream.ts";
import type { Chain } from "../bucket/stream.ts";
import { FetchCache } from "../data/fetch-cache.ts";
import { beginPhase } from "../job.ts";
import type { Job } from "../job.ts";

const partsAhead = 12;
const cachedBytesMax = 32 << 20;
const segmentsPerStep = 1_024;
const recordsPerBatch = 4_096;

/** Records of each loaded shard that a reader keeps in memory. */
export const smallCaches: Partial<KvStateOptions> = { inodes: 64, dirents: 64, regions: 16, segments: 16, xattrs: 16, others: 16 };

export interface LoadOrder {
  readonly set: ConsistentSet;
  readonly shardCount: number;
  /** Parts that the store has already. Loading a part twice does no harm. */
  readonly loadedCount: number;
}

interface LoaderParts {
  readonly bucket: Bucket;
  readonly kv: SnapshotKv;
  readonly job: Job;
  /** Some drives of the cluster are left, so the records stay as they are. */
  readonly keepsPlaces?: boolean;
}

/** Its numbers count the parts of all streams of the set. */
interface ShardLoad {
  readonly shard: number;
  readonly ranges: readonly { readonly begin: number; readonly end: number }[];
  next: number;
}

function needs({ ranges, next }: ShardLoad, at: number): boolean {
  return at >= next && ranges.some(({ begin, end }) => at >= begin && at < end);
}

export class SetLoader {
  readonly chains: readonly Chain[];
  readonly spaces: readonly KeySpace[];
  readonly #parts: LoaderParts;
  /** With the number of their first part, and the bytes before it. */
  readonly #streams: (StreamEnd & { readonly first: number; readonly offsetBytes: number })[] = [];
  readonly #totalBytes: number;
  readonly #shards: readonly ShardLoad[];
  readonly #cache = new FetchCache<number>(cachedBytesMax);
  readonly #writes = new Serial();
  readonly #demands = new Serial();

  private constructor(parts: LoaderParts, { set, loadedCount }: LoadOrder, chains: readonly Chain[]) {
    this.#parts = parts;
    this.chains = chains;
    this.spaces = chains.map(({ shard }) => stateSpace(parts.kv, shard + 1, 0));
    let [first, offsetBytes] = [0, 0];
    for (const stream of set.streams) {
      this.#streams.push({ ...stream, first, offsetBytes });
      first += stream.partCount;
      offsetBytes += stream.sizeBytes;
    }
    this.#totalBytes = offsetBytes;
    const numberOf = (stream: string, part: number): number =>
      part + (this.#streams.find(({ id, partCount }) => id === stream && part < partCount)?.first ?? lacks(partKey(stream, part)));
    this.#shards = chains.map(({ shard, ranges }) => ({
      shard,
      next: loadedCount,
      ranges: ranges.map(({ stream, begin, end }) => ({
        begin: numberOf(stream, begin),
        end: numberOf(stream, end - 1) + 1,
      })),
    }));
  }

  static async open(parts: LoaderParts, order: LoadOrder): Promise<SetLoader> {
    const chains = await readChains(parts.bucket, order.set);
    for (let shard = 0; shard < order.shardCount; shard++) if (chains[shard]?.shard !== shard) lacks(`shard ${shard}`);
    return new SetLoader(parts, order, chains);
  }

  async loadAll(onLoaded?: (loadedCount: number) => void): Promise<void> {
    const { kv, job } = this.#parts;
    beginPhase(job, "metadata", this.#totalBytes);
    await this.#load(this.#shards, (loadedCount) => {
      onLoaded?.(loadedCount);
      job.progress.doneBytes = this.#partAt(loadedCount - 1).endBytes;
      return this.#demands.ended();
    });
    await this.#derive();
    await kv.flush({ sync: true });
  }

  /** No set has derived keys. Their pass stores its cursor, so it goes on after a kill. */
  async #derive(): Promise<void> {
    const { kv, job } = this.#parts;
    const states = this.spaces.map((space) => ({ space, state: new KvState(space, smallCaches) }));
    const due = states.filter(({ state }) => state.derived.isPassDue && (state.superblock()?.rulesVersion ?? 1) <= rulesVersionMax);
    beginPhase(
      job,
      "lists",
      due.reduce((sum, { state }) => sum + state.usage().segmentStoredBytes, 0),
    );
    for (const { space, state } of due) {
      const [{ doneBytes }, { segments, segmentStoredBytes }] = [job.progress, state.usage()];
      while (state.derived.isPassDue) {
        job.signal.throwIfAborted();
        applyCommand(state, await nextPassStep(state, segmentsPerStep), { clientId: null, payloadIndex: null });
        space.write(state.encodeDirty());
        job.progress.doneBytes = doneBytes + Math.round(segmentStoredBytes * (1 - state.derived.uncountedCount / Math.max(1, segments)));
        await kv.whenRoom?.();
      }
    }
  }

  #partAt(at: number): { readonly key: string; readonly endBytes: number } {
    const { id, first, partCount, sizeBytes, offsetBytes } = this.#streams.findLast((one) => one.first <= at) ?? lacks(`part ${at}`);
    return { key: partKey(id, at - first), endBytes: offsetBytes + Math.round((sizeBytes * (at + 1 - first)) / partCount) };
  }

  async loadShard(shard: number): Promise<void> {
    const load = this.#shards[shard] as ShardLoad;
    if (load.ranges.some(({ end }) => load.next < end)) await this.#demands.run(() => this.#load([load]));
  }

  async #load(shards: readonly ShardLoad[], afterPart?: (loadedCount: number) => Promise<void>): Promise<void> {
    const end = shards.reduce((most, { ranges }) => Math.max(most, ...ranges.map((range) => range.end)), 0);
    const ahead: { readonly at: number; readonly part: Promise<Uint8Array> }[] = [];
    const ask = (at: number): void => {
      if (!shards.some((load) => needs(load, at))) return;
      const part = this.#cache.get(at, () => readPart(this.#parts.bucket, this.#partAt(at).key));
      part.catch(() => undefined); // It is awaited in its turn.
      ahead.push({ at, part });
    };
    for (let next = 0; ;) {
      while (next < end && ahead.length < partsAhead) ask(next++);
      const { at = 0, part } = ahead.shift() ?? {};
      if (part === undefined) return;
      const sections = sectionsOf(await part);
      for (const load of shards) if (needs(load, at)) await this.#writes.run(() => this.#write(load, at, sections.get(load.shard)));
      await afterPart?.(at + 1);
    }
  }

  async #write(load: ShardLoad, at: number, section: Uint8Array = new Uint8Array(0)): Promise<void> {
    const { kv, job, keepsPlaces = false } = this.#parts;
    if (!needs(load, at)) return;
    const batch: KvWrite[] = [];
    const write = (): Promise<void> | null => {
      job.signal.throwIfAborted();
      this.spaces[load.shard]?.write(batch.splice(0));
      return kv.whenRoom?.() ?? null;
    };
    for (const record of recordsOf(section))
      if (
        !isDerivedKey(record.key) &&
        !this.#isOwn(load.shard, record) &&
        batch.push(keepsPlaces ? record : withoutFragments(record)) === recordsPerBatch
      )
        await write();
    if (batch.length > 0) await write();
    load.next = at + 1;
  }

  /**
   * A restore enrols machines once it has loaded the first shard. After an interruption it loads
   * parts of that shard again, and these must not replace its trust book.
   */
  #isOwn(shard: number, { key }: KvWrite): boolean {
    const book = key === trustKey ? (this.spaces[shard]?.get(key) ?? null) : null;
    return book !== null && decodeTrustBook(book).enrolments.size > 0;
  }
}

function lacks(what: string): never {
  throw new CfsError("CORRUPT", `the set lacks ${what}`);
}

function withoutFragments(record: KvWrite): KvWrite {
  const { key, value } = record;
  // The new drives give these places out again.
  if (key.startsWith(leftPlaceRange.begin)) return { key, value: null };
  if (value !== null && key === usageKey) return { key, value: encodeUsage({ ...decodeUsage(value), fragmentBytes: 0 }) };
  if (value !== null && key === keepSettingsKey) {
    const settings = keepSettingsCodec.decode(value);
    return {
      key,
      value: keepSettingsCodec.encode({ ...settings, caches: settings.caches.map((cache) => ({ ...cache, isRestored: true })) }),
    };
  }
  if (value !== null && key.startsWith("S")) return { key, value: encodeSegment({ ...decodeSegment(value), places: [] }) };
  return record;
}
