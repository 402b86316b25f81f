/** An inode with what hangs on it: entries, extended attributes, inline data, the orphan list. */
import { discardsInode, shardKeyCount } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { parseDirentKey, sessionKey, trashHoldKey, xattrNameBytes } from "../format/keys.ts";
import { decodeDirent, decodeOrphan } from "../format/record-format.ts";
import type { KvEntry } from "../kv/ordered-kv.ts";
import { nameHash } from "../names/cookie.ts";
import { shardOf } from "../names/placement.ts";
import { frozenCopyKey } from "../origins/unsent-state.ts";
import type { Inode } from "../state/records.ts";
import type { FileRecords } from "./check-files.ts";
import { checkLockOf } from "./check-keep.ts";
import { addCharges } from "./check-quotas.ts";
import type { CheckRun, ProblemMend } from "./check.ts";
import { addLinks, addName } from "./link-terms.ts";
import { decodeOr } from "./stream.ts";

export function addEntry(run: CheckRun, file: FileRecords, entry: KvEntry): void {
  const { parent, hash, name } = parseDirentKey(entry.key);
  const dirent = decodeOr(run, entry, decodeDirent);
  if (hash !== nameHash(name)) run.report("directory", parent, `an entry of inode ${dirent?.ino ?? 0} is stored under a wrong hash`);
  file.entryCount += 1;
  if (dirent === null) return;
  if (dirent.kind === "directory") file.directoryCount += 1;
  addName(run.links, parent, dirent);
}

function xattrNameOf(nameBytes: string): string {
  return Buffer.from(nameBytes, "latin1").toString("utf8");
}

/** An item that changes counts of an inode by differences. */
export function inodeMend(
  ino: InodeNumber,
  change: Partial<{ nlinkDelta: number; entryDelta: number; allocatedDelta: number; parent: InodeNumber }>,
): ProblemMend {
  return { kind: "inode", ino, nlinkDelta: 0, entryDelta: 0, allocatedDelta: 0, parent: 0, ...change };
}

function checkInode(run: CheckRun, inode: Inode, file: FileRecords): void {
  const report = (message: string, ...mends: readonly ProblemMend[]): void => run.report("inode", inode.ino, message, ...mends);
  const count = Math.floor(inode.ino / shardKeyCount);
  if (count >= run.superblock.nextInodeCount && inode.ino !== discardsInode)
    report("its number was never assigned", { kind: "counters", nextInodeCount: count + 1, nextSegment: 0 });
  if (inode.kind === "directory") {
    if (inode.entryCount !== file.entryCount)
      report(
        `a directory has the entry count ${inode.entryCount}, but ${file.entryCount} entries`,
        inodeMend(inode.ino, { entryDelta: file.entryCount - inode.entryCount }),
      );
    const links = inode.nlink === 0 ? 0 : 2 + file.directoryCount;
    if (inode.nlink !== links)
      report(`a directory has ${inode.nlink} links and should have ${links}`, inodeMend(inode.ino, { nlinkDelta: links - inode.nlink }));
    if (inode.nlink === 0 && file.entryCount > 0) report("a removed directory has entries");
  } else if (file.entryCount > 0) {
    report("has entries, but is not a directory");
  }
  if (inode.xattrNames.length + file.xattrs.length > 0) checkXattrs(run, inode, file);
  if (inode.inlineBytes > inode.sizeBytes) report(`has ${inode.inlineBytes} inline bytes, but its size is ${inode.sizeBytes}`);
  if (inode.inlineBytes !== (file.inlineBytes ?? 0))
    report(`records ${inode.inlineBytes} inline bytes, but ${file.inlineBytes ?? 0} are stored`);
  if (!inode.hasExtents && inode.allocatedBytes !== inode.inlineBytes)
    report(
      `records ${inode.allocatedBytes} allocated bytes, but has ${inode.inlineBytes} inline bytes`,
      inodeMend(inode.ino, { allocatedDelta: inode.inlineBytes - inode.allocatedBytes }),
    );
  const isListed = file.orphan !== null;
  if (
    isListed ? inode.nlink > 0 : inode.nlink === 0 && [trashHoldKey, frozenCopyKey].every((keyOf) => run.kv.get(keyOf(inode.ino)) === null)
  )
    report(isListed ? "is listed as an orphan but has links" : "has no links but is not listed as an orphan", {
      kind: isListed ? "marks" : "reap",
      ino: inode.ino,
    });
}

function checkXattrs(run: CheckRun, inode: Inode, { xattrs }: FileRecords): void {
  checkLockOf(run, inode);
  const names = new Set(inode.xattrNames.map(xattrNameBytes));
  if (names.size === xattrs.length && xattrs.every((name) => names.has(name))) return;
  run.report("inode", inode.ino, `the list of its extended attributes (${names.size}) differs from the stored ones (${xattrs.length})`, {
    kind: "xattrs",
    ino: inode.ino,
    names: [...new Set([...inode.xattrNames, ...xattrs.map(xattrNameOf)])],
  });
}

function checkWithoutInode(run: CheckRun, { ino, inlineBytes, entryCount, xattrs, orphan }: FileRecords): void {
  if (inlineBytes !== null) run.report("inode", ino, "has inline data but no inode");
  if (entryCount > 0) run.report("directory", ino, "has entries but no inode");
  if (xattrs.length > 0)
    run.report("inode", ino, "has an extended attribute but no inode", { kind: "xattrs", ino, names: xattrs.map(xattrNameOf) });
  if (orphan !== null) run.report("orphan", ino, "is listed as deleted, but has no inode", { kind: "marks", ino });
}

export function checkTree(run: CheckRun, file: FileRecords): void {
  const { ino, inode, orphan } = file;
  const owner = orphan && decodeOr(run, orphan, decodeOrphan);
  if (inode === undefined) return checkWithoutInode(run, file);
  if (inode === null) return;
  if (inode.ino !== ino) run.report("inode", inode.ino, "is stored under the key of another inode");
  if (shardOf(ino, run.superblock.shardCount) !== run.superblock.shard) run.report("inode", ino, "is stored in the wrong shard");
  run.counts.inodes += 1;
  run.counts.allocatedBytes += inode.allocatedBytes;
  addLinks(run.links, ino, inode);
  if (inode.nlink > 0 || orphan !== null) addCharges(run, inode);
  checkInode(run, inode, file);
  if (owner !== null && run.kv.get(sessionKey(owner)) === null)
    run.report("orphan", ino, "is held open by a session that has ended", { kind: "reap", ino });
}
