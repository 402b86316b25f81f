/**
 * Reads and sets the attributes of files. Root keeps all of them. Another user gets what
 * `rsync -a` gives: the copy is theirs, and keeps its group only if they are a member.
 */
import { constants, lstatSync } from "node:fs";
import type { BigIntStats } from "node:fs";
import { lstat, readlink } from "node:fs/promises";
import { constants as system } from "node:os";
import type { CfsError } from "@cfs/core";
import { FileBatch } from "@cfs/native/files";
import { hasSameMtime, isDirectory, isFile, isSymlink, looksSame, noXattrs, textOf } from "../folder.ts";
import type { Difference, Entry } from "../folder.ts";
import { errorOf, mustSucceed } from "./system-errors.ts";

export const ownUid: number = process.geteuid?.() ?? 0;
const ownGroups: readonly number[] = process.getgroups?.() ?? [];
const xattrBytesMax: number = 64 << 10;
const [setUid, setGid] = [0o4000, 0o2000];
const nothing: Uint8Array = new Uint8Array();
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

function pathOf(directory: string, name: string): string | Buffer {
  const path = `${directory}/${name}`;
  return /[\x80-\xff]/.test(name) ? Buffer.from(path, "latin1") : path;
}

/** Without the target of a link, and without extended attributes. */
function entryOf(name: string, stats: BigIntStats): Entry {
  const type = { mode: Number(stats.mode) };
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
    target: "",
    xattrs: noXattrs,
    linkId: stats.nlink > 1 && !isDirectory(type) ? `${stats.dev}:${stats.ino}` : "",
    version: versionOf(stats),
    isBare: false,
  };
}

async function wholeEntryOf(directory: string, name: string, hasXattrs: boolean, known?: Entry): Promise<Entry> {
  const path = pathOf(directory, name);
  const entry = known ?? entryOf(name, await lstat(path, { bigint: true }));
  const xattrs = new Map<string, string>();
  if (hasXattrs) {
    for (const key of (await xattrOf(directory, name, "")).split("\0").toSorted())
      if (key !== "" && isCopied(key)) xattrs.set(key, await xattrOf(directory, name, key));
  }
  return { ...entry, xattrs, target: isSymlink(entry) ? await readlink(path, "latin1") : "" };
}

function failureOf(reason: unknown): CfsError | null {
  return errorOf(reason).code === "NOT_FOUND" ? null : errorOf(reason, "look at it");
}

export async function describeAll(directory: string, names: readonly string[], isRemote: boolean): Promise<(Entry | CfsError | null)[]> {
  const batch = new FileBatch();
  for (const name of names) batch.getXattr(directory, name, "", nothing);
  const listBytes = await batch.run();
  const waits: Promise<unknown>[] = [];
  const entries = names.map((name, index): Entry | CfsError | null => {
    const hasXattrs = listBytes[index] !== 0 && listBytes[index] !== -system.errno.ENOTSUP;
    try {
      // The batch has brought a local inode into memory, so a thread would only cost time.
      const known = isRemote ? undefined : entryOf(name, lstatSync(pathOf(directory, name), { bigint: true }));
      if (known !== undefined && !hasXattrs && !isSymlink(known)) return known;
      const whole = wholeEntryOf(directory, name, hasXattrs, known).catch(failureOf);
      waits.push(whole.then((entry) => (entries[index] = entry)));
      return null;
    } catch (reason) {
      return failureOf(reason);
    }
  });
  if (waits.length > 0) await Promise.all(waits);
  return entries;
}

/**
 * What a copy gets that has the group `presentGid` so far. Set-id bits stay only with their ids.
 */
export function wantedOf(from: Entry, presentGid: number): Entry {
  const xattrs = from.xattrs.size === 0 ? from.xattrs : new Map([...from.xattrs].filter(([key]) => isCopied(key)));
  if (ownUid === 0) return xattrs === from.xattrs ? from : { ...from, xattrs };
  const isMember = ownGroups.includes(from.gid);
  const lost = (from.uid === ownUid ? 0 : setUid) | (isMember ? 0 : setGid);
  return { ...from, xattrs, uid: ownUid, gid: isMember ? from.gid : presentGid, mode: from.mode & ~lost };
}

/** The target gives each file a label, which cannot be removed. */
function extraXattrs(wanted: Entry, there: Entry): string[] {
  return [...there.xattrs.keys()].filter((key) => !wanted.xattrs.has(key) && key !== "security.selinux");
}

export function differenceOf(from: Entry, there: Entry): Difference {
  if (!looksSame(from, there)) return "content";
  return from.isBare || hasAttributesOf(from, there) ? "none" : "attributes";
}

function hasAttributesOf(from: Entry, there: Entry): boolean {
  const wanted = wantedOf(from, there.gid);
  const isSame = wanted.uid === there.uid && wanted.gid === there.gid && wanted.mode === there.mode && hasSameMtime(wanted, there);
  if (!isSame || wanted.xattrs.size + there.xattrs.size === 0) return isSame;
  return extraXattrs(wanted, there).length === 0 && [...wanted.xattrs].every(([key, value]) => there.xattrs.get(key) === value);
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
