/**
 * Gives a removed name its entry in the trash. Mounts only name the remover. The shard of the
 * inode does the rest, also in a transaction.
 *
 * Invariant: a name gets no entry only if the shard's own records prove that no trash directory is
 * above it, or that it is work of cfs. In doubt it gets one, and the worker decides.
 */
import { isDraftName, rootInode } from "@cfs/core";
import type { Link, Moment, Rename, Unlink } from "../commands.ts";
import { goesWithWork, isOwnWork, isStash, knowsDrafts } from "../drafts/draft-rules.ts";
import { unknownUid } from "../feed/watch-events.ts";
import { isCached } from "../keep/cache-marks.ts";
import { isOwnInode } from "../names/placement.ts";
import { hasOrigin } from "../origins/origin-marks.ts";
import type { Account } from "../quotas/quota-records.ts";
import { rulesWithFullCharges, rulesWithUnknownRemovers } from "../rules-version.ts";
import type { Inode } from "../state/records.ts";
import type { ContentState, State } from "../state/state.ts";
import { trashAccountsMax } from "./trash-records.ts";

export interface Removal extends Pick<Unlink, "name"> {
  readonly by: Unlink | Rename;
  readonly directory: Inode;
}

/** So that a deep tree costs no more for each name. */
const levelsMax = 64;

/** Null: outside all trash directories. 0: the shard cannot tell. */
function keepMsIn(state: State, content: ContentState, directory: Inode): number | null {
  const isOwn = isOwnInode(content);
  let at = directory.ino;
  for (let level = 0; level < levelsMax; level++) {
    const keepMs = content.trash.keepMsOf.get(at);
    if (keepMs !== undefined) return keepMs;
    if (at === rootInode) return null;
    const above = level === 0 ? directory.parent : isOwn(at) ? state.parentOf(at) : 0;
    if (above === 0) break;
    at = above;
  }
  return 0;
}

/** As far as this shard can tell: the copy of a directory of another shard lacks its name. */
function isWork(state: State, content: ContentState, inode: Inode, removal: Removal): boolean {
  if (isStash(inode, removal.name)) return true;
  const isOwn = isOwnInode(content);
  let { directory, name } = removal;
  let ownerUid = inode.uid;
  for (let level = 0; level < levelsMax; level++) {
    if (isOwnWork(directory, name)) return goesWithWork(inode, ownerUid);
    const { home, uid } = directory;
    if (home === undefined || !isOwn(directory.ino)) return false;
    const above = isOwn(home.parent) ? state.inode(home.parent) : null;
    if (above === null) return isDraftName(home.name) && goesWithWork(inode, uid);
    [directory, name, ownerUid] = [above, home.name, uid];
  }
  return false;
}

export function trashTimeUs({ sec, nsec }: Moment): number {
  return Math.min(Math.max(sec * 1e6 + Math.floor(nsec / 1e3), 0), Number.MAX_SAFE_INTEGER);
}

/** Of deeply nested quotas the outer ones count, because a tenant cannot remove these. */
function accountsOf(content: ContentState, { tree, isOwnerCharged, uid, gid }: Inode): Account[] {
  if ((content.superblock()?.rulesVersion ?? 1) < rulesWithFullCharges) return [];
  const limited = content.trees.chainOf(tree).filter(({ uses }) => uses.includes("quota") || uses.includes("tenant"));
  const accounts = limited.map(({ root }): Account => ({ kind: "directory", id: root }));
  if (isOwnerCharged === true) accounts.push({ kind: "user", id: uid }, { kind: "group", id: gid });
  return accounts.slice(-trashAccountsMax);
}

export function noteRemoval(state: State, inode: Inode, removal: Removal): void {
  const { ino } = inode;
  const content = state.contentOf(ino);
  if (content === null || content.trash.keepMsOf.size === 0 || isCached(inode) || hasOrigin(inode)) return;
  const { directory, name, by } = removal;
  const keepMs = content.trash.keepMsOf.get(ino) ?? keepMsIn(state, content, directory);
  if (keepMs === null || (knowsDrafts(content) && isWork(state, content, inode, removal))) return;
  const timeUs = trashTimeUs(by.time);
  const guesses = by.caller.uid === unknownUid && (content.superblock()?.rulesVersion ?? 1) < rulesWithUnknownRemovers;
  const removerUid = guesses ? directory.uid : by.caller.uid;
  content.trash.setEntry({ parent: directory.ino, timeUs, ino, name }, { removerUid, keepMs, expiresMs: 0 }, accountsOf(content, inode));
}

/** An inode with a name holds no space of the trash. A restore also ends its entry. */
export function noteReturn(state: State, { ino }: Inode, { restores }: Link): void {
  const trash = state.contentOf(ino)?.trash;
  if (trash?.countHeld(ino, 0) === true && restores !== undefined) trash.setEntry({ ...restores, ino }, null);
}
