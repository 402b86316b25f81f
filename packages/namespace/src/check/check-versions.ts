/**
 * The records of snapshots: versions agree with their lists, each snapshot has its cut in all
 * shards, and the names that only snapshots have lead to inodes.
 */
import { decodeRegion } from "../format/content-format.ts";
import * as keys from "../format/keys.ts";
import { decodeDirent, decodeInode } from "../format/record-format.ts";
import type { KvEntry, KvKey } from "../kv/ordered-kv.ts";
import { hasLogExtents } from "../snapshots/region-versions.ts";
import { cutsCodec, decodeVersion, marksCodec, scheduleCodec, snapshotCodec } from "../snapshots/snapshot-format.ts";
import { noCuts } from "../snapshots/snapshot-records.ts";
import type { Snapshot } from "../snapshots/snapshot-records.ts";
import { oldEntry } from "./all-regions.ts";
import { hashOfKey } from "./balance.ts";
import { addLogExtent } from "./check-log-runs.ts";
import type { CheckRun, LinkRun, ShardReader } from "./check.ts";
import { peersIn, readFrom } from "./peers.ts";
import { decodeOr, eachPage, eachRecord, pagesOf, quietly, recordAt, shortPage } from "./stream.ts";
import type { Stage } from "./stream.ts";

const idOf = (key: KvKey): string => `${key.charAt(0)}/${keys.ownerOfKey(key)}`;

export const oldNameRange: { begin: KvKey; end: KvKey } = { begin: keys.marksKey("D"), end: keys.marksKey("E") };

function checkVersions(run: CheckRun, page: readonly KvEntry[]): void {
  const { kept, dropped } = recordAt(run, keys.cutsKey, cutsCodec.decode) ?? noCuts;
  const oldest = Math.min(kept[0] ?? Infinity, dropped[0] ?? Infinity);
  for (const entry of page) {
    const { cut, key } = keys.parseVersionKey(entry.key);
    if (cut < oldest) run.report("version", idOf(key), `its version of cut ${cut} is older than all snapshots`);
    const old = oldEntry(run, entry);
    if (old?.key.startsWith("I") === true) decodeOr(run, old, decodeInode);
    if (old?.key.startsWith("D") === true) decodeOr(run, old, decodeDirent);
    const region = old?.key.startsWith("E") === true ? decodeOr(run, old, decodeRegion) : null;
    for (const extent of region?.extents ?? []) addLogExtent(run, key, extent);
    run.terms.versions.add(hashOfKey(key), Number(region !== null && hasLogExtents(region)), cut, 1);
  }
}

function addMarks(run: CheckRun, entry: KvEntry): void {
  const id = hashOfKey(entry.key.slice(1));
  for (const { cut, hasLog } of decodeOr(run, entry, marksCodec.decode) ?? []) run.terms.versions.add(id, Number(hasLog), cut, -1);
}

/** `page`: of `oldNameRange`. */
export async function checkOldNames(
  { kv, peers, report }: Pick<CheckRun, "peers" | "report"> & { readonly kv: ShardReader },
  page: readonly KvEntry[],
): Promise<void> {
  for (const entry of page) {
    const [key, marks] = [entry.key.slice(1), decodeOr(quietly, entry, marksCodec.decode) ?? []];
    for (const [at, mark] of marks.entries()) {
      const cut = peers.snapshotCuts.findLast((one) => one <= mark.cut && one > (marks[at - 1]?.cut ?? 0));
      const value = cut === undefined ? null : await readFrom(kv, keys.versionKey(mark.cut, key), decodeVersion);
      const dirent = value instanceof Uint8Array ? decodeOr(quietly, { key, value }, decodeDirent) : null;
      if (cut === undefined || dirent === null || (await peers.hasInodeAt(cut, dirent.ino))) continue;
      // A directory that is younger than the cut has no names there.
      const directory = await readFrom(kv, keys.inodeKey(keys.ownerOfKey(key)), decodeInode);
      if (directory !== null && (directory.born ?? 0) < cut)
        report("version", idOf(key), `at cut ${cut} a name leads to inode ${dirent.ino}, which is missing`);
    }
  }
}

export const versionStages: readonly Stage[] = [
  eachPage(keys.kindRange("H"), checkVersions, 2 * shortPage),
  eachRecord(keys.kindRange("Y"), addMarks),
  eachPage(oldNameRange, checkOldNames, shortPage),
  eachRecord(keys.kindRange("r"), (run, entry) => decodeOr(run, entry, scheduleCodec.decode)),
];

function lookAtVersion(run: CheckRun, entry: KvEntry): void {
  const { cut, key } = keys.parseVersionKey(entry.key);
  const report = (message: string): void => run.report("version", idOf(key), `its version of cut ${cut} ${message}`);
  const mark = recordAt(run, keys.marksKey(key), marksCodec.decode)?.find((one) => one.cut === cut);
  if (mark === undefined) return report("is not listed");
  const old = key.startsWith("E") ? oldEntry(run, entry) : null;
  const region = old && decodeOr(run, old, decodeRegion);
  if (region !== null && mark.hasLog !== hasLogExtents(region)) report("has a wrong mark for data in the log");
}

export async function lookAtVersions(run: CheckRun): Promise<void> {
  for await (const page of pagesOf(run.kv, "H", shortPage)) for (const entry of page) lookAtVersion(run, entry);
  for await (const page of pagesOf(run.kv, "Y", shortPage)) {
    for (const entry of page) {
      const key = entry.key.slice(1);
      for (const { cut } of decodeOr(run, entry, marksCodec.decode) ?? [])
        if (run.kv.get(keys.versionKey(cut, key)) === null) run.report("version", idOf(key), `its version of cut ${cut} is missing`);
    }
  }
}

/** `runs`: of all shards. Returns the cuts of the snapshots, in ascending order. */
export async function checkSnapshots(runs: readonly LinkRun[]): Promise<number[]> {
  const [first] = runs;
  if (first === undefined) return [];
  const snapshots: Snapshot[] = [];
  for await (const page of pagesOf(first.kv, "s"))
    snapshots.push(...page.flatMap((entry) => decodeOr(first, entry, snapshotCodec.decode) ?? []));
  if (snapshots.length === 0) return [];
  const [shards, cuts] = [runs.map(({ kv }) => kv), snapshots.map(({ cut }) => cut).sort((one, other) => one - other)];
  const peers = peersIn(shards, cuts);
  for (const { name, cut, root } of snapshots)
    if (!(await peers.hasInodeAt(cut, root))) first.report("snapshot", name, `its directory, inode ${root}, is missing`);
  for (const run of runs) {
    const kept = new Set((await readFrom(run.kv, keys.cutsKey, cutsCodec.decode))?.kept);
    for (const { name, cut } of snapshots) if (!kept.has(cut)) run.report("snapshot", name, "this shard does not keep it");
  }
  return cuts;
}
