/**
 * Which regions of each file exist. The state machine has only point reads, and cannot ask for
 * every number to find the next region.
 *
 * Most files have a few runs in one record (region-runs.ts). A change of that record takes time for
 * each run. So a file with too many runs changes to bitmaps (region-bitmaps.ts), and keeps them
 * until it is empty.
 *
 * Invariant: a file has a record `M` exactly if it has regions. No bitmap exists before the shard
 * has `rulesWithBitmaps`.
 */
import type { InodeNumber } from "@cfs/core";
import type { KvKey } from "../kv/ordered-kv.ts";
import { rulesWithBitmaps } from "../rules-version.ts";
import type { RecordCache } from "../state/record-cache.ts";
import type { RegionList } from "../state/records.ts";
import type { ContentState, RegionSearch } from "../state/state.ts";
import { RegionBitmaps } from "./region-bitmaps.ts";
import { addToRuns, findInRuns, isInRuns, removeFromRuns } from "./region-runs.ts";

export interface RegionListsParts {
  readonly lists: RecordCache<InodeNumber, RegionList>;
  readonly bitmaps: RecordCache<KvKey, Uint8Array>;
  readonly state: Pick<ContentState, "superblock" | "noteDamage">;
}

export class RegionLists {
  readonly #lists: RegionListsParts["lists"];
  readonly #bitmaps: RegionBitmaps;
  readonly #state: RegionListsParts["state"];
  readonly #runsMax: number;

  constructor({ lists, bitmaps, state }: RegionListsParts, runsMax: number) {
    this.#lists = lists;
    this.#bitmaps = new RegionBitmaps(bitmaps, (what) => state.noteDamage(what));
    this.#state = state;
    this.#runsMax = runsMax;
  }

  find(ino: InodeNumber, search: RegionSearch): number[] {
    const list = this.#lists.get(ino);
    if (list === null) return [];
    return list === "bitmaps" ? this.#bitmaps.find(ino, search) : findInRuns(list.runs, search);
  }

  note(ino: InodeNumber, index: number, isThere: boolean): void {
    const list = this.#lists.get(ino) ?? { runs: [] };
    if (list === "bitmaps") {
      if (!this.#bitmaps.note(ino, index, isThere)) this.#lists.set(ino, null);
      return;
    }
    const { runs } = list;
    if (isInRuns(runs, index) === isThere) return;
    if (isThere) addToRuns(runs, index);
    else removeFromRuns(runs, index);
    if (runs.length > this.#runsMax && (this.#state.superblock()?.rulesVersion ?? 1) >= rulesWithBitmaps) {
      this.#bitmaps.make(ino, runs);
      this.#lists.set(ino, "bitmaps");
    } else this.#lists.set(ino, runs.length === 0 ? null : list);
  }

  /** As `note`, and also removes bitmaps that the file should not have. */
  repair(ino: InodeNumber, index: number, isThere: boolean): void {
    if (this.#lists.get(ino) !== "bitmaps") this.#bitmaps.removeStrays(ino, index);
    this.note(ino, index, isThere);
  }
}
