/** What a run of fsck has found and how far it is, between two reports. */
import type { FsckCursor } from "@cfs/api";
import type { ItemCounts } from "./item-pace.ts";

/** Findings that are told one by one. */
const findingsMax = 1_000;

const beginning: FsckCursor = { linkPassCount: 0, linkPassesDone: 0, shardsDone: 0, segment: 0, segmentsDone: 0 };

export class FsckTally {
  /** It stops at the first problem. So a check that goes on from it finds all problems itself. */
  readonly cursor: { -readonly [Name in keyof FsckCursor]: number };
  /** The next report takes them. */
  readonly findings: string[] = [];
  /** The keys of the damaged records that are counted, in hex. */
  readonly damagedKeys: Set<string> = new Set();
  counts: () => ItemCounts = () => ({ phase: "namespace", doneCount: 0, totalCount: 0 });
  foundCount = 0;
  repairedCount = 0;
  #listedCount = 0;

  constructor(cursor: FsckCursor = beginning) {
    this.cursor = { ...cursor };
  }

  /** Takes a place among the findings. It says once that there are no more. */
  takePlace(): boolean {
    if (++this.#listedCount === findingsMax + 1) this.findings.push("there are more problems, which are counted but not listed");
    return this.#listedCount <= findingsMax;
  }
}
