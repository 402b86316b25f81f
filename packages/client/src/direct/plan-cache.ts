/**
 * The read plans of a mount, each for a window of 8 MiB of a file.
 *
 * Invariant: a plan is used only with the version of the file for which it was asked. The vfs has
 * another version after each change of its own, and after another mount could change the file.
 */
import type { Clock } from "@cfs/core";
import type { PlanPiece } from "@cfs/session";
import type { FileVersion } from "@cfs/vfs";

export interface PlanCacheParts {
  /** The server answers after all commands that were sent before. */
  readonly fetchPlan: (version: FileVersion, offsetBytes: number, lengthBytes: number) => Promise<readonly PlanPiece[]>;
  readonly clock: Pick<Clock, "monotonicMs">;
}

export interface PlanWindow {
  readonly version: FileVersion;
  readonly seq: number;
  readonly beginBytes: number;
  untilMs: number;
  /** What the reads of the window have cost so far. */
  costBytes: number;
  /** Null until the window was read often enough. The promise does not reject. */
  plan: readonly PlanPiece[] | Promise<readonly PlanPiece[]> | null;
}

export const windowBytes: number = 8 << 20;
/** A plan also covers the longest read that begins in its window. */
const overlapBytes = 1 << 20;
const windowsMax = 512;
/** A plan costs a round trip. That pays for one large read, or after a few small ones. */
export const costBytesMin: number = 512 << 10;
const readCostBytesMin = 128 << 10;
/** Data moves from the log to segments, and nodes come back. A new plan shows that. */
const lifeMs = 60_000;
/** After a failure, the reads of the window go to the serving node for so long. */
const restMs = 2_000;

export class PlanCache {
  readonly #parts: PlanCacheParts;
  /** The oldest comes first. */
  readonly #windows = new Map<string, PlanWindow>();

  constructor(parts: PlanCacheParts) {
    this.#parts = parts;
  }

  /** Notes a read, and returns its window. */
  use(version: FileVersion, offsetBytes: number, lengthBytes: number): PlanWindow {
    const window = this.#windowAt(version, Math.floor(offsetBytes / windowBytes));
    window.costBytes += Math.max(lengthBytes, readCostBytesMin);
    if (window.plan !== null || window.costBytes < costBytesMin) return window;
    window.plan = this.#parts.fetchPlan(version, window.beginBytes, windowBytes + overlapBytes).then(
      (plan) => (window.plan = plan),
      // The read at the serving node reports the reason.
      () => this.discard(window),
    );
    return window;
  }

  clear(): void {
    this.#windows.clear();
  }

  /** Replaces a plan that has failed by one that covers nothing. */
  discard(window: PlanWindow): readonly PlanPiece[] {
    window.untilMs = this.#parts.clock.monotonicMs() + restMs;
    return (window.plan = []);
  }

  #windowAt(version: FileVersion, index: number): PlanWindow {
    const key = `${version.cut}/${version.ino}/${index}`;
    const nowMs = this.#parts.clock.monotonicMs();
    const known = this.#windows.get(key);
    if (known?.version === version && known.seq === version.seq && nowMs < known.untilMs) return known;
    const window = { version, seq: version.seq, beginBytes: index * windowBytes, untilMs: nowMs + lifeMs, costBytes: 0, plan: null };
    this.#windows.delete(key);
    this.#windows.set(key, window);
    if (this.#windows.size > windowsMax) this.#windows.delete(this.#windows.keys().next().value as string);
    return window;
  }
}
