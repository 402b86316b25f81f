/**
 * Compares two trees: names, attributes, hard links and every byte. It shares no code with the
 * program that has copied them. What it cannot read is a failure, and never counts as equal.
 *
 * Paths are byte strings, one character for each byte, because names need not be UTF-8.
 */
import type { BigIntStats } from "node:fs";
import { lstat, open, readdir, readlink } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { constants } from "node:os";
import { CfsError, inParallel } from "@cfs/core";
import { FileBatch } from "@cfs/native/files";

const chunkBytes = 1 << 20;
const zeros = Buffer.alloc(chunkBytes);
/** The kernel's limit for a value, and for the list of names. */
const xattrBytesMax = 1 << 16;
const parallelCount = 8;
const namedCountMax = 10;

export interface Comparison {
  /** Without the root. */
  readonly entryCount: number;
  readonly differenceCount: number;
  /** The first of them, as "PATH: what differs". */
  readonly differences: readonly string[];
}

export interface CompareOptions {
  readonly signal: AbortSignal;
  /** Counts the size of each file and symbolic link, once for each name. */
  readonly onProgress: (doneBytes: number) => void;
}

const bytesOf = (path: string): Buffer => Buffer.from(path, "latin1");
const textOf = (path: string): string => bytesOf(path).toString();

async function resultOf(call: (batch: FileBatch) => number): Promise<number> {
  const batch = new FileBatch();
  const index = call(batch);
  return (await batch.run())[index] ?? -constants.errno.EIO;
}

/** ACLs are among them. */
async function xattrsOf(root: string, path: string): Promise<string> {
  const buffer = Buffer.allocUnsafe(xattrBytesMax);
  const get = async (name: string): Promise<string> => {
    const count = await resultOf((batch) => batch.getXattr(root, path, name, buffer));
    if (count < 0) throw CfsError.fromErrno(-count, `the extended attributes of ${textOf(`${root}/${path}`)} cannot be read`);
    return buffer.toString("latin1", 0, count);
  };
  const pairs: string[][] = [];
  for (const name of (await get("")).split("\0").filter(Boolean).toSorted()) pairs.push([name, await get(name)]);
  return JSON.stringify(pairs);
}

/** What must be equal, by the word for it in messages. */
async function factsOf(root: string, path: string, info: BigIntStats): Promise<Readonly<Record<string, unknown>>> {
  const common = {
    "type or mode": info.mode,
    owner: `${info.uid}:${info.gid}`,
    "modification time": info.mtimeNs,
    "extended attributes or ACL": await xattrsOf(root, path),
  };
  if (info.isDirectory()) return common;
  const target = info.isSymbolicLink() ? await readlink(bytesOf(`${root}/${path}`), "latin1") : null;
  return { ...common, size: info.size, "number of links": info.nlink, device: info.rdev, target };
}

async function readChunk(file: FileHandle, offsetBytes: number, into: Buffer): Promise<Buffer> {
  const { bytesRead } = await file.read(into, 0, into.length, offsetBytes);
  return into.subarray(0, bytesRead);
}

async function nextData(path: string, offsetBytes: number, sizeBytes: number): Promise<number> {
  const result = await resultOf((batch) => batch.seekData(path, offsetBytes));
  return result === -constants.errno.ENXIO ? sizeBytes : Math.max(result, offsetBytes);
}

class Comparer {
  entryCount = 0;
  differenceCount = 0;
  readonly differences: string[] = [];
  readonly #oldRoot: string;
  readonly #newRoot: string;
  readonly #options: CompareOptions;
  /** By the old inode, for each file of which some names are still to come. */
  readonly #links = new Map<bigint, { readonly newInode: bigint; namesLeft: number }>();
  #doneBytes = 0;

  constructor(oldRoot: string, newRoot: string, options: CompareOptions) {
    this.#oldRoot = Buffer.from(oldRoot).toString("latin1");
    this.#newRoot = Buffer.from(newRoot).toString("latin1");
    this.#options = options;
  }

  /** Compares what is in a directory. `prefix` is empty, or ends with a slash. */
  async directory(prefix: string): Promise<void> {
    const [oldNames, newNames] = await this.#onBoth((root) => readdir(bytesOf(`${root}/${prefix}`), "latin1"));
    const onlyNew = new Set(newNames);
    const directories: string[] = [];
    this.entryCount += oldNames.length;
    await inParallel(oldNames, parallelCount, async (name) => {
      if (!onlyNew.delete(name)) this.#report(prefix + name, "missing in the copy");
      else if (await this.entry(prefix + name)) directories.push(`${prefix}${name}/`);
    });
    for (const name of onlyNew) this.#report(prefix + name, "only in the copy");
    for (const below of directories) await this.directory(below);
  }

  /** Returns true if it is a directory in both trees. */
  async entry(path: string): Promise<boolean> {
    this.#options.signal.throwIfAborted();
    const [old, copy] = await this.#onBoth(async (root) => {
      const info = await lstat(bytesOf(`${root}/${path}`), { bigint: true });
      return { info, facts: await factsOf(root, path, info) };
    });
    const different = Object.keys(old.facts).find((word) => old.facts[word] !== copy.facts[word]);
    if (different !== undefined) this.#report(path, `different ${different}`);
    if (old.info.isDirectory()) return copy.info.isDirectory();
    const sizeBytes = Number(old.info.size);
    if (different === undefined && this.#isFirstName(path, old.info, copy.info) && old.info.isFile()) await this.#content(path, sizeBytes);
    else this.#advance(sizeBytes);
    return false;
  }

  /** The numbers of links are equal, so the new inode has no names besides those of the old one. */
  #isFirstName(path: string, old: BigIntStats, copy: BigIntStats): boolean {
    const known = this.#links.get(old.ino);
    if (known === undefined) {
      if (old.nlink > 1n) this.#links.set(old.ino, { newInode: copy.ino, namesLeft: Number(old.nlink) - 1 });
      return true;
    }
    if (known.newInode !== copy.ino) this.#report(path, "different hard links");
    if (--known.namesLeft === 0) this.#links.delete(old.ino);
    return false;
  }

  async #content(path: string, sizeBytes: number): Promise<void> {
    await using oldFile = await open(bytesOf(`${this.#oldRoot}/${path}`));
    await using newFile = await open(bytesOf(`${this.#newRoot}/${path}`));
    const lengthBytes = Math.min(sizeBytes, chunkBytes);
    const [oldBuffer, newBuffer] = [Buffer.allocUnsafe(lengthBytes), Buffer.allocUnsafe(lengthBytes)];
    for (let atBytes = 0; atBytes < sizeBytes;) {
      this.#options.signal.throwIfAborted();
      const [old, copy] = await Promise.all([readChunk(oldFile, atBytes, oldBuffer), readChunk(newFile, atBytes, newBuffer)]);
      if (old.length === 0 || !old.equals(copy)) {
        this.#report(path, "different content");
        return this.#advance(sizeBytes - atBytes);
      }
      const endBytes = atBytes + old.length;
      // A hole that both files have is not read.
      const starts = old.equals(zeros) ? await this.#onBoth((root) => nextData(`${root}/${path}`, endBytes, sizeBytes)) : [endBytes];
      this.#advance(Math.min(...starts) - atBytes);
      atBytes = Math.min(...starts);
    }
  }

  #onBoth<T>(work: (root: string) => Promise<T>): Promise<[T, T]> {
    return Promise.all([work(this.#oldRoot), work(this.#newRoot)]);
  }

  #advance(countBytes: number): void {
    this.#doneBytes += countBytes;
    this.#options.onProgress(this.#doneBytes);
  }

  #report(path: string, what: string): void {
    if (this.differenceCount++ < namedCountMax) this.differences.push(`/${textOf(path)}: ${what}`);
  }
}

export async function compareTrees(oldRoot: string, newRoot: string, options: CompareOptions): Promise<Comparison> {
  const comparer = new Comparer(oldRoot, newRoot, options);
  await comparer.entry(".");
  await comparer.directory("");
  const { entryCount, differenceCount, differences } = comparer;
  return { entryCount, differenceCount, differences };
}
