/**
 * A directory of any mounted file system.
 *
 * Invariant: each call begins at the open directory and follows no symbolic link. So a user who
 * changes the tree meanwhile cannot lead a sync of root out of it.
 */
import { closeSync, constants, openSync } from "node:fs";
import { chmod, mkdir, open, readdir, rename, rmdir, stat, unlink } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { constants as system } from "node:os";
import { CfsError } from "@cfs/core";
import { FileBatch } from "@cfs/native/files";
import { isDirectory, isFile, typeOf } from "../folder.ts";
import type { Content, Difference, Entry, Folder, Piece, WholeFile } from "../folder.ts";
import { changedMeanwhile, pieceBytes } from "../pieces.ts";
import { describeAll, differenceOf, giveAttributes, ownUid, versionOf, wantedOf } from "./attributes.ts";
import { draftNamesOf, isOldDraft, writeDraft } from "./drafts.ts";
import { errorOf, mustSucceed } from "./system-errors.ts";

export interface MountedDirectory {
  readonly path: string;
  readonly inode: number;
}

/** Hands new files to the process of a cfs mount. False for each file that it has not made. */
export type Shortcut = (directory: MountedDirectory, files: readonly WholeFile[]) => Promise<boolean[]>;

export interface LocalTop {
  readonly handle: FileHandle;
  readonly device: number;
  readonly shortcut: Shortcut | null;
  /** Each call may wait for a server, and only fsync may report a failed write. */
  readonly isRemote: boolean;
}

/** Each level holds a descriptor. */
const depthMax = 1000;

type OpenDirectory = Pick<FileHandle, "fd" | "close">;

const directoryFlags: number = constants.O_DIRECTORY | constants.O_NOFOLLOW;

/** For a local inode that is in memory: a thread would only cost time. */
function openAtOnce(path: Buffer): OpenDirectory {
  const fd = openSync(path, directoryFlags);
  let isOpen = true;
  const close = async (): Promise<void> => {
    if (isOpen) closeSync(fd);
    isOpen = false;
  };
  return { fd, close };
}

export class LocalFolder implements Folder {
  readonly path: string;
  readonly addWhole?: (files: readonly WholeFile[]) => Promise<boolean[]>;
  readonly #top: LocalTop;
  readonly #handle: OpenDirectory;
  readonly #at: string;
  /** The drafts of release 0.2.0 that the listing has shown. */
  #oldDrafts: ReadonlySet<string> = new Set();
  #opened: Promise<void> | undefined;

  constructor(top: LocalTop, handle: OpenDirectory, path: string) {
    this.path = path;
    this.#top = top;
    this.#handle = handle;
    this.#at = `/proc/self/fd/${handle.fd}`;
    const { shortcut } = top;
    if (shortcut !== null) this.addWhole = (files) => this.#addWhole(shortcut, files);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#handle.close();
  }

  async names(): Promise<string[]> {
    const names = await readdir(this.#at, "latin1");
    this.#oldDrafts = new Set(names.filter(isOldDraft));
    return names;
  }

  describe(names: readonly string[]): Promise<(Entry | CfsError | null)[]> {
    return describeAll(this.#at, names, this.#top.isRemote);
  }

  async enter(name: string): Promise<LocalFolder> {
    if (this.path.split("/").length > depthMax) throw new CfsError("NAME_TOO_LONG", `it is more than ${depthMax} directories deep`);
    const handle = this.#top.isRemote ? await open(this.#pathOf(name), directoryFlags) : openAtOnce(this.#pathOf(name));
    return new LocalFolder(this.#top, handle, `${this.path}${name}/`);
  }

  async *read({ name, sizeBytes, version }: Entry, fromBytes: number): AsyncGenerator<Piece> {
    await using file = await open(this.#pathOf(name), constants.O_NOFOLLOW | constants.O_NONBLOCK);
    const isSparse = sizeBytes > pieceBytes && (await file.stat()).blocks * 512 < sizeBytes;
    for (let offsetBytes = fromBytes; offsetBytes < sizeBytes; offsetBytes += pieceBytes) {
      if (isSparse && (offsetBytes = await this.#nextData(name, offsetBytes)) >= sizeBytes) break;
      const bytes = Buffer.allocUnsafe(Math.min(pieceBytes, sizeBytes - offsetBytes));
      for (let at = 0; at < bytes.length;) {
        const { bytesRead } = await file.read(bytes, at, bytes.length - at, offsetBytes + at);
        if (bytesRead === 0) throw changedMeanwhile();
        at += bytesRead;
      }
      yield { offsetBytes, bytes };
    }
    if (versionOf(await file.stat({ bigint: true })) !== version) throw changedMeanwhile();
  }

  /** A file that changes meanwhile gets its older mtime, so the next run copies it again. */
  async readWhole(files: readonly Entry[]): Promise<(Uint8Array | null)[]> {
    const batch = new FileBatch();
    // One byte more shows a file that has grown.
    const buffers = files.map(({ name, sizeBytes }) => {
      const into = Buffer.allocUnsafe(sizeBytes + 1);
      batch.read(`${this.#at}/${name}`, 0, into);
      return into.subarray(0, sizeBytes);
    });
    const lengths = await batch.run();
    return buffers.map((bytes, index) => (lengths[index] === bytes.length ? bytes : null));
  }

  difference(from: Entry, there: Entry): Difference {
    return differenceOf(from, there);
  }

  async makeDirectory({ name, isBare }: Entry): Promise<void> {
    await this.#allowChanges();
    await mkdir(this.#pathOf(name), isBare ? 0o777 : 0o700);
  }

  async put(from: Entry, content: Content, isReplacing: boolean): Promise<void> {
    await this.#allowChanges();
    const { draft, old } = draftNamesOf(from);
    try {
      // No rename makes a draft of a file, so an old one is finished under its old name.
      if (this.#oldDrafts.has(old)) return await this.#putBy(old, from, content, isReplacing);
    } catch (reason) {
      // A retention default of that release may have locked it.
      if (errorOf(reason).code !== "NOT_PERMITTED") throw reason;
    }
    return this.#putBy(draft, from, content, isReplacing);
  }

  async #putBy(draft: string, from: Entry, content: Content, isReplacing: boolean): Promise<void> {
    const publish = async (): Promise<void> => {
      const [made] = await this.describe([draft]);
      if (!made || made instanceof CfsError) throw made ?? new CfsError("NOT_FOUND", "another program has deleted its copy");
      try {
        await giveAttributes(this.#at, from, made);
      } finally {
        // The bytes are worth more than an attribute that the target refuses.
        await this.#finish(draft, from.name);
      }
    };
    if (isFile(from)) return writeDraft(this.#pathOf(draft), from, content, isReplacing || this.#top.isRemote, publish);
    const batch = new FileBatch();
    batch.remove(this.#at, draft);
    const made = batch.make(this.#at, draft, typeOf(from) | 0o600, from.rdev, Buffer.from(from.target, "latin1"));
    mustSucceed((await batch.run())[made], "make its copy");
    await publish();
  }

  async link(path: string, from: Entry): Promise<void> {
    await this.#allowChanges();
    const [batch, draft] = [new FileBatch(), draftNamesOf(from).draft];
    batch.remove(this.#at, draft);
    const made = batch.link(`/proc/self/fd/${this.#top.handle.fd}`, path, this.path + draft);
    mustSucceed((await batch.run())[made], "make the hard link");
    await this.#finish(draft, from.name);
  }

  setAttributes(from: Entry, there: Entry): Promise<void> {
    return giveAttributes(this.#at, from, there);
  }

  async remove(there: Entry): Promise<void> {
    await this.#allowChanges();
    await (isDirectory(there) ? rmdir : unlink)(this.#pathOf(there.name)).catch((reason: unknown) => {
      throw errorOf(reason, "delete it");
    });
  }

  async #addWhole(shortcut: Shortcut, files: readonly WholeFile[]): Promise<boolean[]> {
    await this.#allowChanges();
    const { dev, ino, mode, gid } = await stat(this.#at);
    if (dev !== this.#top.device) return [];
    const newGid = (mode & 0o2000) === 0 ? (process.getegid?.() ?? 0) : gid;
    return shortcut(
      { path: this.path, inode: ino },
      files.map(({ entry, bytes }) => ({ entry: wantedOf(entry, newGid), bytes })),
    );
  }

  async #finish(draft: string, name: string): Promise<void> {
    try {
      await rename(this.#pathOf(draft), this.#pathOf(name));
    } catch (reason) {
      await Promise.allSettled([unlink(this.#pathOf(draft))]);
      throw errorOf(reason, "give its copy the name");
    }
  }

  #pathOf(name: string): Buffer {
    return Buffer.from(`${this.#at}/${name}`, "latin1");
  }

  /** The copy of a read-only directory is read-only too. It gets its mode back at the end. */
  async #allowChanges(): Promise<void> {
    if (ownUid === 0) return;
    await (this.#opened ??= stat(this.#at).then(async ({ uid, mode }) => {
      if (uid === ownUid && (mode & constants.S_IWUSR) === 0) await chmod(this.#at, mode | constants.S_IWUSR);
    }));
  }

  /** The start of the next piece that has data. */
  async #nextData(name: string, offsetBytes: number): Promise<number> {
    const batch = new FileBatch();
    batch.seekData(`${this.#at}/${name}`, offsetBytes);
    const [found = 0] = await batch.run();
    return found === -system.errno.ENXIO ? Infinity : Math.max(offsetBytes, found - (found % pieceBytes));
  }
}
