/** All that the engine knows of an S3 tier. The tier itself is `@cfs/tier`. */
import type { Capacity } from "@cfs/drives";
import type { Segment } from "@cfs/namespace";
import type { FileReader, Space } from "@cfs/session/server";

export interface TierHooks extends FileReader {
  /** A set that is being uploaded still uses the segment. */
  needs(segment: Segment): boolean;
  /** Mounts may write so much even to full drives, because eviction will follow. */
  creditBytes(): number;
  /**
   * Limits what one mount has under way, so that all of them together cannot overrun the drives.
   */
  windowBytes(): number;
  whenAcknowledgeable(): Promise<void> | null;
}

/** The free space as mounts see it. */
export class SessionSpace implements Space {
  readonly #capacity: Capacity;
  readonly #engine: { readonly tier: TierHooks | null };

  constructor(capacity: Capacity, engine: { readonly tier: TierHooks | null }) {
    this.#capacity = capacity;
    this.#engine = engine;
  }

  get availableBytes(): number {
    return Math.max(this.#capacity.availableBytes, this.#engine.tier?.creditBytes() ?? 0);
  }

  get windowBytes(): number {
    return Math.min(this.availableBytes, this.#engine.tier?.windowBytes() ?? Number.POSITIVE_INFINITY);
  }

  get report(): Space["report"] {
    return this.#capacity.report;
  }

  get isVague(): boolean {
    return this.#capacity.isVague;
  }

  refresh(): Promise<void> {
    return this.#capacity.refresh();
  }

  spend(bytes: number): void {
    this.#capacity.spend(bytes);
  }

  whenAcknowledgeable(): Promise<void> | null {
    return this.#engine.tier?.whenAcknowledgeable() ?? null;
  }
}
