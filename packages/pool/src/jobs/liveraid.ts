/**
 * Takes the symbolic links from a content file of liveraid, which is the only place that has them.
 *
 *   # liveraid content
 *   symlink|PATH|TARGET|SECONDS|NANOSECONDS|UID|GID        among other records and comments
 *   # crc32: HEX                                           of all lines before
 *
 * Invariant: each link is made or reported, and none replaces a name. So this can be repeated.
 */
import { open, readFile, stat } from "node:fs/promises";
import { crc32 } from "node:zlib";
import { CfsError, type Name } from "@cfs/core";
import type { NewNode } from "@cfs/vfs";
import type { Item } from "../catalog/tree.ts";
import { Names } from "../files/names.ts";
import { shownPath } from "../paths.ts";
import type { Pool } from "../pool.ts";
import { refusal } from "../refusal.ts";
import type { Job } from "./job.ts";

const magic = "# liveraid content\n";
const fileBytesMax = 2 ** 31 - 1;
const superuser = { uid: 0, gid: 0, pid: 1, groups: null };
/** liveraid escapes nothing, so a line with a further "|" has no certain meaning. */
const linkRecord = /^symlink\|\/([^|\0]+)\|([^|\0]{1,4095})\|(-?\d{1,15})\|(\d{1,9})\|(\d{1,10})\|(\d{1,10})$/;

export async function isLiveraidContent(path: string | Buffer): Promise<boolean> {
  // To open a FIFO would wait.
  if ((await stat(path).catch(() => null))?.isFile() !== true) return false;
  await using file = await open(path);
  return (await file.read({ buffer: Buffer.alloc(magic.length), position: 0 })).buffer.toString() === magic;
}

/** The records of links, as byte strings. It refuses a file that is not whole. */
export async function readLinkRecords(path: string): Promise<string[]> {
  const next = "name a file of a content line of liveraid's configuration; it has one copy for each";
  if (!(await isLiveraidContent(path))) throw refusal("INVALID", `${path} is not a content file of liveraid`, next);
  if ((await stat(path)).size > fileBytesMax) throw refusal("TOO_BIG", `${path} has 2 GiB or more`, next);
  const bytes = await readFile(path);
  const end = bytes.lastIndexOf("\n# crc32: ") + 1;
  if (end === 0 || Number.parseInt(bytes.toString("latin1", end + 9, end + 17), 16) !== crc32(bytes.subarray(0, end)))
    throw refusal("CORRUPT", `${path} is cut off or damaged`, next);
  const records: string[] = [];
  for (let at = bytes.indexOf("\nsymlink|"); at !== -1 && at + 1 < end; at = bytes.indexOf("\nsymlink|", at + 1))
    records.push(bytes.toString("latin1", at + 1, Math.min(bytes.indexOf("\n", at + 1), at + 16_384)));
  return records;
}

async function addLink(pool: Pool, names: Names, record: string): Promise<boolean> {
  const [, path = "", target = "", ...numbers] = linkRecord.exec(record) ?? [];
  const [sec = 0, nsec = 0, uid = 0, gid = 0] = numbers.map(Number);
  const parts = path.split("/") as Name[];
  if (parts.some((part) => ["", ".", ".."].includes(part)) || Math.max(uid, gid) >= 2 ** 32)
    throw new CfsError("INVALID", "its record has no certain meaning");
  const { tree } = pool.catalog;
  const make = async (parent: Item, name: Name, node: NewNode): Promise<Item> => {
    const item = await names.make(parent.inode.ino, name, node, superuser, (made) => made);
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

/** It runs after the import of the drives, which brings the directories. */
export async function addLinks(pool: Pool, path: string, records: readonly string[], job: Job): Promise<void> {
  const names = new Names(pool, pool.commits, pool.files.bodies);
  for (const record of records) {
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
