/**
 * Takes from a content file of liveraid what its drives lack: the symbolic links, and the owners of
 * directories. When liveraid needs a directory on a further drive, it makes it there as root.
 *
 *   # liveraid content
 *   dir|PATH|OCTAL MODE|UID|GID|SECONDS|NANOSECONDS
 *   symlink|PATH|TARGET|SECONDS|NANOSECONDS|UID|GID        among other records and comments
 *   # crc32: HEX                                           of all lines before
 *
 * Invariant: each link is made or reported, and none replaces a name. So this can be repeated.
 */
import { open, readFile, stat } from "node:fs/promises";
import { crc32 } from "node:zlib";
import { CfsError, type Name } from "@cfs/core";
import type { Inode } from "@cfs/namespace";
import type { NewNode } from "@cfs/vfs";
import type { Item } from "../catalog/tree.ts";
import { Names } from "../files/names.ts";
import { shownPath } from "../paths.ts";
import type { Pool } from "../pool.ts";
import { refusal } from "../refusal.ts";
import type { Job } from "./job.ts";

const magic = "# liveraid content\n";
const fileBytesMax = 2 ** 31 - 1;
const directoriesMax = 10_000_000;
const superuser = { uid: 0, gid: 0, pid: 1, groups: null };
/** liveraid escapes nothing, so a line with a further "|" has no certain meaning. */
const linkRecord = /^symlink\|\/([^|\0]+)\|([^|\0]{1,4095})\|(-?\d{1,15})\|(\d{1,9})\|(\d{1,10})\|(\d{1,10})$/;

/** Only the path can have a further "|" here. */
const directoryRecord = /^dir\|\/([^\0]*)\|([0-7]{1,6})\|(\d{1,10})\|(\d{1,10})\|(-?\d{1,15})\|(\d{1,10})$/;

export type DirectoryAttributes = Pick<Inode, "mode" | "uid" | "gid" | "mtimeSec" | "mtimeNsec">;

/** Paths and records are byte strings. */
export interface LiveraidContent {
  readonly path: string;
  readonly links: readonly string[];
  /** By the path without its first slash. */
  readonly directories: ReadonlyMap<string, DirectoryAttributes>;
  /** The records of directories that have no certain meaning. */
  readonly unclear: readonly string[];
}

export async function isLiveraidContent(path: string | Buffer): Promise<boolean> {
  // To open a FIFO would wait.
  if ((await stat(path).catch(() => null))?.isFile() !== true) return false;
  await using file = await open(path);
  return (await file.read({ buffer: Buffer.alloc(magic.length), position: 0 })).buffer.toString() === magic;
}

function* recordsOf(bytes: Buffer, kind: string): Generator<string> {
  for (let at = bytes.indexOf(`\n${kind}|`); at !== -1; at = bytes.indexOf(`\n${kind}|`, at + 1))
    yield bytes.toString("latin1", at + 1, Math.min(bytes.indexOf("\n", at + 1), at + 16_384));
}

/** It refuses a file that is not whole. */
export async function readLiveraidContent(path: string): Promise<LiveraidContent> {
  const next = "name a file of a content line of liveraid's configuration; it has one copy for each";
  if (!(await isLiveraidContent(path))) throw refusal("INVALID", `${path} is not a content file of liveraid`, next);
  if ((await stat(path)).size > fileBytesMax) throw refusal("TOO_BIG", `${path} has 2 GiB or more`, next);
  const bytes = await readFile(path);
  const end = bytes.lastIndexOf("\n# crc32: ") + 1;
  if (end === 0 || Number.parseInt(bytes.toString("latin1", end + 9, end + 17), 16) !== crc32(bytes.subarray(0, end)))
    throw refusal("CORRUPT", `${path} is cut off or damaged`, next);
  const [body, directories, unclear] = [bytes.subarray(0, end), new Map<string, DirectoryAttributes>(), [] as string[]];
  for (const record of recordsOf(body, "dir")) {
    if (directories.size + unclear.length >= directoriesMax)
      throw refusal("TOO_BIG", `${path} has more than ${directoriesMax} directories`, "import without --liveraid");
    const [, name, mode = "", ...numbers] = directoryRecord.exec(record) ?? [];
    const [uid = 0, gid = 0, mtimeSec = 0, nsec = 0] = numbers.map(Number);
    if (name === undefined || Math.max(uid, gid) >= 2 ** 32 - 1) unclear.push(record);
    else directories.set(name, { mode: Number.parseInt(mode, 8) & 0o7777, uid, gid, mtimeSec, mtimeNsec: nsec < 1e9 ? nsec : 0 });
  }
  return { path, links: [...recordsOf(body, "symlink")], directories, unclear };
}

async function addLink(pool: Pool, names: Names, record: string): Promise<boolean> {
  const [, path = "", target = "", ...numbers] = linkRecord.exec(record) ?? [];
  const [sec = 0, nsec = 0, uid = 0, gid = 0] = numbers.map(Number);
  const parts = path.split("/") as Name[];
  if (parts.some((part) => ["", ".", ".."].includes(part)) || Math.max(uid, gid) >= 2 ** 32)
    throw new CfsError("INVALID", "its record has no certain meaning");
  const { tree } = pool.catalog;
  const make = async (parent: Item, name: Name, node: NewNode): Promise<Item> => {
    const { mtimeSec, mtimeNsec } = parent.inode;
    const item = await names.make(parent.inode.ino, name, node, superuser, (made) => made);
    // For its users, the directory has had this name all along.
    Object.assign(parent.inode, { mtimeSec, mtimeNsec });
    tree.changeInode(parent.inode);
    Object.assign(item.inode, { uid, gid, mtimeSec: sec, mtimeNsec: nsec });
    tree.changeInode(item.inode);
    pool.onImported(parent.inode.ino);
    return item;
  };
  const name = parts.pop() as Name;
  let parent = tree.root;
  for (const part of parts) {
    parent = parent.children?.get(part) ?? (await make(parent, part, { kind: "directory", mode: 0o755, umask: 0, rdev: 0, target: null }));
    if (parent.inode.kind !== "directory") throw new CfsError("INVALID", `${shownPath(part)} is not a directory`);
  }
  const [known, bytes] = [parent.children?.get(name)?.inode, Buffer.from(target, "latin1")];
  if (known !== undefined && known.target !== null && bytes.equals(known.target)) return false;
  if (known !== undefined) throw new CfsError("EXISTS", "its name is taken");
  await make(parent, name, { kind: "symlink", mode: 0o777, umask: 0, rdev: 0, target: bytes });
  return true;
}

/**
 * An earlier import without the content file may have given directories to root. All others stay as
 * they are, because their users may have changed them since.
 */
async function correctOwners(pool: Pool, { path, directories, unclear }: LiveraidContent, job: Job): Promise<void> {
  for (const record of unclear) job.report(path, null, `check the owner of this directory yourself: ${shownPath(record)}`, false);
  for (const [name, attributes] of directories) {
    job.advance();
    await pool.commits.whenNotFull();
    const item = name === "" ? undefined : pool.catalog.tree.at(name);
    const { uid, gid } = attributes;
    if (item?.body !== null || item.inode.uid !== 0 || item.inode.gid !== 0 || (uid === 0 && gid === 0)) continue;
    Object.assign(item.inode, { uid, gid });
    pool.catalog.tree.changeInode(item.inode);
    pool.mirror.attributes(item);
    pool.commits.changed(1024);
    pool.redo.skip();
    pool.onImported(item.inode.ino);
    job.report(shownPath(`/${name}`), null, `it has the owner ${uid}:${gid} again, as in liveraid`, true);
  }
}

/** It runs after the import of the drives, which brings the directories. */
export async function finishLiveraid(pool: Pool, content: LiveraidContent, job: Job): Promise<void> {
  const { path, links } = content;
  await correctOwners(pool, content, job);
  const names = new Names(pool, pool.commits, pool.files.bodies);
  for (const record of links) {
    job.advance();
    try {
      if (await addLink(pool, names, record)) job.files++;
    } catch (reason) {
      if (!(reason instanceof CfsError) || reason.code === "NO_SPACE") throw reason;
      job.report(path, null, `a symbolic link is not imported (${reason.text}); make it with ln -s: ${shownPath(record)}`, false);
    }
  }
  await pool.commits.commit();
}
