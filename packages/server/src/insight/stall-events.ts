/** The events that explain why programs have waited although no server was stopped. */
import type { EpochChange } from "@cfs/cluster";
import { formatDuration, latencyBounds } from "@cfs/core";
import type { LatencyFigures } from "@cfs/core";
import type { LoopBlock } from "./loop-watch.ts";
import type { Happening } from "./chronicle.ts";

/** An ordinary fail-over takes less. It is a bound of the histogram of commits. */
const stallSec = 5;
/** The leases of mounts end in this time, so their programs wait from here on. */
const blockedMsMin = 3_000;

export function epochEvents({ losses, pausedMs }: EpochChange): Happening[] {
  const events = losses.map(({ node, why, isPlanned }): Happening => {
    const text = `server ${node} has lost its shards, because it ${why}`;
    return { kind: "shards-lost", level: isPlanned ? "note" : "warning", subject: String(node), text };
  });
  if (pausedMs < stallSec * 1000) return events;
  const who = "admin commands, and programs in shards that have moved,";
  const text = `${who} have waited for ${formatDuration(pausedMs / 1000)}, until all shards had their leaders again`;
  return [...events, { kind: "stall", level: "warning", text }];
}

/** Null for a block that programs hardly notice. */
export function blockEvent(node: number, { forMs, cpuMs }: LoopBlock): Happening | null {
  if (forMs < blockedMsMin) return null;
  const cause =
    cpuMs >= forMs / 2 ? "it was busy with its own work" : "it got little CPU time, waited for a drive or for memory, or was paused";
  const text = `server ${node} has answered nothing for ${formatDuration(forMs / 1000)}: ${cause}`;
  return { kind: "stall", level: "warning", subject: String(node), text };
}

/** Finds the changes that have waited long for the journal. Each connection times a sample. */
export class SlowCommits {
  readonly #node: number;
  readonly #commits: Pick<LatencyFigures, "counts">;
  #reportedCount = 0;

  constructor(node: number, commits: Pick<LatencyFigures, "counts">) {
    this.#node = node;
    this.#commits = commits;
  }

  /** Null if there was none since the last look. */
  look(): Happening | null {
    const slowCount = this.#commits.counts.slice(latencyBounds.indexOf(stallSec) + 1).reduce((sum, count) => sum + count, 0);
    if (slowCount === this.#reportedCount) return null;
    this.#reportedCount = slowCount;
    const text = `server ${this.#node} has needed more than ${stallSec} s to store a change: drives, network or processors are overloaded`;
    return { kind: "stall", level: "warning", subject: String(this.#node), text };
  }
}
