/**
 * Decides which new files of the root directory leave the first shard, whose entries every node of
 * a cluster applies (docs/adr/0102-files-in-the-root.md).
 *
 * Such a file is cheaper to write, but its create is a transaction. So the files of a long burst,
 * as from `tar`, stay with their directory. No server relies on the choice.
 */
import type { Clock } from "@cfs/core";
import { rootFilesSlot } from "@cfs/namespace";
import type { Remote } from "../ports/remote.ts";

/** Enough for the files that a database or a group of virtual machines begins with. */
const burstCountMax = 32;
/** Well above the time of a transaction, or slow creates would never count as a burst. */
const msPerFile = 250;

export interface RootFilesParts {
  readonly remote: Pick<Remote, "placesRootFiles" | "dark">;
  readonly clock: Pick<Clock, "monotonicMs">;
}

export class RootFiles {
  readonly #parts: RootFilesParts;
  /** From this time on, the files made so far count no more. */
  #calmAtMs: number = -Infinity;

  constructor(parts: RootFilesParts) {
    this.#parts = parts;
  }

  /** For the next file. Undefined: that of its directory. */
  get slot(): number | undefined {
    const { remote, clock } = this.#parts;
    if (remote.placesRootFiles !== true || remote.dark?.has(rootFilesSlot) === true) return undefined;
    const recentCount = (this.#calmAtMs - clock.monotonicMs()) / msPerFile;
    return recentCount <= burstCountMax - 1 ? rootFilesSlot : undefined;
  }

  /** Files that stay count too, so no transaction interrupts a burst. */
  noteMade(): void {
    const nowMs = this.#parts.clock.monotonicMs();
    this.#calmAtMs = Math.min(Math.max(this.#calmAtMs, nowMs) + msPerFile, nowMs + burstCountMax * msPerFile);
  }
}
