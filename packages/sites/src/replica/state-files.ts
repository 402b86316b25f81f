/**
 * Tables and lists of any size in sparse files of the cluster, so that any node can go on.
 *
 * Invariant: they need no free space and no quota, because only a round can bring the removals that
 * free some. A block that does not fit waits in an extended attribute of its file.
 */
import { CfsError, RecentMap, shownInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Awaitable, LiveTree } from "@cfs/vfs";
import { bytesOf, nullOn } from "./contents.ts";
import { superuser } from "./edit.ts";
import { readBytesMax } from "./message-format.ts";
import { messageBytesMax } from "./ports.ts";

const pageBytes = 4_096;
const pageNumbers: number = pageBytes / 8;
const slotBytes: number = 2 * messageBytesMax;
/** The most that an attribute takes. An inode has names for about 2,500 of them. */
const spoolBlockBytes = 65_536;
const overflowPrefix = "trusted.cfs.";
const lackOfSpace = nullOn("NO_SPACE", "QUOTA");

/** Reads and writes begin at a block, and have `readBytesMax` at most. */
class BlockFile {
  readonly #tree: LiveTree;
  readonly #ino: InodeNumber;
  readonly #blockBytes: number;

  constructor(tree: LiveTree, ino: InodeNumber, blockBytes: number) {
    this.#tree = tree;
    this.#ino = ino;
    this.#blockBytes = blockBytes;
  }

  /** The blocks of the range that lie in attributes. */
  async #overflow(beginBytes = 0, endBytes = Infinity): Promise<{ readonly name: string; readonly offsetBytes: number }[]> {
    return (await this.#tree.existing(this.#ino)).xattrNames
      .filter((name) => name.startsWith(overflowPrefix))
      .map((name) => ({ name, offsetBytes: Number(name.slice(overflowPrefix.length)) * this.#blockBytes }))
      .filter(({ offsetBytes }) => offsetBytes >= beginBytes && offsetBytes < endBytes);
  }

  async read(offsetBytes: number, lengthBytes: number): Promise<Buffer> {
    // The attributes come first, because `drain` may move a block into the file meanwhile.
    const blocks = await this.#overflow(offsetBytes, offsetBytes + lengthBytes);
    const values = await Promise.all(blocks.map(async ({ name }) => this.#tree.xattr(this.#ino, name)));
    const bytes = bytesOf(await this.#tree.read(this.#ino, offsetBytes, lengthBytes), lengthBytes);
    for (const [index, block] of blocks.entries()) Buffer.from(values[index] ?? []).copy(bytes, block.offsetBytes - offsetBytes);
    return bytes;
  }

  async write(offsetBytes: number, bytes: Uint8Array): Promise<void> {
    const isInFile = (await this.#overflow(offsetBytes, offsetBytes + bytes.length)).length === 0;
    if (isInFile && (await this.#tree.write(this.#ino, offsetBytes, bytes, superuser).catch(lackOfSpace)) !== null) return;
    for (let at = 0; at < bytes.length; at += this.#blockBytes) {
      const name = `${overflowPrefix}${(offsetBytes + at) / this.#blockBytes}`;
      await this.#tree.setXattr(this.#ino, name, new Uint8Array(bytes.subarray(at, at + this.#blockBytes)), superuser);
    }
  }

  /** Moves blocks back into the file, as far as there is space. */
  async drain(sync: () => Promise<void>): Promise<void> {
    const moved: string[] = [];
    for (const { name, offsetBytes } of await this.#overflow()) {
      const bytes = (await this.#tree.xattr(this.#ino, name)) as Uint8Array;
      if ((await this.#tree.write(this.#ino, offsetBytes, bytes, superuser).catch(lackOfSpace)) === null) break;
      moved.push(name);
    }
    // The servers may still reject a write.
    if (moved.length > 0) await sync();
    for (const name of moved) await this.#tree.setXattr(this.#ino, name, null, superuser);
  }

  async clear(): Promise<void> {
    await this.#tree.setAttributes(this.#ino, { sizeBytes: 0 }, superuser);
    for (const { name } of await this.#overflow()) await this.#tree.setXattr(this.#ino, name, null, superuser);
  }
}

/** A number for each inode, 0 at first. Nothing reaches the file before `flush`. */
export class InodeTable {
  readonly #file: BlockFile;
  readonly #firstIndex: number;
  readonly #clean = new RecentMap<number, { readonly page: Awaitable<Buffer> }>(4_096);
  readonly #dirty = new Map<number, Buffer>();

  /** A second table in the same file begins behind all numbers of the first. */
  constructor(tree: LiveTree, file: InodeNumber, isSecond = false) {
    this.#file = new BlockFile(tree, file, pageBytes);
    this.#firstIndex = isSecond ? 2 ** 38 : 0;
  }

  #page(number: number): Buffer | Promise<Buffer> {
    return this.#dirty.get(number) ?? (this.#clean.get(number) ?? this.#clean.set(number, { page: this.#read(number) })).page;
  }

  #read(number: number): Promise<Buffer> {
    return this.#file.read(number * pageBytes, pageBytes);
  }

  async get(ino: InodeNumber): Promise<number> {
    const index = this.#firstIndex + shownInode(ino);
    return (await this.#page(Math.floor(index / pageNumbers))).readDoubleLE((index % pageNumbers) * 8);
  }

  /** One call at a time. */
  async set(ino: InodeNumber, value: number): Promise<void> {
    const index = this.#firstIndex + shownInode(ino);
    const number = Math.floor(index / pageNumbers);
    const page = await this.#page(number);
    page.writeDoubleLE(value, (index % pageNumbers) * 8);
    this.#dirty.set(number, page);
  }

  async flush(sync: () => Promise<void>): Promise<void> {
    await this.#file.drain(sync);
    for (const [number, page] of this.#dirty) {
      await this.#file.write(number * pageBytes, page);
      this.#clean.set(number, { page });
      this.#dirty.delete(number);
    }
  }
}

/** Messages by number: | length u32 | bytes |, each at a fixed offset. */
export class Spool {
  readonly #file: BlockFile;

  constructor(tree: LiveTree, file: InodeNumber) {
    this.#file = new BlockFile(tree, file, spoolBlockBytes);
  }

  clear(): Promise<void> {
    return this.#file.clear();
  }

  async put(slot: number, message: Uint8Array): Promise<void> {
    const bytes = Buffer.concat([Buffer.alloc(4), message]);
    bytes.writeUInt32LE(message.length);
    for (let at = 0; at < bytes.length; at += readBytesMax)
      await this.#file.write(slot * slotBytes + at, bytes.subarray(at, at + readBytesMax));
  }

  async get(slot: number): Promise<Uint8Array> {
    const endBytes = 4 + (await this.#file.read(slot * slotBytes, 4)).readUInt32LE();
    if (endBytes === 4 || endBytes > slotBytes) throw new CfsError("CORRUPT", `the stored round lacks its page ${slot}`);
    const parts: Buffer[] = [];
    for (let at = 0; at < endBytes; at += readBytesMax)
      parts.push(await this.#file.read(slot * slotBytes + at, Math.min(readBytesMax, endBytes - at)));
    return Buffer.concat(parts).subarray(4);
  }
}
