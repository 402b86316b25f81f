/**
 * Merges the items of all shards between two batches into one order. The same items always give the
 * same order.
 *
 * Invariant: the order of each shard stays, and the events of a transaction come behind its
 * `prepared` and before its `finished` in every other shard. Beyond that, the times decide.
 */
import { feedPageCodec, noName } from "./feed-format.ts";
import { transactionText } from "../transaction/transactions.ts";
import { feedPageItems, isFeedEvent } from "./feed-records.ts";
import type { FeedEvent, FeedItem, FeedMark, PastDirectory } from "./feed-records.ts";

/** As `FeedState.pageWith`. */
export type PageSource = (shard: number, number: number) => Promise<Uint8Array | null>;

/** Events were dropped before they were read, or were never written. */
export class FeedGap extends Error {
  override readonly name: string = "FeedGap";
}

interface Cursor {
  readonly shard: number;
  readonly end: number;
  at: number;
  /** The rest of the page, the next item last. */
  items: FeedItem[];
  /** Transactions that were given, and that this shard has not finished yet. */
  readonly early: Set<Transaction>;
}

type Deciding = FeedMark & { readonly kind: "deciding" };

interface Transaction {
  preparedCount: number;
  /** Those that were given. */
  readonly events: FeedEvent[];
  isDecided: boolean;
}

/** A write that comes behind a transaction, although its shard had it before. */
function withNameAfter(write: FeedEvent, { kind, directory, name, fromDirectory, fromName, isExchange }: FeedEvent): FeedEvent {
  if (write.kind !== "written" || (kind !== "renamed" && kind !== "deleted")) return write;
  if (kind === "renamed" && write.directory === fromDirectory && write.name === fromName) return { ...write, directory, name };
  if (write.directory !== directory || write.name !== name) return write;
  return isExchange ? { ...write, directory: fromDirectory, name: fromName } : { ...write, directory: 0, name: noName };
}

export class BatchReader {
  /** Events that were given. */
  offset = 0;
  readonly #source: PageSource;
  readonly #cursors: readonly Cursor[];
  #open: Cursor[];
  readonly #transactions = new Map<string, Transaction>();
  /** The shard that is giving the events of a transaction. */
  #deciding: { readonly cursor: Cursor; readonly transaction: Transaction } | null = null;
  /** The shard of the last event goes on up to the time of the next best one, without a search. */
  #ahead: { readonly cursor: Cursor; readonly untilMs: number } | null = null;
  #hasEmpty = true;

  constructor(source: PageSource, begin: readonly number[], end: readonly number[]) {
    this.#source = source;
    this.#cursors = begin.map((at, shard) => ({ shard, at, end: end[shard] ?? at, items: [], early: new Set<Transaction>() }));
    this.#open = [...this.#cursors];
  }

  /** The items of the shard before this number have been passed. */
  numberIn(shard: number): number {
    return this.#cursors[shard]?.at ?? 0;
  }

  /** Whether the event that ended this state of a directory was given, by another shard. */
  hasGiven({ cause }: PastDirectory): boolean {
    return cause !== null && (this.#transactions.get(transactionText(cause.id))?.events.length ?? 0) > cause.step;
  }

  /** Null at the end. Throws FeedGap. */
  async next(): Promise<FeedEvent | null> {
    for (;;) {
      if (this.#hasEmpty) await this.#load();
      const cursor = this.#deciding?.cursor ?? this.#choose();
      const item = cursor?.items.pop();
      if (cursor === undefined || (item === undefined && this.#deciding === null)) return null;
      if (item === undefined) throw new FeedGap();
      cursor.at++;
      this.#hasEmpty = cursor.items.length === 0;
      if (!isFeedEvent(item)) {
        this.#pass(cursor, item);
        continue;
      }
      this.offset++;
      this.#deciding?.transaction.events.push(item);
      return cursor.early.size === 0 ? item : [...cursor.early].flatMap(({ events }) => events).reduce(withNameAfter, item);
    }
  }

  async #load(): Promise<void> {
    this.#open = this.#open.filter(({ at, end }) => at < end);
    const load = async (cursor: Cursor): Promise<void> => {
      const bytes = await this.#source(cursor.shard, cursor.at);
      const first = cursor.at % feedPageItems;
      cursor.items = (bytes === null ? [] : feedPageCodec.decode(bytes)).slice(first, first + cursor.end - cursor.at).reverse();
      if (cursor.items.length === 0) throw new FeedGap();
    };
    await Promise.all(this.#open.filter(({ items }) => items.length === 0).map(load));
    this.#hasEmpty = false;
  }

  #transactionOf({ id }: FeedMark): Transaction {
    const key = transactionText(id);
    const transaction = this.#transactions.get(key) ?? { preparedCount: 0, events: [], isDecided: false };
    this.#transactions.set(key, transaction);
    return transaction;
  }

  #pass(cursor: Cursor, item: Exclude<FeedItem, FeedEvent>): void {
    if (item.kind === "repaired") throw new FeedGap();
    if (item.kind === "prepared") this.#transactionOf(item).preparedCount++;
    else if (item.kind === "finished") cursor.early.delete(this.#transactionOf(item));
    else if (item.kind === "decided") [this.#transactionOf(item).isDecided, this.#deciding] = [true, null];
    else if (item.kind === "deciding") {
      this.#deciding = { cursor, transaction: this.#transactionOf(item) };
      for (const shard of item.participants) this.#cursors[shard]?.early.add(this.#deciding.transaction);
    }
  }

  /**
   * A write does not wait for a transaction, and has the old name until its shard has finished. So
   * a transaction comes when all its shards stand before it, if that is possible.
   */
  #isAwaited(mark: Deciding): boolean {
    return mark.participants.every((shard) => {
      const item = this.#cursors[shard]?.items.at(-1);
      return item?.kind === "finished" && this.#transactionOf(item) === this.#transactionOf(mark);
    });
  }

  #choose(): Cursor | undefined {
    const next = this.#ahead?.cursor.items.at(-1);
    if (this.#ahead !== null && next !== undefined && isFeedEvent(next) && next.timeMs <= this.#ahead.untilMs) return this.#ahead.cursor;
    this.#ahead = null;
    let earliest: Cursor | undefined;
    let [earliestMs, untilMs] = [Infinity, Infinity];
    let possible: Cursor | undefined;
    for (const cursor of this.#open) {
      const item = cursor.items.at(-1) as FeedItem;
      if (isFeedEvent(item)) {
        untilMs = Math.min(untilMs, Math.max(item.timeMs, earliestMs));
        if (item.timeMs < earliestMs) [earliest, earliestMs] = [cursor, item.timeMs];
      } else if (item.kind === "deciding") {
        if (this.#isAwaited(item)) return cursor;
        if (this.#transactionOf(item).preparedCount >= item.participants.length) possible ??= cursor;
      } else if (item.kind !== "finished" || this.#transactionOf(item).isDecided) return cursor;
    }
    if (earliest !== undefined) this.#ahead = { cursor: earliest, untilMs };
    // Only damage leaves neither of the two.
    return earliest ?? possible ?? this.#open[0];
  }
}
