/**
 * What Linux keeps of a FUSE mount: inodes with their attributes, names and pages, and the locks
 * that a notification waits for. It models Linux 6.18 with `default_permissions`.
 */
import { errnoByCode } from "@cfs/core";
import { decodeAttributes, decodeEntry, getattrHandle, notifyCode } from "@cfs/fuse/testing";
import type { DecodedAttributes, DecodedEntry } from "@cfs/fuse/testing";

import type { Simulation } from "../engine/simulation.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { CallError, FuseLink } from "./fuse-link.ts";

export const pageBytes = 4096;
/** After so long a mount sees that a notification sleeps on the lock of a page. */
const lockSeenUs = 3_000;

interface Dentry {
  /** Null: the name is missing. */
  readonly inode: KernelInode | null;
  untilUs: number;
}

export class KernelInode {
  readonly nodeid: bigint;
  attributes: DecodedAttributes | null = null;
  sizeBytes = 0;
  untilUs = 0;
  /** A write has made size and times invalid. Mode and owner still count. */
  isWritten = false;
  /** The kernel ignores the attributes in a reply to a request from before this version. */
  version = 0;
  /** No write has to ask for capabilities, until new attributes come. */
  isHarmless = false;
  lookupCount = 0;
  /** Names and open files. */
  useCount = 0;
  /** The lock of a directory, or that of the pages of a file. */
  lock: Promise<void> | null = null;
  /** The pages that the request under `lock` has locked. A write locks only its last one. */
  lockedPages: readonly [first: number, end: number] = [0, 0];
  listing: readonly string[] | null = null;
  readonly names: Map<string, Dentry> = new Map();
  readonly pages: Map<number, Buffer> = new Map();

  constructor(nodeid: bigint) {
    this.nodeid = nodeid;
  }

  get isFile(): boolean {
    return (this.attributes?.mode ?? 0) >> 12 === 0o10;
  }

  /** A length of 0 means to the end. */
  dropPages(offsetBytes = 0, lengthBytes = 0): void {
    const endBytes = lengthBytes === 0 ? Infinity : offsetBytes + lengthBytes;
    this.listing = null;
    for (const page of this.pages.keys()) if ((page + 1) * pageBytes > offsetBytes && page * pageBytes < endBytes) this.pages.delete(page);
  }

  resize(sizeBytes: number): void {
    if (sizeBytes === this.sizeBytes) return;
    this.sizeBytes = sizeBytes;
    this.dropPages(Math.ceil(sizeBytes / pageBytes) * pageBytes);
    this.pages.get(Math.floor(sizeBytes / pageBytes))?.fill(0, sizeBytes % pageBytes);
  }
}

export class KernelCaches {
  readonly link: FuseLink;
  readonly root: KernelInode = new KernelInode(1n);
  isWalkingPath = false;
  isCheckingRights = false;
  version = 0;
  readonly #sim: Simulation;
  readonly #inodes = new Map([[1n, this.root]]);
  readonly #unused = new Set<KernelInode>();

  constructor(sim: Simulation, mounted: Mounted) {
    this.#sim = sim;
    this.root.useCount = 1;
    this.link = new FuseLink(sim, mounted, this);
  }

  async take(message: Buffer, endsAtLock: boolean): Promise<void> {
    const code = message.readUInt32LE(4);
    const inode = this.#inodes.get(message.readBigUInt64LE(16));
    if (inode === undefined || code === notifyCode.prune) return;
    if (code === notifyCode.invalidateEntry) {
      await inode.lock;
      const dentry = inode.names.get(message.toString("latin1", 32, message.length - 1));
      if (dentry === undefined) return;
      dentry.untilUs = 0;
      return this.namesChanged(inode);
    }
    const offsetBytes = Number(message.readBigInt64LE(24));
    if (code === notifyCode.store) return this.written(inode, offsetBytes + 1);
    inode.version = ++this.version;
    inode.untilUs = 0;
    if (offsetBytes < 0) return;
    const lengthBytes = Number(message.readBigUInt64LE(32));
    const [first, end] = inode.lockedPages;
    const meetsLock = offsetBytes < end * pageBytes && (lengthBytes === 0 || offsetBytes + lengthBytes > first * pageBytes);
    if (inode.lock === null || !meetsLock) return inode.dropPages(offsetBytes, lengthBytes);
    // The kernel goes up the file, and stops at the first locked page.
    if (offsetBytes < first * pageBytes) inode.dropPages(offsetBytes, first * pageBytes - offsetBytes);
    const dropped = inode.lock.then(() => inode.dropPages(offsetBytes, lengthBytes));
    await (endsAtLock ? this.link.pass(lockSeenUs) : dropped);
  }

  async locked<Result>(inodes: readonly KernelInode[], work: () => Promise<Result>): Promise<Result> {
    const free = inodes.filter(({ lock }) => lock === null);
    const { promise, resolve } = Promise.withResolvers<void>();
    for (const inode of free) inode.lock = promise;
    try {
      return await work();
    } finally {
      for (const inode of free) inode.lock = null;
      resolve();
    }
  }

  namesChanged(directory: KernelInode): void {
    directory.untilUs = 0;
    directory.listing = null;
  }

  written(inode: KernelInode, endBytes: number): void {
    inode.version = ++this.version;
    inode.sizeBytes = Math.max(inode.sizeBytes, endBytes);
    inode.isWritten = true;
  }

  /** A check of permissions. The program owns all files, so it needs no ACL. Returns the mode. */
  async permit(inode: KernelInode): Promise<number> {
    if (inode.attributes !== null && inode.untilUs > this.#sim.nowUs) return inode.attributes.mode;
    this.isCheckingRights = true;
    return (await this.attributesOf(inode).finally(() => (this.isCheckingRights = false))).mode;
  }

  async attributesOf(inode: KernelInode, handle: bigint | null = null): Promise<DecodedAttributes> {
    if (inode.attributes !== null && inode.untilUs > this.#sim.nowUs && !inode.isWritten) return inode.attributes;
    const { version } = this;
    const reply = await this.link.ask("getattr", inode.nodeid, [8, handle === null ? 0 : getattrHandle], [8, handle ?? 0]);
    return this.takeAttributes(inode, reply, version);
  }

  takeAttributes(inode: KernelInode, reply: Buffer, version: number): DecodedAttributes {
    const attributes = decodeAttributes(reply, 16);
    this.#change(inode, attributes, [reply.readBigUInt64LE(0), reply.readUInt32LE(8)], version);
    return attributes;
  }

  /** `mustAsk`: as for O_EXCL, the target of a rename, and a second try after ESTALE. */
  async lookup(directory: KernelInode, name: string, mustAsk: boolean): Promise<KernelInode | null> {
    const known = directory.names.get(name);
    if (known !== undefined && known.untilUs > this.#sim.nowUs && !mustAsk) return known.inode;
    const ask = async (): Promise<KernelInode | null> => {
      const { version } = this;
      try {
        return this.enter(directory, name, decodeEntry(await this.link.ask("lookup", directory.nodeid, name)), version);
      } catch (reason) {
        this.setName(directory, name, null);
        if (reason instanceof CallError && reason.code === "NOT_FOUND") return null;
        throw reason;
      }
    };
    // A name is checked without the lock. If it has changed, the kernel asks once more.
    if (known?.inode && (await ask()) === known.inode) return known.inode;
    return this.locked([directory], ask);
  }

  async existing(directory: KernelInode, name: string, mustAsk: boolean): Promise<KernelInode> {
    const inode = await this.lookup(directory, name, mustAsk);
    if (inode === null) throw new CallError(errnoByCode.NOT_FOUND);
    return inode;
  }

  enter(directory: KernelInode, name: string, entry: DecodedEntry, version: number): KernelInode | null {
    const inode = entry.nodeid === 0n ? null : (this.#inodes.get(entry.nodeid) ?? new KernelInode(entry.nodeid));
    this.setName(directory, name, { inode, untilUs: this.#endOf(entry.entryValid) });
    if (inode === null) return null;
    this.#inodes.set(inode.nodeid, inode);
    inode.lookupCount++;
    this.#change(inode, entry.attributes, entry.attributesValid, version);
    return inode;
  }

  setName(directory: KernelInode, name: string, dentry: Dentry | null): void {
    const former = directory.names.get(name)?.inode;
    if (dentry?.inode) dentry.inode.useCount++;
    if (former) this.put(former);
    if (dentry === null) directory.names.delete(name);
    else directory.names.set(name, dentry);
  }

  put(inode: KernelInode): void {
    if (--inode.useCount === 0) this.#unused.add(inode);
  }

  /** Call it between system calls, because a call keeps the inodes that it has found. */
  forgetUnused(): void {
    for (const inode of this.#unused) {
      this.#unused.delete(inode);
      if (inode.useCount > 0) continue;
      for (const name of inode.names.keys()) this.setName(inode, name, null);
      this.#inodes.delete(inode.nodeid);
      this.link.tell("forget", inode.nodeid, [8, inode.lookupCount]);
    }
  }

  #change(inode: KernelInode, attributes: DecodedAttributes, valid: DecodedEntry["entryValid"], version: number): void {
    if (inode.version > version) return;
    inode.version = ++this.version;
    inode.attributes = attributes;
    inode.untilUs = this.#endOf(valid);
    inode.isWritten = inode.isHarmless = false;
    inode.resize(Number(attributes.size));
  }

  #endOf([sec, nsec]: DecodedEntry["entryValid"]): number {
    return this.#sim.nowUs + Number(sec) * 1e6 + nsec / 1e3;
  }
}
