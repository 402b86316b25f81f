/**
 * changeDedupe: the steps of the worker that deduplicates. Only a server makes this command.
 *
 * Each swap is judged when it is applied, because its sender looked some time before. Invariants:
 * a chunk without references gets no new one, and a file gets no chunk of another tenant.
 */
import type { Swap } from "../commands.ts";
import { addPublished, applySwaps, publishError, swapError } from "../content/segments.ts";
import { done, fail } from "../outcome.ts";
import { rulesWithDedupe } from "../rules-version.ts";
import { markShared } from "../snapshots/ledger-state.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { indexChunks } from "./chunk-index.ts";
import type { ChangeDedupe, DedupeChange } from "./dedupe-records.ts";

type Change<Kind extends DedupeChange["kind"]> = DedupeChange & { readonly kind: Kind };

function isOfOneTenant(state: State, content: ContentState, { ino, to }: Swap): boolean {
  const fingerprint = to.kind === "chunk" ? content.segment(to.segment)?.chunks[to.chunkIndex]?.fingerprint : undefined;
  return fingerprint?.tenant === content.dedupe.tenantOf(state.inode(ino));
}

function store(state: State, content: ContentState, change: Change<"store">): Outcome {
  const { segment, fingerprints, swaps } = change;
  const isWhole =
    fingerprints.length === segment.chunks.length && swaps.every(({ to }) => to.kind === "chunk" && to.segment === segment.id);
  const error = isWhole ? publishError(content, change) : "INVALID";
  if (error !== null) return fail(error);
  indexChunks(content, addPublished(state, content, change), fingerprints);
  const allowed = swaps.filter((swap) => isOfOneTenant(state, content, swap));
  applySwaps(content, allowed);
  return done;
}

function share(state: State, content: ContentState, { swaps }: Change<"share">): Outcome {
  const allowed: Swap[] = [];
  for (const swap of swaps) {
    const { to, ino, offsetBytes, lengthBytes } = swap;
    const segment = to.kind === "chunk" && content.dedupe.isAlive(to) ? content.segment(to.segment) : null;
    if (segment !== null && swapError(content, swap, null) === null && isOfOneTenant(state, content, swap)) {
      content.setSegment(segment.id, segment);
      markShared(content, segment);
      allowed.push(swap);
      continue;
    }
    // The next attempt stores these bytes as a chunk of their own.
    const inode = state.inode(ino);
    if (inode !== null) content.dedupe.enqueue(inode, offsetBytes, Math.min(inode.sizeBytes, offsetBytes + lengthBytes));
  }
  applySwaps(content, allowed);
  return done;
}

function search(state: State, { dedupe }: ContentState, { round, inos, isLast }: Change<"search">): Outcome {
  if (round !== dedupe.head.searchRound || dedupe.head.searchedTo === null) return done;
  for (const inode of inos.map((ino) => state.inode(ino))) if (inode !== null) dedupe.enqueue(inode);
  dedupe.changeHead({ searchedTo: isLast ? null : (inos.at(-1) ?? 0) });
  return done;
}

export function changeDedupe(state: State, { change }: ChangeDedupe): Outcome {
  const { content } = state;
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesWithDedupe) return fail("NOT_SUPPORTED");
  const { dedupe } = content;
  switch (change.kind) {
    case "store":
      return store(state, content, change);
    case "share":
      return share(state, content, change);
    case "search":
      return search(state, content, change);
    case "advance":
      for (const file of change.files) if (dedupe.waiting(file.ino)?.arrival === file.arrival) dedupe.setWaiting(file);
      return done;
    case "coldProgress":
      dedupe.setColdProgress(change.numbers);
      return done;
  }
}
