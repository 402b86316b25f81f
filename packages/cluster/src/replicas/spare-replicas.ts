/**
 * Frees the replicas that this node does not need any more (docs/internals/cluster.md).
 *
 * A removed replica hears nothing from its leader. So a node that holds more replicas than the
 * coordinator counts for it names them all, and the coordinator answers which ones may go.
 */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { Replicas } from "@cfs/engine";
import type { Release } from "../epoch-calls.ts";

export interface SpareReplicasParts {
  readonly replicas: Pick<Replicas, "heldGroups" | "release">;
  readonly logger: Logger;
}

/** These share their flushes. More would take the store away from the shards that work. */
const releasesMax = 32;
/** Without spares a node counts again after so many beats, or when its share changes. */
const calmBeats = 8;

export class SpareReplicas {
  readonly #parts: SpareReplicasParts;
  #isBusy = false;
  #calm = { dueCount: 0, beatsLeft: 0 };

  constructor(parts: SpareReplicasParts) {
    this.#parts = parts;
  }

  /** Returns the shards to ask about. `dueCount`: the replicas that this node should have. */
  question(dueCount: number): readonly number[] {
    if (dueCount === this.#calm.dueCount && --this.#calm.beatsLeft > 0) return [];
    const { heldGroups } = this.#parts.replicas;
    this.#calm = { dueCount, beatsLeft: heldGroups.length > dueCount ? 0 : calmBeats };
    return heldGroups.length > dueCount ? heldGroups.map((group) => group - 1) : [];
  }

  /** What is skipped comes again with the next beat. The driver owns the work. */
  release(releases: readonly Release[]): void {
    if (this.#isBusy || releases.length === 0) return;
    const { replicas, logger } = this.#parts;
    this.#isBusy = true;
    Promise.all(releases.slice(0, releasesMax).map(({ shard, floor }) => replicas.release(shard + 1, floor)))
      .then((freed) => {
        if (freed.includes(true)) logger.info("this node has freed former replicas", { left: replicas.heldGroups.length });
      })
      .catch((reason: unknown) => logger.warn("freeing former replicas failed", { reason: CfsError.from(reason).message }))
      .finally(() => (this.#isBusy = false));
  }
}
