/**
 * Loads a recovery point as a restore does, from the bucket alone.
 *
 * Promises: its state is sound; it has each file that was synced before its time and not deleted;
 * those files have their bytes. In tiered mode data may be missing that was never uploaded.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { checkState, KvState, MemoryKv, shardOf } from "@cfs/namespace";
import type { KeySpace } from "@cfs/namespace";
import { BufferPool } from "@cfs/storage";
import type { Bucket, ConsistentSet, Head } from "@cfs/tier/bucket";
import { newProgress, SetLoader, setReads } from "@cfs/tier/recovery";

import { wallStartMs } from "../engine/sim-clock.ts";
import { bytesOf } from "../mount/saved-files.ts";
import { clusterId } from "../mount/server-node.ts";
import { SafetyViolation } from "../violation.ts";
import type { SyncedFile } from "./filler.ts";

const pool = BufferPool.onHeap(8 << 20);

/** Returns the number of files that it has compared. */
export async function checkRecoveryPoint(bucket: Bucket, head: Head, set: ConsistentSet, files: readonly SyncedFile[]): Promise<number> {
  const broken = (what: string): Error => new SafetyViolation("recovery points are whole", `set ${set.number}: ${what}`);
  const cutUs = (set.timeMs - wallStartMs) * 1000;
  // The time of a set is rounded down.
  const due = files.filter(({ syncedUs, removedUs }) => syncedUs < cutUs && removedUs > cutUs + 1000);
  const job = { progress: newProgress(), signal: new AbortController().signal };
  try {
    const loader = await SetLoader.open({ bucket, kv: new MemoryKv(), job }, { set, shardCount: head.shardCount, loadedCount: 0 });
    await loader.loadAll();
    const [problem] = await checkState(loader.spaces);
    if (problem !== undefined) throw broken(`${problem.what} ${problem.id}: ${problem.message}`);
    const spaceOf = (ino: InodeNumber): KeySpace => loader.spaces[shardOf(ino, head.shardCount)] as KeySpace;
    for (const file of due) {
      const ino = new KvState(spaceOf(file.directory)).dirent(file.directory, file.name)?.ino;
      if (ino === undefined) throw broken(`it lacks ${file.directory}/${file.name}`);
      const bytes = await read(bucket, spaceOf(ino), ino);
      if (bytes === null ? head.options.mode === "cache" : !bytes.equals(bytesOf(file)))
        throw broken(`it lacks the bytes of ${file.directory}/${file.name}`);
    }
    return due.length;
  } catch (reason) {
    throw reason instanceof CfsError ? broken(reason.message) : reason;
  }
}

/** Null if the data was not uploaded. */
async function read(bucket: Bucket, kv: KeySpace, ino: InodeNumber): Promise<Buffer | null> {
  const reads = setReads({ kv, state: new KvState(kv), pool, clusterId, fetch: (segment, copy) => bucket.readSegment(segment, copy) });
  try {
    const range = await reads.read(ino, 0, 1 << 20);
    const bytes = Buffer.concat(range.parts);
    range.release();
    return bytes;
  } catch (reason) {
    if (CfsError.from(reason).code === "NO_DATA") return null;
    throw reason;
  }
}
