/**
 * The part of a shard's state that deduplication adds: the queue of files and the index of chunks.
 * Both lie in the store, and share the bounded cache of other small records.
 */
import type { InodeNumber } from "@cfs/core";
import * as keys from "../format/keys.ts";
import { isCached } from "../keep/cache-marks.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { hasOrigin } from "../origins/origin-marks.ts";
import type { CacheCapacity } from "../state/generations.ts";
import { scanCache } from "../state/kv-scan.ts";
import type { StoreParts } from "../state/kv-scan.ts";
import type { KvState } from "../state/kv-state.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { Inode } from "../state/records.ts";
import { coldProgressCodec, dedupeHeadCodec, indexEntryCodec, waitingFileCodec } from "./dedupe-format.ts";
import type { ChunkId, DedupeHead, Fingerprint, QueuedFile } from "./dedupe-records.ts";

export interface DedupeStateParts extends StoreParts {
  readonly state: Pick<KvState, "trees" | "segment">;
}

const emptyHead: DedupeHead = { arrivals: 0, waitingFiles: 0, waitingBytes: 0, searchRound: 0, searchedTo: null };
const keyOf = (key: KvKey): KvKey => key;
const lengthOf = (file: QueuedFile | null): number => (file === null ? 0 : file.endBytes - file.beginBytes);

export class DedupeState {
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #parts: DedupeStateParts;
  readonly #head: RecordCache<KvKey, DedupeHead>;
  readonly #cold: RecordCache<KvKey, readonly number[]>;
  readonly #queue: RecordCache<InodeNumber, QueuedFile>;
  readonly #index: RecordCache<KvKey, ChunkId>;

  constructor(parts: DedupeStateParts, capacity: CacheCapacity) {
    const { kv } = (this.#parts = parts);
    this.#head = new RecordCache(kv, { keyOf, ...dedupeHeadCodec }, 4);
    this.#cold = new RecordCache(kv, { keyOf, ...coldProgressCodec }, 4);
    this.#queue = new RecordCache(kv, { keyOf: keys.waitingFileKey, ...waitingFileCodec }, capacity);
    this.#index = new RecordCache(kv, { keyOf, ...indexEntryCodec }, capacity);
    this.caches = [this.#head, this.#cold, this.#queue, this.#index];
  }

  /** Some directory has, or has had, a setting for dedupe or compression. */
  get wasEverSet(): boolean {
    return this.#head.get(keys.dedupeHeadKey) !== null;
  }

  get head(): DedupeHead {
    return this.#head.get(keys.dedupeHeadKey) ?? emptyHead;
  }

  changeHead(change: Partial<DedupeHead>): void {
    this.#head.set(keys.dedupeHeadKey, { ...this.head, ...change });
  }

  get coldProgress(): readonly number[] {
    return this.#cold.get(keys.coldProgressKey) ?? [];
  }

  setColdProgress(numbers: readonly number[]): void {
    this.#cold.set(keys.coldProgressKey, [...numbers]);
  }

  /** The tenant in the fingerprints of the file. Null if the file is not deduplicated. */
  tenantOf(inode: Inode | null): Fingerprint["tenant"] | null {
    if (inode?.tree === undefined || !this.wasEverSet || isCached(inode) || hasOrigin(inode)) return null;
    const { isDeduped, tenant } = this.#parts.state.trees.reductionOf(inode.tree);
    return isDeduped ? tenant : null;
  }

  /** The range has new content, or the file has a new setting. */
  enqueue(inode: Inode, begin = 0, end: number = inode.sizeBytes): void {
    if (!inode.hasExtents || begin >= end || this.tenantOf(inode) === null) return;
    const { ino } = inode;
    const { beginBytes = begin, endBytes = end } = this.waiting(ino) ?? {};
    const arrival = this.head.arrivals + 1;
    this.changeHead({ arrivals: arrival });
    this.setWaiting({ ino, arrival, beginBytes: Math.min(begin, beginBytes), endBytes: Math.max(end, endBytes) });
  }

  waiting(ino: InodeNumber): QueuedFile | null {
    return this.#queue.get(ino);
  }

  /** With an empty range the file leaves the queue. */
  setWaiting(file: QueuedFile): void {
    const [old, next] = [this.waiting(file.ino), lengthOf(file) > 0 ? file : null];
    this.#queue.set(file.ino, next);
    const waitingFiles = Math.max(0, this.head.waitingFiles + Number(next !== null) - Number(old !== null));
    // The ranges of a few sparse files can add up to more than a number holds.
    const sumBytes = Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, this.head.waitingBytes - lengthOf(old) + lengthOf(next)));
    this.changeHead({ waitingFiles, waitingBytes: waitingFiles === 0 ? 0 : sumBytes });
  }

  /** By number; fewer than `limit` only at the end. */
  async listWaiting(after: InodeNumber | 0, limit: number): Promise<QueuedFile[]> {
    const range = { begin: keys.waitingFileKey((after + 1) as InodeNumber), end: keys.waitingFileRange.end, limit };
    return (await scanCache(this.#parts, this.#queue, range)).map(({ value }) => waitingFileCodec.decode(value));
  }

  /** The chunk may be dead, and its bytes may differ. */
  lookUp(fingerprint: Fingerprint): ChunkId | null {
    return this.#index.get(keys.fingerprintKey(fingerprint));
  }

  setIndexEntry(fingerprint: Fingerprint, chunk: ChunkId | null): void {
    this.#index.set(keys.fingerprintKey(fingerprint), chunk);
  }

  /**
   * Whether the chunk may get a further user. The reclaimer frees fragments before it drops their
   * record, so a chunk without references may be gone already.
   */
  isAlive({ segment, chunkIndex }: ChunkId): boolean {
    const record = this.#parts.state.segment(segment);
    return record !== null && record.liveBytes > 0 && (record.chunks[chunkIndex]?.refs ?? 0) > 0;
  }
}
