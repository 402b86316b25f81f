/**
 * The feed's part of a shard's state: pages of items, past directories, and in the first shard
 * batches, settings and webhooks.
 *
 * Invariant: all that decides which items are written follows from the stored records. So a replica
 * that restarts writes the same ones as the others.
 */
import { ByteWriter } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import * as keys from "../format/keys.ts";
import { recordVersion } from "../format/record-codec.ts";
import type { KvEntry, KvKey, KvWrite } from "../kv/ordered-kv.ts";
import { scanCache } from "../state/kv-scan.ts";
import type { StoreParts } from "../state/kv-scan.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { TransactionId } from "../transaction/transactions.ts";
import {
  feedBatchCodec,
  feedHeadCodec,
  feedPageCodec,
  feedSettingsCodec,
  pageEnd,
  pastDirectoryCodec,
  webhooksCodec,
  writeFeedItem,
} from "./feed-format.ts";
import { feedDefaults, feedDropPagesMax, feedPageItems, isFeedEvent, pastDirectoriesOf } from "./feed-records.ts";
import type { FeedBatch, FeedEvent, FeedHead, FeedItem, FeedSettings, PastDirectory, Webhook } from "./feed-records.ts";

const same = <Value>(value: Value): Value => value;
const pageOf = (number: number): number => Math.floor(number / feedPageItems);

/** One event of these kinds stands for the next ones of its inode, until it is sealed. */
function repeatBitOf({ kind, type }: Pick<FeedEvent, "kind" | "type">): number {
  return kind === "written" ? 1 : kind === "accessed" ? 2 : kind === "attributes" && type !== "directory" ? 4 : 0;
}

export class FeedState {
  isOn: boolean;
  first: number;
  count: number;
  /** Set while the shard carries out its part of a transaction. */
  transaction: { readonly id: TransactionId; readonly isOwn: boolean; stepCount: number } | null = null;
  readonly #parts: StoreParts;
  /** Nothing here is read often, so the records stay encoded. */
  readonly #records: RecordCache<KvKey, Uint8Array>;
  #sealed: number;
  /** The last page. `#records` gets it and the head only when somebody looks. */
  readonly #tail = new ByteWriter().u8(recordVersion);
  #isChanged = false;
  /** By inode, for the items of the last page that are not sealed. */
  readonly #repeats = new Map<InodeNumber, number>();

  constructor(parts: StoreParts) {
    this.#parts = parts;
    this.#records = new RecordCache(parts.kv, { keyOf: same, encode: same, decode: (bytes) => Uint8Array.from(bytes) }, 8);
    const head: FeedHead = this.#read(keys.feedHeadKey, feedHeadCodec) ?? { isOn: false, first: 0, count: 0, sealed: 0 };
    [this.isOn, this.first, this.count, this.#sealed] = [head.isOn, head.first, head.count, head.sealed];
    const tailStart = pageOf(head.count) * feedPageItems;
    for (const [at, item] of (this.#read(keys.feedPageKey(pageOf(head.count)), feedPageCodec) ?? []).entries()) {
      writeFeedItem(this.#tail, item);
      if (tailStart + at >= head.sealed) this.#noteRepeats(item);
    }
  }

  #read<Value>(key: KvKey, { decode }: { readonly decode: (bytes: Uint8Array) => Value }): Value | null {
    const bytes = this.#records.get(key);
    return bytes === null ? null : decode(bytes);
  }

  get dirtyCount(): number {
    return this.#records.dirtyCount + Number(this.#isChanged);
  }

  get cleanCount(): number {
    return this.#records.cleanCount;
  }

  drain(batch: KvWrite[]): void {
    this.#store();
    this.#records.drain(batch);
  }

  #store(): void {
    if (!this.#isChanged) return;
    const { isOn, first, count } = this;
    this.#isChanged = false;
    this.#records.set(keys.feedHeadKey, feedHeadCodec.encode({ isOn, first, count, sealed: this.#sealed }));
    if (count % feedPageItems === 0) return;
    const bytes = this.#tail.u8(pageEnd).take();
    this.#records.set(keys.feedPageKey(pageOf(count)), bytes);
    this.#tail.raw(bytes.subarray(0, -1));
  }

  /** Whether an item that no reader can have seen yet tells of this change. */
  isRepeat(ino: InodeNumber, event: Pick<FeedEvent, "kind" | "type">): boolean {
    return ((this.#repeats.get(ino) ?? 0) & repeatBitOf(event)) !== 0;
  }

  #noteRepeats(item: FeedItem): void {
    if (!isFeedEvent(item)) {
      // A transaction may have changed names.
      if (item.kind === "finished") this.#repeats.clear();
      return;
    }
    const bit = repeatBitOf(item);
    if (bit !== 0) this.#repeats.set(item.ino, (this.#repeats.get(item.ino) ?? 0) | bit);
    else this.#repeats.delete(item.ino);
    if (item.replacedIno !== 0) this.#repeats.delete(item.replacedIno);
  }

  add(item: FeedItem): void {
    if (!this.isOn) return;
    writeFeedItem(this.#tail, item);
    this.#noteRepeats(item);
    this.#isChanged = true;
    if (++this.count % feedPageItems === 0) this.#endPage();
  }

  #endPage(): void {
    this.#records.set(keys.feedPageKey(pageOf(this.count - 1)), this.#tail.u8(pageEnd).take());
    this.#tail.u8(recordVersion);
    this.#repeats.clear();
  }

  /** Comes before the item that changes the directory. */
  savePast(ino: InodeNumber, past: PastDirectory): void {
    this.#records.set(keys.pastDirectoryKey(ino, past.number), pastDirectoryCodec.encode(past));
  }

  /** Turning it off ends the last page, so that it can be dropped. */
  turn(isOn: boolean): void {
    this.isOn = isOn;
    this.#isChanged = true;
    if (isOn || this.count % feedPageItems === 0) return;
    this.count = (pageOf(this.count) + 1) * feedPageItems;
    this.#endPage();
  }

  /** Whether an item would stand for a later change. */
  get needsSeal(): boolean {
    return this.#repeats.size > 0;
  }

  seal(): void {
    this.#sealed = this.count;
    this.#repeats.clear();
    this.#isChanged = true;
  }

  hasPageBefore(before: number): boolean {
    return this.first + feedPageItems <= Math.min(before, this.count);
  }

  dropPages(before: number): void {
    for (let left = feedDropPagesMax; left > 0 && this.hasPageBefore(before); left--) {
      const key = keys.feedPageKey(pageOf(this.first));
      for (const [at, item] of (this.#read(key, feedPageCodec) ?? []).entries())
        for (const ino of pastDirectoriesOf(item)) this.#records.set(keys.pastDirectoryKey(ino, this.first + at), null);
      this.#records.set(key, null);
      this.first += feedPageItems;
      this.#isChanged = true;
    }
  }

  /** The page that has the item with this number, encoded. Null when it was dropped. */
  pageWith(number: number): Uint8Array | null {
    this.#store();
    return this.#records.get(keys.feedPageKey(pageOf(number)));
  }

  #scan(begin: KvKey, end: KvKey, limit: number): Promise<KvEntry[]> {
    return scanCache(this.#parts, this.#records, { begin, end, limit });
  }

  /** The first one with this number or a later one. */
  async pastDirectory(ino: InodeNumber, number: number): Promise<PastDirectory | null> {
    const [found] = await this.#scan(keys.pastDirectoryKey(ino, number), keys.pastDirectoryKey(ino, Number.MAX_SAFE_INTEGER), 1);
    return found === undefined ? null : pastDirectoryCodec.decode(found.value);
  }

  /** From this id on. */
  async batches(id: number, limit: number): Promise<FeedBatch[]> {
    const found = await this.#scan(keys.feedBatchKey(id), keys.feedBatchKey(Number.MAX_SAFE_INTEGER), limit);
    return found.map(({ value }) => feedBatchCodec.decode(value));
  }

  /** Null while the feed is off, and until its first batch. */
  get newestBatch(): FeedBatch | null {
    return this.#read(keys.feedNewestKey, feedBatchCodec);
  }

  addBatch(batch: FeedBatch): void {
    for (const key of [keys.feedBatchKey(batch.id), keys.feedNewestKey]) this.#records.set(key, feedBatchCodec.encode(batch));
  }

  forgetNewestBatch(): void {
    if (this.newestBatch !== null) this.#records.set(keys.feedNewestKey, null);
  }

  dropBatch(id: number): void {
    this.#records.set(keys.feedBatchKey(id), null);
  }

  get settings(): FeedSettings {
    return this.#read(keys.feedSettingsKey, feedSettingsCodec) ?? feedDefaults;
  }

  set settings(settings: FeedSettings) {
    this.#records.set(keys.feedSettingsKey, feedSettingsCodec.encode(settings));
  }

  get webhooks(): readonly Webhook[] {
    return this.#read(keys.webhooksKey, webhooksCodec) ?? [];
  }

  set webhooks(webhooks: readonly Webhook[]) {
    this.#records.set(keys.webhooksKey, webhooks.length === 0 ? null : webhooksCodec.encode(webhooks));
  }
}
