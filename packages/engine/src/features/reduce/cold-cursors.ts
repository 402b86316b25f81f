/**
 * How far the recompressor has come in one shard. Segment numbers rise with time, so one cursor for
 * each age of the settings is enough. The state keeps them, and a restart reads nothing twice.
 *
 *     numbers | stamp of the settings | for each age: afterSec, passed, markId, markSec |
 */
import { crc32c } from "@cfs/native";
import { slicesOf } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import type { KvState } from "@cfs/namespace";
import { tableOf } from "../../shards/views/tree-table.ts";

/** Different ages in the settings of one file system. */
export const agesMax = 16;

export interface ColdCursor {
  readonly afterSec: number;
  /** This segment and all before it have been looked at. */
  passed: SegmentId | 0;
  /**
   * Segments below `markId` existed at `markSec`. That dates the data of files that keep changing.
   */
  markId: number;
  markSec: number;
  /** Only in memory: it has found nothing more to do, and looks again at this time. */
  restUntilMs: number | null;
}

export interface ColdCursors {
  readonly tableNumber: number;
  readonly stamp: number;
  /** All files know their setting. */
  readonly isCounted: boolean;
  readonly list: readonly ColdCursor[];
}

/** After a change of the settings they begin at the first segment again. */
export async function loadCursors(state: KvState): Promise<ColdCursors> {
  const tableNumber = state.trees.number;
  const trees = [...(await tableOf(state)).values()].filter(({ reduce }) => reduce !== undefined);
  const ages = trees
    .map(({ root }) => state.trees.reductionOf(root))
    .map(({ compress, afterSec }) => (compress === "zstd" ? afterSec : null));
  const stamp = crc32c(Buffer.from(JSON.stringify([trees.map(({ root }) => root), ages])));
  const [storedStamp, ...numbers] = state.dedupe.coldProgress;
  const stored = storedStamp === stamp ? [...slicesOf(numbers, 4)] : [];
  const list = Array.from(new Set(ages.filter((age) => age !== null)), (afterSec): ColdCursor => {
    const [, passed = 0, markId = 0, markSec = 0] = stored.find(([age]) => age === afterSec) ?? [];
    return { afterSec, passed: passed as SegmentId | 0, markId, markSec, restUntilMs: null };
  });
  return { tableNumber, stamp, isCounted: trees.every(({ isCounted }) => isCounted), list };
}

export function numbersOf({ stamp, list }: ColdCursors): number[] {
  return [stamp, ...list.flatMap(({ afterSec, passed, markId, markSec }) => [afterSec, passed, markId, markSec])];
}
