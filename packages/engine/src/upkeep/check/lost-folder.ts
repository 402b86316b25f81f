/**
 * The folder in which a repair gives names to the inodes that have lost theirs.
 *
 * Invariant: only root may enter it, because nobody knows which directories have guarded them.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { lostFoundMode, lostFoundNames } from "@cfs/namespace";
import type { Dirent, FolderMend, Inode, Moment } from "@cfs/namespace";

/** The live tree of a running cluster, or of a repair without servers. */
export interface MendedTree {
  inode(ino: InodeNumber): Promise<Inode | null>;
  dirent(parent: InodeNumber, name: Name): Promise<Dirent | null>;
  /** In the shard of the parent. */
  mend(item: FolderMend): Promise<void>;
}

export interface LostFolder {
  readonly ino: InodeNumber;
  readonly path: string;
}

const privateMode = 0o700;

/** Makes /lost+found/TIME-fsck. Null if the file system has no inode number left for it. */
export async function makeLostFolder(tree: MendedTree, time: Moment): Promise<LostFolder | null> {
  const directoryOfRoot = async (parent: InodeNumber, name: Name, mode: number): Promise<Inode | null> => {
    if ((await tree.dirent(parent, name)) === null) await tree.mend({ kind: "folder", parent, name, mode, time });
    const dirent = await tree.dirent(parent, name);
    const inode = dirent && (await tree.inode(dirent.ino));
    return inode?.kind === "directory" && inode.uid === 0 ? inode : null;
  };
  const topName = lostFoundNames[0] as Name;
  // A user may have taken that name. The folder is just as private in the root directory.
  const top = await directoryOfRoot(rootInode, topName, lostFoundMode);
  const parent = top?.ino ?? rootInode;
  const wanted = `${new Date(time.sec * 1000).toISOString().replaceAll(":", "-").replace(".000", "")}-fsck` as Name;
  let name = wanted;
  for (let count = 2; (await tree.dirent(parent, name)) !== null; count++) name = `${wanted}.${count}` as Name;
  const folder = await directoryOfRoot(parent, name, privateMode);
  return folder?.mode === privateMode ? { ino: folder.ino, path: `${top === null ? "" : `/${topName}`}/${name}` } : null;
}
