/**
 * Decides how many voters store a payload, and which followers they are.
 *
 * All groups of a node share one choice. So one group finds a slow node, and the others avoid it
 * without a wait of their own.
 */
import { assert } from "@cfs/core";
import type { PeerId } from "./peers.ts";

/**
 * Every majority of the voters contains one of the copies. So a group that can elect a leader also
 * has its payloads.
 */
export function payloadCopies(voterCount: number): number {
  return Math.min(voterCount, Math.max(2, Math.ceil(voterCount / 2)));
}

/**
 * Counts again, without the rule that has opened the gate. The numbers are the `held` of voters.
 */
export function assertInEachMajority(gateIndex: number, own: number, others: readonly number[]): void {
  let lackingCount = Number(own < gateIndex);
  for (const held of others) if (held < gateIndex) lackingCount++;
  assert(2 * lackingCount <= others.length + 1, "each majority has a durable copy of what passes the gate");
}

export class PeerRanks {
  readonly #down: Set<PeerId> = new Set();
  /** A higher number means that the node was late more recently. */
  readonly #late: Map<PeerId, number> = new Map();
  #changeCount = 0;

  /** Rises whenever a rank changes. */
  get changeCount(): number {
    return this.#changeCount;
  }

  isUp(peer: PeerId | null): boolean {
    return peer !== null && !this.#down.has(peer);
  }

  /** A node that comes back has to catch up first, so it counts as late. */
  setUp(peer: PeerId, isUp: boolean): void {
    if (isUp) this.#down.delete(peer);
    else this.#down.add(peer);
    this.noteLate(peer);
  }

  noteLate(peer: PeerId | null): void {
    if (peer !== null) this.#late.set(peer, ++this.#changeCount);
  }

  /** Payloads go to the nodes with the lowest ranks. */
  rankOf(peer: PeerId | null): number {
    if (peer === null) return Number.MAX_SAFE_INTEGER;
    return (this.#late.get(peer) ?? 0) + (this.isUp(peer) ? 0 : this.#changeCount);
  }
}
