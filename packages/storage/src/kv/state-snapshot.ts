/**
 * The state as it was at one moment, for checks and for the search for names.
 *
 * Invariant: all copies show the state after the same batch. So a read that fails in one copy asks
 * the next one.
 */
import { assert, CfsError } from "@cfs/core";
import type { KvEntry, KvKey, KvRange, KvSnapshot, PackedPage } from "@cfs/namespace";
import { keyEnd } from "./rocks-engine.ts";
import type { EngineSnapshot } from "./rocks-engine.ts";

export interface SnapshotCopy {
  readonly engine: EngineSnapshot;
  readonly onFailed: (error: CfsError) => void;
}

/** Small, because a page must be whole in one copy. */
const pageBytes = 64 << 10;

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
    return begin >= end ? [] : this.#fromAny((engine) => engine.scan(begin, end < keyEnd ? end : keyEnd, limit));
  }

  async packed(prefix: KvKey, begin: KvKey, bytesMax: number): Promise<PackedPage> {
    const range = { begin: prefix + begin, end: prefix + keyEnd, prefixBytes: prefix.length };
    const page = await this.#fromAny((engine) => engine.page({ ...range, form: "packed", bytesMax }));
    return { ...page, next: page.next?.slice(prefix.length) ?? null };
  }

  async #fromAny<T>(read: (engine: EngineSnapshot) => Promise<T>): Promise<T> {
    let error: CfsError | null = null;
    for (const { engine, onFailed } of this.#copies) {
      try {
        return await read(engine);
      } catch (reason) {
        onFailed((error = CfsError.from(reason)));
      }
    }
    throw error ?? noCopy();
  }

  /** Reads everything and closes. False: some page is in no copy, or `isStopped` said so. */
  async isReadable(isStopped: () => boolean): Promise<boolean> {
    let page: Pick<PackedPage, "next"> | null = { next: "" };
    while (page !== null && page.next !== null) page = isStopped() ? null : await this.packed("", page.next, pageBytes).catch(() => null);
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
