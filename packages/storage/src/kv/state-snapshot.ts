/**
 * The state as it was at one moment, for checks and for the search for names.
 *
 * Invariant: all copies show the state after the same batch. So a read that fails in one copy asks
 * the next one.
 */
import { assert, CfsError } from "@cfs/core";
import type { KvEntry, KvKey, KvRange, KvSnapshot } from "@cfs/namespace";
import { keyEnd } from "./rocks-engine.ts";
import type { EngineSnapshot } from "./rocks-engine.ts";

export interface SnapshotCopy {
  readonly engine: EngineSnapshot;
  readonly onFailed: (error: CfsError) => void;
}

const pageEntries = 1000;

export class StateSnapshot implements KvSnapshot {
  readonly #copies: readonly SnapshotCopy[];

  constructor(copies: readonly SnapshotCopy[]) {
    this.#copies = copies;
  }

  get(key: KvKey): Uint8Array | null {
    let error: CfsError | null = null;
    for (const { engine, onFailed } of this.#copies) {
      try {
        return engine.get(key);
      } catch (reason) {
        onFailed((error = CfsError.from(reason)));
      }
    }
    throw error ?? noCopy();
  }

  async scan({ begin, end, limit }: KvRange): Promise<readonly KvEntry[]> {
    assert(limit >= 1 && limit <= 10_000, "a scan asks for 1 to 10,000 entries");
    if (begin >= end) return [];
    let error: CfsError | null = null;
    for (const { engine, onFailed } of this.#copies) {
      try {
        return await engine.scan(begin, end < keyEnd ? end : keyEnd, limit);
      } catch (reason) {
        onFailed((error = CfsError.from(reason)));
      }
    }
    throw error ?? noCopy();
  }

  /** Reads everything and closes. False: some page is in no copy, or `isStopped` said so. */
  async isReadable(isStopped: () => boolean): Promise<boolean> {
    let page: readonly KvEntry[] | null = null;
    do {
      const begin: KvKey = page === null ? "" : `${page.at(-1)?.key}\0`;
      page = isStopped() ? null : await this.scan({ begin, end: keyEnd, limit: pageEntries }).catch(() => null);
    } while (page?.length === pageEntries);
    await this.close();
    return page !== null;
  }

  async close(): Promise<void> {
    await Promise.all(this.#copies.map(({ engine }) => engine.close()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}

export function noCopy(): CfsError {
  return new CfsError("IO", "no copy of the state store is left");
}
