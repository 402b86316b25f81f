/**
 * Operations report here that a name came, moved or went, and that a file changed. The features
 * listen here: the feed, homes, trees, retention, the trash and dedupe. No operation calls them.
 *
 * Invariants: an operation reports when it is sure to succeed, and no listener refuses. Listeners
 * write records, so a new one needs a new version of the rules.
 * They are plain calls and no list, because each command of each replica passes here.
 */
import { assert } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { Rename } from "./commands.ts";
import { noteChange, noteName, noteRename } from "./feed/note-events.ts";
import type { Change, ChangeKind } from "./feed/note-events.ts";
import { isCached } from "./keep/cache-marks.ts";
import { noteArrival } from "./keep/note-arrival.ts";
import { leaveHome, setHome } from "./names/homes.ts";
import type { Arrival } from "./names/names.ts";
import type { Inode } from "./state/records.ts";
import type { State } from "./state/state.ts";
import { noteRemoval, noteReturn } from "./trash/note-removal.ts";
import type { Removal } from "./trash/note-removal.ts";
import { followName, leaveName } from "./trees/change-trees.ts";

/** What is renamed, between which directories, and what stands in its way. */
export interface Parties {
  readonly parent: Inode;
  readonly newParent: Inode;
  readonly moved: Inode;
  /** What has the new name now. */
  readonly target: Inode | null;
}

/**
 * The inode has been announced as changing, and its link count includes the name.
 * `name` is null for O_TMPFILE: the file only belongs to the tree of the directory.
 */
export function nameCame(state: State, inode: Inode, directory: Inode, name: Name | null, arrival: Arrival): void {
  if (state.content === null) return;
  followName(state, inode, directory, arrival);
  if (name === null) return;
  const { how } = arrival;
  if (how === "made" || how === "linked") {
    const isFirst = inode.kind === "directory" || inode.nlink === 1;
    noteName(state, isFirst ? "created" : "linked", arrival.by, inode, directory.ino, name);
  }
  if (isCached(inode))
    state.contentOf(inode.ino)?.cacheCounters.noteMove(inode, how === "moved" ? arrival.parent : inode.home?.parent, directory.ino);
  if (how !== "linked" || inode.home === undefined) setHome(state, inode, directory.ino, name);
  noteArrival(state, inode, directory, arrival);
  if (how === "linked") noteReturn(state, inode, arrival.by);
}

/** What moves has been announced as changing. A directory still has its old parent. */
export function nameMoved(state: State, { parent, newParent, moved, target }: Parties, command: Rename, isExchange: boolean): void {
  const { name, newName } = command;
  noteRename(state, command, moved, target, isExchange);
  nameCame(state, moved, newParent, newName, { how: "moved", parent: parent.ino, name });
  if (!isExchange) return;
  assert(target !== null, "an exchange has two inodes");
  nameCame(state, target, parent, name, { how: "moved", parent: newParent.ino, name: newName });
}

/** The link count still includes the name. This announces the inode as changing. */
export function nameWent(state: State, inode: Inode, removal: Removal): void {
  const { directory, name, by } = removal;
  // The event of a rename tells what it has replaced.
  if (by.type === "unlink") noteName(state, "deleted", by, inode, directory.ino, name);
  noteRemoval(state, inode, removal);
  leaveHome(state, inode, directory.ino, name);
  leaveName(state, inode, directory);
}

/**
 * The inode still has its old attributes. The range has new data, which is in place.
 * "spilled": the same bytes have left the inode for extents, which no user can see.
 */
export function fileChanged(state: State, kind: ChangeKind | "spilled", by: Change, inode: Inode, beginBytes = 0, endBytes = 0): void {
  if (kind !== "spilled") noteChange(state, kind, by, inode);
  state.content?.dedupe.enqueue(inode, beginBytes, endBytes);
}
