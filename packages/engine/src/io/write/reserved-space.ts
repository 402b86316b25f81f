/**
 * The space that fallocate has reserved in all shards together. Every write needs this sum, so only
 * the shards whose usage has changed are read again.
 */
import type { KvState } from "@cfs/namespace";

type CountedState = Pick<KvState, "usage" | "onUsage">;

export class ReservedSpace {
  readonly #countedBytes: Map<CountedState, number> = new Map();
  #changed: CountedState[] = [];
  #states: ReadonlySet<CountedState> = new Set();
  #bytes = 0;
  /** In the shards of other nodes. */
  elsewhereBytes = 0;

  constructor(states: readonly CountedState[]) {
    this.follow(states);
  }

  /** The node has these shards from now on. A shard that moves does not change the sum. */
  follow(states: readonly CountedState[]): void {
    // The replica of a shard that has left may be gone, so its last count stands.
    this.#changed = this.#changed.filter((state) => states.includes(state));
    const sumBytes = this.bytes;
    this.#states = new Set(states);
    this.#countedBytes.clear();
    this.#bytes = 0;
    this.#changed = [...states];
    for (const state of states) {
      state.onUsage = () => {
        if (this.#states.has(state) && !this.#changed.includes(state)) this.#changed.push(state);
      };
    }
    this.elsewhereBytes = 0;
    this.elsewhereBytes = Math.max(0, sumBytes - this.bytes);
  }

  get bytes(): number {
    for (let state = this.#changed.pop(); state !== undefined; state = this.#changed.pop()) {
      const { reservedBytes } = state.usage();
      this.#bytes += reservedBytes - (this.#countedBytes.get(state) ?? 0);
      this.#countedBytes.set(state, reservedBytes);
    }
    return this.#bytes + this.elsewhereBytes;
  }
}
