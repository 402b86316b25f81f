/**
 * Pages lists that take long to read, such as a directory of a million names. A scan reads the
 * whole list in batches, and keeps only the rows around the page. It outlasts its call: the caller
 * gets the progress, and asks again. The pages nearby then cost no scan.
 *
 * Invariants: other work runs between two batches. A scan ends when nobody asks for it any more.
 * A page that stays open has its list read for a twentieth of the time at most.
 */
import { setImmediate } from "node:timers/promises";
import type { PageInfo } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { PageWindow } from "@cfs/core/paging";
import type { ListRules, PageQuery } from "@cfs/core/paging";

export interface Batch<Row> {
  readonly rows: readonly Row[];
  /** With those that the source has left out. */
  readonly readCount: number;
}

export interface LongList<Row> {
  /** Callers with the same id and tenant share rows, so it has all that decides what they see. */
  readonly id: string;
  readonly tenantId: string | null;
  readonly rules: ListRules<Row>;
  readonly batches: () => AsyncIterable<Batch<Row>>;
}

export interface LongPage<Row> {
  readonly rows: readonly Row[];
  readonly page: PageInfo;
}

interface Scan<Row = unknown> {
  /** Of the list, the search and the order. */
  readonly id: string;
  readonly tenantId: string | null;
  readonly query: PageQuery;
  readonly window: PageWindow<Row>;
  readonly beganMs: number;
  askedMs: number;
  readCount: number;
  /** Null while it runs. */
  endedMs: number | null;
  /** For the next call that asks. */
  failure: CfsError | null;
  readonly waiters: Set<() => void>;
}

export const batchRows = 256;
/** A shorter list is read for each call, so it shows a change at once. */
const keptRowsMin = 10_000;
const spareRows = 500;
const keptMax = 32;
const runningMax = 8;
const runningOfTenantMax = 3;
const answerMs = 1_000;
/** Above the time between two polls of a browser: while it waits, and while it shows a page. */
const [abandonedMs, unusedMs] = [5_000, 60_000];
const restTimes = 19;

export async function* batchesOf<Row>(all: readonly Row[]): AsyncGenerator<Batch<Row>, void, void> {
  for (let at = 0; at < all.length; at += batchRows)
    yield { rows: all.slice(at, at + batchRows), readCount: Math.min(batchRows, all.length - at) };
}

function unfinished(readCount: number): LongPage<never> {
  return { rows: [], page: { matchCount: 0, skippedCount: 0, previous: "", next: "", readCount } };
}

export class LongLists implements Disposable {
  readonly #clock: Clock;
  /** The oldest first. A scan that is taken out of it stops. */
  readonly #scans = new Set<Scan>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  async page<Row>(list: LongList<Row>, query: PageQuery): Promise<LongPage<Row>> {
    const nowMs = this.#clock.monotonicMs();
    this.#forget(nowMs);
    const id = JSON.stringify([list.id, list.tenantId, query.search, query.order]);
    // One that runs stays, so that many clicks cannot keep it from its end.
    if (query.readsAgain === true) for (const scan of this.#scans) if (scan.id === id && scan.endedMs !== null) this.#scans.delete(scan);
    const own = [...this.#scans].filter((scan) => scan.id === id) as Scan<Row>[];
    const kept = own.findLast(({ endedMs, failure, window }) => endedMs !== null && (failure !== null || window.cut(query) !== null));
    if (kept !== undefined && this.#isFresh(kept, nowMs)) return this.#answer(kept, query);
    // Somebody who turns the pages of an old window must not begin a scan for each.
    const serves = ({ query: { after, limit } }: Scan<Row>): boolean =>
      kept !== undefined || (after === query.after && limit === query.limit);
    const scan = own.find((one) => one.endedMs === null && serves(one)) ?? this.#begin(id, list, query);
    // A browser that has rows polls slowly, and the scan must last until its next call.
    if (scan !== null) scan.askedMs = Math.max(scan.askedMs, kept === undefined ? nowMs : nowMs + unusedMs / 2);
    if (scan !== null && (await this.#endsSoon(scan)) && scan.window.cut(query) !== null) return this.#answer(scan, query);
    return kept === undefined ? unfinished(scan?.readCount ?? 0) : this.#answer(kept, query);
  }

  /** After a change that the next page must show. */
  drop(listId: string): void {
    for (const scan of this.#scans) if (scan.id.startsWith(`[${JSON.stringify(listId)},`)) this.#scans.delete(scan);
  }

  [Symbol.dispose](): void {
    this.#scans.clear();
  }

  #isFresh({ beganMs, endedMs, failure }: Pick<Scan, "beganMs" | "endedMs" | "failure">, nowMs: number): boolean {
    return failure !== null || (endedMs !== null && nowMs - endedMs <= restTimes * (endedMs - beganMs));
  }

  #forget(nowMs: number): void {
    const ended = [...this.#scans].filter(({ endedMs }) => endedMs !== null).sort((one, other) => other.askedMs - one.askedMs);
    for (const [at, scan] of ended.entries())
      if (at >= keptMax || nowMs - scan.askedMs > (scan.readCount < keptRowsMin ? abandonedMs : unusedMs)) this.#scans.delete(scan);
  }

  #answer<Row>(scan: Scan<Row>, query: PageQuery): LongPage<Row> {
    const isShort = scan.readCount < keptRowsMin;
    if (isShort || scan.failure !== null) this.#scans.delete(scan as Scan);
    if (scan.failure !== null) throw scan.failure;
    scan.askedMs = this.#clock.monotonicMs();
    const { rows, page } = scan.window.cut(query) as LongPage<Row>;
    return { rows, page: isShort ? page : { ...page, ageMs: Math.floor(scan.askedMs - scan.beganMs) } };
  }

  /** Null while too many run. The caller then asks again, as it does for a scan that runs. */
  #begin<Row>(id: string, list: LongList<Row>, query: PageQuery): Scan<Row> | null {
    const { tenantId, rules } = list;
    const window = new PageWindow(rules, query, spareRows);
    // Tenants cannot take the places of operators.
    const running = [...this.#scans].filter((one) => one.endedMs === null && (one.tenantId === null) === (tenantId === null));
    if (running.length >= runningMax) return null;
    if (tenantId !== null && running.filter((one) => one.tenantId === tenantId).length >= runningOfTenantMax) return null;
    const beganMs = this.#clock.monotonicMs();
    const scan: Scan<Row> = {
      id,
      tenantId,
      query,
      window,
      beganMs,
      askedMs: beganMs,
      readCount: 0,
      endedMs: null,
      failure: null,
      waiters: new Set(),
    };
    this.#scans.add(scan as Scan);
    const end = (isOver: boolean): void => {
      if (isOver) scan.endedMs = this.#clock.monotonicMs();
      else this.#scans.delete(scan as Scan);
      for (const wake of scan.waiters) wake();
    };
    this.#read(scan, list).then(end, (reason: unknown) => {
      scan.failure = CfsError.from(reason);
      end(true);
    });
    return scan;
  }

  /** False if it was given up. */
  async #read<Row>(scan: Scan<Row>, { batches }: LongList<Row>): Promise<boolean> {
    for await (const { rows, readCount } of batches()) {
      for (const row of rows) scan.window.add(row);
      scan.readCount += readCount;
      await setImmediate();
      if (!this.#scans.has(scan as Scan) || this.#clock.monotonicMs() - scan.askedMs > abandonedMs) return false;
    }
    return true;
  }

  async #endsSoon(scan: Pick<Scan, "waiters" | "endedMs">): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancel = this.#clock.after(answerMs, resolve);
    scan.waiters.add(resolve);
    await promise;
    scan.waiters.delete(resolve);
    cancel();
    return scan.endedMs !== null;
  }
}
