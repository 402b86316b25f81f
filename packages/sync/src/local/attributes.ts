/**
 * Reads and sets the attributes of files. Root keeps all of them. Another user gets what
 * `rsync -a` gives: the copy is theirs, and keeps its group only if they are a member.
 */
import { constants, lstatSync } from "node:fs";
import { lstat, readlink } from "node:fs/promises";
import { constants as system } from "node:os";
import type { CfsError } from "@cfs/core";
import { FileBatch } from "@cfs/native/files";
import { hasSameMtime, isDirectory, isFile, isSymlink, textOf } from "../folder.ts";
import type { Entry } from "../folder.ts";
import { errorOf, mustSucceed } from "./system-errors.ts";

export const ownUid: number = process.geteuid?.() ?? 0;
const ownGroups: readonly number[] = process.getgroups?.() ?? [];
const xattrBytesMax: number = 64 << 10;
const [setUid, setGid] = [0o4000, 0o2000];
const second = 1_000_000_000n;

function isAcl(name: string): boolean {
  return name.startsWith("system.posix_acl_");
}

/** The other attributes of `system` belong to their file system. */
function isCopied(name: string): boolean {
  return isAcl(name) || (ownUid === 0 ? !name.startsWith("system.") : name.startsWith("user."));
}

export function versionOf({ ino, size, mtimeNs, ctimeNs }: Readonly<Record<"ino" | "size" | "mtimeNs" | "ctimeNs", bigint>>): string {
  return `${ino} ${size} ${mtimeNs} ${ctimeNs}`;
}

async function xattrOf(directory: string, name: string, key: string): Promise<string> {
  const [batch, into] = [new FileBatch(), Buffer.allocUnsafe(xattrBytesMax)];
  batch.getXattr(directory, name, key, into);
  const [lengthBytes] = await batch.run();
  mustSucceed(lengthBytes, "read its extended attributes");
  return into.toString("latin1", 0, lengthBytes);
}

async function entryOf(directory: string, name: string, listBytes: number, isRemote: boolean): Promise<Entry> {
  const path = Buffer.from(`${directory}/${name}`, "latin1");
  // The list of attributes has brought a local inode into memory, so a thread would only cost time.
  const stats = isRemote ? await lstat(path, { bigint: true }) : lstatSync(path, { bigint: true });
  const type = { mode: Number(stats.mode) };
  const xattrs = new Map<string, string>();
  if (listBytes !== 0 && listBytes !== -system.errno.ENOTSUP) {
    for (const key of (await xattrOf(directory, name, "")).split("\0").toSorted())
      if (key !== "" && isCopied(key)) xattrs.set(key, await xattrOf(directory, name, key));
  }
  const nsec = ((stats.mtimeNs % second) + second) % second;
  return {
    name,
    mode: type.mode,
    uid: Number(stats.uid),
    gid: Number(stats.gid),
    mtimeSec: Number((stats.mtimeNs - nsec) / second),
    mtimeNsec: Number(nsec),
    sizeBytes: isFile(type) ? Number(stats.size) : 0,
    rdev: Number(stats.rdev),
    target: isSymlink(type) ? await readlink(path, "latin1") : "",
    xattrs,
    linkId: stats.nlink > 1 && !isDirectory(type) ? `${stats.dev}:${stats.ino}` : "",
    version: versionOf(stats),
    isBare: false,
  };
}

export async function describeAll(directory: string, names: readonly string[], isRemote: boolean): Promise<(Entry | CfsError | null)[]> {
  const [batch, nothing] = [new FileBatch(), new Uint8Array()];
  for (const name of names) batch.getXattr(directory, name, "", nothing);
  const listBytes = await batch.run();
  const failed = (reason: unknown): CfsError | null => (errorOf(reason).code === "NOT_FOUND" ? null : errorOf(reason, "look at it"));
  return Promise.all(names.map((name, index) => entryOf(directory, name, listBytes[index] ?? 0, isRemote).catch(failed)));
}

/**
 * What a copy gets that has the group `presentGid` so far. Set-id bits stay only with their ids.
 */
export function wantedOf(from: Entry, presentGid: number): Entry {
  const xattrs = from.xattrs.size === 0 ? from.xattrs : new Map([...from.xattrs].filter(([key]) => isCopied(key)));
  if (ownUid === 0) return { ...from, xattrs };
  const isMember = ownGroups.includes(from.gid);
  const lost = (from.uid === ownUid ? 0 : setUid) | (isMember ? 0 : setGid);
  return { ...from, xattrs, uid: ownUid, gid: isMember ? from.gid : presentGid, mode: from.mode & ~lost };
}

/** The target gives each file a label, which cannot be removed. */
function extraXattrs(wanted: Entry, there: Entry): string[] {
  return [...there.xattrs.keys()].filter((key) => !wanted.xattrs.has(key) && key !== "security.selinux");
}

export function hasAttributesOf(from: Entry, there: Entry): boolean {
  const wanted = wantedOf(from, there.gid);
  const isSame = wanted.uid === there.uid && wanted.gid === there.gid && wanted.mode === there.mode && hasSameMtime(wanted, there);
  return isSame && extraXattrs(wanted, there).length === 0 && [...wanted.xattrs].every(([key, value]) => there.xattrs.get(key) === value);
}

/**
 * The owner comes first, because chown clears set-id bits and capabilities. ACLs come behind the
 * other extended attributes, because they can take the right to set them.
 */
export async function giveAttributes(directory: string, from: Entry, there: Entry): Promise<void> {
  const wanted = wantedOf(from, there.gid);
  const { name } = there;
  const attributes = { ...wanted, atimeSec: wanted.mtimeSec, atimeNsec: wanted.mtimeNsec };
  const removed = from.isBare ? [] : extraXattrs(wanted, there);
  const keys = [...removed, ...wanted.xattrs.keys()].toSorted((one, other) => Number(isAcl(one)) - Number(isAcl(other)));
  const [batch, steps] = [new FileBatch(), [] as string[]];
  const setMode = (mode: number): void => {
    steps[batch.setAttributes(directory, name, mode, attributes)] = `give its copy the owner ${wanted.uid}:${wanted.gid}, mode and time`;
  };
  if (keys.length > 0 || (there.mode & (setUid | setGid)) !== 0) setMode((there.mode & 0o1777) | constants.S_IWUSR);
  for (const key of keys) {
    const value = wanted.xattrs.get(key);
    const bytes = value === undefined ? null : Buffer.from(value, "latin1");
    steps[batch.setXattr(directory, name, key, bytes)] = `set the attribute ${textOf(key)} of its copy`;
  }
  setMode(wanted.mode & 0o7777);
  for (const [index, result] of (await batch.run()).entries())
    if (result !== -system.errno.ENODATA) mustSucceed(result, steps[index] ?? "");
}
