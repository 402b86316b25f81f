/**
 * The locks of this mount's programs, held at the server so that all mounts see them, and when
 * closing a file ends them.
 *
 * close(2) of any descriptor ends the fcntl locks that its process has on the file (`flush`). What
 * was set through an open file, flock(2) and F_OFD_SETLK, ends with its last descriptor
 * (`release`). So it is remembered which owners set locks through which handle.
 */
import { CfsError, lockEndMax } from "@cfs/core";
import type { FileLock, InodeNumber } from "@cfs/core";
import type { HandOver } from "../hand-over/hand-over.ts";
import type { FileHandle } from "../hand-over/handles.ts";
import { keepHolder, keptHolders } from "../hand-over/kept-handles.ts";
import type { Holder, LockOwner } from "../hand-over/kept-handles.ts";
import type { Shelf } from "../hand-over/shelves.ts";
import type { Remote } from "../ports/remote.ts";
import type { Awaitable, LockRange, VfsWait } from "../ports/vfs.ts";

export type LockService = Pick<Remote, "lock" | "unlock" | "testLock">;
export class FileLocks {
  readonly #remote: LockService;
  readonly #shelf: Shelf | undefined;
  #lastKey = 0;
  /** Owners by inode; each with the handles that it set locks through. */
  readonly #owners: Map<InodeNumber, Holder[]> = new Map();
  onLost: (handle: number) => void = () => {};

  constructor(remote: LockService, handOver?: HandOver) {
    this.#remote = remote;
    this.#shelf = handOver?.shelf("lockHolders");
    for (const holder of handOver ? keptHolders(handOver) : []) {
      this.#owners.set(holder.owner.ino, [...(this.#owners.get(holder.owner.ino) ?? []), holder]);
      this.#lastKey = holder.key;
    }
  }

  #change(holder: Holder, state: Holder["state"]): void {
    holder.state = state;
    if (state === "lost") for (const handle of holder.handles) this.onLost(handle);
    if (this.#shelf !== undefined) keepHolder(this.#shelf, holder);
  }

  async set({ ino, handle }: FileHandle, range: LockRange, waits: boolean, wait?: VfsWait): Promise<void> {
    const lock = { ...range, ino };
    // The owner is noted before it has the lock, because a close in between must end the lock.
    const converts = this.#note(lock, handle).state === "granted" && lock.kind === "whole";
    await (converts && waits ? this.#convert(lock, wait) : this.#remote.lock(lock, waits, wait));
    // Another thread may have closed a descriptor or unlocked meanwhile, which drops the note.
    const holder = this.#note(lock, handle);
    if (holder.state === "asked") this.#change(holder, "granted");
  }

  /** flock(2) gives up the old lock before it waits. Else two readers would wait for each other. */
  async #convert(lock: FileLock, wait?: VfsWait): Promise<void> {
    try {
      await this.#remote.lock(lock, false, wait);
    } catch (reason) {
      if (!(reason instanceof CfsError) || reason.code !== "AGAIN") throw reason;
      await this.#remote.unlock(lock);
      await this.#remote.lock(lock, true, wait);
    }
  }

  #note(lock: LockOwner, handle: number): Holder {
    const owners = this.#owners.get(lock.ino) ?? [];
    this.#owners.set(lock.ino, owners);
    let holder = owners.find(({ owner }) => isSame(owner, lock));
    if (holder === undefined) owners.push((holder = { key: ++this.#lastKey, owner: lock, handles: new Set(), state: "asked" }));
    if (holder.handles.has(handle)) return holder;
    holder.handles.add(handle);
    // An owner that only asks has nothing to hand over.
    if (holder.state !== "asked") this.#change(holder, holder.state);
    return holder;
  }

  /** The session has ended, and the server has freed its locks. */
  loseAll(): void {
    for (const holder of [...this.#owners.values()].flat()) if (holder.state === "granted") this.#change(holder, "lost");
  }

  /** Another mount has taken the locks on the file while this one was silent. */
  lose({ ino, kind }: Pick<FileLock, "ino" | "kind">): void {
    for (const holder of this.#owners.get(ino) ?? [])
      if (holder.state === "granted" && holder.owner.kind === kind) this.#change(holder, "lost");
  }

  isLost({ ino, handle }: Pick<FileHandle, "ino" | "handle">): boolean {
    return this.#owners.get(ino)?.some(({ state, handles }) => state === "lost" && handles.has(handle)) ?? false;
  }

  /**
   * A program that trusts a lost lock must neither overwrite nor see what the next holder wrote.
   */
  refuseIfLost(file: Pick<FileHandle, "ino" | "handle">): void {
    if (this.isLost(file)) throw new CfsError("IO", `this mount has lost its lock on inode ${file.ino}; close the file and open it again`);
  }

  /** Whether a program of this mount has a lock on the file. */
  areOn(ino: InodeNumber): boolean {
    return this.#owners.has(ino);
  }

  unlock({ ino }: FileHandle, range: LockRange): Awaitable<void> {
    const lock = { ...range, ino };
    const known = this.#owners.get(ino)?.some(({ owner }) => isSame(owner, lock)) ?? false;
    if (!known) return undefined;
    if (range.begin === 0n && range.end === lockEndMax) return this.#end(ino, ({ owner }) => isSame(owner, lock));
    return this.#remote.unlock(lock);
  }

  test({ ino }: FileHandle, range: LockRange): Promise<LockRange | null> {
    return this.#remote.testLock({ ...range, ino });
  }

  flush({ ino }: FileHandle, process: string): Awaitable<void> {
    return this.#end(ino, ({ owner }) => owner.kind === "range" && owner.owner === process);
  }

  release({ ino, handle }: FileHandle): Awaitable<void> {
    return this.#end(ino, ({ handles }) => handles.has(handle));
  }

  #end(ino: InodeNumber, isOver: (one: Holder) => boolean): Awaitable<void> {
    if (this.#owners.size === 0) return undefined;
    const owners = this.#owners.get(ino);
    const over = owners?.filter(isOver) ?? [];
    if (owners === undefined || over.length === 0) return undefined;
    for (const { key } of over) this.#shelf?.delete(key);
    const rest = owners.filter((one) => !isOver(one));
    if (rest.length === 0) this.#owners.delete(ino);
    else this.#owners.set(ino, rest);
    return Promise.all(over.map(({ owner }) => this.#remote.unlock({ ...owner, type: "read", begin: 0n, end: lockEndMax, pid: 0 }))).then(
      () => undefined,
    );
  }
}

function isSame(one: LockOwner, other: LockOwner): boolean {
  return one.kind === other.kind && one.owner === other.owner;
}
