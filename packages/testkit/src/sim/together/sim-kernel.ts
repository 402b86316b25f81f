/**
 * System calls by path on a simulated mount. Each becomes the FUSE requests that Linux sends for
 * it, with the checks of the path, unless the caches answer. One program calls at a time.
 *
 * Paths have no leading slash, and "" is the root. A failed call rejects with a CallError.
 */
import { errnoByCode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { decodeDirectory, decodeEntry, openFlag, openReply, setattrValid } from "@cfs/fuse/testing";
import type { DecodedAttributes } from "@cfs/fuse/testing";

import type { Simulation } from "../engine/simulation.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { CallError, requestBytesMax } from "./fuse-link.ts";
import { KernelCaches } from "./kernel-caches.ts";
import type { KernelInode } from "./kernel-caches.ts";
import { KernelFile } from "./kernel-file.ts";

const [creates, exclusive] = [0o100, 0o200];
const listingBytes = 32 << 10;

/** As fopen(3) names them. "a" creates no file, and "o" only opens for writing. */
export type OpenMode = "r" | "r+" | "o" | "a" | "w" | "wx";
const flagsByMode: Readonly<Record<OpenMode, number>> = {
  r: openFlag.readOnly,
  "r+": openFlag.readWrite,
  o: openFlag.writeOnly,
  a: openFlag.writeOnly | openFlag.append,
  w: openFlag.writeOnly | creates | openFlag.truncate,
  wx: openFlag.writeOnly | creates | exclusive,
};

export class SimKernel {
  readonly mounted: Mounted;
  readonly caches: KernelCaches;
  /** The call runs a second time, after ESTALE, and trusts no cached name. */
  #isRetry = false;

  constructor(sim: Simulation, mounted: Mounted) {
    this.mounted = mounted;
    this.caches = new KernelCaches(sim, mounted);
  }

  stat(path: string): Promise<DecodedAttributes> {
    return this.#call(async () => this.caches.attributesOf(await this.#find(path)));
  }

  /** As the servers number it. Not for the root. */
  inodeOf(path: string): Promise<InodeNumber> {
    return this.#call(async () => Number((await this.#find(path)).nodeid) as InodeNumber);
  }

  /** The mode by which a path through this directory is judged. */
  searchMode(path: string): Promise<number> {
    return this.#call(async () => this.#search(await this.#find(path)));
  }

  open(path: string, mode: OpenMode, permissions = 0o644): Promise<KernelFile> {
    const [{ caches }, flags] = [this, flagsByMode[mode]];
    return this.#call(async () => {
      const found = (flags & creates) === 0 ? await this.#find(path) : await this.#create(path, flags, permissions);
      if (found instanceof KernelFile) return found;
      if ((flags & exclusive) !== 0) throw new CallError(errnoByCode.EXISTS);
      await caches.permit(found);
      const file = new KernelFile(caches, found, flags, await caches.link.ask("open", found.nodeid, [8, flags & ~creates]));
      if ((flags & openFlag.truncate) === 0) return file;
      found.resize(0);
      caches.written(found, 0);
      return file;
    });
  }

  async withFile<Result>(path: string, mode: OpenMode, work: (file: KernelFile) => Promise<Result>): Promise<Result> {
    const file = await this.open(path, mode);
    try {
      return await work(file);
    } finally {
      await file.close();
    }
  }

  /** As the libraries of most languages do it: with an fstat(2) after the open. */
  writeFile(path: string, data: Buffer): Promise<void> {
    return this.withFile(path, "w", async (file) => {
      await file.stat();
      for (let at = 0; at < data.length; at += requestBytesMax) await file.write(at, data.subarray(at, at + requestBytesMax));
    });
  }

  /** Reads until a call returns nothing. */
  readFile(path: string): Promise<Buffer> {
    return this.withFile(path, "r", async (file) => {
      const stepBytes = Math.min(requestBytesMax, Number((await file.stat()).size) + 1);
      const parts: Buffer[] = [];
      for (let at = 0; parts.at(-1)?.length !== 0; at += parts.at(-1)?.length ?? 0) parts.push(await file.read(at, stepBytes));
      return Buffer.concat(parts);
    });
  }

  mkdir(path: string): Promise<void> {
    return this.#call(() => this.#add(path, (parent, name) => this.caches.link.ask("mkdir", parent, [4, 0o755], [4, 0], name)));
  }

  link(from: string | KernelFile, to: string): Promise<void> {
    return this.#call(async () => {
      const { nodeid } = typeof from === "string" ? await this.#find(from) : from.inode;
      await this.#add(to, (parent, name) => this.caches.link.ask("link", parent, [8, nodeid], name));
    });
  }

  unlink(path: string): Promise<void> {
    return this.#call(() => this.#remove("unlink", path));
  }

  rmdir(path: string): Promise<void> {
    return this.#call(() => this.#remove("rmdir", path));
  }

  /** False: the kernel has found one file under both names, and has sent no request. */
  rename(from: string, to: string): Promise<boolean> {
    const { caches } = this;
    return this.#call(async () => {
      const [[source, name], [target, newName]] = [await this.#walk(from), await this.#walk(to)];
      return caches.locked([source, target], async () => {
        const [moved, replaced] = [await caches.existing(source, name, this.#isRetry), await caches.lookup(target, newName, true)];
        if (moved === replaced) return false;
        for (const directory of [source, target]) await caches.permit(directory);
        await caches.link.ask("rename", source.nodeid, [8, target.nodeid], name, newName);
        caches.setName(target, newName, source.names.get(name) ?? null);
        caches.setName(source, name, null);
        for (const directory of [source, target]) caches.namesChanged(directory);
        for (const inode of [moved, replaced]) if (inode !== null) caches.written(inode, 0);
        return true;
      });
    });
  }

  chmod(path: string, mode: number): Promise<void> {
    const { caches } = this;
    return this.#call(async () => {
      const inode = await this.#find(path);
      await caches.locked(inode.isFile ? [] : [inode], async () => {
        const { version } = caches;
        const reply = await caches.link.ask("setattr", inode.nodeid, [4, setattrValid.mode], Buffer.alloc(64), [4, mode], Buffer.alloc(16));
        caches.takeAttributes(inode, reply, version);
      });
    });
  }

  /** Without "." and "..". */
  list(path: string): Promise<readonly string[]> {
    return this.#inDirectory(path, async (directory, handle, mayCache) => {
      if (mayCache && directory.listing !== null) return directory.listing;
      const names: string[] = [];
      // A notification drops a listing also while it is being filled.
      if (mayCache) directory.listing = names;
      try {
        for (let cookie: bigint | undefined = 0n; cookie !== undefined;) cookie = await this.#listFrom(directory, handle, cookie, names);
      } catch (reason) {
        directory.listing = null;
        throw reason;
      }
      return names;
    });
  }

  async syncDirectory(path: string): Promise<void> {
    await this.#inDirectory(path, ({ nodeid }, handle) => this.caches.link.ask("fsyncdir", nodeid, [8, handle], [8, 0]));
  }

  async syncAll(): Promise<void> {
    await this.caches.link.ask("syncfs", 1n, [8, 0]);
  }

  #listFrom(directory: KernelInode, handle: bigint, cookie: bigint, names: string[]): Promise<bigint | undefined> {
    const { caches } = this;
    return caches.locked([directory], async () => {
      const { version } = caches;
      const reply = await caches.link.ask("readdirplus", directory.nodeid, [8, handle], [8, cookie], [4, listingBytes], Buffer.alloc(20));
      const page = decodeDirectory(reply, true);
      for (const { name, entry } of page) {
        if (name === "." || name === "..") continue;
        names.push(name);
        if (entry !== null && entry.nodeid !== 0n) caches.enter(directory, name, entry, version);
      }
      return page.at(-1)?.cookie;
    });
  }

  #inDirectory<Result>(
    path: string,
    work: (directory: KernelInode, handle: bigint, mayCache: boolean) => Promise<Result>,
  ): Promise<Result> {
    const { link } = this.caches;
    return this.#call(async () => {
      const directory = await this.#find(path);
      await this.caches.permit(directory);
      const opened = await link.ask("opendir", directory.nodeid, [8, 0]);
      const [handle, answer] = [opened.readBigUInt64LE(0), opened.readUInt32LE(8)];
      if ((answer & openReply.keepCache) === 0) directory.dropPages();
      const release = (): void => link.tell("releasedir", directory.nodeid, [8, handle], Buffer.alloc(16));
      return work(directory, handle, (answer & openReply.cacheDirectory) !== 0).finally(release);
    });
  }

  async #create(path: string, flags: number, permissions: number): Promise<KernelInode | KernelFile> {
    const { caches } = this;
    const [directory, name] = await this.#walk(path);
    const lookup = (): Promise<KernelInode | null> => caches.lookup(directory, name, this.#isRetry || (flags & exclusive) !== 0);
    return caches.locked([directory], async () => {
      const known = directory.names.get(name)?.inode && (await lookup());
      if (known) return known;
      await caches.permit(directory);
      const found = await lookup();
      if (found !== null) return found;
      const reply = await caches.link.ask("create", directory.nodeid, [4, flags], [4, 0o100000 | permissions], [8, 0], name);
      const made = caches.enter(directory, name, decodeEntry(reply), Infinity) as KernelInode;
      caches.namesChanged(directory);
      return new KernelFile(caches, made, flags, reply.subarray(128));
    });
  }

  async #add(path: string, make: (parent: bigint, name: string) => Promise<Buffer>): Promise<void> {
    const { caches } = this;
    const [directory, name] = await this.#walk(path);
    await caches.locked([directory], async () => {
      if ((await caches.lookup(directory, name, true)) !== null) throw new CallError(errnoByCode.EXISTS);
      await caches.permit(directory);
      caches.enter(directory, name, decodeEntry(await make(directory.nodeid, name)), Infinity);
      caches.namesChanged(directory);
    });
  }

  async #remove(request: "unlink" | "rmdir", path: string): Promise<void> {
    const { caches } = this;
    const [directory, name] = await this.#walk(path);
    await caches.locked([directory], async () => {
      const inode = await caches.existing(directory, name, this.#isRetry);
      await caches.permit(directory);
      await caches.locked(inode.isFile ? [] : [inode], () => caches.link.ask(request, directory.nodeid, name));
      caches.setName(directory, name, null);
      caches.namesChanged(directory);
      caches.written(inode, 0);
    });
  }

  /** Returns the directory of the last name, which the program may search. */
  async #walk(path: string): Promise<[KernelInode, string]> {
    const at = path.lastIndexOf("/");
    const directory = await this.#find(path.slice(0, Math.max(0, at)));
    await this.#search(directory);
    return [directory, path.slice(at + 1)];
  }

  #search(directory: KernelInode): Promise<number> {
    this.caches.isWalkingPath = true;
    return this.caches.permit(directory).finally(() => (this.caches.isWalkingPath = false));
  }

  async #find(path: string): Promise<KernelInode> {
    return path === "" ? this.caches.root : this.caches.existing(...(await this.#walk(path)), this.#isRetry);
  }

  async #call<Result>(work: () => Promise<Result>): Promise<Result> {
    try {
      return await work();
    } catch (reason) {
      if (!(reason instanceof CallError) || reason.code !== "STALE_HANDLE") throw reason;
      this.#isRetry = true;
      return await work();
    } finally {
      this.#isRetry = false;
      this.caches.forgetUnused();
    }
  }
}
