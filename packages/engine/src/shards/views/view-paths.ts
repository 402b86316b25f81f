/**
 * Between paths and inodes, at a cut or in the live tree. A path is bytes, as names are, and begins
 * at the root of the file system. Symbolic links are not followed: only a mount knows where they
 * lead.
 */
import { CfsError, discardsInode, rootInode, unless } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { live } from "@cfs/namespace";
import type { Snapshot } from "@cfs/namespace";
import { shownName } from "./paths.ts";
import type { Views } from "./views.ts";

export type Directory = Pick<Snapshot, "root" | "path">;

const nameBytesMax = 255;
const pathBytesMax = 4_095;
/** Damage can close a circle of directories. */
const depthMax = 100_000;

/** `text` is as people write it, or bytes. Throws INVALID, NOT_FOUND or NOT_DIRECTORY. */
export async function directoryAt(views: Pick<Views, "dirent">, cut: number, text: string | Uint8Array): Promise<Directory> {
  const bytes = Buffer.from(text).toString("latin1");
  const names = bytes.split("/").filter((name) => name !== "" && name !== ".");
  if (!bytes.startsWith("/") || bytes.length > pathBytesMax || bytes.includes("\0") || names.includes("..")) {
    throw new CfsError("INVALID", `"${shownName(bytes.slice(0, 200))}" is not a path from the root of the file system`, {
      details: { next: `begin with /, leave out "..", and use ${pathBytesMax} bytes at most` },
    });
  }
  let [root, path]: [InodeNumber, string] = [rootInode, ""];
  for (const name of names) {
    const dirent = name.length > nameBytesMax ? null : await views.dirent(cut, root, name as Name);
    path += `/${name}`;
    if (dirent === null) {
      const next =
        name === ".snapshots"
          ? "name the directory itself, and not a snapshot of it"
          : "give a path from the root of the file system, or one inside a mount of this machine";
      throw new CfsError("NOT_FOUND", `the file system has no ${shownName(path)}`, { details: { next } });
    }
    if (dirent.kind !== "directory") {
      const next = dirent.kind === "symlink" ? "name the directory that the link leads to" : "name the directory that it is in";
      throw new CfsError("NOT_DIRECTORY", `${shownName(path)} is not a directory`, { details: { next } });
    }
    root = dirent.ino;
  }
  return { root, path: path || "/" };
}

/** `path` is bytes. Null if no directory has it. */
export async function directoryOrNull(views: Pick<Views, "dirent">, cut: number, path: string): Promise<InodeNumber | null> {
  const found = await unless(["NOT_FOUND", "NOT_DIRECTORY", "INVALID"], () => directoryAt(views, cut, Buffer.from(path, "latin1")));
  return found?.root ?? null;
}

/** In the live tree. False for a directory that has been removed. */
export async function isAtOrBelow(views: Pick<Views, "inode">, directory: InodeNumber, top: InodeNumber): Promise<boolean> {
  for (let [at, depth] = [directory, 0]; at !== top; depth++) {
    const inode = at === rootInode || depth === depthMax ? null : await views.inode(live, at);
    if (inode === null || inode.nlink === 0 || inode.parent === 0) return false;
    at = inode.parent;
  }
  return true;
}

/** The directory still exists, and the servers are deleting it. */
export function isDiscarded(views: Pick<Views, "inode">, directory: InodeNumber): Promise<boolean> {
  return isAtOrBelow(views, directory, discardsInode);
}

/** In the live tree. The trash, or the folder of discards, may still have it. */
export async function isDeleted(views: Pick<Views, "inode">, directory: InodeNumber): Promise<boolean> {
  return ((await views.inode(live, directory))?.nlink ?? 0) === 0 || (await isDiscarded(views, directory));
}

/** The directory that stands at the path of a deleted one. Null while the old one exists. */
export async function successorOf(views: Pick<Views, "inode" | "dirent">, { root, path }: Directory): Promise<InodeNumber | null> {
  const successor = (await isDeleted(views, root)) ? await directoryOrNull(views, live, path) : null;
  return successor === root ? null : successor;
}
