/** Records in key order, page by page. One that cannot be decoded is reported and passed over. */
import { CfsError } from "@cfs/core";
import { keyAfter, kindRange } from "../format/keys.ts";
import type { KvEntry, KvKey, KvRange, KvReader } from "../kv/ordered-kv.ts";
import { prefetchKeys } from "../kv/prefetch.ts";
import type { CheckRun } from "./check.ts";

type Range = Pick<KvRange, "begin" | "end">;

/**
 * A part of the pass over a shard. It begins at `from`, or with "" at its first record. When it
 * yields a key, the run has counted exactly the records before it, so the stage can begin there.
 */
export type Stage = (run: CheckRun, from: KvKey) => AsyncIterable<KvKey>;

const pageEntries = 1000;
/** For large records, and for those that each need a further read, which blocks the event loop. */
export const shortPage = 128;

/** Pages, not entries: waiting once per entry would cost more than the check itself. */
export function pagesOf(kv: Pick<KvReader, "scan">, letter: string, limit?: number): AsyncGenerator<readonly KvEntry[]> {
  return pagesIn(kv, kindRange(letter), limit);
}

export async function* pagesIn(
  kv: Pick<KvReader, "scan">,
  { begin, end }: Range,
  limit: number = pageEntries,
): AsyncGenerator<readonly KvEntry[]> {
  for (let at = begin; ;) {
    const page = await kv.scan({ begin: at, end, limit });
    if (page.length > 0) yield page;
    if (page.length < limit) return;
    at = keyAfter((page.at(-1) as KvEntry).key);
  }
}

export function eachPage(range: Range, check: (run: CheckRun, page: readonly KvEntry[]) => Promise<void> | void, limit?: number): Stage {
  return async function* (run, from) {
    for await (const page of pagesIn(run.kv, { begin: from || range.begin, end: range.end }, limit)) {
      await check(run, page);
      yield keyAfter((page.at(-1) as KvEntry).key);
    }
  };
}

export function eachRecord(range: Range, check: (run: CheckRun, entry: KvEntry) => unknown, limit?: number): Stage {
  return eachPage(range, (run, page) => page.forEach((entry) => check(run, entry)), limit);
}

/** Null after reporting bytes that are not what they should be. */
export function decodeOr<T>(run: Pick<CheckRun, "report">, entry: KvEntry, decode: (bytes: Uint8Array) => T): T | null {
  try {
    return decode(entry.value);
  } catch (reason) {
    if (!(reason instanceof CfsError)) throw reason;
    run.report("record", Buffer.from(entry.key, "latin1").toString("hex"), reason.message);
    return null;
  }
}

/** For records that another stage reports. */
export const quietly: Pick<CheckRun, "report"> = { report: () => undefined };

/** Null if the record is missing, or was reported as damaged. */
export function recordAt<Value>(run: CheckRun, key: KvKey, decode: (bytes: Uint8Array) => Value): Value | null {
  const value = run.kv.get(key);
  return value === null ? null : decodeOr(run, { key, value }, decode);
}

/**
 * Loads the records outside the event loop. If all are in memory, a scan of nothing gives the other
 * work of the server its turn.
 */
export function prepareReads(kv: KvReader, keys: readonly KvKey[]): Promise<unknown> {
  return prefetchKeys(kv, keys) ?? kv.scan({ begin: "\0", end: "\x01", limit: 1 });
}

/** The same records. `onRead` hears of each page, and can end the check by throwing. */
export function watched(kv: KvReader, onRead: (count: number) => void): KvReader {
  return {
    get: (key) => kv.get(key),
    coldReads: () => kv.coldReads?.() ?? null,
    async scan(range) {
      const page = await kv.scan(range);
      onRead(page.length);
      return page;
    },
  };
}

/** Walks one kind of record beside others. It waits only at the end of a page. */
export class Follower {
  readonly #pages: AsyncGenerator<readonly KvEntry[]>;
  #page: readonly KvEntry[] = [];
  #at = 0;

  private constructor(pages: AsyncGenerator<readonly KvEntry[]>) {
    this.#pages = pages;
  }

  static async open(kv: Pick<KvReader, "scan">, range: Range, limit?: number): Promise<Follower> {
    const follower = new Follower(pagesIn(kv, range, limit));
    await follower.turnPage();
    return follower;
  }

  /** Undefined at the end. */
  get entry(): KvEntry | undefined {
    return this.#page[this.#at];
  }

  /** False: the caller must turn the page. */
  step(): boolean {
    return ++this.#at < this.#page.length;
  }

  async turnPage(): Promise<void> {
    const next = await this.#pages.next();
    this.#page = next.done === true ? [] : next.value;
    this.#at = 0;
  }
}
