/**
 * The S3 tier as mounts see it. Each roster has another one, which opens after its engine. In
 * between, this object keeps the promises of the last one.
 *
 * Invariant: on nearly full drives, only the tier of a roster that lasts lets an acknowledgement
 * go.
 */
import { pause } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { writeThroughShare } from "../io/placement/drive-fill.ts";
import type { DriveFill } from "../io/placement/drive-fill.ts";
import type { Team } from "../shards/team.ts";
import type { TierAdmission } from "../io/tier-hooks.ts";
import type { Engines } from "./engines.ts";

export interface LastingTierParts {
  readonly engines: Engines;
  readonly fill: DriveFill;
  /** As this node's replica of the first shard says. */
  readonly isSet: () => boolean;
  readonly clock: Clock;
}

const lookMs = 20;
const firstWindowBytes = 2 << 20;

export class LastingTier implements TierAdmission {
  readonly #parts: LastingTierParts;
  /** This roster has begun without a tier. It saves a read of the state for each write. */
  #tierless: Team | null = null;
  #hadCredit = true;
  #windowBytes = firstWindowBytes;
  #return: Promise<void> | null = null;

  constructor(parts: LastingTierParts) {
    this.#parts = parts;
  }

  /** The cluster has a tier, and this node waits for that of the next roster. */
  get isAway(): boolean {
    const { engines, isSet } = this.#parts;
    const { team, tier } = engines.now;
    if (!engines.isOpen) return false;
    if (!team.isOver && (tier() !== null || team === this.#tierless)) return false;
    this.#tierless = isSet() ? null : team;
    return this.#tierless === null;
  }

  creditBytes(): number {
    if (this.isAway) return this.#hadCredit ? this.#parts.fill.creditBytes : 0;
    const bytes = this.#parts.engines.now.tier()?.creditBytes();
    this.#hadCredit = bytes !== 0;
    return bytes ?? 0;
  }

  windowBytes(): number {
    if (this.isAway) return this.#windowBytes;
    const bytes = this.#parts.engines.now.tier()?.windowBytes();
    this.#windowBytes = bytes ?? firstWindowBytes;
    return bytes ?? Number.POSITIVE_INFINITY;
  }

  whenAcknowledgeable(): Promise<void> | null {
    if (this.#mustWait) return (this.#return ??= this.#awaitReturn());
    const { team, tier } = this.#parts.engines.now;
    if (team.isOver) return null;
    const held = tier()?.whenAcknowledgeable() ?? null;
    if (held === null) return null;
    // A tier that closes ends its waits.
    return held.then(() => (team.isOver ? this.whenAcknowledgeable() : null) ?? undefined);
  }

  get #mustWait(): boolean {
    return this.isAway && this.#parts.fill.share >= writeThroughShare;
  }

  async #awaitReturn(): Promise<void> {
    do await pause(this.#parts.clock, lookMs);
    while (this.#mustWait);
    this.#return = null;
    await this.whenAcknowledgeable();
  }
}
