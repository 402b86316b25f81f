/**
 * The end of an inode: the last name goes, then (when no session holds it open any more) the inode with all that hangs on it.
 *
 * Invariant: an inode with nlink 0 is on the orphan list of the session that took its last name, until that session reaps it.
 * Behind that only an entry in the trash keeps it.
 * Content of more than a few regions is not dropped in the same command: it becomes a zombie that dropContent empties step by step.
 */
import type { HandOver, Reap } from "../commands.ts";
import { Accounts } from "../content/accounting.ts";
import { dropRegions, lastRegions } from "../content/file-ranges.ts";
import { nameWent } from "../effects.ts";
import { confirmLinks, witnessLinks } from "../names/link-witness.ts";
import { originMarkOf } from "../origins/origin-state.ts";
import { done } from "../outcome.ts";
import { chargedBytes } from "../quotas/charges.ts";
import { lessen, sums } from "../state/counters.ts";
import type { Inode } from "../state/records.ts";
import type { ApplyContext, ContentState, Outcome, State } from "../state/state.ts";
import type { Removal } from "../trash/note-removal.ts";

/** A file of up to this many MiB goes in one command; larger ones would hold up the state machine. */
export const dropAtOnceRegionsMax = 8;

function dropContentOf(content: ContentState, inode: Inode): void {
  const usage = content.usage();
  content.setUsage(usage);
  usage.inodes = lessen(content, usage.inodes, 1, sums.inodes);
  usage.allocatedBytes = lessen(content, usage.allocatedBytes, inode.allocatedBytes, sums.allocatedBytes);
  if (!inode.hasExtents) return;
  const regions = lastRegions(content, inode.ino, dropAtOnceRegionsMax + 1).length;
  if (regions > dropAtOnceRegionsMax) {
    content.setZombie(inode.ino, true);
    content.references.addZombieBytes(inode.allocatedBytes);
  } else if (regions > 0) {
    const accounts = new Accounts(content);
    dropRegions(content, accounts, inode.ino, regions);
    accounts.finish(null);
  }
}

export function destroyInode(state: State, inode: Inode): void {
  const content = state.contentOf(inode.ino);
  const mark = content && originMarkOf(state, inode);
  if (mark !== null) content?.origins.forget(inode, mark);
  for (const name of inode.xattrNames) state.setXattr(inode.ino, name, null);
  if (content !== null) dropContentOf(content, inode);
  state.removeInode(inode);
}

/** For an inode that nobody uses any more. */
function staysInTrash(state: State, inode: Inode): boolean {
  return state.contentOf(inode.ino)?.trash.countHeld(inode.ino, chargedBytes(inode)) === true;
}

/** One name less. A directory has only one, and with it go the links of "." and of its parent's count (the caller's work). */
export function dropLink(state: State, inode: Inode, removal: Removal, context: ApplyContext): void {
  const { time } = removal.by;
  confirmLinks(state, inode, { parent: removal.directory.ino, name: removal.name });
  nameWent(state, inode, removal);
  const nlink = inode.kind === "directory" ? 0 : lessen(state.content, inode.nlink, 1, "the number of links of inode", inode.ino);
  if (nlink === 0 && context.clientId === null && !staysInTrash(state, inode)) {
    destroyInode(state, inode);
    return;
  }
  inode.nlink = nlink;
  witnessLinks(state, inode);
  inode.ctimeSec = time.sec;
  inode.ctimeNsec = time.nsec;
  if (nlink === 0) state.setOrphan(inode.ino, context.clientId);
}

/** No error for an inode that is gone or has links again: the sender could not know. */
export function reap(state: State, command: Reap): Outcome {
  const inode = state.inode(command.ino);
  if (inode !== null) confirmLinks(state, inode, null);
  if (inode === null || inode.nlink > 0) return done;
  state.setOrphan(inode.ino, null);
  if (!staysInTrash(state, inode)) destroyInode(state, inode);
  return done;
}

/** No error for an inode that is gone, has links again, or whose next user's session has ended: then nobody needs it. */
export function handOver(state: State, { ino, clientId }: HandOver): Outcome {
  const inode = state.inode(ino);
  if (inode === null || inode.nlink > 0) return done;
  if (state.content?.session(clientId) === null) return reap(state, { type: "reap", ino });
  state.setOrphan(ino, clientId);
  return done;
}
