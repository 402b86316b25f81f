/**
 * A state to try a command on: it works on copies of records, and notes what the command reads and
 * changes. What it was made from never changes.
 */
import { assert } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Dirent, Inode } from "../state/records.ts";
import { NotCached } from "../state/state.ts";
import type { Missing, State } from "../state/state.ts";
import { copyRecord, ownerOf } from "./record-copy.ts";
import type { RecordCopy, RecordId } from "./record-copy.ts";
import type { Lock } from "./transactions.ts";

/** Where the originals are. */
export type RecordSource = (wanted: RecordId) => RecordCopy;

/** Copies that came from elsewhere. @throws NotCached for the others */
export class CopiedRecords {
  readonly #copies: Map<string, RecordCopy> = new Map();

  constructor(copies: readonly RecordCopy[] = []) {
    for (const copy of copies) this.add(copy);
  }

  add(copy: RecordCopy): void {
    this.#copies.set(keyOf(copy), copy);
  }

  readonly source: RecordSource = (wanted) => {
    const copy = this.#copies.get(keyOf(wanted));
    if (copy !== undefined) return copy;
    if (wanted.kind !== "place") throw new NotCached(wanted);
    const whole = this.source({ kind: "inode", ino: wanted.ino, withInline: false });
    return { kind: "place", ino: wanted.ino, parent: whole.kind === "inode" ? (whole.inode?.parent ?? 0) : 0 };
  };
}

/** Own records as they are, those of other shards from copies. */
export function mixedSource(own: State, isOwn: (ino: InodeNumber) => boolean, others: CopiedRecords): RecordSource {
  return (wanted) => (isOwn(ownerOf(wanted)) ? copyRecord(own, wanted) : others.source(wanted));
}

export class ScratchState implements State {
  readonly content = null;
  readonly #source: RecordSource;
  /** As they were. */
  readonly #read: Map<string, RecordCopy> = new Map();
  readonly #inodes: Map<InodeNumber, Inode | null> = new Map();
  readonly #dirents: Map<string, Dirent | null> = new Map();
  readonly #xattrs: Map<string, Uint8Array | null> = new Map();
  readonly #changed: Map<string, Missing> = new Map();

  constructor(source: RecordSource) {
    this.#source = source;
  }

  /** All records that were read, as they were. */
  get reads(): readonly RecordCopy[] {
    return [...this.#read.values()];
  }

  /** All records that were changed, as they are now. */
  get changes(): readonly RecordCopy[] {
    return [...this.#changed.values()].map((record) => copyRecord(this, record));
  }

  /** What a transaction that does this must lock, of the inodes that `isOwn` says. */
  locks(isOwn: (ino: InodeNumber) => boolean): readonly Lock[] {
    const locks = new Map<InodeNumber, Lock["mode"]>();
    for (const copy of this.#read.values()) {
      const ino = ownerOf(copy);
      if (copy.kind !== "place") locks.set(ino, "use");
      else if (!locks.has(ino)) locks.set(ino, "place");
    }
    for (const record of this.#changed.values()) {
      const ino = ownerOf(record);
      if (locks.get(ino) !== "move") locks.set(ino, this.#isMoved(ino) ? "move" : "use");
    }
    return [...locks].filter(([ino]) => isOwn(ino)).map(([ino, mode]) => ({ ino, mode }));
  }

  /** Whether it was a directory that has another parent now, or none. */
  #isMoved(ino: InodeNumber): boolean {
    const before = this.#read.get(`I${ino}`);
    if (before?.kind !== "inode" || before.inode?.kind !== "directory") return false;
    const now = this.#inodes.get(ino) ?? null;
    return now === null || now.nlink === 0 || now.parent !== before.inode.parent;
  }

  #take<K extends RecordCopy["kind"]>(wanted: RecordId & { readonly kind: K }): RecordCopy & { readonly kind: K } {
    const copy = this.#source(wanted);
    assert(copy.kind === wanted.kind, "a source gives the record that is asked for");
    this.#read.set(keyOf(copy), copy);
    return copy as RecordCopy & { readonly kind: K };
  }

  inode(ino: InodeNumber): Inode | null {
    const known = this.#inodes.get(ino);
    if (known !== undefined) return known;
    const { inode } = this.#take({ kind: "inode", ino, withInline: false });
    const own = inode === null ? null : { ...inode };
    this.#inodes.set(ino, own);
    return own;
  }

  parentOf(directory: InodeNumber): InodeNumber | 0 {
    const known = this.#inodes.get(directory);
    return known === undefined ? this.#take({ kind: "place", ino: directory }).parent : (known?.parent ?? 0);
  }

  contentOf(): null {
    return null;
  }

  /** Commands on names never look at it. */
  inline(inode: Inode): Uint8Array | null {
    return inode.inline;
  }

  addInode(inode: Inode): void {
    this.changeInode(inode);
  }

  changeInode(inode: Inode): void {
    this.#inodes.set(inode.ino, inode);
    this.#note({ kind: "inode", ino: inode.ino, withInline: false });
  }

  removeInode(inode: Inode): void {
    this.#inodes.set(inode.ino, null);
    this.#note({ kind: "inode", ino: inode.ino, withInline: false });
  }

  dirent(parent: InodeNumber, name: Name): Dirent | null {
    const key = `D${parent}/${name}`;
    const known = this.#dirents.get(key);
    if (known !== undefined) return known;
    const { dirent } = this.#take({ kind: "dirent", parent, name });
    this.#dirents.set(key, dirent);
    return dirent;
  }

  setDirent(parent: InodeNumber, name: Name, dirent: Dirent | null): void {
    this.#dirents.set(`D${parent}/${name}`, dirent);
    this.#note({ kind: "dirent", parent, name });
  }

  xattr(ino: InodeNumber, name: string): Uint8Array | null {
    const key = `X${ino}/${name}`;
    const known = this.#xattrs.get(key);
    if (known !== undefined) return known;
    const { value } = this.#take({ kind: "xattr", ino, name });
    this.#xattrs.set(key, value);
    return value;
  }

  setXattr(ino: InodeNumber, name: string, value: Uint8Array | null): void {
    this.#xattrs.set(`X${ino}/${name}`, value);
    this.#note({ kind: "xattr", ino, name });
  }

  setOrphan(): void {
    // Who has it open is noted in the shard of the inode, when the command is carried out there.
  }

  #note(record: Missing): void {
    this.#changed.set(keyOf(record), record);
  }
}

export function keyOf(record: RecordCopy | RecordId): string {
  switch (record.kind) {
    case "inode":
      return `I${record.ino}`;
    case "dirent":
      return `D${record.parent}/${record.name}`;
    case "xattr":
      return `X${record.ino}/${record.name}`;
    case "place":
      return `P${record.ino}`;
  }
}
