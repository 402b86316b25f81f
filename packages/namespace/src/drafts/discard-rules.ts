/**
 * The folder of discarded trees (docs/internals/discards.md). Its inode number is its mark. No
 * session is granted that number, so only a server can make the folder, and no name imitates it.
 *
 * Invariant: only a server moves a directory into the folder, or below it. The rules need no
 * version here: a server makes the folder only with `rulesWithDiscards`.
 */
import { discardsInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Parties } from "../effects.ts";
import type { Arrival } from "../names/names.ts";
import type { Inode } from "../state/records.ts";
import type { ApplyContext, State } from "../state/state.ts";

/** Such a rename also takes the top of a cache from its place. */
export function isDiscard({ newParent, target }: Parties, { clientId }: ApplyContext): boolean {
  return newParent.ino === discardsInode && clientId === null && target === null;
}

/** A discarded directory stays with its tenant and under its quotas, as during `rm -r`. */
export function keepsTree(directory: Inode, { how }: Arrival): boolean {
  return directory.ino === discardsInode && how === "moved";
}

/** It reads only what the check for loops has read. */
function isDiscarded(state: State, directory: InodeNumber): boolean {
  for (let at = directory; at !== discardsInode;) {
    const up = state.parentOf(at);
    if (up === at || up === 0) return false;
    at = up;
  }
  return true;
}

/**
 * A program can still have its working directory in a discarded tree. It must not hand the worker
 * a directory whose files it could not delete itself. Only for a rename that closes no loop.
 */
export function entersDiscards(state: State, parties: Parties, isExchange: boolean, { clientId }: ApplyContext): boolean {
  const { parent, newParent, moved, target } = parties;
  if (clientId === null) return false;
  if (newParent.ino === discardsInode) return true;
  if (parent.ino === newParent.ino) return false;
  if (moved.kind === "directory" && isDiscarded(state, newParent.ino)) return true;
  return isExchange && target?.kind === "directory" && isDiscarded(state, parent.ino);
}
