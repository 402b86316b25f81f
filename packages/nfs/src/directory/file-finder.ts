/**
 * Gives the files of a shared directory ids, and finds a file by its id. It stores nothing on disk.
 *
 * Id: | inode number 8 | device 4 | generation |
 * The device is 0 for the file system of the directory, because device numbers change at a boot.
 *
 * For root, the kernel opens a file by its generation (open_by_handle_at(2)). Other users, most
 * containers and mounts below the directory need a path. So the finder remembers where it saw each
 * file, and walks through the tree when a file is not there.
 */
import { closeSync, constants } from "node:fs";
import { setImmediate } from "node:timers/promises";
import { RecentMap, Serial } from "@cfs/core";
import { XdrWriter } from "../rpc/xdr-format.ts";
import type { FileId, Found } from "../shares/file-tree.ts";
import { isDots } from "../shares/shared-file.ts";
import { refusal, statusOf } from "../status.ts";
import { HiddenMounts } from "./hidden-mounts.ts";
import { calls, checked, entriesAfter, identityOf, openName, reopen } from "./system-calls.ts";

interface Place {
  /** Null for the shared directory. */
  parent: Place | null;
  name: string;
  /** How many walks had begun when the file was last seen here. */
  walkCount: number;
}

const keyBytes = 12;
const depthMax = 2048;
/** ENOENT, EACCES, ENOTDIR and ESTALE. Any other error does not prove that a file is gone. */
const absences = new Set([-2, -13, -20, -116]);

export class FileFinder {
  readonly root: FileId;
  readonly hiddenMounts: HiddenMounts;
  /** The kernel finds the files of the directory's own mount. */
  readonly #usesKernel: boolean;
  readonly #fd: number;
  readonly #device: number;
  readonly #mount: number;
  readonly #top: Place = { parent: null, name: ".", walkCount: 0 };
  readonly #places = new RecentMap<string, Place>(500_000);
  readonly #gone = new RecentMap<FileId, true>(16_384);
  readonly #searches = new Serial();
  /** What the walk has not read yet. The next search goes on with it. */
  readonly #unread: { readonly place: Place; readonly cookie: bigint }[] = [];
  #walkCount = 0;
  #endedWalkCount = 0;
  #isClosed = false;

  /** Takes a descriptor of the directory that is open for reading. */
  constructor(fd: number) {
    const { device, mount, generation } = identityOf(fd);
    this.hiddenMounts = new HiddenMounts(fd);
    this.#fd = fd;
    this.#device = device;
    this.#mount = mount;
    this.root = this.identify(fd).id;
    const opened = mount < 0 ? -1 : calls.fdFromHandle(fd, Buffer.from(generation, "latin1"));
    if (opened >= 0) closeSync(opened);
    this.#usesKernel = opened >= 0;
  }

  identify(fd: number): Found {
    if (this.hiddenMounts.has(fd)) throw refusal("ACCES");
    const { status, ino, device, mount, generation } = identityOf(fd);
    return { id: keyOf(ino, device === this.#device && mount === this.#mount ? 0 : device) + generation, status };
  }

  /** The start of the id of a file in the directory. */
  keyIn(directory: FileId, ino: bigint): string {
    return keyOf(ino, Buffer.from(directory, "latin1").readUInt32BE(8));
  }

  needsPath(id: FileId): boolean {
    return !this.#usesKernel || !isOnOwnMount(id);
  }

  /** Notes that the file has this name now. */
  saw({ id, status }: Found, directory: FileId, name: string): void {
    if (id === this.root || isDots(name) || (status.kind !== "directory" && !this.needsPath(id))) return;
    this.#gone.delete(id);
    const parent = this.#placeOf(directory);
    if (parent !== undefined) this.#note(id.slice(0, keyBytes), parent, name);
  }

  sawDeleted(id: FileId): void {
    if (this.needsPath(id)) this.#gone.set(id, true);
  }

  #note(key: string, parent: Place, name: string): Place {
    const known = this.#places.get(key);
    const place = { parent, name, walkCount: this.#walkCount };
    return known === undefined ? this.#places.set(key, place) : Object.assign(known, place);
  }

  #placeOf(id: FileId): Place | undefined {
    return id === this.root ? this.#top : this.#places.get(id.slice(0, keyBytes));
  }

  /** Returns a new descriptor, or null if the file needs a search. */
  open(id: FileId): number | null {
    if (this.#isClosed) throw refusal("DELAY");
    if (!this.needsPath(id)) {
      const opened = present(calls.fdFromHandle(this.#fd, Buffer.from(id.slice(keyBytes), "latin1")));
      if (opened === null) throw refusal("STALE");
      return opened;
    }
    const place = this.#placeOf(id);
    const fd = this.#openPlace(place);
    let found = "";
    try {
      if (fd !== null) found = this.identify(fd).id;
    } finally {
      if (fd !== null && found !== id) closeSync(fd);
    }
    if (found === id) return fd;
    // So one walk is enough for all files that a local program has deleted or replaced.
    // A file from before the start has no place. One walk can miss it because of a rename.
    const wasMissed = place === undefined ? this.#endedWalkCount >= 2 && !this.#places.hasDropped : place.walkCount < this.#endedWalkCount;
    const hasSuccessor = found.startsWith(id.slice(0, keyBytes));
    if (wasMissed || hasSuccessor || this.#gone.get(id)) throw refusal("STALE");
    return null;
  }

  #openPlace(place: Place | undefined): number | null {
    const names: string[] = [];
    for (let at = place ?? null; at !== null; at = at.parent) if (names.push(at.name) > depthMax) return null;
    let fd: number | null = null;
    for (const name of names.reverse()) {
      const next = openName(fd ?? this.#fd, name);
      if (fd !== null) closeSync(fd);
      fd = present(next);
      if (fd === null) break;
      if (this.hiddenMounts.has(fd)) {
        closeSync(fd);
        return null;
      }
    }
    return fd;
  }

  /** Returns a new descriptor. The file is gone if a walk from the top does not find it. */
  search(id: FileId): Promise<number> {
    return this.#searches.run(async () => {
      for (let isFromTop = false; ; await setImmediate()) {
        const fd = this.open(id);
        if (fd !== null) return fd;
        const next = this.#unread.pop();
        if (next !== undefined) this.#readPage(next.place, next.cookie);
        else {
          this.#endedWalkCount = this.#walkCount;
          if (isFromTop) this.#gone.set(id, true);
          else this.#beginWalk();
          isFromTop = true;
        }
      }
    });
  }

  #beginWalk(): void {
    this.#walkCount++;
    this.#unread.push({ place: this.#top, cookie: 0n });
  }

  #readPage(place: Place, cookie: bigint): void {
    let pathFd: number | null = null;
    let fd: number | null = null;
    try {
      pathFd = this.#openPlace(place);
      if (pathFd === null) return;
      const { id, status } = this.identify(pathFd);
      // A listing shows the inode under a mount point, and not the one that is mounted.
      this.#places.set(id.slice(0, keyBytes), place);
      fd = status.kind === "directory" ? present(reopen(pathFd, constants.O_RDONLY)) : null;
      const entries = fd === null ? [] : entriesAfter(fd, cookie);
      for (const last of entries.slice(-1)) this.#unread.push({ place, cookie: last.cookie });
      for (const { name, ino, mayBeDirectory } of entries.filter((entry) => !isDots(entry.name))) {
        const child = this.#note(this.keyIn(id, ino), place, name);
        if (mayBeDirectory) this.#unread.push({ place: child, cookie: 0n });
      }
    } catch (reason) {
      // One broken directory must not hide the files of all others.
      if (statusOf(reason) !== "DELAY") return;
      this.#unread.push({ place, cookie });
      throw reason;
    } finally {
      if (pathFd !== null) closeSync(pathFd);
      if (fd !== null) closeSync(fd);
    }
  }

  close(): void {
    if (!this.#isClosed) closeSync(this.#fd);
    this.#isClosed = true;
  }
}

/** False for the files of a mount below the shared directory. */
export function isOnOwnMount(id: FileId): boolean {
  return id.startsWith("\0\0\0\0", 8);
}

function present(result: number): number | null {
  return absences.has(result) ? null : checked(result);
}

/** Files of other devices get other inode numbers, or programs would take them for hard links. */
function keyOf(ino: bigint, device: number): string {
  return new XdrWriter()
    .bigint(ino ^ BigInt.asUintN(63, BigInt(device) << 40n))
    .u32(device)
    .text();
}
