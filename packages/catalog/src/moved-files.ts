/** Finds the files whose data has moved in the shards of one node, by their logs of moves. */
import type { InodeNumber } from "@cfs/core";
import type { KvState } from "@cfs/namespace";

export interface NodeMoves {
  readonly counts: [shard: number, count: number][];
  readonly inos: InodeNumber[];
  readonly isGap: boolean;
  readonly hasMore: boolean;
}

/** A segment with more users counts as a gap. */
const filesMax = 32_768;

/**
 * `counts`: the moves that the caller knows, by shard. It stops after about `readsMax` records,
 * and calls `onRead` for each page of them.
 */
export async function movedFiles(
  states: ReadonlyMap<number, KvState>,
  counts: readonly number[],
  readsMax: number,
  onRead: () => Promise<void>,
): Promise<NodeMoves> {
  const inos = new Set<InodeNumber>();
  let [readCount, isGap] = [0, false];
  const add = async ({ moves, references }: KvState, number: number): Promise<boolean> => {
    const move = moves.at(number);
    if (move === null) return false;
    for await (const users of "ino" in move ? [[move]] : references.usersOf(move.segment)) {
      for (const { ino } of users) if (inos.add(ino).size > filesMax) return false;
      readCount += Math.max(1, users.length);
      await onRead();
    }
    return true;
  };
  const cursors = Array.from(states, ([shard, state]) => ({ shard, state, at: counts[shard] ?? -1, end: state.moves.count }));
  // The ring that is nearest to a gap comes first.
  for (const cursor of cursors.sort((one, other) => other.end - other.at - (one.end - one.at))) {
    while (cursor.at !== cursor.end && readCount < readsMax) {
      if (cursor.at < cursor.end && (await add(cursor.state, cursor.at))) cursor.at++;
      else [cursor.at, isGap] = [cursor.end, true];
    }
  }
  return { counts: cursors.map(({ shard, at }) => [shard, at]), inos: [...inos], isGap, hasMore: readCount >= readsMax };
}
