/**
 * The count of what snapshots hold in one shard, and how the state keeps it.
 *
 *     amounts | totalBytes | number of cuts | cut, its bytes | … | tenant, its bytes | … |
 */
import { slicesOf } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { figuresMax } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";

export interface Count {
  /** Empty if the count must be repeated in any case. */
  readonly basis: readonly number[];
  totalBytes: number;
  readonly ownBytes: Map<number, number>;
  readonly bytesByTenant: Map<InodeNumber, number>;
}

/** While it stays the same, a further pass would count the same and find nothing to trim. */
export function basisOf({ state, appliedIndex }: Shard): number[] {
  const { figures, versions, trees } = state;
  if (!figures.areKept) return [appliedIndex];
  return [figures.heldChangeCount, versions.newest, versions.cuts.kept.length, Number(versions.cuts.isAdopted), trees.number];
}

export function isCurrentIn(shard: Shard, count: Pick<Count, "basis"> | undefined): boolean {
  return count?.basis.join() === basisOf(shard).join();
}

/** That of an earlier leader, if nothing has changed since. */
export function savedCount(shard: Shard): Count | null {
  const saved = shard.state.figures.get("heldSpace");
  if (saved === null || !isCurrentIn(shard, saved)) return null;
  const [totalBytes = 0, cutCount = 0, ...rest] = saved.amounts;
  const pairs = Array.from(slicesOf(rest, 2), ([id = 0, bytes = 0]) => [id as InodeNumber, bytes] as const);
  return { basis: saved.basis, totalBytes, ownBytes: new Map(pairs.slice(0, cutCount)), bytesByTenant: new Map(pairs.slice(cutCount)) };
}

export async function saveCount(shard: Shard, count: Count): Promise<void> {
  const { basis, totalBytes, ownBytes, bytesByTenant } = count;
  const amounts = [totalBytes, ownBytes.size, ...ownBytes, ...bytesByTenant].flat();
  if (!shard.state.figures.areKept || !isCurrentIn(shard, count)) return;
  if (amounts.length > figuresMax || !amounts.every(Number.isSafeInteger)) return;
  await shard.commit({ type: "changeFigures", kind: "heldSpace", basis, amounts }, `shard ${shard.id} rejected the count of its snapshots`);
}
