/**
 * Decides which small files are read from their nodes.
 *
 * Each needs a plan of its own. That costs a round trip, and saves the serving node two passes of
 * the bytes through TLS. So it pays for many reads at once, on a near cluster that gives plans.
 */
import type { SessionClient } from "@cfs/session/client";
import type { FileVersion, ReadResult } from "@cfs/vfs";
import { costBytesMin } from "./plan-cache.ts";

/** Below this, a plan costs as much as the bytes. */
const sizeBytesMin = 32 << 10;
const runningMin = 8;
/** Fewer reads would not pay for the handshakes with the nodes. */
const firstCount = 128;
const tripMsMax = 5;
/** While most plans are useless, only one of so many reads asks for one. */
const probeEvery = 32;
const scoreMax = 16;

export class SmallReads {
  readonly #remote: Pick<SessionClient, "shortestTripMs">;
  #runningCount = 0;
  #crowdedCount = 0;
  /** Recent plans that gave the bytes, less those that did not. */
  #score = 0;

  constructor(remote: Pick<SessionClient, "shortestTripMs">) {
    this.#remote = remote;
  }

  /** A larger file gets the plan of its window at once. */
  takes({ inode }: FileVersion, offsetBytes: number, lengthBytes: number): boolean {
    return offsetBytes === 0 && lengthBytes === inode?.sizeBytes && lengthBytes >= sizeBytesMin && lengthBytes < costBytesMin;
  }

  /** `direct` gives null if the serving node must read the file. */
  async read(direct: () => Promise<ReadResult | null>, served: () => Promise<ReadResult>): Promise<ReadResult> {
    this.#runningCount++;
    try {
      if (this.#asksForPlan()) {
        const result = await direct();
        this.#score = result === null ? Math.max(-scoreMax, this.#score - 1) : Math.min(scoreMax, this.#score + 1);
        if (result !== null) return result;
      }
      return await served();
    } finally {
      this.#runningCount--;
    }
  }

  #asksForPlan(): boolean {
    if (this.#runningCount < runningMin || ++this.#crowdedCount <= firstCount || this.#remote.shortestTripMs > tripMsMax) return false;
    return this.#score >= 0 || this.#crowdedCount % probeEvery === 0;
  }
}
