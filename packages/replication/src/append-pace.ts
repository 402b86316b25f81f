/**
 * Decides how long the spare voters of a group wait for its entries (decision 0132).
 *
 * Each append costs such a voter a block on each copy of its journal. So it gets a stream of small
 * writes once in a second. A pause, a late payload replica or another command ends the wait with
 * the next tick. Raft takes the wait for a delay, so this cannot affect safety.
 */
import type { Raft } from "raft-ts";
import type { GroupId } from "./group-log.ts";
import type { PayloadDesk } from "./payload-desk.ts";
import type { MultiRaftOptions } from "./shard-options.ts";

export interface PacedReplica {
  readonly group: GroupId;
  readonly raft: Pick<Raft, "favour">;
  readonly desk: Pick<PayloadDesk, "quorum">;
  readonly appliedIndex: number;
  shareNow(): void;
}

const streamTicks = 10;

export class AppendPace {
  readonly #replica: PacedReplica;
  readonly #options: MultiRaftOptions;
  /** All followers hear at once of the entries up to here, and of their commit. */
  #urgentIndex = 0;
  /** Null without a proposal since the last tick. */
  #favoured: readonly number[] | null = null;
  /** Payloads since the last batch. */
  unsharedBytes = 0;

  constructor(replica: PacedReplica, options: MultiRaftOptions) {
    this.#replica = replica;
    this.#options = options;
  }

  /** With `mayWait`, Raft builds appends only for those that a commit needs. */
  proposed(index: number, commandBytes: number, payloadBytes: number, mayWait: boolean): void {
    const { appendWaitMs, skipBytes, wakefulGroup } = this.#options;
    const { group, raft, desk, appliedIndex } = this.#replica;
    if (!mayWait) this.#urgentIndex = index;
    // Longer commands reach the spare voters with their batch, so that these can skip them.
    const isShort = commandBytes < (group === wakefulGroup ? skipBytes / 8 : skipBytes / 128);
    this.#favoured = appendWaitMs > 0 && isShort && this.#urgentIndex <= appliedIndex ? desk.quorum : null;
    this.unsharedBytes += payloadBytes;
    // What a voter lacks keeps its file of the log.
    raft.favour(this.#favoured, payloadBytes > 0 && payloadBytes <= skipBytes / 4 ? streamTicks : 1);
  }

  /** To be called after the tick of the desk. */
  tick(): void {
    const replica = this.#replica;
    if (this.#favoured !== replica.desk.quorum) replica.raft.favour(null);
    this.#favoured = null;
    // A follower needs a full journal file until a batch has passed its entries.
    if (this.unsharedBytes < this.#options.compactBytes / 2) return;
    this.unsharedBytes = 0;
    replica.shareNow();
  }
}
