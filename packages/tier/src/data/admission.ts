/**
 * Holds the acknowledgements for mounts back: during a cut, and while the drives are nearly full.
 *
 * A mount never has more unacknowledged data than the free space that it knows. So a small window
 * and late acknowledgements slow it down to the speed of the store, and it gets no ENOSPC.
 */
import { pause, Serial } from "@cfs/core";
import { fullness } from "../tier-context.ts";
import type { TierContext } from "../tier-context.ts";
import type { Evictor } from "./evictor.ts";

/** Of the drives: the windows of all mounts together. So much is free before they get new ones. */
const windowShare = 0.03;
const windowBytesMin = 2 << 20;
const lookMs = 20;
const retryMs = 250;
/** Drives that are still full so long after a set hold nothing that could leave. */
const stuckMs = 10_000;

export interface AdmissionParts {
  readonly tier: TierContext;
  /** Resolves when the bucket has a set that was cut after the call. */
  readonly sync: () => Promise<void>;
  readonly evictor: Pick<Evictor, "isExhausted">;
}

export class Admission {
  readonly #parts: AdmissionParts;
  readonly #turns = new Serial();
  #cut: PromiseWithResolvers<void> | null = null;
  /** The wait that has not asked for its set yet. */
  #next: Promise<void> | null = null;
  #isStuck = false;
  /** As the coordinator has reported last. */
  isStoreUp = true;
  isWritingThrough = false;
  mountCount = 1;

  constructor(parts: AdmissionParts) {
    this.#parts = parts;
  }

  hold(): void {
    this.#cut ??= Promise.withResolvers();
  }

  release(): void {
    this.#cut?.resolve();
    this.#cut = null;
  }

  creditBytes(): number {
    const { tier } = this.#parts;
    this.#isStuck &&= tier.fullness >= fullness.writeThrough;
    if (this.#isStuck || !this.isStoreUp || tier.settings.state !== "active") return 0;
    return tier.fill.creditBytes;
  }

  windowBytes(): number {
    return Math.max(windowBytesMin, Math.floor((windowShare * this.#parts.tier.capacityBytes) / this.mountCount));
  }

  get #mustWriteThrough(): boolean {
    const { tier } = this.#parts;
    // A close acknowledges nothing: the sessions have ended, or they ask the next tier.
    return tier.fullness >= fullness.writeThrough && this.isStoreUp && tier.settings.state === "active" && !tier.isClosed;
  }

  whenAcknowledgeable(): Promise<void> | null {
    if (!this.#mustWriteThrough) return this.#cut?.promise ?? null;
    return (this.#next ??= this.#turns.run(() => this.#writeThrough()));
  }

  async #writeThrough(): Promise<void> {
    const { tier, sync, evictor } = this.#parts;
    const { clock } = tier;
    this.#next = null;
    this.isWritingThrough = true;
    let safeMs = Number.POSITIVE_INFINITY;
    let askMs = clock.monotonicMs();
    const ask = (): void => {
      askMs = Number.POSITIVE_INFINITY;
      sync().then(
        () => (safeMs = clock.monotonicMs()),
        () => (askMs = clock.monotonicMs() + retryMs),
      );
    };
    for (; this.#mustWriteThrough; await pause(clock, lookMs)) {
      if (clock.monotonicMs() >= askMs) ask();
      const sinceMs = clock.monotonicMs() - safeMs;
      if (sinceMs >= 0 && (this.#isStuck || tier.fullness < 1 - windowShare)) break;
      this.#isStuck ||= sinceMs > (evictor.isExhausted ? stuckMs : 30 * stuckMs);
    }
    this.isWritingThrough = false;
    await this.#cut?.promise;
    if (tier.isClosed) await tier.engine.tier?.whenAcknowledgeable();
  }
}
