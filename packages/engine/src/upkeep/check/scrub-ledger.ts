/**
 * Knows for each shard of this node since when its data is unchecked, and records the progress of
 * scrubs in the shard.
 *
 * A shard without fragments has no record, so an empty cluster writes nothing. Data without a
 * record counts from the last look that did not find it, or from the start of the engine. So the
 * data of an earlier release is not overdue after an upgrade.
 */
import { CfsError, isFromTheFuture, Serial, wallMs } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { ShardScrub } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import { noteSetback } from "../../shards/workers/worker-guard.ts";

export interface ScrubLedgerParts {
  readonly shards: Shards;
  /** A manual scrub of all drives has ended. */
  readonly onAllScrubbed?: () => void;
  readonly clock: Pick<Clock, "wallTime">;
  readonly logger: Logger;
}

interface LedgerCalls {
  scrubbed(beganMs: number): Promise<void>;
}

function hasFragments({ state }: Shard): boolean {
  return state.usage().fragmentBytes > 0;
}

export class ScrubLedger {
  readonly #parts: ScrubLedgerParts;
  readonly #callsOf: CallsOf<LedgerCalls>;
  /** Each change depends on the record before it. */
  readonly #changes: Serial = new Serial();
  #lookedMs: number;

  constructor(parts: ScrubLedgerParts) {
    this.#parts = parts;
    this.#lookedMs = this.nowMs;
    this.#callsOf = parts.shards.offer<LedgerCalls>({ scrubbed: (beganMs) => this.#ownScrubbed(beganMs) }, ["scrubbed"]);
  }

  get nowMs(): number {
    return Math.max(0, wallMs(this.#parts.clock));
  }

  /** The shards of this node that have fragments. */
  get shards(): Shard[] {
    return this.#parts.shards.list.filter(hasFragments);
  }

  of({ state }: Shard): ShardScrub {
    const stored = state.scrub();
    if (stored !== null && !isFromTheFuture(Math.max(stored.checkedMs, stored.beganMs), this.nowMs)) return stored;
    return { checkedMs: Math.min(this.#lookedMs, this.nowMs), isScrubbed: false, passed: 0, beganMs: 0 };
  }

  /** Gives new data its record, and removes that of a shard that has become empty. */
  look(): Promise<void> {
    return this.#changes.run(async () => {
      const { list } = this.#parts.shards;
      const { nowMs } = this;
      await Promise.all(list.map((shard) => shard.turn(() => this.#set(shard, hasFragments(shard) ? this.of(shard) : null))));
      this.#lookedMs = nowMs;
    });
  }

  /** A pass that began at `beganMs` has verified all segments up to `passed`. */
  advance(shard: Shard, { passed, beganMs }: Pick<ShardScrub, "passed" | "beganMs">): Promise<void> {
    return this.#changes.run(async () => {
      const old = this.of(shard);
      // A manual scrub may have overtaken the pass.
      if (old.checkedMs <= beganMs) await this.#set(shard, { ...old, passed, beganMs });
    });
  }

  /** A pass that began at `beganMs` has verified all segments of these shards. */
  scrubbed(shards: readonly Shard[], beganMs: number): Promise<void> {
    const after = (old: ShardScrub): ShardScrub => {
      const pass = old.beganMs > beganMs ? old : { passed: 0 as const, beganMs: 0 };
      return { ...pass, checkedMs: Math.max(old.checkedMs, beganMs), isScrubbed: true };
    };
    return this.#changes.run(async () => {
      await Promise.all(shards.map((shard) => this.#set(shard, after(this.of(shard)))));
    });
  }

  #ownScrubbed(beganMs: number): Promise<void> {
    return this.scrubbed(this.shards, Math.min(beganMs, this.nowMs));
  }

  /** For a manual scrub, on the coordinator. Its findings stay valid if this fails. */
  async allScrubbed(beganMs: number): Promise<void> {
    const { logger, onAllScrubbed } = this.#parts;
    onAllScrubbed?.();
    try {
      await this.#callsOf.everywhere((calls) => calls.scrubbed(beganMs));
    } catch (reason) {
      noteSetback(reason);
      logger.warn("the end of the scrub was not recorded, so some data is read again early", { reason: CfsError.from(reason).message });
    }
  }

  async #set(shard: Shard, scrub: ShardScrub | null): Promise<void> {
    if (JSON.stringify(scrub) === JSON.stringify(shard.state.scrub())) return;
    await shard.commit({ type: "setScrub", scrub }, `shard ${shard.id} rejected the progress of its scrub`);
  }
}
