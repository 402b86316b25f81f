/**
 * Notes what programs change in an origin with write-back. Operations call this when they are sure
 * to succeed. A mount only sets the marks, and the shard of the origin also writes the records.
 *
 * Invariant: only a change of a client lets a key be deleted. What a server removes, as in a
 * discard, stays in the bucket.
 */
import type { Name } from "@cfs/core";
import type { Moment } from "../commands.ts";
import { markValue } from "../keep/cache-marks.ts";
import { rulesWithUploadOrder } from "../rules-version.ts";
import type { Inode } from "../state/records.ts";
import type { ApplyContext, ContentState, State } from "../state/state.ts";
import { storeXattr } from "../state/store-xattr.ts";
import { originMarkCodec } from "./origin-format.ts";
import { isExported, keyBytesMax, keyOf } from "./origin-keys.ts";
import { hasWriteBack, isBacked, isLocal, isOriginTop, localName, originName, unlistedName, writableName } from "./origin-marks.ts";
import type { OriginMark } from "./origin-records.ts";
import { originMarkOf } from "./origin-state.ts";
import { noOwnKey } from "./write-back-records.ts";
import type { Move, Waiting } from "./write-back-records.ts";

export interface Recorded {
  readonly origins: ContentState["origins"];
  readonly mark: OriginMark;
}

/** Null where the state writes no records for the inode. */
export function recordedOf(state: State, inode: Inode): Recorded | null {
  const content = hasWriteBack(inode) && !isOriginTop(inode) ? state.contentOf(inode.ino) : null;
  const mark = content && originMarkOf(state, inode);
  return content && mark && { origins: content.origins, mark };
}

function isOfClient(context: ApplyContext): boolean {
  return context.clientId !== null || context.isOfClient === true;
}

function sentBytesOf({ kind, sizeBytes }: Inode): number {
  return kind === "file" ? sizeBytes : 0;
}

/** The inode is new, and `above` is the mark of its directory. */
export function markNew(state: State, context: ApplyContext, parent: Inode, above: OriginMark, inode: Inode, name: Name | null): void {
  const isDirectory = inode.kind === "directory";
  const key = isDirectory ? `${above.key}${name}/` : "";
  storeXattr(state, inode, originName, originMarkCodec.encode({ id: above.id, key, etag: "", serial: 0 }));
  if (hasWriteBack(parent)) storeXattr(state, inode, writableName, markValue);
  if (isOfClient(context) && !isDirectory) storeXattr(state, inode, localName, markValue);
  if (!isOfClient(context) && isDirectory && (!hasWriteBack(parent) || isExported(key))) storeXattr(state, inode, unlistedName, markValue);
}

/** The inode has been announced as changing, and needs no byte of the bucket. */
export function makeLocal(state: State, inode: Inode): void {
  const recorded = recordedOf(state, inode);
  recorded?.origins.countBacked(recorded.mark.id, inode, -1);
  storeXattr(state, inode, localName, markValue);
  if (recorded === null || keyOf(state, inode) !== recorded.mark.key) return;
  const [{ unsent }, { id, key, etag }] = [recorded.origins, recorded.mark];
  // A file that has come back to its name has its records already.
  if (unsent.inode(id, inode.ino) !== null) return;
  unsent.setKey(id, key, { ...noOwnKey, etag });
  unsent.setInode(id, inode.ino, { waiting: null, etag, sizeBytes: inode.sizeBytes, heldKey: "" });
}

/** The inode has been announced as changing, and still has its old content. */
export function noteNewContent(state: State, inode: Inode, sizeBytes: number, time: Moment): void {
  if (!hasWriteBack(inode)) return;
  if (!isLocal(inode)) makeLocal(state, inode);
  const recorded = inode.nlink === 0 ? null : recordedOf(state, inode);
  if (recorded === null) return;
  const [{ unsent }, { id }] = [recorded.origins, recorded.mark];
  unsent.queue(id, inode.ino, unsent.newChange(id, time), sizeBytes);
}

/** The inode had no name before. */
export function noteNewName(state: State, context: ApplyContext, inode: Inode, time: Moment): void {
  const recorded = isOfClient(context) ? recordedOf(state, inode) : null;
  if (recorded === null) return;
  const [{ unsent }, { id }] = [recorded.origins, recorded.mark];
  unsent.queue(id, inode.ino, unsent.newChange(id, time), sentBytesOf(inode));
}

export function keepsOrder(state: State): boolean {
  return (state.content?.superblock()?.rulesVersion ?? 0) >= rulesWithUploadOrder;
}

/** `above`: the inode follows the rename of its directory, and keeps its place in that. */
function moveOf(old: Move | undefined, change: Waiting, oldKey: string, above: Move | null): Move {
  const kept = { oldKey: old?.oldKey || oldKey };
  if (above === null) return { serial: change.lastSerial, innerSerial: 0, depth: 0, ...kept };
  if (old !== undefined && old.serial > above.serial) return { ...old, ...kept };
  return { serial: above.serial, innerSerial: Math.max(old?.serial ?? 0, above.innerSerial), depth: above.depth + 1, ...kept };
}

/**
 * The inode no longer belongs under the key that it has. With `isMoved` it gets another one.
 *
 * A file that goes before its upload leaves a record too, because a deletion may have waited for
 * that upload. It must then wait for the uploads that have made this file needless.
 */
export function leaveKey(
  state: State,
  { origins: { unsent }, mark }: Recorded,
  inode: Inode,
  change: Waiting,
  isMoved: boolean,
  above: Move | null = null,
): void {
  const [isDirectory, old] = [inode.kind === "directory", unsent.inode(mark.id, inode.ino)];
  const key = isDirectory ? mark.key : (keyOf(state, inode) ?? "");
  const mayExist = key !== "" && key.length <= keyBytesMax && isExported(key);
  const isSeen = isDirectory || (isBacked(inode) && mark.key === key && old === null);
  const lost = (!isMoved && !isDirectory && keepsOrder(state) && old?.waiting) || null;
  // Below a held prefix, the object of another file may have this key.
  const isKnown = isSeen || (lost !== null && !unsent.isHeld(mark.id, key));
  const own = mayExist ? (unsent.key(mark.id, key) ?? (isKnown ? { ...noOwnKey, etag: isSeen ? mark.etag : "" } : null)) : null;
  const gone = { ...change, ...(lost && { firstSerial: lost.firstSerial, firstMs: lost.firstMs }) };
  if (own !== null) unsent.markGone(mark.id, key, own, gone, isDirectory ? 0 : inode.ino);
  if (!isMoved) return unsent.setInode(mark.id, inode.ino, null);
  const oldKey = own !== null && own.etag + own.token !== "" ? key : "";
  const move = keepsOrder(state) ? moveOf(old?.move, change, oldKey, above) : undefined;
  unsent.queue(mark.id, inode.ino, change, sentBytesOf(inode), isDirectory && mayExist ? key : "", move);
}

/** The inode still has its name in `parent`. */
export function noteLostName(state: State, context: ApplyContext, parent: Inode, inode: Inode, time: Moment, isMoved: boolean): void {
  const recorded = recordedOf(state, inode);
  if (recorded === null) return;
  const [{ origins }, { id }] = [recorded, recorded.mark];
  if (!isOfClient(context)) {
    // It may be the only heir of a key that waits for its deletion.
    if (origins.unsent.inode(id, inode.ino) !== null && isExported(keyOf(state, inode) ?? "")) origins.voidDeletions(id);
    return origins.unsent.setInode(id, inode.ino, null);
  }
  const change = origins.unsent.newChange(id, time);
  leaveKey(state, recorded, inode, change, isMoved);
  // Without an object of its own, an empty directory would go with the next listing.
  if (parent.entryCount === 1 && !isOriginTop(parent)) origins.unsent.queue(id, parent.ino, change, 0);
}
