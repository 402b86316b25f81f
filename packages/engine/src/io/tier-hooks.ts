/** All that the engine knows of an S3 tier. The tier itself is `@cfs/tier`. */
import type { Capacity } from "@cfs/drives";
import type { Segment } from "@cfs/namespace";
import type { FileReader, Space } from "@cfs/session/server";
import type { DataCost } from "./placement/data-cost.ts";
import type { WriteAdmission } from "./write/write-admission.ts";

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

interface SpaceOwner {
  readonly tier: () => TierHooks | null;
  readonly cost: DataCost;
  readonly admission: WriteAdmission;
}

/** The free space as mounts see it. */
export class SessionSpace implements Space {
  readonly #capacity: Capacity;
  readonly #engine: SpaceOwner;

  constructor(capacity: Capacity, engine: SpaceOwner) {
    this.#capacity = capacity;
    this.#engine = engine;
  }

  get availableBytes(): number {
    return Math.floor(this.#usualBytes / this.#engine.cost.writeFactor);
  }

  get restingBytes(): number {
    return Math.floor(this.#usualBytes * this.#engine.cost.restingFactor);
  }

  get #usualBytes(): number {
    return Math.max(this.#capacity.availableBytes, this.#engine.tier()?.creditBytes() ?? 0);
  }

  get windowBytes(): number {
    return Math.min(this.availableBytes, this.#engine.tier()?.windowBytes() ?? Infinity);
  }

  get report(): Space["report"] {
    return this.#engine.cost;
  }

  get isVague(): boolean {
    return this.#capacity.isVague;
  }

  refresh(): Promise<void> {
    return this.#capacity.refresh();
  }

  pace(bytes: number, isLogged: boolean): Promise<void> | null {
    return this.#engine.admission.pace(bytes, isLogged);
  }

  awaitSpace(bytes: number): Promise<boolean> {
    return this.#engine.admission.awaitSpace(Math.ceil(bytes * this.#engine.cost.writeFactor));
  }

  awaitReserve(bytes: number): Promise<boolean> {
    return this.#engine.admission.awaitReserve(Math.ceil(bytes * this.#engine.cost.writeFactor));
  }

  afterRefusal(reason: Error): Promise<void> {
    return this.#engine.admission.afterRefusal(reason);
  }

  spend(bytes: number): void {
    this.#capacity.spend(Math.ceil(bytes * this.#engine.cost.writeFactor));
  }

  whenAcknowledgeable(): Promise<void> | null {
    return this.#engine.tier()?.whenAcknowledgeable() ?? null;
  }
}
