/**
 * A shard's own state with copies of records of others: a command of a transaction runs on it and
 * changes the own part. What it does to the copies is forgotten: their shards do the same.
 */
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import type { Dirent, Inode } from "../state/records.ts";
import type { ContentState, State } from "../state/state.ts";
import type { CopiedRecords } from "./scratch-state.ts";
import { ScratchState } from "./scratch-state.ts";

export class JoinedState implements State {
  readonly content: ContentState | null;
  readonly #own: State;
  readonly #others: ScratchState;
  readonly #isOwn: (ino: InodeNumber) => boolean;

  constructor(own: State, isOwn: (ino: InodeNumber) => boolean, others: CopiedRecords) {
    this.content = own.content;
    this.#own = own;
    this.#isOwn = isOwn;
    this.#others = new ScratchState(others.source);
  }

  #of(ino: InodeNumber): State {
    return this.#isOwn(ino) ? this.#own : this.#others;
  }

  contentOf(ino: InodeNumber): ContentState | null {
    return this.#of(ino).contentOf(ino);
  }

  inode(ino: InodeNumber): Inode | null {
    return this.#of(ino).inode(ino);
  }

  parentOf(directory: InodeNumber): InodeNumber | 0 {
    return this.#of(directory).parentOf(directory);
  }

  inline(inode: Inode): Uint8Array | null {
    return this.#of(inode.ino).inline(inode);
  }

  addInode(inode: Inode): void {
    this.#of(inode.ino).addInode(inode);
  }

  changeInode(inode: Inode): void {
    this.#of(inode.ino).changeInode(inode);
  }

  removeInode(inode: Inode): void {
    this.#of(inode.ino).removeInode(inode);
  }

  dirent(parent: InodeNumber, name: Name): Dirent | null {
    return this.#of(parent).dirent(parent, name);
  }

  setDirent(parent: InodeNumber, name: Name, dirent: Dirent | null): void {
    this.#of(parent).setDirent(parent, name, dirent);
  }

  xattr(ino: InodeNumber, name: string): Uint8Array | null {
    return this.#of(ino).xattr(ino, name);
  }

  setXattr(ino: InodeNumber, name: string, value: Uint8Array | null): void {
    this.#of(ino).setXattr(ino, name, value);
  }

  setOrphan(ino: InodeNumber, owner: ClientId | null): void {
    this.#of(ino).setOrphan(ino, owner);
  }
}
