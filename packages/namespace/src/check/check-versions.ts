/**
 * The records of snapshots: versions agree with their lists, each snapshot has its cut in all
 * shards, and the names that only snapshots have lead to inodes.
 */
import type { InodeNumber } from "@cfs/core";
import { decodeRegion } from "../format/content-format.ts";
import * as keys from "../format/keys.ts";
import { decodeDirent, decodeInode } from "../format/record-format.ts";
import type { KvEntry, KvKey } from "../kv/ordered-kv.ts";
import { shardOf } from "../names/placement.ts";
import { hasLogExtents } from "../snapshots/region-versions.ts";
import { cutsCodec, decodeVersion, marksCodec, scheduleCodec, snapshotCodec } from "../snapshots/snapshot-format.ts";
import { noCuts } from "../snapshots/snapshot-records.ts";
import type { Cuts, VersionMark } from "../snapshots/snapshot-records.ts";
import type { CheckRun, LinkRun, ShardReader } from "./check.ts";
import { decodeOr, pagesIn, pagesOf } from "./stream.ts";

type Reporter = Pick<CheckRun, "report">;

const idOf = (key: KvKey): string => `${key.charAt(0)}/${keys.ownerOfKey(key)}`;

/** The old value under the key of its record; null if the version has none. */
function oldEntry(run: Reporter, entry: KvEntry): KvEntry | null {
  const value = decodeOr(run, entry, decodeVersion);
  return value instanceof Uint8Array ? { key: keys.parseVersionKey(entry.key).key, value } : null;
}

/** The versions of regions, under the keys of their regions. */
export async function* versionedRegionPages(run: CheckRun): AsyncGenerator<readonly KvEntry[]> {
  for await (const page of pagesOf(run.kv, "H"))
    yield page.flatMap((entry) => (keys.parseVersionKey(entry.key).key.startsWith("E") ? (oldEntry(run, entry) ?? []) : []));
}

async function read<Value>(run: Reporter, kv: ShardReader, key: KvKey, decode: (bytes: Uint8Array) => Value): Promise<Value | null> {
  const value = await kv.get(key);
  return value === null ? null : decodeOr(run, { key, value }, decode);
}

function checkVersion(run: CheckRun, entry: KvEntry, { kept, dropped }: Cuts): void {
  const { cut, key } = keys.parseVersionKey(entry.key);
  const report = (message: string): void => run.report("version", idOf(key), `its version of cut ${cut} ${message}`);
  const listed = run.kv.get(keys.marksKey(key));
  const marks = listed === null ? null : decodeOr(run, { key: keys.marksKey(key), value: listed }, marksCodec.decode);
  const mark = marks?.find((one) => one.cut === cut);
  if (mark === undefined) report("is not listed");
  if (cut < Math.min(kept[0] ?? Infinity, dropped[0] ?? Infinity)) report("is older than all snapshots");
  const old = oldEntry(run, entry);
  if (old === null) return;
  if (key.startsWith("I")) decodeOr(run, old, decodeInode);
  const region = key.startsWith("E") ? decodeOr(run, old, decodeRegion) : null;
  if (region !== null && mark !== undefined && mark.hasLog !== hasLogExtents(region)) report("has a wrong mark for data in the log");
}

export async function checkVersions(run: CheckRun): Promise<void> {
  const cuts = (await read(run, run.kv, keys.cutsKey, cutsCodec.decode)) ?? noCuts;
  for await (const page of pagesOf(run.kv, "H")) for (const entry of page) checkVersion(run, entry, cuts);
  for await (const page of pagesOf(run.kv, "Y")) {
    for (const entry of page) {
      const key = entry.key.slice(1);
      for (const { cut } of decodeOr(run, entry, marksCodec.decode) ?? [])
        if (run.kv.get(keys.versionKey(cut, key)) === null) run.report("version", idOf(key), `its version of cut ${cut} is missing`);
    }
  }
  for await (const page of pagesOf(run.kv, "r")) for (const entry of page) decodeOr(run, entry, scheduleCodec.decode);
}

async function hasInodeAt(run: LinkRun, cut: number, ino: InodeNumber): Promise<boolean> {
  const kv = run.shards[shardOf(ino, run.shards.length)] as ShardReader;
  const key = keys.inodeKey(ino);
  const mark = (await read(run, kv, keys.marksKey(key), marksCodec.decode))?.find((one) => one.cut >= cut);
  if (mark === undefined) return (await kv.get(key)) !== null;
  return (await read(run, kv, keys.versionKey(mark.cut, key), decodeVersion)) instanceof Uint8Array;
}

async function checkOldNames(run: LinkRun, key: KvKey, marks: readonly VersionMark[], snapshotCuts: readonly number[]): Promise<void> {
  for (const [at, mark] of marks.entries()) {
    const cut = snapshotCuts.findLast((one) => one <= mark.cut && one > (marks[at - 1]?.cut ?? 0));
    const value = cut === undefined ? null : await read(run, run.kv, keys.versionKey(mark.cut, key), decodeVersion);
    const dirent = value instanceof Uint8Array ? decodeOr(run, { key, value }, decodeDirent) : null;
    if (cut === undefined || dirent === null || (await hasInodeAt(run, cut, dirent.ino))) continue;
    // A directory that is younger than the cut has no names there.
    const directory = await read(run, run.kv, keys.inodeKey(keys.ownerOfKey(key)), decodeInode);
    if (directory !== null && (directory.born ?? 0) < cut)
      run.report("version", idOf(key), `at cut ${cut} a name leads to inode ${dirent.ino}, which is missing`);
  }
}

/** `runs`: of all shards. */
export async function checkSnapshots(runs: readonly LinkRun[]): Promise<void> {
  const [first] = runs;
  if (first === undefined) return;
  const snapshots = [];
  for await (const page of pagesOf(first.kv, "s"))
    snapshots.push(...page.flatMap((entry) => decodeOr(first, entry, snapshotCodec.decode) ?? []));
  if (snapshots.length === 0) return;
  for (const { name, cut, root } of snapshots)
    if (!(await hasInodeAt(first, cut, root))) first.report("snapshot", name, `its directory, inode ${root}, is missing`);
  const snapshotCuts = snapshots.map(({ cut }) => cut).sort((one, other) => one - other);
  for (const run of runs) {
    const kept = new Set((await read(run, run.kv, keys.cutsKey, cutsCodec.decode))?.kept);
    for (const { name, cut } of snapshots) if (!kept.has(cut)) run.report("snapshot", name, "this shard does not keep it");
    for await (const page of pagesIn(run.kv, { begin: keys.marksKey("D"), end: keys.marksKey("E") }))
      for (const entry of page) await checkOldNames(run, entry.key.slice(1), decodeOr(run, entry, marksCodec.decode) ?? [], snapshotCuts);
  }
}
