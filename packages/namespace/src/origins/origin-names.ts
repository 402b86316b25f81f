/**
 * How the names of an origin come and go: its top, its files, and the end of a listing.
 *
 * Invariant: a file gets its name, its size and its mark in one command. So no crash leaves a file
 * that reads as empty or as zeros.
 */
import { rootInode } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import { isSealed } from "../access/inode-flags.ts";
import type { MakeNode } from "../commands.ts";
import { isCached, isKeptTop, markValue } from "../keep/cache-marks.ts";
import { makeNode, touchDirectory } from "../operations/make-node.ts";
import { dropLink } from "../operations/remove-node.ts";
import { fileSizeMax } from "../operations/truncate.ts";
import { done, fail } from "../outcome.ts";
import { loseEntry } from "../state/counters.ts";
import { inodeFlag } from "../state/records.ts";
import type { Inode } from "../state/records.ts";
import type { ApplyContext, ContentState, Outcome, State } from "../state/state.ts";
import { storeXattr } from "../state/store-xattr.ts";
import { originMarkCodec } from "./origin-format.ts";
import { isOwnName, mayImport } from "./origin-keys.ts";
import { hasOrigin, isFromBucket, isUnlisted, originName, originTopName, unlistedName, writableName } from "./origin-marks.ts";
import type { ImportedFile, OriginChange, OriginMark, RemovedFile } from "./origin-records.ts";
import { originMarkOf } from "./origin-state.ts";

type Change<Kind> = OriginChange & { readonly kind: Kind };

export const byServer: ApplyContext = { clientId: null, payloadIndex: null };

function topError(inode: Inode, isNew: boolean): ErrorCode | null {
  if (inode.kind !== "directory") return "NOT_DIRECTORY";
  if (inode.ino === rootInode || isFromBucket(inode) || isCached(inode) || isKeptTop(inode)) return "INVALID";
  if (isSealed(inode)) return "NOT_PERMITTED";
  if (isNew === hasOrigin(inode)) return isNew ? "EXISTS" : "NOT_FOUND";
  return inode.entryCount > 0 ? "NOT_EMPTY" : null;
}

export function markTop(state: State, content: ContentState, { directory, mark, hasWriteBack }: Change<"top">): Outcome {
  const inode = state.inode(directory);
  if (inode === null || inode.nlink === 0) return fail("NOT_FOUND");
  const error = topError(inode, mark !== null);
  if (error !== null) return fail(error);
  const old = originMarkOf(state, inode);
  if (old !== null) content.origins.forget(inode, old);
  state.changeInode(inode);
  // All below inherit it, so no read makes a command.
  inode.flags = mark === null ? inode.flags & ~inodeFlag.noAtime : inode.flags | inodeFlag.noAtime;
  storeXattr(state, inode, originName, mark && originMarkCodec.encode(mark));
  for (const name of [originTopName, unlistedName]) storeXattr(state, inode, name, mark && markValue);
  storeXattr(state, inode, writableName, mark !== null && hasWriteBack === true ? markValue : null);
  return done;
}

export function markListed(state: State, content: ContentState, { directory, skipped }: Change<"listed">): Outcome {
  const inode = state.inode(directory);
  const mark = inode && originMarkOf(state, inode);
  if (inode?.kind !== "directory" || mark === null) return fail("NOT_FOUND");
  content.origins.setSkipped(mark.id, directory, skipped);
  if (isUnlisted(inode) === (skipped === null)) return done;
  state.changeInode(inode);
  storeXattr(state, inode, unlistedName, skipped === null ? markValue : null);
  return done;
}

function removeFile(state: State, parent: Inode, { name, ino, heir }: RemovedFile, by: Pick<MakeNode, "caller" | "time">): void {
  const dirent = state.dirent(parent.ino, name);
  const victim = dirent?.ino === ino && dirent.kind === "file" ? state.inode(ino) : null;
  if (victim === null) return;
  state.setDirent(parent.ino, name, null);
  state.changeInode(parent);
  loseEntry(state.content, parent);
  touchDirectory(parent, by);
  const removal = { directory: parent, name, by: { type: "unlink", parent: parent.ino, name, directory: false, ...by } } as const;
  const isThere = heir !== null && state.content?.session(heir) !== null;
  dropLink(state, victim, removal, isThere ? { ...byServer, clientId: heir } : byServer);
}

/** Leaves out a name that exists by now. */
export function addFile(state: State, parent: Inode, file: ImportedFile, by: Pick<MakeNode, "caller" | "time">): void {
  const { name, ino, sizeBytes, mtime, etag } = file;
  const mark = originMarkOf(state, parent) as OriginMark;
  const node = { type: "makeNode", parent: parent.ino, name, ino, kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const;
  const inode = makeNode(state, { ...node, ...by }, byServer).errno === 0 ? state.inode(ino) : null;
  if (inode === null) return;
  state.changeInode(inode);
  inode.sizeBytes = sizeBytes;
  inode.hasExtents = sizeBytes > 0;
  inode.mtimeSec = mtime.sec;
  inode.mtimeNsec = mtime.nsec;
  storeXattr(state, inode, originName, originMarkCodec.encode({ id: mark.id, key: mark.key + name, etag, serial: 0 }));
  state.content?.origins.countBacked(mark.id, inode, 1);
}

/**
 * All its files lie in the shard of the directory. It leaves out the names that programs have
 * changed.
 */
export function changeFiles(
  state: State,
  { origins }: ContentState,
  { directory, removed, added, uid, gid, time }: Change<"files">,
): Outcome {
  const parent = state.inode(directory);
  const mark = parent && originMarkOf(state, parent);
  if (parent?.kind !== "directory" || parent.nlink === 0 || mark === null) return fail("NOT_FOUND");
  if (added.some(({ sizeBytes }) => sizeBytes > fileSizeMax)) return fail("FILE_TOO_LARGE");
  // For a file of another shard this throws, and it must do so before the first change.
  for (const { ino } of [...removed, ...added]) state.contentOf(ino);
  const by = { caller: { uid, gid, groups: null }, time };
  state.changeInode(parent);
  const records = { origins, inode: state.inode.bind(state), xattr: state.xattr.bind(state), dirent: state.dirent.bind(state) };
  const isFree = ({ name }: Pick<RemovedFile, "name">): boolean => !isOwnName(records, parent, name);
  for (const file of removed.filter(isFree)) removeFile(state, parent, file, by);
  for (const file of mayImport(records, parent) ? added.filter(isFree) : []) addFile(state, parent, file, by);
  return done;
}
