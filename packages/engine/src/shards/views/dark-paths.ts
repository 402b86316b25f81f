/**
 * Finds the paths at which the tree leads into a dark shard. All that lies below them waits.
 *
 * The walk goes level by level, because most directories that leave the shard of their parent are
 * near the root. It takes no lease, and reads about `pathEntriesMax` entries at most.
 */
import { rootInode } from "@cfs/core";
import { accessAclName, live, shardOf } from "@cfs/namespace";
import { shownName } from "./paths.ts";
import { pathEntriesMax } from "./path-search.ts";
import type { FoundPath } from "./path-search.ts";
import type { Views } from "./views.ts";
import { namePages } from "../walk/pages.ts";
import type { Shards } from "../shards.ts";

export interface DarkPaths {
  /**
   * Those near the root come first. Mostly directories; a file keeps its shard when it is moved.
   */
  readonly paths: FoundPath[];
  /** The walk has seen all that it can reach. */
  isComplete: boolean;
}

const pathsMax = 1_000;
/** Of all paths together, which travel in one message. */
const lengthMax = 200_000;
/** A directory costs as much as so many entries. */
const stepEntries = 20;

/** Fills `found` while it walks, so a report need not wait for the end. */
export async function findDarkPaths({ shards, views }: { shards: Shards; views: Views }, found: DarkPaths): Promise<void> {
  const queue = [{ ino: rootInode, path: "", isPublic: true }];
  let entryCount = 0;
  let length = 0;
  for (const directory of queue) {
    const inode = await views.inode(live, directory.ino);
    if (inode === null) continue;
    const isPublic = directory.isPublic && (inode.mode & 0o555) === 0o555 && !inode.xattrNames.includes(accessAclName);
    for await (const { items } of namePages(views, live, directory)) {
      for (const { ino, name, kind } of items) {
        const path = `${directory.path}/${shownName(name)}`;
        if (shards.team.isDark(shardOf(ino, shards.count))) {
          if (found.paths.length === pathsMax || (length += path.length) > lengthMax) return;
          found.paths.push({ path, isPublic });
        } else if (kind === "directory") queue.push({ ino, path, isPublic });
      }
      if ((entryCount += stepEntries + items.length) > pathEntriesMax) return;
    }
  }
  found.isComplete = true;
}
