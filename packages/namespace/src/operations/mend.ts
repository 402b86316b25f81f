/**
 * What a check of the whole state found wrong and can prove, put right through the log like any other change.
 *
 * A check counts a snapshot while commands go on. So a sum is mended by the difference that the check found: the state machine changes
 * sums by differences too, and both orders give the same. What is no sum (marks, lists, runs) is judged anew when the command is applied.
 * Invariant: an item that does not fit the state any more changes nothing; nothing that a file holds is ever dropped here.
 * Sums over sums: mending a record moves the sums that are made of it along, so their own differences are counted against the stored records.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name, SegmentId } from "@cfs/core";
import { isCandidate, liveBytesOf, storedBytesOf } from "../content/accounting.ts";
import type { DerivedMend } from "../derived/derived-format.ts";
import { lastRegions } from "../content/file-ranges.ts";
import { mendDedupe } from "../dedupe/mend-dedupe.ts";
import type { DedupeMend } from "../dedupe/mend-dedupe.ts";
import { nameCame } from "../effects.ts";
import { witnessLinks } from "../names/link-witness.ts";
import { isOwnInode } from "../names/placement.ts";
import { standInFor } from "../origins/lost-marks.ts";
import { done, fail } from "../outcome.ts";
import { rulesWithLoans } from "../rules-version.ts";
import { ownCountFrom } from "../state/number-ranges.ts";
import { recountXattrs } from "../quotas/charges.ts";
import type { Account, Amount } from "../quotas/quota-records.ts";
import type { Inode, Usage } from "../state/records.ts";
import { markShared } from "../snapshots/ledger-state.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { mendFolder } from "./mend-folder.ts";
import type { FolderMend } from "./mend-folder.ts";
import { mendQueue } from "./mend-queue.ts";
import type { QueueMend } from "./mend-queue.ts";

/** Numbers on disk follow this order: names are only added, at the end. */
export const usageNames: readonly (keyof Usage)[] = [
  "inodes",
  "allocatedBytes",
  "segmentLiveBytes",
  "segmentStoredBytes",
  "fragmentBytes",
  "segments",
  "journalLiveBytes",
  "reservedBytes",
];

export interface ChunkDelta {
  readonly chunkIndex: number;
  readonly delta: number;
}

export type MendItem =
  | DedupeMend
  | DerivedMend
  | QueueMend
  | FolderMend
  | { readonly kind: "usage"; readonly name: keyof Usage; readonly delta: number }
  | {
      readonly kind: "inode";
      readonly ino: InodeNumber;
      readonly nlinkDelta: number;
      readonly entryDelta: number;
      readonly allocatedDelta: number;
      /** The directory that holds it; 0 leaves it. */
      readonly parent: InodeNumber | 0;
    }
  /** Its live bytes and its place among the candidates follow from the references. */
  | { readonly kind: "segment"; readonly segment: SegmentId; readonly refs: readonly ChunkDelta[] }
  | { readonly kind: "extentBytes"; readonly segment: SegmentId; readonly bytes: readonly ChunkDelta[] }
  | { readonly kind: "logRun"; readonly run: number; readonly extentsDelta: number; readonly bytesDelta: number }
  /** The list says of these regions whether they exist; empty ones go. */
  | { readonly kind: "regions"; readonly ino: InodeNumber; readonly indexes: readonly number[] }
  /** Whether it is an orphan, a zombie, has extents: judged from what there is. */
  | { readonly kind: "marks"; readonly ino: InodeNumber }
  /** Whether it has these attributes: judged from the values that are stored. */
  | { readonly kind: "xattrs"; readonly ino: InodeNumber; readonly names: readonly string[] }
  | { readonly kind: "quota"; readonly account: Account; readonly difference: Amount }
  | { readonly kind: "counters"; readonly nextInodeCount: number; readonly nextSegment: number }
  /** The command does nothing unless the inode still has this `placeMarkOf`. */
  | { readonly kind: "ifUnchanged"; readonly ino: InodeNumber; readonly mark: number }
  /**
   * A file or directory without a name gets one in `parent`: `nameOfLost`. A check leaves `parent`
   * to the repair. In the logs of earlier rules there is none, and the name is in the root.
   */
  | { readonly kind: "reconnect"; readonly ino: InodeNumber; readonly parent?: InodeNumber };

export interface Mend {
  readonly type: "mend";
  readonly items: readonly MendItem[];
}

/** Items of one command at most: they bound the time of a turn. */
export const mendItemsMax = 256;
/** Regions that one item names at most. */
export const mendIndexesMax = 4096;

type Item<K extends MendItem["kind"]> = MendItem & { readonly kind: K };

export function nameOfLost(ino: InodeNumber): Name {
  return `lost+found-${ino}` as Name;
}

/** What a repair of links or of a parent relies on. A transaction locks it. */
export function placeMarkOf({ kind, parent, nlink }: Inode): number {
  return kind === "directory" ? parent : nlink;
}

export function mend(state: State, command: Mend): Outcome {
  const { content } = state;
  // The new parent may be in another shard. Then these come alone, as a transaction.
  const lost = command.items.filter((item) => item.kind === "reconnect");
  for (const item of lost) readLost(state, item);
  const conditions = command.items.filter((item) => item.kind === "ifUnchanged");
  for (const { ino, mark } of conditions) {
    const inode = state.inode(ino);
    if (inode === null || placeMarkOf(inode) !== mark) return done;
  }
  if (command.items.length === 0 || command.items.some(({ kind }) => kind !== "derivedKey" && kind !== "derivedSum" && kind !== "queue"))
    content?.feed.add({ kind: "repaired" });
  if (lost.length + conditions.length === command.items.length) {
    for (const item of lost) reconnect(state, item);
    return done;
  }
  if (content === null || content.superblock() === null) return fail("INVALID");
  for (const item of command.items) mendOne(state, content, item);
  return done;
}

function mendOne(state: State, content: ContentState, item: MendItem): void {
  switch (item.kind) {
    case "usage":
      return mendUsage(content, item.name, item.delta);
    case "inode":
      return mendInode(state, content, item);
    case "segment":
      return mendSegment(content, item.segment, item.refs, []);
    case "extentBytes":
      return mendSegment(content, item.segment, [], item.bytes);
    case "logRun":
      return mendLogRun(content, item);
    case "regions":
      return mendRegions(content, item);
    case "marks":
      return mendMarks(state, content, item.ino);
    case "xattrs":
      return mendXattrs(state, item);
    case "quota":
      return content.quotas.mend(item.account, item.difference);
    case "indexEntry":
    case "backReference":
    case "waitingFiles":
      return mendDedupe(content, item);
    case "derivedKey":
    case "derivedSum":
      return content.derived.mend(item);
    case "queue":
      return mendQueue(content, item);
    case "counters":
      return mendCounters(content, item);
    case "reconnect":
      return reconnect(state, item);
    case "folder":
      return mendFolder(state, content, item);
    case "ifUnchanged":
      return undefined;
  }
}

function mendUsage(content: ContentState, name: keyof Usage, delta: number): void {
  const usage = content.usage();
  if (delta === 0 || usage[name] + delta < 0) return;
  content.setUsage(usage);
  usage[name] += delta;
}

function mendInode(state: State, content: ContentState, item: Item<"inode">): void {
  const inode = state.inode(item.ino);
  if (inode === null) return;
  const nlink = inode.nlink + item.nlinkDelta;
  const entryCount = inode.entryCount + item.entryDelta;
  const allocatedBytes = inode.allocatedBytes + item.allocatedDelta;
  // A count of no links would make it an orphan: that is another finding, with another cure.
  if (nlink < 0 || (nlink === 0 && item.nlinkDelta !== 0) || entryCount < 0 || allocatedBytes < 0) return;
  state.changeInode(inode);
  inode.nlink = nlink;
  if (item.nlinkDelta !== 0) witnessLinks(state, inode);
  inode.entryCount = entryCount;
  inode.allocatedBytes = allocatedBytes;
  mendUsage(content, "allocatedBytes", item.allocatedDelta);
  if (item.parent !== 0 && inode.kind === "directory" && mayHold(state, content, item.parent)) inode.parent = item.parent;
}

/** A directory of another shard was seen by the check, which found the name there. */
function mayHold(state: State, content: ContentState, parent: InodeNumber): boolean {
  return !isOwnInode(content)(parent) || state.inode(parent)?.kind === "directory";
}

function mendSegment(content: ContentState, id: SegmentId, refs: readonly ChunkDelta[], bytes: readonly ChunkDelta[]): void {
  const segment = content.segment(id);
  if (segment === null) return content.setCandidate(id, false);
  content.setSegment(id, segment);
  for (const { chunkIndex, delta } of refs) {
    const chunk = segment.chunks[chunkIndex];
    if (chunk !== undefined && chunk.refs + delta >= 0) chunk.refs += delta;
  }
  for (const { chunkIndex, delta } of bytes) {
    const chunk = segment.chunks[chunkIndex];
    if (chunk !== undefined && chunk.extentBytes + delta >= 0) chunk.extentBytes += delta;
  }
  let liveBytes = 0;
  for (const chunk of segment.chunks) liveBytes += liveBytesOf(chunk);
  mendUsage(content, "segmentLiveBytes", liveBytes - segment.liveBytes);
  segment.liveBytes = liveBytes;
  // Nothing is concluded from a record that was wrong: its table may not name all who need it.
  markShared(content, segment);
  return content.setCandidate(id, isCandidate(liveBytes, storedBytesOf(segment)));
}

function mendLogRun(content: ContentState, { run, extentsDelta, bytesDelta }: Item<"logRun">): void {
  const use = content.logRun(run);
  const liveExtents = (use?.liveExtents ?? 0) + extentsDelta;
  const liveBytes = (use?.liveBytes ?? 0) + bytesDelta;
  if (liveExtents < 0 || liveBytes < 0) return;
  content.setLogRun(run, liveExtents === 0 ? null : { run, liveExtents, liveBytes });
}

function mendRegions(content: ContentState, { ino, indexes }: Item<"regions">): void {
  for (const index of indexes) {
    // A damaged bitmap can name a number that no key of a region can hold.
    const region = index < 2 ** 32 ? content.region(ino, index) : null;
    if (region?.extents.length === 0) content.setRegion(ino, index, null);
    content.noteRegion(ino, index, region !== null && region.extents.length > 0);
  }
}

function mendMarks(state: State, content: ContentState, ino: InodeNumber): void {
  const inode = state.inode(ino);
  const hasContent = lastRegions(content, ino, 1).length > 0;
  if (inode === null || inode.nlink > 0) state.setOrphan(ino, null);
  content.setZombie(ino, inode === null && hasContent);
  if (inode === null || !hasContent || inode.hasExtents || inode.inlineBytes > 0) return;
  state.changeInode(inode);
  inode.hasExtents = true;
}

function mendXattrs(state: State, { ino, names }: Item<"xattrs">): void {
  const inode = state.inode(ino);
  if (inode === null) {
    for (const name of names) state.setXattr(ino, name, null);
    return;
  }
  const known = new Set(inode.xattrNames);
  const lost = names.filter((name) => state.xattr(ino, name) === null);
  for (const name of names) known.add(name);
  for (const name of lost) {
    const standIn = inode.xattrNames.includes(name) ? standInFor(name) : null;
    if (standIn === null) known.delete(name);
    else state.setXattr(ino, name, standIn);
  }
  state.changeInode(inode);
  inode.xattrNames = [...known].sort();
  recountXattrs(state, inode);
}

function mendCounters(content: ContentState, { nextInodeCount, nextSegment }: Item<"counters">): void {
  const superblock = content.superblock();
  if (superblock === null) return;
  content.setSuperblock(superblock);
  superblock.nextInodeCount = Math.max(superblock.nextInodeCount, nextInodeCount);
  // The highest count in use may be a borrowed one.
  if (superblock.rulesVersion >= rulesWithLoans) superblock.nextInodeCount = ownCountFrom(superblock, 0);
  superblock.nextSegment = Math.max(superblock.nextSegment, nextSegment);
}

function isNameless(inode: Inode): boolean {
  return inode.nlink > 0 && inode.ino !== rootInode;
}

/** What `reconnect` needs. */
function readLost(
  state: State,
  { ino, parent = rootInode }: Item<"reconnect">,
): { readonly inode: Inode | null; readonly top: Inode | null; readonly isNamed: boolean } {
  return { inode: state.inode(ino), top: state.inode(parent), isNamed: state.dirent(parent, nameOfLost(ino)) !== null };
}

function reconnect(state: State, item: Item<"reconnect">): void {
  const { ino } = item;
  const { inode, top, isNamed } = readLost(state, item);
  const name = nameOfLost(ino);
  if (inode === null || top === null || !isNameless(inode) || isNamed) return;
  if (item.parent !== undefined && (top.kind !== "directory" || top.nlink === 0 || top.ino === ino)) return;
  state.changeInode(inode);
  state.changeInode(top);
  state.setDirent(top.ino, name, { ino, kind: inode.kind });
  top.entryCount += 1;
  if (inode.kind === "directory") {
    inode.parent = top.ino;
    top.nlink += 1;
  } else inode.nlink = 1;
  witnessLinks(state, inode);
  nameCame(state, inode, top, name, { how: "found" });
}
