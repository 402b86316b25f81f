/**
 * What differs in one shard between a kept cut and a later one, or the live state. It reads only
 * versions, so inodes that were made in between are not in it.
 */
import { isDraftName } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import * as keys from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { isBacked, localName, originName } from "../origins/origin-marks.ts";
import { originMarkOf } from "../origins/origin-state.ts";
import type { KvState } from "../state/kv-state.ts";
import type { Dirent, Inode } from "../state/records.ts";
import { live } from "./snapshot-records.ts";
import type { VersionId } from "./snapshot-records.ts";
import { listVersionedKeys, listVersions } from "./snapshot-scans.ts";

export interface CutPair {
  readonly older: number;
  /** May be `live`. */
  readonly newer: number;
  /** A directory with another mtime counts as modified. */
  readonly withDirectoryTimes?: boolean;
}

export type ChangedRecord =
  | {
      readonly kind: "name";
      readonly parent: InodeNumber;
      readonly name: Name;
      readonly older: Dirent | null;
      readonly newer: Dirent | null;
    }
  /** It exists at both cuts, and `isModified`. */
  | { readonly kind: "inode"; readonly ino: InodeNumber };

export interface ChangedPage {
  readonly records: readonly ChangedRecord[];
  readonly readCount: number;
  /** Where the next page begins; null at the end. */
  readonly last: VersionId | null;
}

const keysPerScan = 256;

const endOf = ({ newer }: CutPair): number => (newer === live ? Infinity : newer);

export function firstChange(state: KvState, key: KvKey, cuts: CutPair): number | undefined {
  return state.versions.marksOf(key).find(({ cut }) => cut >= cuts.older && cut < endOf(cuts))?.cut;
}

/** A program can write and then set the old time again, so the times prove nothing. */
async function wasWritten(state: KvState, ino: InodeNumber, cuts: CutPair): Promise<boolean> {
  if (firstChange(state, keys.inlineKey(ino), cuts) !== undefined) return true;
  const { begin, end } = keys.fileRange("E", ino);
  for (let from = begin; ;) {
    const page = await listVersionedKeys(state, from, end, keysPerScan);
    if (page.some((key) => firstChange(state, key, cuts) !== undefined)) return true;
    if (page.length < keysPerScan) return false;
    from = keys.keyAfter(page.at(-1) as KvKey);
  }
}

/** The times and sizes of a directory follow its names, which count by themselves. */
function attributesOf({ kind, mode, flags, uid, gid, xattrNames, sizeBytes, mtimeSec, mtimeNsec }: Inode): string {
  return JSON.stringify([
    mode,
    flags,
    uid,
    gid,
    xattrNames.filter((name) => name !== localName),
    kind === "directory" ? [] : [sizeBytes, mtimeSec, mtimeNsec],
  ]);
}

/**
 * Whether content or attributes differ. Access times, change times and link counts do not count.
 */
export async function isModified(state: KvState, ino: InodeNumber, cuts: CutPair): Promise<boolean> {
  const [before, after] = [state.at(cuts.older), state.at(cuts.newer)];
  const [older, newer] = [before.inode(ino), after.inode(ino)];
  if (older === null || newer === null) return false;
  if (attributesOf(older) !== attributesOf(newer)) return true;
  if (cuts.withDirectoryTimes === true && (older.mtimeSec !== newer.mtimeSec || older.mtimeNsec !== newer.mtimeNsec)) return true;
  for (const name of older.xattrNames.filter((one) => one !== originName && one !== localName)) {
    const [one, other] = [before.xattr(ino, name), after.xattr(ino, name)];
    if (one?.length !== other?.length || one?.some((byte, at) => byte !== other?.[at]) === true) return true;
  }
  // A backed file keeps its bytes, whatever is fetched or evicted.
  if (isBacked(older) && isBacked(newer) && originMarkOf(before, older)?.serial === originMarkOf(after, newer)?.serial) return false;
  return older.kind === "file" && wasWritten(state, ino, cuts);
}

/** Each record comes once. Throws STALE_HANDLE if a cut is not kept any more. */
export async function listChangedRecords(state: KvState, cuts: CutPair, after: VersionId | null, limit: number): Promise<ChangedPage> {
  const page = await listVersions(state, { begin: cuts.older, end: endOf(cuts) }, after, limit);
  const records: ChangedRecord[] = [];
  for (const { cut, key } of page) {
    if (!"DI".includes(key.charAt(0)) || firstChange(state, key, cuts) !== cut) continue;
    const ino = keys.ownerOfKey(key);
    if (key.startsWith("I")) {
      if (await isModified(state, ino, cuts)) records.push({ kind: "inode", ino });
      continue;
    }
    const { name } = keys.parseDirentKey(key);
    if (isDraftName(name)) continue;
    const [older, newer] = [state.at(cuts.older).dirent(ino, name), state.at(cuts.newer).dirent(ino, name)];
    if (older?.ino !== newer?.ino) records.push({ kind: "name", parent: ino, name, older, newer });
  }
  // Otherwise a sweep could make the list end early.
  for (const cut of [cuts.older, cuts.newer]) state.at(cut);
  return { records, readCount: page.length, last: page.length < limit ? null : (page.at(-1) ?? null) };
}
