/**
 * Loads a consistent set from the bucket into a state store, for a restore or a drill. In the
 * loaded state all segments are evicted.
 */
import { decodeSegment, decodeUsage, encodeSegment, encodeUsage, usageKey } from "@cfs/namespace";
import type { KeySpace, SnapshotKv } from "@cfs/namespace";
import { stateSpace } from "@cfs/replication";
import { partKey, readPart } from "@cfs/tier";
import type { Bucket, ConsistentSet, ShardRecord, StreamEnd } from "@cfs/tier";
import { beginPhase } from "./job.ts";
import type { Job } from "./job.ts";

const partsAhead = 8;
const recordsPerBatch = 4_096;

export function partKeysOf(streams: readonly StreamEnd[]): string[] {
  return streams.flatMap(({ id, partCount }) => Array.from({ length: partCount }, (_, part) => partKey(id, part)));
}

export function shardSpaces(kv: SnapshotKv, shardCount: number): KeySpace[] {
  return Array.from({ length: shardCount }, (_, shard) => stateSpace(kv, shard + 1, 0));
}

export interface LoadOrder {
  readonly set: ConsistentSet;
  readonly shardCount: number;
  /** Parts that the store has already. Loading a part twice does no harm. */
  readonly loadedCount: number;
  readonly onLoaded?: (loadedCount: number) => void;
}

export async function loadSet(
  bucket: Bucket,
  kv: SnapshotKv,
  { set, shardCount, loadedCount, onLoaded }: LoadOrder,
  job: Job,
): Promise<void> {
  const keys = partKeysOf(set.streams);
  const spaces = shardSpaces(kv, shardCount);
  const totalBytes = set.streams.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  beginPhase(job, "metadata", totalBytes);
  const ahead: Promise<Iterable<ShardRecord>>[] = [];
  for (let at = loadedCount; at < keys.length; at++) {
    for (const key of keys.slice(at + ahead.length, at + partsAhead)) {
      const part = readPart(bucket, key);
      part.catch(() => undefined); // It is awaited in its turn.
      ahead.push(part);
    }
    let batch: ShardRecord[] = [];
    const write = async (): Promise<void> => {
      if (batch[0] !== undefined) spaces[batch[0].shard]?.write(batch);
      batch = [];
      await kv.whenRoom?.();
      job.signal.throwIfAborted();
    };
    for (const record of (await ahead.shift()) ?? []) {
      if (batch.length === recordsPerBatch || record.shard !== batch[0]?.shard) await write();
      batch.push(withoutFragments(record));
    }
    await write();
    onLoaded?.(at + 1);
    job.progress.doneBytes = Math.round((totalBytes * (at + 1)) / keys.length);
  }
  await kv.flush({ sync: true });
}

function withoutFragments(record: ShardRecord): ShardRecord {
  const { key, value } = record;
  if (value !== null && key === usageKey) return { ...record, value: encodeUsage({ ...decodeUsage(value), fragmentBytes: 0 }) };
  if (value !== null && key.startsWith("S")) return { ...record, value: encodeSegment({ ...decodeSegment(value), places: [] }) };
  return record;
}
