/**
 * The calls of a `Vfs` that read, for files in snapshots: node numbers, open files, and how long a
 * kernel may keep what it was told.
 *
 * Invariant: a kernel keeps `.snapshots` and a name in it no longer than the snapshot is held
 * (held-views.ts). It never keeps that one of them is missing.
 */
import type { InodeNumber, Name } from "@cfs/core";
import { isOwnXattr, live, mayExecute, mayRead, mayWrite } from "@cfs/namespace";
import type { HandOver } from "../hand-over/hand-over.ts";
import { HandleTable, openAccessMask, openExecute, openTruncate } from "../hand-over/handles.ts";
import { hasPrivileges } from "../kernel/attributes.ts";
import { andThen } from "../ports/and-then.ts";
import { quickError } from "../ports/quick-error.ts";
import type { Awaitable, Caller, DirectoryEntry, Entry, LockRange, OpenFile, ReadResult, VfsWait } from "../ports/vfs.ts";
import { byTimeName } from "./names-by-time.ts";
import type { SnapshotFile, SnapshotFiles, SnapshotPlace } from "./snapshot-files.ts";
import { SnapshotLocks } from "./snapshot-locks.ts";
import { generationOf, SnapshotNodes } from "./snapshot-nodes.ts";

interface Opened {
  readonly handle: number;
  readonly node: InodeNumber;
  readonly place: SnapshotPlace;
}

/** Live handles count up from 1, and never get here. */
export const snapshotHandleMin: number = 2 ** 52;
/** For so long a program that is inside a deleted snapshot may still see its names. */
const validMs = 60_000;
const folderValidMs = 1_000;
/** A lookup renews the attributes of the folder in time. Asking for them costs a new list. */
const nameMsMax = folderValidMs / 2;

export function refuseChange(): never {
  throw quickError("READ_ONLY", "a snapshot cannot be changed");
}

export class SnapshotVfs {
  readonly nodes: SnapshotNodes;
  readonly #files: SnapshotFiles;
  readonly #locks: SnapshotLocks;
  #lastHandle = 0;
  readonly #open: HandleTable<Opened>;

  constructor(files: SnapshotFiles, handOver?: HandOver) {
    this.#files = files;
    this.nodes = new SnapshotNodes(handOver?.shelf("snapshotBlocks"));
    this.#locks = new SnapshotLocks(handOver?.shelf("snapshotLocks"));
    this.#open = new HandleTable<Opened>(
      () => snapshotHandleMin + (handOver?.newNumber() ?? ++this.#lastHandle),
      handOver && {
        shelf: handOver.shelf("snapshotFiles"),
        encode: ({ node, place }) => [node, place.cut, place.ino, place.top],
        decode: ({ key, values: [node, cut, ino, top] }) => ({ handle: key, node, place: { cut, ino, top } }) as Opened,
      },
    );
  }

  #counted(file: SnapshotFile): Entry {
    return entryOf(this.nodes.take(file.place), file);
  }

  /** For a folder, or a snapshot in one. */
  #countedWhileCertain(file: SnapshotFile, limitMs: number): Entry {
    const { attributes, validity } = this.#counted(file);
    return { attributes, validity: { ...validity, entryMs: Math.min(this.#files.certainMs(file.place), nameMsMax, limitMs) } };
  }

  /** `missingMs`: for how long the directory is sure to have no real entry of this name. */
  folderOf(directory: InodeNumber, missingMs: () => number): Awaitable<Entry> {
    return andThen(this.#files.folderOf(directory), (file) => this.#countedWhileCertain(file, missingMs()));
  }

  lookup(parent: SnapshotPlace, name: Name, caller: Caller): Awaitable<Entry> {
    const isInFolder = parent.cut === live;
    const isByTime = name === byTimeName && isInFolder && parent.top > 0;
    const found = isByTime ? this.#files.folderOf(parent.ino, true) : this.#files.lookup(parent, name, caller);
    return andThen(found, (file) => (isInFolder ? this.#countedWhileCertain(file, Infinity) : this.#counted(file)));
  }

  getAttributes(node: InodeNumber): Awaitable<Entry> {
    return andThen(this.#files.status(this.nodes.placeOf(node)), (file) => entryOf(node, file));
  }

  readSymlink(node: InodeNumber): Promise<Uint8Array> {
    return this.#files.readLink(this.nodes.placeOf(node));
  }

  getXattr(node: InodeNumber, name: string): Promise<Uint8Array> {
    return this.#files.xattr(this.nodes.placeOf(node), name);
  }

  async listXattr(node: InodeNumber, caller: Caller): Promise<readonly string[]> {
    const inode = await this.#files.inode(this.nodes.placeOf(node));
    return inode?.xattrNames.filter((name) => !isOwnXattr(name) && (!name.startsWith("trusted.") || caller.uid === 0)) ?? [];
  }

  access(node: InodeNumber, mask: number, caller: Caller): Awaitable<void> {
    return (mask & mayWrite) === 0 ? this.#files.mustAllow(this.nodes.placeOf(node), mask, caller) : refuseChange();
  }

  open(node: InodeNumber, flags: number, caller: Caller): Awaitable<OpenFile> {
    if ((flags & (openAccessMask | openTruncate)) !== 0) refuseChange();
    const place = this.nodes.placeOf(node);
    return andThen(this.#files.inode(place), (inode) => {
      const isExecuted = (flags & openExecute) !== 0;
      // A fault that an update has removed from such a program would stay usable in each snapshot.
      if (isExecuted && inode !== null && hasPrivileges(inode))
        throw quickError("ACCESS_DENIED", `inode ${place.ino}: a program with privileges does not run from a snapshot`);
      return andThen(this.#files.mustAllow(place, isExecuted ? mayExecute : mayRead, caller), () => {
        const { handle } = this.#open.open((number) => ({ handle: number, node, place }));
        return { handle, keepCache: inode !== null, direct: inode === null };
      });
    });
  }

  placeOfHandle(handle: number): SnapshotPlace {
    return this.#open.get(handle).place;
  }

  read(handle: number, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Awaitable<ReadResult> {
    return this.#files.read(this.placeOfHandle(handle), offsetBytes, lengthBytes, wait);
  }

  seek(handle: number, offsetBytes: number, whence: number): Promise<number> {
    return this.#files.seek(this.placeOfHandle(handle), offsetBytes, whence);
  }

  readDirectory(handle: number, from: number, withAttributes: boolean, take: (entry: DirectoryEntry) => boolean): Promise<void> {
    const { node, place } = this.#open.get(handle);
    return this.#files.list(place, from, ({ name, kind, cookie, shownIno, file }) => {
      const entry = withAttributes && file !== null ? this.#counted(file) : null;
      const isTaken = take({ name, kind, cookie, shownIno, entry, ino: entry?.attributes.ino ?? node });
      if (!isTaken && entry !== null) this.nodes.forget(entry.attributes.ino, 1);
      return isTaken;
    });
  }

  lock(handle: number, lock: LockRange, waits: boolean, wait?: VfsWait): Promise<void> {
    return this.#locks.set(this.#open.get(handle).node, handle, lock, waits, wait);
  }

  unlock(handle: number, { kind }: LockRange): void {
    if (kind === "whole") this.#locks.clear(this.#open.get(handle).node, handle);
  }

  release(handle: number): void {
    const opened = this.#open.close(handle);
    if (opened !== null) this.#locks.clear(opened.node, handle);
  }
}

function entryOf(node: InodeNumber, { place, attributes }: SnapshotFile): Entry {
  return {
    attributes: { ...attributes, ino: node, generation: generationOf(place) },
    validity: { attributesMs: place.cut === live ? folderValidMs : validMs, entryMs: place.cut === live ? 0 : validMs },
  };
}
