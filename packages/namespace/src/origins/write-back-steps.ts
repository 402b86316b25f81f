/**
 * What a server records while it sends the changes of an origin (docs/internals/write-back.md).
 *
 * Programs go on meanwhile. So each step looks at the state again, and a change with a later serial
 * number than the server has seen keeps its record.
 */
import type { InodeNumber, Name } from "@cfs/core";
import type { Moment } from "../commands.ts";
import { Accounts } from "../content/accounting.ts";
import { dropFrom } from "../content/file-ranges.ts";
import { nameBytesMax } from "../names/names.ts";
import { copyRange } from "../operations/copy-range.ts";
import { addInode, isFreshInode } from "../operations/make-node.ts";
import { destroyInode } from "../operations/remove-node.ts";
import { rename, renameNoReplace } from "../operations/rename.ts";
import { setInline } from "../operations/truncate.ts";
import { done, fail } from "../outcome.ts";
import { regionBytes } from "../state/records.ts";
import type { Inode } from "../state/records.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { storeXattr } from "../state/store-xattr.ts";
import { keepsOrder, leaveKey, makeLocal, recordedOf } from "./local-changes.ts";
import { originMarkCodec } from "./origin-format.ts";
import { finalKeyOf, keyOf, lostKeyName } from "./origin-keys.ts";
import { isBacked, isLocal, isUnlisted, lacksBytes, localName, originName } from "./origin-marks.ts";
import { addFile, byServer } from "./origin-names.ts";
import { evictedBytesMax } from "./origin-records.ts";
import type { OriginMark } from "./origin-records.ts";
import { originMarkOf } from "./origin-state.ts";
import { millisecondsOf } from "./unsent-state.ts";
import { frozenStepBytes, noOwnKey } from "./write-back-records.ts";
import type { Waiting, WriteBackStep } from "./write-back-records.ts";

type Step<Kind> = WriteBackStep & { readonly kind: Kind };

interface Origin {
  readonly state: State;
  readonly content: ContentState;
  readonly id: number;
}

const root = { uid: 0, gid: 0, groups: null };
/** The worker takes this for "look again". */
const changed = fail("BUSY");

function inodeOf({ state, id }: Origin, ino: InodeNumber): Inode | null {
  const inode = state.inode(ino);
  return inode !== null && recordedOf(state, inode)?.mark.id === id ? inode : null;
}

function setMark(state: State, inode: Inode, change: Partial<OriginMark>): void {
  state.changeInode(inode);
  storeXattr(state, inode, originName, originMarkCodec.encode({ ...(originMarkOf(state, inode) as OriginMark), ...change }));
}

function claim(origin: Origin, { ino }: Step<"claim">): Outcome {
  const inode = inodeOf(origin, ino);
  if (inode?.kind !== "file" || isLocal(inode)) return done;
  if (lacksBytes(inode)) return changed;
  origin.state.changeInode(inode);
  makeLocal(origin.state, inode);
  return done;
}

/** Its bytes join the queue of the eviction. */
function makeBacked({ state, content, id }: Origin, inode: Inode, key: string, etag: string): void {
  const [{ ino, sizeBytes }, { origins }] = [inode, content];
  setMark(state, inode, { key, etag, serial: origins.unsent.nextSerial(id) });
  storeXattr(state, inode, localName, null);
  const accounts = new Accounts(content);
  if (inode.hasExtents) dropFrom(content, accounts, ino, sizeBytes);
  accounts.finish(inode);
  origins.countBacked(id, inode, 1);
  for (let begin = 0; inode.hasExtents; begin += evictedBytesMax / regionBytes) {
    [begin = -1] = content.findRegions(ino, { begin, end: Infinity, countMax: 1, isBackward: false });
    if (begin < 0) return;
    const range = { ino, offsetBytes: begin * regionBytes, lengthBytes: Math.min(evictedBytesMax, sizeBytes - begin * regionBytes) };
    origins.setFill(id, origins.unsent.nextSerial(id), [range]);
  }
}

function release(origin: Origin, { inos, time }: Step<"release">): Outcome {
  const { state, content, id } = origin;
  const { unsent } = content.origins;
  for (const ino of inos) {
    const [inode, entry] = [inodeOf(origin, ino), unsent.inode(id, ino)];
    if (entry === null || entry.waiting !== null) continue;
    unsent.setInode(id, ino, null);
    const key = inode !== null && isLocal(inode) ? keyOf(state, inode) : null;
    if (inode === null || key === null) continue;
    const own = unsent.key(id, key);
    // Unless all fits it is sent again, because its bytes may be evicted after this.
    if (own?.etag !== entry.etag || own.gone !== null || own.token !== "") {
      unsent.queue(id, ino, unsent.newChange(id, time), inode.sizeBytes);
      continue;
    }
    unsent.setKey(id, key, null);
    makeBacked(origin, inode, key, own.etag);
  }
  return done;
}

function begin(origin: Origin, { ino, key, token, uploadId }: Step<"begin">): Outcome {
  const { state, content, id } = origin;
  const [inode, { unsent }] = [inodeOf(origin, ino), content.origins];
  if (inode?.kind !== "file" || finalKeyOf(state, inode) !== key || unsent.isHeld(id, key)) return changed;
  unsent.setKey(id, key, { ...(unsent.key(id, key) ?? noOwnKey), token, uploadId, isAsked: true });
  return done;
}

function learn({ content: { origins }, id }: Origin, { key, etag, isAsked }: Step<"learn">): Outcome {
  const own = origins.unsent.key(id, key);
  if (own !== null) origins.unsent.setKey(id, key, { ...own, etag, isAsked });
  return done;
}

function sent(origin: Origin, { ino, key, etag, serial, time }: Step<"sent">): Outcome {
  const { state, content, id } = origin;
  const [inode, { unsent }] = [inodeOf(origin, ino), content.origins];
  const [entry, own] = [unsent.inode(id, ino), unsent.key(id, key)];
  const isThere = key === "" || (own !== null && inode !== null && keyOf(state, inode) === key);
  const isBack = isThere && (own?.gone?.lastSerial ?? 0) <= serial;
  const later = (waiting: Waiting): Waiting => ({ ...waiting, firstSerial: serial + 1, firstMs: millisecondsOf(time) });
  if (own !== null) {
    // The file has arrived after all, so nothing that came before its upload waits for it any more.
    const gone =
      own.gone !== null && own.gone.firstSerial <= serial && own.gone.lastSerial > serial && keepsOrder(state) ? later(own.gone) : own.gone;
    unsent.setKey(id, key, { ...own, etag, token: "", uploadId: "", isAsked: false, gone, ...(isBack && { gone: null, holder: 0 }) });
  }
  if (!isThere || entry === null || entry.waiting === null) return done;
  const { move, ...settled } = entry;
  if (entry.waiting.lastSerial > serial)
    unsent.setInode(id, ino, { ...((move?.serial ?? 0) > serial ? entry : settled), waiting: later(entry.waiting) });
  else if (key === "" || inode === null) unsent.setInode(id, ino, null);
  else if (!isBacked(inode))
    unsent.setInode(id, ino, { ...settled, waiting: null, etag: unsent.doubtEndMs(id, key, etag) === null ? etag : "" });
  else {
    setMark(state, inode, { key, etag });
    unsent.setInode(id, ino, null);
    unsent.setKey(id, key, null);
  }
  return done;
}

function forget({ content: { origins }, id }: Origin, { keys, serial }: Step<"forget">): Outcome {
  for (const key of keys) {
    const { gone, holdCount } = origins.unsent.key(id, key) ?? noOwnKey;
    const isNeeded = holdCount > 0 || (gone?.lastSerial ?? 0) > serial;
    origins.unsent.setKey(id, key, isNeeded ? { ...noOwnKey, gone, holdCount } : null);
  }
  return done;
}

function follow(origin: Origin, { directory, names, isLast }: Step<"follow">): Outcome {
  const { state, content, id } = origin;
  const { unsent } = content.origins;
  const [inode, entry] = [inodeOf(origin, directory), unsent.inode(id, directory)];
  const key = inode && finalKeyOf(state, inode);
  if (inode?.kind !== "directory" || isUnlisted(inode) || key === null || entry === null || entry.waiting === null) return changed;
  const change = { ...entry.waiting, lastSerial: unsent.nextSerial(id) };
  for (const name of names) {
    const dirent = state.dirent(directory, name);
    const child = dirent && inodeOf(origin, dirent.ino);
    const recorded = child && recordedOf(state, child);
    if (child !== null && recorded !== null) leaveKey(state, recorded, child, change, true, entry.move ?? null);
  }
  if (!isLast) return done;
  setMark(state, inode, { key });
  unsent.setInode(id, directory, { ...entry, heldKey: "" });
  return done;
}

function conflict(origin: Origin, step: Step<"conflict">): Outcome {
  const { state, content, id } = origin;
  const { directory, ino, key, folder, winner, uid, gid, time } = step;
  const { unsent } = content.origins;
  const [inode, entry] = [inodeOf(origin, ino), unsent.inode(id, ino)];
  if (inode?.home?.parent !== directory || finalKeyOf(state, inode) !== key || entry === null) return changed;
  const { name } = inode.home;
  // The end of the name tells programs the type. A cut must not leave a part of a character.
  const newName = `${unsent.nextSerial(id)}-${name.slice(20 - nameBytesMax).replace(/^[\x80-\xbf]+/, "")}` as Name;
  unsent.setInode(id, ino, null);
  const move = { parent: directory, name, newParent: folder, newName, flags: renameNoReplace, whiteout: 0, caller: root, time } as const;
  const outcome = rename(state, { type: "rename", ...move }, byServer);
  if (outcome.errno !== 0) {
    unsent.setInode(id, ino, entry);
    return outcome;
  }
  storeXattr(state, inode, lostKeyName, Buffer.from(key, "latin1"));
  unsent.setKey(id, key, null);
  if (winner !== null) addFile(state, state.inode(directory) as Inode, winner, { caller: { uid, gid, groups: null }, time });
  return done;
}

function newCopy({ state, content, id }: Origin, ino: InodeNumber, time: Moment): Inode {
  content.origins.unsent.setCopy(id, ino, true);
  return addInode(state, { ino, kind: "file", mode: 0, flags: 0, uid: 0, gid: 0, nlink: 0, rdev: 0, parent: 0, target: null }, time);
}

function freeze(origin: Origin, { ino, copy, offsetBytes, time }: Step<"freeze">): Outcome {
  const { state, content } = origin;
  const inode = inodeOf(origin, ino);
  if (inode === null || !isLocal(inode)) return changed;
  if (offsetBytes === 0 ? !isFreshInode(state, copy, byServer) : !content.origins.unsent.isCopy(copy)) return fail("INVALID");
  const inline = state.inline(inode);
  const frozen = offsetBytes === 0 ? newCopy(origin, copy, time) : (state.inode(copy) as Inode);
  const range = { sourceOffsetBytes: offsetBytes, targetOffsetBytes: offsetBytes, lengthBytes: frozenStepBytes };
  if (inode.hasExtents) return copyRange(state, { type: "copyRange", source: ino, target: copy, ...range, caller: root, time });
  state.changeInode(frozen);
  setInline(content, frozen, inline);
  frozen.sizeBytes = inode.sizeBytes;
  return done;
}

function thaw({ state, content, id }: Origin, { copy }: Step<"thaw">): Outcome {
  const frozen = content.origins.unsent.isCopy(copy) ? state.inode(copy) : null;
  if (frozen?.nlink === 0) destroyInode(state, frozen);
  content.origins.unsent.setCopy(id, copy, false);
  return done;
}

export function takeStep(state: State, content: ContentState, id: number, step: WriteBackStep): Outcome {
  const origin = { state, content, id };
  switch (step.kind) {
    case "claim":
      return claim(origin, step);
    case "release":
      return release(origin, step);
    case "begin":
      return begin(origin, step);
    case "learn":
      return learn(origin, step);
    case "doubt":
      content.origins.unsent.setDoubt(id, step);
      return done;
    case "sent":
      return sent(origin, step);
    case "forget":
      return forget(origin, step);
    case "follow":
      return follow(origin, step);
    case "conflict":
      return conflict(origin, step);
    case "freeze":
      return freeze(origin, step);
    case "thaw":
      return thaw(origin, step);
  }
}
