/**
 * changeTrash: the settings, the moment at which entries expire, and their end.
 *
 * Invariant: `purge` judges by itself. The sender has read its list before, and a restore may have
 * come in between. So an inode goes only if it has no link, no other entry and no user now.
 */
import { destroyInode } from "../operations/remove-node.ts";
import { done, fail } from "../outcome.ts";
import { rulesWithRestoreJobs, rulesWithSnapshots } from "../rules-version.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { isLocked } from "../transaction/transactions.ts";
import type { ChangeTrash, TrashId } from "./trash-records.ts";

function purge(state: State, content: ContentState, id: TrashId): void {
  const { trash } = content;
  // A prepared restore relies on the inode.
  if (trash.entry(id) === null || isLocked(content.transactions(), id.ino)) return;
  const inode = state.inode(id.ino);
  trash.setEntry(id, null);
  if (inode?.nlink === 0 && trash.hold(id.ino) === null && content.orphan(id.ino) === null) destroyInode(state, inode);
}

export function changeTrash(state: State, { change }: ChangeTrash): Outcome {
  const { content } = state;
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesWithSnapshots) return fail("NOT_SUPPORTED");
  const { trash } = content;
  if (change.kind === "settings") {
    if (change.settings.number > trash.settings.number) trash.setSettings(change.settings);
    return done;
  }
  if (change.kind === "jobs") {
    if ((content.superblock()?.rulesVersion ?? 1) < rulesWithRestoreJobs) return fail("NOT_SUPPORTED");
    trash.setJobs(change.text);
    return done;
  }
  for (const id of change.ids) {
    const entry = trash.entry(id);
    if (change.kind === "purge") purge(state, content, id);
    else if (entry !== null) trash.setEntry(id, { ...entry, expiresMs: change.expiresMs });
  }
  return done;
}
