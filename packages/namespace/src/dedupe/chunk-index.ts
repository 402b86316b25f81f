/**
 * Keeps the index in step with the segments: a fingerprint comes with its chunk, follows it to a
 * copy, and goes with its segment.
 *
 * Invariant: each entry names a chunk that exists and has this fingerprint.
 */
import type { Swap } from "../commands.ts";
import type { Segment } from "../state/records.ts";
import type { ContentState } from "../state/state.ts";
import type { Fingerprint } from "./dedupe-records.ts";

export function isSameFingerprint(one: Fingerprint | undefined, other: Fingerprint): boolean {
  return one?.tenant === other.tenant && one.hash === other.hash;
}

/** The segment is new, and no extent points at it yet. */
export function indexChunks({ dedupe }: ContentState, segment: Segment, fingerprints: readonly Fingerprint[]): void {
  segment.isIndexed = true;
  for (const [chunkIndex, chunk] of segment.chunks.entries()) {
    chunk.fingerprint = fingerprints[chunkIndex] as Fingerprint;
    dedupe.setIndexEntry(chunk.fingerprint, { segment: segment.id, chunkIndex });
  }
}

/** As `indexChunks`, for a segment of copies. Only a whole chunk keeps its fingerprint. */
export function carryFingerprints(content: ContentState, copy: Segment, swaps: readonly Swap[]): void {
  for (const { from, to } of swaps) {
    if (from.kind !== "chunk" || to.kind !== "chunk" || to.segment !== copy.id) continue;
    const source = content.segment(from.segment);
    if (source?.isIndexed !== true) continue;
    copy.isIndexed = true;
    const [old, chunk] = [source.chunks[from.chunkIndex], copy.chunks[to.chunkIndex]];
    if (old?.fingerprint === undefined || chunk === undefined || chunk.fingerprint !== undefined) continue;
    if (old.rawBytes !== chunk.rawBytes || from.rawOffsetBytes !== to.rawOffsetBytes) continue;
    chunk.fingerprint = old.fingerprint;
    content.dedupe.setIndexEntry(old.fingerprint, { segment: copy.id, chunkIndex: to.chunkIndex });
  }
}

/** The record of the segment goes. */
export function forgetChunks({ dedupe }: ContentState, { id, chunks }: Segment): void {
  for (const { fingerprint } of chunks)
    if (fingerprint !== undefined && dedupe.lookUp(fingerprint)?.segment === id) dedupe.setIndexEntry(fingerprint, null);
}
