/**
 * Lets the bytes of origins give way to writers. A writer on full drives waits for what this node
 * can evict, now or after its upload, as it waits for garbage.
 *
 * Invariant: the wait ends. Bytes count only while evictions or uploads get on.
 */
import type { OriginNode } from "./origin-node.ts";

/** So long after the last question a writer counts as waiting. */
const awaitedMs = 2_000;
const patienceMs = 30_000;

export class Demand {
  /** Of the local files of an origin: what will be evicted after its upload. */
  unsentBytesOf: (id: number) => number = () => 0;
  readonly #node: OriginNode;
  #awaited = { bytes: 0, atMs: -Infinity };
  #askedMs = -Infinity;
  #progress = { figures: "", atMs: 0 };

  constructor(node: OriginNode) {
    this.#node = node;
  }

  /** What the largest writer that waits has asked for. */
  get awaitedBytes(): number {
    return this.#node.parts.clock.monotonicMs() < this.#awaited.atMs + awaitedMs ? this.#awaited.bytes : 0;
  }

  get isAwaited(): boolean {
    return this.awaitedBytes > 0;
  }

  /** See `OriginHooks.comingBytes`. */
  comingBytes(awaitedBytes: number): number {
    const node = this.#node;
    const { engine, clock } = node.parts;
    let [bytes, figures] = [0, ""];
    for (const { id } of node.settings) {
      const sums = engine.shards.list.map(({ state }) => state.origins.sums(id));
      const cachedBytes = sums.reduce((sum, one) => sum + Math.min(one.cachedBytes, one.queuedBytes), 0);
      bytes += cachedBytes + this.unsentBytesOf(id);
      figures += `${cachedBytes} ${node.countsOf(id).sentBytes} `;
    }
    const nowMs = clock.monotonicMs();
    // Each new wait gets the whole patience.
    if (figures !== this.#progress.figures || nowMs > this.#askedMs + patienceMs) this.#progress = { figures, atMs: nowMs };
    this.#askedMs = nowMs;
    if (awaitedBytes > 0 && awaitedBytes >= this.awaitedBytes) this.#awaited = { bytes: awaitedBytes, atMs: nowMs };
    return nowMs < this.#progress.atMs + patienceMs ? bytes : 0;
  }
}
