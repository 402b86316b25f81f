/**
 * Gives a shard the keys that it lacks after an upgrade or a restore, while it serves
 * (docs/adr/0106-derived-keys.md).
 *
 * Invariant: each step stores its cursor with its work, so any later leader goes on there.
 */
import { isDefect } from "@cfs/core";
import type { Clock, Logger, Progress } from "@cfs/core";
import { nextPassStep, nextReferenceStep } from "@cfs/namespace";
import type { KvState } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Shards } from "../../shards/shards.ts";
import { mendDerived } from "./mend-derived.ts";

export interface FirstPassParts {
  readonly shards: Pick<Shards, "list" | "usage">;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly logger: Logger;
}

export interface PassStage {
  /** Also true while the rules do not allow the stage. It reads only cached records. */
  isDone(state: KvState): boolean;
  /** The work that is left, in segments. An estimate is enough. */
  leftCount(state: KvState): number;
  /** One page. */
  step(shard: Shard, signal: AbortSignal): Promise<unknown>;
}

const segmentsPerStep = 256;
const regionsPerStep = 512;
/** The worker then pauses for a second. */
const roundMs = 4_000;

const derivedKeys: PassStage = {
  isDone: ({ derived }) => !derived.isPassDue,
  leftCount: ({ derived }) => Math.max(0, derived.uncountedCount),
  async step(shard, signal) {
    // If damage has taken the cursor, the sums that are left would count twice.
    if (shard.state.derived.pass === null) await mendDerived(shard, () => signal.throwIfAborted());
    await shard.commit(await nextPassStep(shard.state, segmentsPerStep), `shard ${shard.id} rejected the keys of its segments`);
  },
};

const backReferences: PassStage = {
  isDone: ({ references }) => !references.areKept || references.pass === "ended",
  leftCount(state) {
    const [{ pass }, { segments, allocatedBytes }] = [state.references, state.usage()];
    return pass === "ended" ? 0 : Math.max(1, Math.ceil(segments * (1 - (pass?.passedBytes ?? 0) / Math.max(1, allocatedBytes))));
  },
  step: async (shard) => shard.commit(await nextReferenceStep(shard.state, regionsPerStep), `shard ${shard.id} rejected back references`),
};

/** Each one ends in all shards before the next one begins. */
const stages: readonly PassStage[] = [derivedKeys, backReferences];

export class FirstPass {
  readonly #parts: FirstPassParts;
  readonly #closing = new AbortController();
  #doneCount = 0;

  constructor(parts: FirstPassParts) {
    this.#parts = parts;
  }

  #shardsDueFor(stage: PassStage): Shard[] {
    return this.#parts.shards.list.filter((shard) => shard.isLed && !stage.isDone(shard.state));
  }

  get leftCount(): number {
    const counts = stages.flatMap((stage) => this.#shardsDueFor(stage).map(({ state }) => stage.leftCount(state)));
    return counts.reduce((sum, count) => sum + count, 0);
  }

  /** Each segment counts with the average size. */
  get progress(): Pick<Progress, "doneBytes" | "remainingBytes"> {
    const { segments, segmentStoredBytes } = this.#parts.shards.usage();
    const bytesOf = (count: number): number => Math.ceil((count * segmentStoredBytes) / Math.max(1, segments));
    return { doneBytes: bytesOf(this.#doneCount), remainingBytes: bytesOf(this.leftCount) };
  }

  async round(): Promise<void> {
    const endMs = this.#parts.clock.monotonicMs() + roundMs;
    const countBefore = this.#doneCount;
    // A damaged record stops only its own shard.
    const failures: unknown[] = [];
    for (const stage of stages)
      for (const shard of this.#shardsDueFor(stage))
        await shard.turn(() => this.#run(stage, shard, endMs)).catch((reason: unknown) => failures.push(reason));
    if (failures.length > 0) throw failures.find(isDefect) ?? failures[0];
    if (this.#doneCount > countBefore && this.leftCount === 0) this.#parts.logger.info("all older segments of this server are listed");
  }

  async #run(stage: PassStage, shard: Shard, endMs: number): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted && shard.isLed && !stage.isDone(shard.state) && this.#parts.clock.monotonicMs() < endMs) {
      const leftCount = stage.leftCount(shard.state);
      await stage.step(shard, signal);
      this.#doneCount += Math.max(0, leftCount - stage.leftCount(shard.state));
    }
  }

  close(): void {
    this.#closing.abort();
  }
}
