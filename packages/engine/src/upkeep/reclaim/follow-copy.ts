/**
 * Lets the other users of shared chunks follow a published copy: those of a crowded segment, and
 * clones that were made during the copy. So data is copied once however many use it, in bounded
 * memory and commands.
 *
 * Invariant: no file follows a copy with less parity than its own copy would get. A user that stays
 * behind, as after a crash, keeps the old segment alive.
 */
import { slicesOf } from "@cfs/core";
import { refersBack } from "@cfs/namespace";
import type { Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Target } from "@cfs/storage";
import type { Goals } from "../../io/placement/goals.ts";
import type { PieceExtent } from "../../io/write/segment-writer.ts";
import { referencePages } from "./back-references.ts";
import { swapsOfOne } from "./moves.ts";
import type { MovedPiece, Reference } from "./moves.ts";

export interface FollowCopyParts {
  readonly shard: Shard;
  readonly goals: Pick<Goals, "of">;
}

export interface CopiedPiece {
  readonly piece: MovedPiece;
  /** What it has become. */
  readonly extents: readonly PieceExtent[];
}

const swapsPerCommand = 1_024;

export async function followCopy(parts: FollowCopyParts, copied: readonly CopiedPiece[], target: Target): Promise<void> {
  const { state } = parts.shard;
  for (const [id, pieces] of Map.groupBy(copied, ({ piece }) => piece.segment)) {
    const source = state.segment(id);
    if (source === null || !refersBack(source)) continue;
    const used = pieces.filter(({ piece }) => (source.chunks[piece.chunkIndex]?.refs ?? 0) > 0);
    if (used.length > 0 && state.references.areKnown(id)) await followFrom(parts, source, used, target);
  }
}

async function followFrom(
  { shard, goals }: FollowCopyParts,
  source: Segment,
  copied: readonly CopiedPiece[],
  { m }: Target,
): Promise<void> {
  const byChunk = Map.groupBy(copied, ({ piece }) => piece.chunkIndex);
  const mayFollow = (user: Reference): boolean => (goals.of(source, [user]).target?.m ?? Infinity) <= m;
  for await (const page of referencePages(shard.state, source)) {
    shard.mustLead();
    const all = page.flatMap((user) => {
      const own = byChunk.get(user.source.chunkIndex)?.flatMap(({ piece, extents }) => swapsOfOne(piece, user, extents)) ?? [];
      return own.length > 0 && mayFollow(user) ? own : [];
    });
    for (const swaps of slicesOf(all, swapsPerCommand))
      await shard.commit(
        { type: "reclaim", step: { kind: "follow", swaps } },
        `the users of segment ${source.id} could not follow its copy`,
      );
  }
}
