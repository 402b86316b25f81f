/**
 * Goes round a queue of one shard, page by page. An entry that cannot be done holds up no other.
 *
 * Invariant: a queue that was read to its end is not read again until it changes, or until the time
 * that `comeBackAt` has named.
 */
import { candidateKey, keyAfter, listCandidates, segmentOfKey } from "@cfs/namespace";
import type { KvKey } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";

export interface Queue {
  /** Differs after each change. */
  version(): number;
  /** Fewer than `limit` only at the end. */
  list(after: KvKey | null, limit: number): Promise<KvKey[]>;
}

export const entriesPerPage = 256;

/** Dead, thin or holed segments. A shard without derived keys offers its candidates instead. */
export function segmentQueue(shard: Shard, { begin, end }: { readonly begin: KvKey; readonly end: KvKey }): Queue {
  let [seenIndex, version] = [-1, 0];
  return {
    version() {
      // An idle server asks this of each shard several times a second.
      if (seenIndex === shard.appliedIndex) return version;
      const { derived } = shard.state;
      seenIndex = shard.appliedIndex;
      return (version = derived.isComplete ? derived.changeCount(begin.charAt(0)) : -1 - seenIndex);
    },
    async list(after, limit) {
      const { state } = shard;
      if (!state.derived.isComplete) return (await listCandidates(state, segmentOfKey(after ?? ""), limit)).map(candidateKey);
      const entries = await state.derived.scan({ begin: after?.startsWith(begin) === true ? keyAfter(after) : begin, end, limit });
      return entries.map(({ key }) => key);
    },
  };
}

export class QueueCursor {
  readonly #queue: Queue;
  #after: KvKey | null = null;
  /** At the begin of the last lap. */
  #version: number | null = null;
  #backAtMs = Infinity;

  constructor(queue: Queue) {
    this.#queue = queue;
  }

  get isInLap(): boolean {
    return this.#after !== null;
  }

  isDue(nowMs: number): boolean {
    return this.isInLap || nowMs >= this.#backAtMs || this.#version !== this.#queue.version();
  }

  comeBackAt(timeMs: number): void {
    this.#backAtMs = Math.min(this.#backAtMs, timeMs);
  }

  async next(nowMs: number): Promise<KvKey[]> {
    if (!this.isDue(nowMs)) return [];
    const version = this.#queue.version();
    const keys = await this.#queue.list(this.#after, entriesPerPage);
    if (!this.isInLap) [this.#version, this.#backAtMs] = [version, Infinity];
    this.#after = keys[entriesPerPage - 1] ?? null;
    return keys;
  }
}
