/** Reads, compares and merges the attributes of inodes. */
import { msOf } from "@cfs/core";
import { isOwnXattr, openElsewhereName } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { markOf } from "@cfs/vfs";
import type { Time, TreeSource } from "@cfs/vfs";
import type { Node, Xattr } from "./item-format.ts";

/** An inode must fit into a message. Names are sorted, so ACLs come before those of users. */
const xattrBytesMax: number = 2 << 20;

export function ctimeOf({ ctimeSec, ctimeNsec }: Inode): Time {
  return { sec: ctimeSec, nsec: ctimeNsec };
}

export function mtimeOf({ mtimeSec, mtimeNsec }: Inode): Time {
  return { sec: mtimeSec, nsec: mtimeNsec };
}

/** What decides a conflict. The arrival of a copy is no write, and half a copy always loses. */
export function changedMsOf(inode: Inode): number {
  const mark = markOf(inode.ctimeNsec);
  return mark === "busy"
    ? 0
    : Math.max(0, Math.min(msOf(ctimeOf(inode)), mark === "done" ? msOf(mtimeOf(inode)) : Number.MAX_SAFE_INTEGER));
}

/** Size and mtime: they read the same on both sites, whatever their clocks say. */
export function contentTagOf(file: Node | Inode): string {
  const { sec, nsec } = "mtime" in file ? file.mtime : mtimeOf(file);
  return `${file.kind === "file" ? file.sizeBytes : 0} ${sec} ${nsec}`;
}

export function isSameTime(one: Time, other: Time): boolean {
  return one.sec === other.sec && one.nsec === other.nsec;
}

export function isSameBytes(one: Uint8Array | null = null, other: Uint8Array | null = null): boolean {
  return one === null || other === null ? one === other : Buffer.compare(one, other) === 0;
}

export async function nodeOf(source: Pick<TreeSource, "xattr">, inode: Inode): Promise<Node> {
  const { ino, kind, mode, uid, gid, rdev, target } = inode;
  const xattrs: Xattr[] = [];
  let bytes = 0;
  for (const name of inode.xattrNames) {
    const value = isOwnXattr(name) || name === openElsewhereName ? null : await source.xattr(ino, name);
    if ((bytes += value?.length ?? 0) > xattrBytesMax) break;
    if (value !== null) xattrs.push({ name, value });
  }
  const [atime, mtime] = [{ sec: inode.atimeSec, nsec: inode.atimeNsec }, mtimeOf(inode)];
  const sizeBytes = kind === "file" ? inode.sizeBytes : 0;
  return { kind, mode, uid, gid, rdev, sizeBytes, atime, mtime, changedMs: changedMsOf(inode), target, xattrs };
}

export function xattrsOf(node: Node | null): Map<string, Uint8Array> {
  return new Map(node?.xattrs.map(({ name, value }) => [name, value]));
}

/** In all that an inode can never change. */
export function isSameKind(one: Node | Inode, other: Node | Inode): boolean {
  return one.kind === other.kind && one.rdev === other.rdev && isSameBytes(one.target, other.target);
}

export function hasSameAttributes(one: Node, other: Node): boolean {
  if (one.mode !== other.mode || one.uid !== other.uid || one.gid !== other.gid || !isSameTime(one.mtime, other.mtime)) return false;
  const others = xattrsOf(other);
  return one.xattrs.length === others.size && one.xattrs.every(({ name, value }) => isSameBytes(value, others.get(name)));
}

/** Each attribute by itself. Two different mtimes are no conflict. */
export function mergeAttributes(base: Node | null, mine: Node, theirs: Node, isMineLater: boolean): { node: Node; isConflict: boolean } {
  let isConflict = false;
  const pick = <Value>(old: Value, own: Value, other: Value, isSame: (one: Value, two: Value) => boolean = Object.is): Value => {
    if (isSame(own, other) || (base !== null && isSame(old, other))) return own;
    if (base !== null && isSame(old, own)) return other;
    isConflict = true;
    return isMineLater ? own : other;
  };
  const mtime = pick((base ?? mine).mtime, mine.mtime, theirs.mtime, isSameTime);
  isConflict = false;
  const field = (key: "mode" | "uid" | "gid"): number => pick((base ?? mine)[key], mine[key], theirs[key]);
  const [old, own, other] = [xattrsOf(base), xattrsOf(mine), xattrsOf(theirs)];
  const xattrs = [...new Set([...own.keys(), ...other.keys()])].flatMap((name) => {
    const value = pick(old.get(name), own.get(name), other.get(name), isSameBytes);
    return value === undefined ? [] : [{ name, value }];
  });
  const node = { ...mine, mode: field("mode"), uid: field("uid"), gid: field("gid"), mtime, xattrs };
  return { node, isConflict };
}
