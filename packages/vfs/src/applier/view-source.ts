/**
 * A snapshot as the source of the applier. Its records need no lease, and stay out of the cache.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { seekData } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { Remote } from "../ports/remote.ts";
import type { LiveTree } from "./live-tree.ts";
import { pageEntries } from "./tree-source.ts";
import type { TreeSource } from "./tree-source.ts";

export interface SnapshotViews {
  viewAt(cut: number): Pick<Remote, "fetchInode" | "fetchDirent" | "fetchDirectory" | "fetchXattr" | "read" | "seek">;
}

export function viewSource(tree: LiveTree, views: SnapshotViews, cut: number): TreeSource {
  const view = views.viewAt(cut);
  /** A listing lacks the inodes of other nodes. */
  const named = async (ino: InodeNumber, withInline: boolean): Promise<Inode> => {
    const inode = await view.fetchInode(ino, withInline);
    if (inode === null) throw new CfsError("CORRUPT", `the snapshot has a name of inode ${ino}, and lacks that inode`);
    return inode;
  };
  return {
    id: `snapshot ${cut}`,
    isLive: false,
    inode: (ino) => view.fetchInode(ino, false),
    async child(parent, name) {
      const found = await view.fetchDirent(parent, name, false);
      return found && (found.inode ?? named(found.dirent.ino, false));
    },
    async page(directory, after, isForCopy) {
      const { entries, isEnd } = await view.fetchDirectory(directory, after, pageEntries, isForCopy);
      const whole = entries.map(async ({ name, cookie, ino, inode }) => ({ name, cookie, inode: inode ?? (await named(ino, isForCopy)) }));
      return { entries: await Promise.all(whole), next: isEnd ? null : (entries.at(-1)?.cookie ?? after) };
    },
    xattr: (ino, name) => view.fetchXattr(ino, name),
    seekData: (ino, offsetBytes) => view.seek(ino, offsetBytes, seekData),
    read: (ino, offsetBytes, lengthBytes) => view.read(ino, offsetBytes, lengthBytes),
    async copy(file, offsetBytes, lengthBytes, target, caller) {
      const { ino, allocatedBytes } = file;
      if (file.hasExtents) return tree.copyFromView({ cut, ino, offsetBytes, lengthBytes, allocatedBytes }, target, caller);
      const inline = file.inline ?? (await named(file.ino, true)).inline;
      if (inline === null) throw new CfsError("ACCESS_DENIED", "the server keeps its data from this machine");
      return tree.write(target, offsetBytes, inline.subarray(offsetBytes, offsetBytes + lengthBytes), caller);
    },
  };
}
