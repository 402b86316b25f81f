/**
 * Reads all kinds of records whose keys begin with an inode number side by side. So each file is
 * judged with all that belongs to it, and without a random read.
 */
import type { InodeNumber } from "@cfs/core";
import { decodeRuns } from "../format/content-format.ts";
import { inodeKey, kindRange, ownerOfKey, parseXattrKey } from "../format/keys.ts";
import { decodeInode } from "../format/record-format.ts";
import type { KvEntry, KvKey } from "../kv/ordered-kv.ts";
import type { Inode, RegionList } from "../state/records.ts";
import { checkBitmaps, checkStrayBitmaps } from "./check-bitmaps.ts";
import { addRegion, checkContent } from "./check-content.ts";
import { mayCloseCircle, RootSearch } from "./check-rooted.ts";
import { addEntry, checkTree } from "./check-tree.ts";
import type { CheckRun } from "./check.ts";
import { decodeOr, Follower, shortPage } from "./stream.ts";

/** What the store has under one inode number. */
export class FileRecords {
  readonly ino: InodeNumber;
  /** Undefined if there is no record, and null if it cannot be decoded. The same for `list`. */
  inode: Inode | null | undefined = undefined;
  list: RegionList | null | undefined = undefined;
  orphan: KvEntry | null = null;
  isZombie = false;
  hasBitmaps = false;
  entryCount = 0;
  directoryCount = 0;
  readonly xattrs: string[] = [];
  inlineBytes: number | null = null;
  regionCount = 0;
  allocatedBytes = 0;
  /** Where the last byte that is not reserved ends. */
  dataEnd = 0;
  /** Empty for a file with bitmaps. */
  readonly runs: { begin: number; end: number }[] = [];

  constructor(ino: InodeNumber) {
    this.ino = ino;
  }
}

interface Kind {
  readonly letter: string;
  readonly limit?: number;
  readonly add: (run: CheckRun, file: FileRecords, entry: KvEntry) => unknown;
}

/** The list comes before the regions. */
const kinds: readonly Kind[] = [
  { letter: "I", add: (run, file, entry) => (file.inode = decodeOr(run, entry, decodeInode)) },
  { letter: "D", add: addEntry },
  { letter: "F", limit: 2 * shortPage, add: (_run, file, { value }) => (file.inlineBytes = value.length) },
  { letter: "X", limit: shortPage, add: (_run, file, { key }) => file.xattrs.push(parseXattrKey(key).nameBytes) },
  { letter: "M", add: (run, file, entry) => (file.list = decodeOr(run, entry, decodeRuns)) },
  { letter: "E", add: addRegion },
  { letter: "N", add: (_run, file) => (file.hasBitmaps = true) },
  { letter: "O", add: (_run, file, entry) => (file.orphan = entry) },
  { letter: "Z", add: (_run, file) => (file.isZombie = true) },
];

/** A key that is too short counts for number 0, which no inode has. */
function nextOwner({ entry }: Follower): number {
  return entry === undefined ? Infinity : ownerOfKey(entry.key) || 0;
}

export async function* checkFiles(run: CheckRun, from: KvKey): AsyncGenerator<KvKey> {
  const sides = [];
  for (const { letter, limit, add } of kinds) {
    const follower = await Follower.open(run.kv, { ...kindRange(letter), begin: letter + from.slice(1) }, limit);
    if (follower.entry !== undefined) sides.push({ follower, add, owner: nextOwner(follower) });
  }
  const roots = new RootSearch(run);
  for (let recordCount = 0; ;) {
    let ino = Infinity;
    for (const { owner } of sides) ino = Math.min(ino, owner);
    if (ino === Infinity) return;
    if (recordCount >= run.limits.recordsPerStep) {
      yield inodeKey(ino as InodeNumber);
      recordCount = 0;
    }
    const file = new FileRecords(ino as InodeNumber);
    for (const side of sides) {
      for (const { follower } = side; side.owner === ino; side.owner = nextOwner(follower), recordCount++) {
        side.add(run, file, follower.entry as KvEntry);
        if (!follower.step()) await follower.turnPage();
      }
    }
    checkTree(run, file);
    checkContent(run, file);
    if (file.list === "bitmaps") await checkBitmaps(run, file.ino);
    else if (file.hasBitmaps && file.list !== null) await checkStrayBitmaps(run, file.ino);
    if (file.inode && mayCloseCircle(file.inode)) await roots.check(file.inode);
  }
}
