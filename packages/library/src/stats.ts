/** Attributes and directory entries in the shapes of `node:fs`. */
import { statInode } from "@cfs/core";
import type { Attributes, FileKind, Time } from "@cfs/vfs";
import type { Dirent, FileType, Stats } from "./api.ts";

const typeBits: Readonly<Record<FileKind, number>> = {
  fifo: 0o010000,
  character: 0o020000,
  directory: 0o040000,
  block: 0o060000,
  file: 0o100000,
  symlink: 0o120000,
  socket: 0o140000,
};

const msOf = ({ sec, nsec }: Time): number => sec * 1000 + nsec / 1e6;
const nsOf = ({ sec, nsec }: Time): bigint => BigInt(sec) * 1_000_000_000n + BigInt(nsec);
const dateOf = (time: Time): Date => new Date(Math.round(msOf(time)));

class Typed implements FileType {
  readonly #kind: FileKind;

  constructor(kind: FileKind) {
    this.#kind = kind;
  }

  isFile(): boolean {
    return this.#kind === "file";
  }

  isDirectory(): boolean {
    return this.#kind === "directory";
  }

  isSymbolicLink(): boolean {
    return this.#kind === "symlink";
  }

  isBlockDevice(): boolean {
    return this.#kind === "block";
  }

  isCharacterDevice(): boolean {
    return this.#kind === "character";
  }

  isFIFO(): boolean {
    return this.#kind === "fifo";
  }

  isSocket(): boolean {
    return this.#kind === "socket";
  }
}

/** Dates and bigints cost more than the rest of a stat, so they are made on demand. */
class FileStats extends Typed {
  readonly #attributes: Attributes;

  constructor(attributes: Attributes) {
    super(attributes.kind);
    this.#attributes = attributes;
  }

  get atime(): Date {
    return dateOf(this.#attributes.atime);
  }

  get atimeNs(): bigint {
    return nsOf(this.#attributes.atime);
  }

  get mtime(): Date {
    return dateOf(this.#attributes.mtime);
  }

  get mtimeNs(): bigint {
    return nsOf(this.#attributes.mtime);
  }

  get ctime(): Date {
    return dateOf(this.#attributes.ctime);
  }

  get ctimeNs(): bigint {
    return nsOf(this.#attributes.ctime);
  }

  get birthtime(): Date {
    return dateOf(this.#attributes.birth);
  }

  get birthtimeNs(): bigint {
    return nsOf(this.#attributes.birth);
  }
}

export function statsOf(attributes: Attributes): Stats {
  const { nlink, uid, gid, rdev } = attributes;
  return Object.assign(new FileStats(attributes), {
    dev: 0,
    ino: Number(attributes.shownIno ?? statInode(attributes.ino)),
    mode: typeBits[attributes.kind] | attributes.mode,
    nlink,
    uid,
    gid,
    rdev,
    size: attributes.sizeBytes,
    blksize: 1 << 20,
    blocks: Math.ceil(attributes.allocatedBytes / 512),
    atimeMs: msOf(attributes.atime),
    mtimeMs: msOf(attributes.mtime),
    ctimeMs: msOf(attributes.ctime),
    birthtimeMs: msOf(attributes.birth),
  });
}

export function statsAs(attributes: Attributes, options?: { readonly bigint?: boolean }): Stats<number | bigint> {
  const stats = statsOf(attributes);
  if (options?.bigint !== true) return stats;
  const counts = Object.entries(stats).map(([name, count]: [string, number]) => [name, BigInt(Math.trunc(count))] as const);
  return Object.assign(stats, Object.fromEntries(counts), attributes.shownIno !== undefined && { ino: attributes.shownIno });
}

export function direntOf<Text>(kind: FileKind, name: Text, parentPath: string): Dirent<Text> {
  return Object.assign(new Typed(kind), { name, parentPath });
}
