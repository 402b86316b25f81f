/**
 * All names and all inodes of a shard, page by page, with those that the store does not have yet.
 */
import * as keys from "../format/keys.ts";
import type { KvEntry, KvKey, KvWrite } from "../kv/ordered-kv.ts";
import { scanMerged } from "./kv-scan.ts";
import type { ScanParts } from "./kv-scan.ts";
import type { KvState } from "./kv-state.ts";

function allDirentParts(state: KvState): ScanParts {
  const dirtyBetween = (begin: KvKey, end: KvKey): KvWrite[] =>
    state
      .changedDirectories()
      .filter((parent) => keys.direntKeyEnd(parent) > begin && keys.direntKeyFrom(parent, 0) < end)
      .flatMap((parent) => state.direntScanParts(parent).dirtyBetween(begin, end));
  return { ...state.scanParts("inodes"), dirtyBetween };
}

/** The records `D` or `I` behind a key; null: from the first. No cache keeps them. */
export function listAllRecords(state: KvState, letter: "D" | "I", after: KvKey | null, limit: number): Promise<KvEntry[]> {
  const { begin, end } = keys.kindRange(letter);
  const parts = letter === "D" ? allDirentParts(state) : state.scanParts("inodes");
  return scanMerged(parts, after === null ? begin : keys.keyAfter(after), end, limit);
}
