/** Files that are written once. Their bytes follow from their names, so a reader can check them. */
import { createHash } from "node:crypto";
import { CfsError, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";

import { SafetyViolation } from "../violation.ts";
import { plainFile } from "./crowd-program.ts";
import type { Mounted } from "./mount-node.ts";
import { superuser } from "./mount-user.ts";

export interface SavedFile {
  readonly directory: InodeNumber;
  readonly name: Name;
  /** At most 1 MiB. */
  readonly sizeBytes: number;
}

const readWrite = 0o2;

/** No compression makes them smaller. */
export function bytesOf({ directory, name, sizeBytes }: SavedFile): Buffer {
  return createHash("shake128", { outputLength: sizeBytes }).update(`${directory}/${name}`).digest();
}

/** In /home. They spread over the shards, and evenly if a sync follows enough of the first ones. */
export async function makeDirectories({ vfs }: Mounted, count: number, syncedCount = 0): Promise<InodeNumber[]> {
  const node = { ...plainFile, kind: "directory", mode: 0o755 } as const;
  const home = (await vfs.makeNode(rootInode, "home" as Name, node, superuser)).attributes.ino;
  const made: InodeNumber[] = [];
  while (made.length < count) {
    made.push((await vfs.makeNode(home, `d${made.length}` as Name, node, superuser)).attributes.ino);
    if (made.length <= syncedCount) await vfs.syncAll();
  }
  await vfs.syncAll();
  return made;
}

/** Resolves when fsync has. */
export async function saveFile({ vfs, session }: Mounted, saved: SavedFile): Promise<void> {
  session.checkLeases();
  const { entry, file } = await vfs.create(saved.directory, saved.name, plainFile, readWrite, superuser);
  try {
    await vfs.write(file.handle, 0, bytesOf(saved), { killSetId: false, fromPageCache: false, appends: false });
    await vfs.sync(file.handle, false);
  } finally {
    await vfs.release(file.handle);
    vfs.forget(entry.attributes.ino, 1);
  }
}

export async function checkFile({ vfs, session }: Mounted, saved: SavedFile): Promise<void> {
  const broken = (what: string): Error => new SafetyViolation("synced files last", `${saved.directory}/${saved.name}: ${what}`);
  session.checkLeases();
  try {
    const { ino } = (await vfs.lookup(saved.directory, saved.name, superuser)).attributes;
    const { handle } = await vfs.open(ino, 0, superuser);
    const read = await vfs.read(handle, 0, 1 << 20);
    if (!Buffer.concat(read.parts).equals(bytesOf(saved))) throw broken("it has other bytes");
    read.release();
    await vfs.release(handle);
    vfs.forget(ino, 1);
  } catch (reason) {
    throw reason instanceof CfsError ? broken(reason.message) : reason;
  }
}
