/**
 * The files of a cluster as a `FileTree`: the live ones, and `.snapshots` in each directory that a
 * snapshot shows. An id holds all that names a file, so it works on any gateway and after a
 * restart.
 *
 * Id in a snapshot: | number that clients see 8 | cut 4 | inode 8 | top 8 |. Live ids are shorter.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { live } from "@cfs/namespace";
import { shownNumberOf, snapshotsName } from "@cfs/vfs";
import type { Awaitable, Caller, FileSystemStatistics, NewNode, ReadResult, SnapshotFile, SnapshotFiles, SnapshotPlace } from "@cfs/vfs";
import { refusal } from "../status.ts";
import { andThen } from "./file-tree.ts";
import type { Detail, FileId, FileRange, FileStatus, FileTree, Found, Listed, OwnerLocks, StatusChange, XattrChange } from "./file-tree.ts";
import { setIdBits } from "./shared-file.ts";
import { inoOf } from "./vfs-tree.ts";
import type { VfsTree } from "./vfs-tree.ts";

const idBytes = 28;
/** Nobody can open a file in a snapshot for writing, so no lock is in the way of another. */
const readLocks: OwnerLocks = {
  set: ({ type }) => type === "read" || refuseChange(),
  clear: () => undefined,
  conflict: () => null,
  close: () => undefined,
};

export class BrowsingTree implements FileTree {
  readonly root: FileId;
  readonly #live: VfsTree;
  readonly #files: SnapshotFiles;

  constructor(liveTree: VfsTree, files: SnapshotFiles) {
    this.root = liveTree.root;
    this.#live = liveTree;
    this.#files = files;
  }

  get lossCount(): number {
    return this.#live.lossCount;
  }

  get sessionLossCount(): number {
    return this.#live.sessionLossCount;
  }

  isReadOnly(id: FileId): boolean {
    return !isLive(id);
  }

  status(id: FileId, detail?: Detail): Awaitable<FileStatus> {
    return isLive(id) ? this.#live.status(id, detail) : andThen(this.#files.status(placeOf(id)), statusOf);
  }

  allows(id: FileId, mask: number, caller: Caller): Awaitable<boolean> {
    return isLive(id) ? this.#live.allows(id, mask, caller) : this.#files.allows(placeOf(id), mask, caller);
  }

  lookup(directory: FileId, name: Name, caller: Caller): Awaitable<Found> {
    if (isLive(directory))
      return name === snapshotsName ? this.#realOrFolder(directory, caller) : this.#live.lookup(directory, name, caller);
    const place = placeOf(directory);
    return name === ".." && place.cut === live ? this.#live.find(place.ino) : andThen(this.#files.lookup(place, name, caller), foundOf);
  }

  async #realOrFolder(directory: FileId, caller: Caller): Promise<Found> {
    try {
      return await this.#live.lookup(directory, snapshotsName, caller);
    } catch (reason) {
      if (!(reason instanceof CfsError) || reason.code !== "NOT_FOUND") throw reason;
      const { place } = await this.#files.folderOf(inoOf(directory));
      // The client trusts the names that it has for as long as the times are the same.
      return foundOf(await this.#files.status(place));
    }
  }

  readLink(id: FileId): Awaitable<Uint8Array> {
    return isLive(id) ? this.#live.readLink(id) : this.#files.readLink(placeOf(id));
  }

  read(id: FileId, offsetBytes: number, lengthBytes: number, caller?: Caller): Awaitable<ReadResult> {
    return isLive(id) ? this.#live.read(id, offsetBytes, lengthBytes, caller) : this.#files.read(placeOf(id), offsetBytes, lengthBytes);
  }

  list(directory: FileId, from: bigint, withStatus: boolean, take: (entry: Listed) => boolean): Awaitable<void> {
    if (isLive(directory)) return this.#live.list(directory, from, withStatus, take);
    if (from > Number.MAX_SAFE_INTEGER) throw refusal("BAD_COOKIE");
    return this.#files.list(placeOf(directory), Number(from), ({ name, cookie, shownIno, file }) => {
      const found = withStatus && file !== null ? foundOf(file) : null;
      return take({ name, number: found?.id ?? numbered(shownIno).toString("latin1"), cookie: BigInt(cookie), found });
    });
  }

  openLocks(id: FileId): Awaitable<OwnerLocks> {
    return isLive(id) ? this.#live.openLocks(id) : readLocks;
  }

  change(id: FileId, change: StatusChange, caller: Caller): Awaitable<unknown> {
    return isLive(id) ? this.#live.change(id, change, caller) : refuseChange();
  }

  make(directory: FileId, name: Name, node: NewNode, caller: Caller): Awaitable<Found> {
    return isLive(directory) ? this.#live.make(directory, name, node, caller) : refuseChange();
  }

  link(id: FileId, directory: FileId, name: Name, caller: Caller): Awaitable<unknown> {
    if (!isLive(id)) throw refusal("XDEV");
    return isLive(directory) ? this.#live.link(id, directory, name, caller) : refuseChange();
  }

  remove(directory: FileId, name: Name, isDirectory: boolean, caller: Caller): Awaitable<void> {
    return isLive(directory) ? this.#live.remove(directory, name, isDirectory, caller) : refuseChange();
  }

  rename(directory: FileId, name: Name, newDirectory: FileId, newName: Name, caller: Caller): Awaitable<void> {
    return isLive(directory) && isLive(newDirectory) ? this.#live.rename(directory, name, newDirectory, newName, caller) : refuseChange();
  }

  write(id: FileId, offsetBytes: number, data: Uint8Array, caller: Caller): Awaitable<number> {
    return isLive(id) ? this.#live.write(id, offsetBytes, data, caller) : refuseChange();
  }

  seek(id: FileId, offsetBytes: number, whence: number): Awaitable<number> {
    return isLive(id) ? this.#live.seek(id, offsetBytes, whence) : this.#files.seek(placeOf(id), offsetBytes, whence);
  }

  allocate(range: FileRange, mode: number, caller: Caller): Awaitable<void> {
    return isLive(range.id) ? this.#live.allocate(range, mode, caller) : refuseChange();
  }

  clone(source: FileRange, target: FileId, offsetBytes: number, caller: Caller): Awaitable<unknown> {
    if (!isLive(source.id)) throw refusal("XDEV");
    return isLive(target) ? this.#live.clone(source, target, offsetBytes, caller) : refuseChange();
  }

  getXattr(id: FileId, name: string): Awaitable<Uint8Array> {
    return isLive(id) ? this.#live.getXattr(id, name) : this.#files.xattr(placeOf(id), name);
  }

  listXattrs(id: FileId): Awaitable<readonly string[]> {
    return isLive(id) ? this.#live.listXattrs(id) : andThen(this.#files.inode(placeOf(id)), (inode) => inode?.xattrNames ?? []);
  }

  changeXattr(id: FileId, change: XattrChange, caller: Caller): Awaitable<void> {
    return isLive(id) ? this.#live.changeXattr(id, change, caller) : refuseChange();
  }

  sync(id: FileId): Awaitable<void> {
    return isLive(id) ? this.#live.sync(id) : undefined;
  }

  syncWrites(): Awaitable<void> {
    return this.#live.syncWrites();
  }

  statistics(id: FileId): Awaitable<FileSystemStatistics> {
    return this.#live.statistics(isLive(id) ? id : this.root);
  }
}

export function isLive(id: FileId): boolean {
  return id.length !== idBytes;
}

function refuseChange(): never {
  throw refusal("ROFS");
}

function numbered(shownIno: bigint): Buffer {
  const bytes = Buffer.alloc(idBytes);
  bytes.writeBigUInt64BE(shownIno, 0);
  return bytes;
}

function placeOf(id: FileId): SnapshotPlace {
  const bytes = Buffer.from(id, "latin1");
  const inodeAt = (at: number): InodeNumber => Number(bytes.readBigUInt64BE(at)) as InodeNumber;
  return { cut: bytes.readUInt32BE(8), ino: inodeAt(12), top: inodeAt(20) };
}

/** A client runs a program without asking, so an old one must not show set-id bits. */
function statusOf({ attributes }: SnapshotFile): FileStatus {
  return attributes.kind === "file" ? { ...attributes, mode: attributes.mode & ~setIdBits } : attributes;
}

function foundOf(file: SnapshotFile): Found {
  const { cut, ino, top } = file.place;
  const bytes = numbered(shownNumberOf(file.place));
  bytes.writeUInt32BE(cut, 8);
  bytes.writeBigUInt64BE(BigInt(ino), 12);
  bytes.writeBigUInt64BE(BigInt(top), 20);
  return { id: bytes.toString("latin1"), status: statusOf(file) };
}
