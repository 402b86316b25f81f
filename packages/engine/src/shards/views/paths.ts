/**
 * Finds the paths of inodes: inodes do not know their names, so every name is looked at, in two passes over snapshots of all shards.
 *
 * Pass 1 finds the names of the wanted inodes, and by the parent that every directory knows, all directories above them; pass 2 finds the names
 * of those. Memory is bounded by what is wanted: one path for each inode (a hard link is named by the first of its names), `inodesMax` of them.
 */
import { rootInode, shownName } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { listAllDirents, parentOf, shardOf, suspectsAmong } from "@cfs/namespace";
import type { CheckedShard, ShardReader, PlacedDirent } from "@cfs/namespace";

type SearchedShard = ShardReader & Partial<Pick<CheckedShard, "scanSuspects">>;

export const inodesMax = 10_000;
const pageEntries = 2_000;
/** Deeper than any path can be (4,095 bytes). */
const depthMax = 2_048;

export { shownName };

/** `shards`: all of the file system, by number. Paths from the root of the file system; an inode without a name (removed, or still open) is missing in the result. */
export async function findPaths(
  shards: readonly SearchedShard[],
  wanted: ReadonlySet<InodeNumber>,
  signal: AbortSignal,
): Promise<Map<InodeNumber, string>> {
  const files = await findNames(shards, wanted, signal);
  const ancestors = new Set<InodeNumber>();
  for (const { parent } of files.values()) await addAncestors(shards, parent, ancestors);
  const directories = ancestors.size === 0 ? files : await findNames(shards, ancestors, signal);
  const paths = new Map<InodeNumber, string>();
  for (const [ino, dirent] of files) {
    const path = pathOf(dirent, directories);
    if (path !== null) paths.set(ino, path);
  }
  if (wanted.has(rootInode)) paths.set(rootInode, "/");
  return paths;
}

async function findNames(
  shards: readonly SearchedShard[],
  wanted: ReadonlySet<InodeNumber>,
  signal: AbortSignal,
): Promise<Map<InodeNumber, PlacedDirent>> {
  const found = new Map<InodeNumber, PlacedDirent>();
  const suspects = { ...suspectsAmong(wanted), targets: shards.map(() => true) };
  for (const shard of shards) {
    // The node of the shard leaves out the other names.
    const kv: ShardReader = { get: (key) => shard.get(key), scan: (range) => shard.scanSuspects?.(suspects, range) ?? shard.scan(range) };
    for (let from: string | null = null; found.size < wanted.size;) {
      signal.throwIfAborted();
      const page = await listAllDirents(kv, from, pageEntries);
      for (const dirent of page.dirents) if (wanted.has(dirent.ino) && !found.has(dirent.ino)) found.set(dirent.ino, dirent);
      if (page.next === null) break;
      from = page.next;
    }
  }
  return found;
}

async function addAncestors(shards: readonly ShardReader[], first: InodeNumber, ancestors: Set<InodeNumber>): Promise<void> {
  let at: InodeNumber | null = first;
  while (at !== null && at !== rootInode && !ancestors.has(at)) {
    ancestors.add(at);
    at = await parentOf(shards[shardOf(at, shards.length)] as ShardReader, at);
  }
}

function pathOf(dirent: PlacedDirent, directories: ReadonlyMap<InodeNumber, PlacedDirent>): string | null {
  const names = [shownName(dirent.name)];
  let parent = dirent.parent;
  for (let depth = 0; parent !== rootInode; depth++) {
    const above = directories.get(parent);
    if (above === undefined || depth > depthMax) return null;
    names.unshift(shownName(above.name));
    parent = above.parent;
  }
  return `/${names.join("/")}`;
}
