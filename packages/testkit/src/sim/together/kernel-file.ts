/** An open file of the simulated kernel: direct, or through a page cache that writes through. */
import { directLockOwner, openFlag, openReply, setattrValid } from "@cfs/fuse/testing";
import type { DecodedAttributes } from "@cfs/fuse/testing";

import { requestBytesMax } from "./fuse-link.ts";
import { pageBytes } from "./kernel-caches.ts";
import type { KernelCaches, KernelInode } from "./kernel-caches.ts";

/** A read that continues the last one fetches so many times its pages. */
const aheadFactor = 4;

export class KernelFile {
  readonly inode: KernelInode;
  readonly isDirect: boolean;
  readonly #caches: KernelCaches;
  readonly #handle: bigint;
  readonly #flags: number;
  readonly #mustFlush: boolean;
  #readEndBytes = 0;

  /** `opened`: the fuse_open_out of the reply. */
  constructor(caches: KernelCaches, inode: KernelInode, flags: number, opened: Buffer) {
    const answer = opened.readUInt32LE(8);
    this.#caches = caches;
    this.inode = inode;
    this.#flags = flags;
    this.#handle = opened.readBigUInt64LE(0);
    this.isDirect = (answer & openReply.directIo) !== 0;
    this.#mustFlush = (answer & openReply.noFlush) === 0;
    inode.useCount++;
    if ((answer & openReply.keepCache) === 0) inode.dropPages();
  }

  stat(): Promise<DecodedAttributes> {
    return this.#caches.attributesOf(this.inode);
  }

  /** At most 1 MiB. */
  async read(offsetBytes: number, lengthBytes: number): Promise<Buffer> {
    const { inode } = this;
    if (this.isDirect) return this.#transfer("read", offsetBytes, lengthBytes);
    if (offsetBytes + lengthBytes > inode.sizeBytes) await this.#caches.attributesOf(inode, this.#handle);
    const endBytes = (): number => Math.min(offsetBytes + lengthBytes, inode.sizeBytes);
    const wantedBytes = offsetBytes + lengthBytes * (offsetBytes === this.#readEndBytes ? aheadFactor : 1);
    const first = Math.floor(offsetBytes / pageBytes);
    const pages: Buffer[] = [];
    await this.#caches.locked([inode], async () => {
      for (let page = first; page * pageBytes < endBytes(); page++) {
        const end = Math.ceil(Math.min(wantedBytes, inode.sizeBytes) / pageBytes);
        // After a failed read-ahead the kernel asks for the one page.
        if (!inode.pages.has(page)) await this.#fill(page, end).catch(() => this.#fill(page, page + 1));
        pages.push(inode.pages.get(page) as Buffer);
      }
    });
    this.#readEndBytes = endBytes();
    return Buffer.concat(pages).subarray(offsetBytes % pageBytes, Math.max(0, endBytes() - first * pageBytes));
  }

  /** At most 1 MiB. With O_APPEND the offset means nothing. */
  async write(offsetBytes: number, data: Buffer): Promise<void> {
    const { inode } = this;
    const beginBytes = (this.#flags & openFlag.append) === 0 ? offsetBytes : inode.sizeBytes;
    if (this.isDirect) {
      await this.#transfer("write", beginBytes, data.length, data);
      inode.dropPages(beginBytes, data.length);
      return this.#caches.written(inode, beginBytes + data.length);
    }
    // No file has capabilities, so the answer is an error.
    if (!inode.isHarmless) await Promise.allSettled([this.#caches.link.ask("getxattr", inode.nodeid, [8, 0], "security.capability")]);
    inode.isHarmless = true;
    // A request ends with the first page that the cache does not have whole.
    const isSplit = beginBytes % pageBytes !== 0 && !inode.pages.has(Math.floor(beginBytes / pageBytes));
    const headBytes = isSplit ? pageBytes - (beginBytes % pageBytes) : data.length;
    await this.#writeThrough(beginBytes, data.subarray(0, headBytes));
    if (headBytes < data.length) await this.#writeThrough(beginBytes + headBytes, data.subarray(headBytes));
    this.#caches.written(inode, beginBytes + data.length);
  }

  async truncate(sizeBytes: number): Promise<void> {
    const valid = setattrValid.size | setattrValid.handle;
    const { version, link } = this.#caches;
    const reply = await link.ask("setattr", this.inode.nodeid, [8, valid], [8, this.#handle], [8, sizeBytes], Buffer.alloc(64));
    this.inode.resize(Number(this.#caches.takeAttributes(this.inode, reply, version).size));
    this.inode.dropPages();
  }

  async sync(): Promise<void> {
    await this.#caches.link.ask("fsync", this.inode.nodeid, [8, this.#handle], [8, 0]);
  }

  /** The program does not wait for the RELEASE. */
  async close(): Promise<void> {
    const { link } = this.#caches;
    try {
      if (this.#mustFlush) await link.ask("flush", this.inode.nodeid, [8, this.#handle], [8, 0], [8, 1]);
    } finally {
      link.tell("release", this.inode.nodeid, [8, this.#handle], [8, this.#flags], [8, 0]);
      this.#caches.put(this.inode);
      this.#caches.forgetUnused();
    }
  }

  async #writeThrough(offsetBytes: number, data: Buffer): Promise<void> {
    const { inode } = this;
    let isLocked = false;
    for (let page = Math.floor(offsetBytes / pageBytes); page * pageBytes < offsetBytes + data.length; page++) {
      const at = page * pageBytes - offsetBytes;
      if (at >= 0 && at + pageBytes <= data.length) inode.pages.set(page, Buffer.alloc(pageBytes));
      inode.pages.get(page)?.set(data.subarray(Math.max(0, at), at + pageBytes), Math.max(0, -at));
      isLocked = !inode.pages.has(page);
    }
    const end = Math.ceil((offsetBytes + data.length) / pageBytes);
    if (isLocked) inode.lockedPages = [end - 1, end];
    try {
      await this.#caches.locked(isLocked ? [inode] : [], () => this.#transfer("write", offsetBytes, data.length, data));
    } catch (reason) {
      inode.dropPages(offsetBytes, data.length);
      throw reason;
    } finally {
      if (isLocked) inode.lockedPages = [0, 0];
    }
  }

  async #fill(first: number, end: number): Promise<void> {
    const { inode } = this;
    const { version } = this.#caches;
    let count = 1;
    while (first + count < end && count < requestBytesMax / pageBytes && !inode.pages.has(first + count)) count++;
    inode.lockedPages = [first, first + count];
    const found = await this.#transfer("read", first * pageBytes, count * pageBytes).finally(() => (inode.lockedPages = [0, 0]));
    const whole = Buffer.concat([found], count * pageBytes);
    for (let at = 0; at < count; at++) inode.pages.set(first + at, whole.subarray(at * pageBytes, (at + 1) * pageBytes));
    if (found.length < whole.length && inode.version <= version)
      inode.sizeBytes = Math.min(inode.sizeBytes, first * pageBytes + found.length);
  }

  #transfer(name: "read" | "write", offsetBytes: number, lengthBytes: number, ...data: Buffer[]): Promise<Buffer> {
    const [{ link }, { nodeid }, how] = [this.#caches, this.inode, this.isDirect ? directLockOwner : 0];
    return link.ask(name, nodeid, [8, this.#handle], [8, offsetBytes], [4, lengthBytes], [4, how], [8, 1], [8, this.#flags], ...data);
  }
}
