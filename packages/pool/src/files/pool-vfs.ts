/** A pool as a `Vfs`. This file has the calls on open files, and tree-calls.ts has the others. */
import { constants } from "node:fs";
import { ChurnMap, type InodeNumber, type Name } from "@cfs/core";
import { isAppendOnly, modeWithoutSetId } from "@cfs/namespace";
import type {
  AttributeChange,
  Awaitable,
  Caller,
  Entry,
  FileSystemStatistics,
  LockRange,
  NewNode,
  OpenFile,
  ReadResult,
  Vfs,
  VfsWait,
  WriteOptions,
} from "@cfs/vfs";
import {
  canWrite,
  type FileHandle,
  FileLocks,
  HandleTable,
  hasPrivileges,
  isAtimeDue,
  quickError,
  Seals,
  setAttributesOf,
  withSetIdJudged,
} from "@cfs/vfs/rules";
import type { Body } from "../catalog/body.ts";
import type { Item } from "../catalog/tree.ts";
import type { Pool } from "../pool.ts";
import { localLocks } from "./local-locks.ts";
import { type Backing, Passthrough } from "./passthrough.ts";
import { nodeOf, TreeCalls } from "./tree-calls.ts";

const { O_WRONLY, O_RDWR, O_TRUNC, O_NOATIME } = constants;
const actionByMode: Readonly<Record<number, "reserve" | "punch" | "zero">> = {
  0: "reserve",
  1: "reserve",
  3: "punch",
  16: "zero",
  17: "zero",
};
const seekData = 3;
const copyStepBytes = 1 << 20;
/** A copy cannot be interrupted. Programs ask again for the rest. */
const copyBytesMax = 64 << 20;

interface Handle extends FileHandle {
  readonly item: Item;
  /** The number by which the kernel opened it. */
  readonly node: InodeNumber;
}

type Created = { entry: Entry; file: OpenFile };

export class PoolVfs extends TreeCalls implements Vfs {
  onInvalidate: Vfs["onInvalidate"] = null;
  readonly passthrough: Passthrough;
  readonly #files = new HandleTable<Handle>(() => ++this.lastHandle);
  readonly #writers = new ChurnMap<Item | undefined, Handle[]>();
  readonly #locks = new FileLocks(localLocks());
  readonly #seals = new Seals({
    hasCachedWriter: (ino) => this.#writers.get(this.tree.find(ino))?.some((file) => !file.mustSeeWrites) === true,
  });

  constructor(pool: Pool) {
    super(pool);
    this.passthrough = new Passthrough(pool, pool.commits);
    pool.files.mayMove = (item) => !this.passthrough.isActive(item);
    this.passthrough.onSplit = (ino) => this.onInvalidate?.({ kind: "attributes", ino });
    this.#seals.onRefusedPages = (ino) => this.onInvalidate?.({ kind: "inode", ino: nodeOf(this.tree.item(ino)) });
    pool.onImported = (ino) => this.onInvalidate?.({ kind: "attributes", ino });
  }

  setAttributes(ino: InodeNumber, change: AttributeChange, caller: Caller): Awaitable<Entry> {
    const item = this.tree.item(ino);
    this.pool.commits.mustAcceptChanges();
    this.#seals.judgeChange(item.inode, change);
    const { sizeBytes, ...rest } = change;
    const apply = (): Entry => {
      const judged = withSetIdJudged(item.inode, sizeBytes === undefined ? rest : { mtime: "now", ...rest }, caller);
      this.names.apply(setAttributesOf(ino, judged, caller, this.pool.clock.wallTime()));
      return this.getAttributes(ino);
    };
    if (sizeBytes === undefined) return this.admitted(apply);
    return this.kept(
      this.pool.files.truncate(item, sizeBytes, this.passthrough.isActive(item)).then(() => this.#whenVisible(item, apply())),
    );
  }

  open(ino: InodeNumber, flags: number, caller: Caller): Awaitable<OpenFile> {
    const item = this.tree.item(ino);
    this.#seals.judgeOpen(item.inode, flags);
    if ((flags & (O_WRONLY | O_RDWR | O_TRUNC)) !== 0) this.pool.commits.mustAcceptChanges();
    else if (this.passthrough.isWanted(item))
      return this.passthrough.register(item).then((offer) => this.#open(item, ino, flags, caller, offer));
    const file = this.#open(item, ino, flags, caller, null);
    return (flags & O_TRUNC) === 0 ? file : this.#truncated(file, ino, caller);
  }

  create(parent: InodeNumber, name: Name | null, node: NewNode, flags: number, caller: Caller): Awaitable<Created> {
    return this.names.make(parent, name, node, caller, (item) => ({
      entry: this.counted(item),
      file: this.#open(item, item.inode.ino, flags, caller, null),
    }));
  }

  createUnnamed(parent: InodeNumber, node: NewNode, flags: number, caller: Caller): Awaitable<Created> {
    return this.create(parent, null, node, flags, caller);
  }

  read(handle: number, offsetBytes: number, lengthBytes: number): Promise<ReadResult> {
    const { item, flags } = this.#files.get(handle);
    if ((flags & O_NOATIME) === 0) this.accessed(item);
    return this.pool.files.reader.read(item, offsetBytes, lengthBytes);
  }

  write(handle: number, offsetBytes: number, data: Uint8Array, options: WriteOptions): Awaitable<number> {
    const file = this.#files.get(handle);
    const { item } = file;
    const { length } = data;
    if (length === 0) return 0;
    const atBytes = options.appends === true ? item.inode.sizeBytes : offsetBytes;
    this.#seals.judgeWrite(item.inode, file, atBytes, length, options.fromPageCache);
    this.#touch(item, options.killSetId ? (options.caller ?? file.caller) : null);
    let written: Awaitable<unknown> = this.pool.files.write(item, options.appends === true ? "end" : offsetBytes, data);
    // The kernel has put the bytes where it thought that the file ends.
    if (options.fillsPages === true && atBytes !== offsetBytes) {
      const wrong = { kind: "pages", ino: file.node, offsetBytes, lengthBytes: 0, lane: "unlessLocked" } as const;
      written = Promise.resolve(written).then(
        () => new Promise<void>((resolve) => (this.onInvalidate ? this.onInvalidate(wrong, resolve) : resolve())),
      );
    }
    // An alias caches pages of its own. No reply may wait for an invalidation.
    if (file.node !== nodeOf(item))
      return Promise.resolve(written).then(() => {
        this.onInvalidate?.({ kind: "inode", ino: nodeOf(item) });
        return this.#whenWritten(item, atBytes, length, options);
      });
    if (written instanceof Promise) return written.then(() => this.#whenWritten(item, atBytes, length, options));
    return this.#whenWritten(item, atBytes, length, options);
  }

  async allocate(handle: number, mode: number, offsetBytes: number, lengthBytes: number, caller: Caller): Promise<void> {
    const { item } = this.#files.get(handle);
    const action = actionByMode[mode];
    if (action === undefined) throw quickError("NOT_SUPPORTED", `fallocate with mode ${mode}`);
    this.#seals.judgeAllocate(item.inode, action);
    this.#touch(item, caller.uid === 0 ? null : caller);
    await this.pool.files.allocate(item, {
      action,
      beginBytes: offsetBytes,
      endBytes: offsetBytes + lengthBytes,
      keepsSize: (mode & 1) !== 0,
    });
    await this.#whenVisible(item, null);
  }

  async copyRange(
    source: number,
    sourceOffsetBytes: number,
    target: number,
    targetOffsetBytes: number,
    lengthBytes: number,
    caller: Caller,
  ): Promise<number> {
    const { item } = this.#files.get(target);
    this.#seals.judgeCopyTo(item.inode);
    let done = 0;
    while (done < Math.min(lengthBytes, copyBytesMax)) {
      try {
        const read = await this.read(source, sourceOffsetBytes + done, Math.min(copyStepBytes, lengthBytes - done));
        if (read.lengthBytes === 0) break;
        this.#touch(item, caller.uid === 0 ? null : caller);
        await this.pool.files.write(item, targetOffsetBytes + done, read.parts[0] as Uint8Array);
        read.release();
        done += read.lengthBytes;
      } catch (reason) {
        // The kernel must learn how much was copied. The next call reports the error.
        if (done > 0) break;
        throw reason;
      }
    }
    return this.#whenWritten(item, targetOffsetBytes, done, {});
  }

  seek(handle: number, offsetBytes: number, whence: number): number {
    return this.pool.files.seek(this.#files.get(handle).item, offsetBytes, whence === seekData);
  }

  flush(handle: number, lockOwner: string): Awaitable<void> {
    const file = this.#files.get(handle);
    const { failure } = this.pool.commits;
    const unlocked = this.#locks.flush(file, lockOwner);
    if (!canWrite(file)) return unlocked;
    return failure === null ? this.kept(unlocked) : Promise.reject(failure);
  }

  release(handle: number): Awaitable<void> {
    const file = this.#files.close(handle);
    if (file === null) return;
    // A map can write after the last close.
    if (canWrite(file)) this.pool.redo.appendWrites();
    const writers = this.#writers.get(file.item)?.filter((other) => other !== file) ?? [];
    if (writers.length === 0) this.#writers.delete(file.item);
    else this.#writers.set(file.item, writers);
    this.passthrough.closed(file.item, file.node);
    this.pool.files.bodies.release(file.item, 1);
    return this.#locks.release(file);
  }

  lock(handle: number, lock: LockRange, waits: boolean, wait?: VfsWait): Promise<void> {
    return this.#locks.set(this.#files.get(handle), lock, waits, wait);
  }

  unlock(handle: number, lock: LockRange): Awaitable<void> {
    return this.#locks.unlock(this.#files.get(handle), lock);
  }

  testLock(handle: number, lock: LockRange): Promise<LockRange | null> {
    return this.#locks.test(this.#files.get(handle), lock);
  }

  sync(): Promise<void> {
    return this.pool.commits.commit();
  }

  syncDirectory(): Promise<void> {
    return this.sync();
  }

  whenDurable(): Promise<void> {
    return this.sync();
  }

  syncAll(): Promise<void> {
    return this.sync();
  }

  statistics(): FileSystemStatistics {
    return this.pool.space.statistics();
  }

  isOpenForWriting(ino: InodeNumber): boolean {
    return this.#writers.has(this.tree.find(ino));
  }

  isOpen(ino: InodeNumber): boolean {
    return [...this.#files.all()].some(({ node }) => node === ino);
  }

  /** With an alias, the kernel may know an old size. */
  isShared(ino: InodeNumber): boolean {
    return this.tree.item(ino).alias !== null;
  }

  mayHaveSetId(ino: InodeNumber): boolean {
    return (this.tree.item(ino).inode.mode & 0o6000) !== 0;
  }

  #open(item: Item, node: InodeNumber, flags: number, caller: Caller, offer: Backing | null): OpenFile {
    const { inode } = item;
    const backingId = this.passthrough.opened(item, node, (flags & O_RDWR) !== 0 || hasPrivileges(inode), offer);
    const isWriting = (flags & (O_WRONLY | O_RDWR)) !== 0;
    const mustSeeWrites = isWriting && isAppendOnly(inode);
    const file = this.#files.open((handle) => ({ handle, ino: inode.ino, flags, caller, mustSeeWrites, errorsSeen: 0, item, node }));
    item.references++;
    if (isWriting) this.#writers.set(item, this.#writers.get(item)?.concat(file) ?? [file]);
    const mustSeeReads = (flags & (O_WRONLY | O_NOATIME)) === 0 && isAtimeDue(inode, "relatime", this.pool.clock.wallTime());
    const keepCache = !mustSeeReads && item.alias === null;
    // A copy of the written bytes in the kernel would only cost time. But the kernel clears
    // privileges in time only for writes through its page cache.
    const direct = !hasPrivileges(inode) && (flags & (item.alias === null ? O_WRONLY : O_WRONLY | constants.O_APPEND)) !== 0;
    const opened = { handle: file.handle, keepCache, direct, mustSeeWrites, mustSeeClose: this.#locks.areOn(inode.ino) };
    if (backingId === null) return opened;
    if (mustSeeReads) this.accessed(item);
    return { ...opened, backingId };
  }

  async #truncated(file: OpenFile, ino: InodeNumber, caller: Caller): Promise<OpenFile> {
    try {
      await this.setAttributes(ino, { sizeBytes: 0, killSetId: caller.uid !== 0 }, caller);
      return file;
    } catch (reason) {
      await this.release(file.handle);
      throw reason;
    }
  }

  /** Before a change of content. `unprivileged` is a writer who clears the set-id bits. */
  #touch(item: Item, unprivileged: Caller | null): void {
    const { inode } = item;
    this.pool.files.touch(item, this.pool.clock.wallTime(), unprivileged === null ? inode.mode : modeWithoutSetId(inode, unprivileged));
  }

  /** As `#whenVisible`, for a write. Returns its length. */
  #whenWritten(item: Item, atBytes: number, length: number, { appends }: Pick<WriteOptions, "appends">): Awaitable<number> {
    if (!this.passthrough.isActive(item)) return length;
    const { sizeBytes } = item.inode;
    // An append that had to wait has landed wherever the end was then.
    const [beginBytes, endBytes] =
      appends === true ? [Math.max(0, Math.min(atBytes, sizeBytes - length)), sizeBytes] : [atBytes, atBytes + length];
    return this.pool.writeThrough.show(item.body as Body, beginBytes, endBytes).then(() => length);
  }

  /** Readers with passthrough see only the drive. */
  #whenVisible<T>(item: Item, result: T): Awaitable<T> {
    return this.passthrough.isActive(item) ? this.sync().then(() => result) : result;
  }
}
