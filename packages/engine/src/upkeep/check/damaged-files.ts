/** From damaged segments to the paths of the files that lie in them. */
import { CfsError, inParallel, slicesOf } from "@cfs/core";
import type { InodeNumber, SegmentId } from "@cfs/core";
import type { Snapshot } from "@cfs/namespace";
import type { Inspection } from "../../shards/inspection.ts";
import type { PathSearch } from "../../shards/views/path-search.ts";
import type { Views } from "../../shards/views/views.ts";
import { findPaths, inodesMax } from "../../shards/views/paths.ts";
import type { AllShards } from "./all-shards.ts";
import { SnapshotPaths } from "./snapshot-paths.ts";
import type { FragmentSource } from "./verify-fragment.ts";

export interface CheckedFiles extends FragmentSource {
  readonly allShards: AllShards;
  readonly inspection: Inspection;
  readonly paths: Pick<PathSearch, "ofInode">;
  readonly snapshots: { listIfSound(): Promise<readonly Snapshot[]> };
  readonly views: Views;
}

/** Files named for one segment. */
const filesShown = 20;
/** Enough for 100 directories above a file, or for a search in a small one. */
const entriesPerPath = 2_000;
/** Characters of all further lines, which travel in one message. */
const furtherLengthMax = 500_000;

/**
 * For each segment, the files in it: a path, or "inode N" where it has no name. Bytes that only
 * snapshots have are named by a path in `.snapshots`, because the live file is sound.
 */
export async function filesIn(engine: CheckedFiles, ids: readonly SegmentId[], signal: AbortSignal): Promise<Map<SegmentId, string[]>> {
  const { allShards, snapshots, views } = engine;
  const users = await allShards.usersOf([...new Set(ids)]);
  const present = users.flatMap(([, numbers, old = []]) => {
    const cutsByInode = new Map(old);
    return numbers.filter((ino) => !cutsByInode.has(ino));
  });
  const paths = await pathsNow(engine, new Set([...new Set(present)].slice(0, inodesMax)), signal);
  const inSnapshots = new SnapshotPaths(views, users.length > 0 ? await snapshots.listIfSound() : [], signal);
  const files = new Map<SegmentId, string[]>();
  for (const [id, numbers, old = []] of users) {
    const cutsByInode = new Map(old);
    const names: string[] = [];
    for (const ino of numbers) {
      const cuts = cutsByInode.get(ino);
      names.push((cuts === undefined ? paths.get(ino) : null) ?? (await inSnapshots.of(ino, cuts)) ?? `inode ${ino}`);
    }
    files.set(id, names.toSorted());
  }
  return files;
}

/** As `findPaths`, for the present. Only an inode that knows none of its names costs a search. */
export async function pathsNow(
  { inspection, paths }: Pick<CheckedFiles, "inspection" | "paths">,
  wanted: ReadonlySet<InodeNumber>,
  signal: AbortSignal,
): Promise<Map<InodeNumber, string>> {
  const [found, unknown] = [new Map<InodeNumber, string>(), new Set<InodeNumber>()];
  const ifDamaged = (reason: unknown): Promise<never> | null => (CfsError.from(reason).code === "CORRUPT" ? null : Promise.reject(reason));
  await inParallel(wanted, 8, async (ino) => {
    signal.throwIfAborted();
    const known = await paths.ofInode(ino, { entries: entriesPerPath }).catch(ifDamaged);
    if (known === null) unknown.add(ino);
    else found.set(ino, known.path);
  });
  if (unknown.size === 0) return found;
  const searched = await inspection.with(signal, (shards) => findPaths(shards, unknown, signal)).catch(ifDamaged);
  return new Map([...found, ...(searched ?? [])]);
}

/** The end of a finding about a segment: whose bytes lie there. */
export function heldFiles(files: readonly string[] = []): string {
  if (files.length === 0) return "";
  const more = files.length - filesShown;
  return `; holds parts of ${files.slice(0, filesShown).join(", ")}${more > 0 ? ` and ${more} more files` : ""}`;
}

/** Findings that name the files which `heldFiles` only counts. Earlier segments go first. */
export function furtherFiles(ids: readonly SegmentId[], files: ReadonlyMap<SegmentId, readonly string[]>): string[] {
  const lines: string[] = [];
  let length = 0;
  let unlistedCount = 0;
  for (const id of new Set(ids)) {
    for (const names of slicesOf(files.get(id)?.slice(filesShown) ?? [], filesShown)) {
      const line = `segment ${id} also holds parts of ${names.join(", ")}`;
      length += line.length;
      if (length <= furtherLengthMax) lines.push(line);
      else unlistedCount += names.length;
    }
  }
  return unlistedCount === 0 ? lines : [...lines, `${unlistedCount} more names of files are not listed`];
}
