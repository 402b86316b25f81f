/** Tables and lists of any size in sparse files of the cluster, so that any node can go on. */
import { CfsError, RecentMap, shownInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Awaitable, LiveTree } from "@cfs/vfs";
import { bytesOf } from "./contents.ts";
import { superuser } from "./edit.ts";
import { readBytesMax } from "./message-format.ts";
import { messageBytesMax } from "./ports.ts";

const pageBytes = 4_096;
const pageNumbers: number = pageBytes / 8;
const slotBytes: number = 2 * messageBytesMax;

/** A number for each inode, 0 at first. Nothing reaches the file before `flush`. */
export class InodeTable {
  readonly #tree: LiveTree;
  readonly #file: InodeNumber;
  readonly #clean = new RecentMap<number, { readonly page: Awaitable<Buffer> }>(4_096);
  readonly #dirty = new Map<number, Buffer>();

  constructor(tree: LiveTree, file: InodeNumber) {
    this.#tree = tree;
    this.#file = file;
  }

  #page(number: number): Buffer | Promise<Buffer> {
    return this.#dirty.get(number) ?? (this.#clean.get(number) ?? this.#clean.set(number, { page: this.#read(number) })).page;
  }

  async #read(number: number): Promise<Buffer> {
    return bytesOf(await this.#tree.read(this.#file, number * pageBytes, pageBytes), pageBytes);
  }

  async get(ino: InodeNumber): Promise<number> {
    const index = shownInode(ino);
    return (await this.#page(Math.floor(index / pageNumbers))).readDoubleLE((index % pageNumbers) * 8);
  }

  /** One call at a time. */
  async set(ino: InodeNumber, value: number): Promise<void> {
    const index = shownInode(ino);
    const number = Math.floor(index / pageNumbers);
    const page = await this.#page(number);
    page.writeDoubleLE(value, (index % pageNumbers) * 8);
    this.#dirty.set(number, page);
  }

  async flush(): Promise<void> {
    for (const [number, page] of this.#dirty) {
      await this.#tree.write(this.#file, number * pageBytes, page, superuser);
      this.#clean.set(number, { page });
      this.#dirty.delete(number);
    }
  }
}

/** Messages by number: | length u32 | bytes |, each at a fixed offset. */
export class Spool {
  readonly #tree: LiveTree;
  readonly #file: InodeNumber;

  constructor(tree: LiveTree, file: InodeNumber) {
    this.#tree = tree;
    this.#file = file;
  }

  clear(): Promise<void> {
    return this.#tree.setAttributes(this.#file, { sizeBytes: 0 }, superuser);
  }

  async put(slot: number, message: Uint8Array): Promise<void> {
    const bytes = Buffer.concat([Buffer.alloc(4), message]);
    bytes.writeUInt32LE(message.length);
    for (let at = 0; at < bytes.length; at += readBytesMax)
      await this.#tree.write(this.#file, slot * slotBytes + at, bytes.subarray(at, at + readBytesMax), superuser);
  }

  async get(slot: number): Promise<Uint8Array> {
    const read = async (at: number, count: number): Promise<Buffer> =>
      bytesOf(await this.#tree.read(this.#file, slot * slotBytes + at, count), count);
    const lengthBytes = (await read(0, 4)).readUInt32LE();
    if (lengthBytes === 0 || lengthBytes > slotBytes) throw new CfsError("CORRUPT", `the stored round lacks its page ${slot}`);
    const parts: Buffer[] = [];
    for (let at = 0; at < lengthBytes; at += readBytesMax) parts.push(await read(4 + at, Math.min(readBytesMax, lengthBytes - at)));
    return Buffer.concat(parts);
  }
}
