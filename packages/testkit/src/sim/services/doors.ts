/**
 * The ways of a program to the files: a mount, and the layer of the NFS gateway that lies below its
 * wire formats. Each call is one change, so a refused one must leave no trace.
 */
import { constants } from "node:fs";
import type { Name } from "@cfs/core";
import { VfsTree } from "@cfs/nfs";
import type { FileId } from "@cfs/nfs";
import type { AttributeChange, NewNode } from "@cfs/vfs";
import type { Mounted } from "../mount/mount-node.ts";
import { superuser } from "../mount/mount-user.ts";
import { PathShell } from "../mount/path-shell.ts";
import { nameOf, parentOf } from "./model-tree.ts";
import { tagName } from "./seen-tree.ts";

/** Paths begin at the root of the session. */
export interface Door {
  make(path: string, node: NewNode): Promise<unknown>;
  write(path: string, offsetBytes: number, bytes: Buffer): Promise<unknown>;
  punch(path: string, offsetBytes: number, lengthBytes: number): Promise<unknown>;
  change(path: string, change: Pick<AttributeChange, "mode" | "sizeBytes">): Promise<unknown>;
  tag(path: string, value: string): Promise<unknown>;
  link(from: string, to: string): Promise<unknown>;
  rename(from: string, to: string): Promise<unknown>;
  remove(path: string): Promise<unknown>;
}

const punchHole = 3;

export function mountDoor({ vfs }: Mounted): Door {
  const shell = new PathShell(vfs);
  const changing = async (path: string, use: (handle: number) => unknown): Promise<void> => {
    const { handle } = await vfs.open((await shell.stat(path)).ino, constants.O_WRONLY, superuser);
    try {
      await use(handle);
    } finally {
      await vfs.release(handle);
    }
  };
  return {
    make: async (path, node) => vfs.forget((await vfs.makeNode(...(await shell.place(path)), node, superuser)).attributes.ino, 1),
    write: (path, at, bytes) => changing(path, (handle) => vfs.write(handle, at, bytes, { killSetId: false, fromPageCache: false })),
    punch: (path, at, lengthBytes) => changing(path, (handle) => vfs.allocate(handle, punchHole, at, lengthBytes, superuser)),
    change: (path, change) => shell.change(path, change),
    tag: (path, value) => shell.tag(path, value),
    link: (from, to) => shell.link(from, to),
    rename: (from, to) => shell.rename(from, to),
    remove: (path) => shell.remove(path),
  };
}

export function nfsDoor({ vfs, session }: Mounted): Door {
  const tree = new VfsTree(vfs, { beforeUse: () => session.checkLeases(), clones: session.placement });
  const find = async (path: string): Promise<FileId> => {
    const id = path === "" ? tree.root : (await tree.lookup(...(await place(path)), superuser)).id;
    await tree.status(id);
    return id;
  };
  const place = async (path: string): Promise<[FileId, Name]> => [await find(parentOf(path)), nameOf(path) as Name];
  return {
    make: async (path, node) => tree.make(...(await place(path)), node, superuser),
    write: async (path, at, bytes) => tree.write(await find(path), at, bytes, superuser),
    punch: async (path, offsetBytes, lengthBytes) =>
      tree.allocate({ id: await find(path), offsetBytes, lengthBytes }, punchHole, superuser),
    change: async (path, change) => tree.change(await find(path), change, superuser),
    tag: async (path, value) => tree.changeXattr(await find(path), { name: tagName, value: Buffer.from(value), flags: 0 }, superuser),
    link: async (from, to) => tree.link(await find(from), ...(await place(to)), superuser),
    rename: async (from, to) => tree.rename(...(await place(from)), ...(await place(to)), superuser),
    remove: async (path) => tree.remove(...(await place(path)), (await tree.status(await find(path))).kind === "directory", superuser),
  };
}
