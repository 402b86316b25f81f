/**
 * open(2), and the reads and writes of its result, in the pieces that a `Vfs` takes.
 *
 * Invariant: when a read has returned or failed, nothing writes to its buffer any more.
 */
import { constants } from "node:fs";
import { assert, CfsError, inParallel } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { Attributes, Awaitable, ReadResult } from "@cfs/vfs";
import { dropCapability } from "./attribute-calls.ts";
import type { Calls } from "./calls.ts";
import { checkAborted, hasCode } from "./node-errors.ts";
import { isOrdinary, mustBeDirectory } from "./path-walk.ts";
import type { PathWalk, Place } from "./path-walk.ts";

const { O_APPEND, O_CREAT, O_DIRECTORY, O_DSYNC, O_EXCL, O_NOATIME, O_NOFOLLOW, O_RDWR, O_TRUNC, O_WRONLY } = constants;
const writing = O_WRONLY | O_RDWR;
const flagsOfVfs = writing | O_APPEND | O_TRUNC | O_NOATIME;
const pieceBytes = 1 << 20;
const piecesAtOnce = 8;
/** As in `node:fs`. */
const wholeBytesMax = 2 ** 31 - 1;

export function bufferFor(sizeBytes: number): Buffer {
  if (sizeBytes <= wholeBytesMax) return Buffer.allocUnsafeSlow(sizeBytes);
  const message = `File size (${sizeBytes}) is greater than 2 GiB; read it in parts`;
  throw Object.assign(new RangeError(message), { code: "ERR_FS_FILE_TOO_LARGE" });
}

export function openFile(calls: Calls, path: string, flags: number, mode: number = 0o666): Promise<OpenFile> {
  return calls.walk(async (walk) => {
    if ((flags & O_CREAT) !== 0) return create(calls, walk, path, flags, mode);
    return openFound(calls, walk, (await walk.find(path, (flags & O_NOFOLLOW) === 0)).attributes, flags);
  });
}

async function create(calls: Calls, walk: PathWalk, path: string, flags: number, mode: number): Promise<OpenFile> {
  if ((flags & O_DIRECTORY) !== 0) throw new CfsError("INVALID", "open makes no directory");
  for (let place = await walk.place(path); ; await calls.pace()) {
    if (place.hasSlash && isOrdinary(place)) throw new CfsError("IS_DIRECTORY", "the path ends with a slash");
    const found = await walk.peek(place);
    if (found !== null) {
      if ((flags & O_EXCL) !== 0) throw new CfsError("EXISTS", "the name is taken");
      if (found.kind !== "symlink" || (flags & O_NOFOLLOW) !== 0) return openFound(calls, walk, found, flags);
      place = await walk.follow(place, found);
      continue;
    }
    try {
      // What another client makes meanwhile may be a link, so it needs another look.
      return await createAt(calls, walk, place, flags, mode);
    } catch (reason) {
      if (!hasCode(reason, "EXISTS")) throw reason;
    }
  }
}

/** Fails if the name is taken. */
export async function createAt(calls: Calls, walk: PathWalk, place: Place, flags: number, mode: number): Promise<OpenFile> {
  const node = { kind: "file", mode, umask: calls.umask, rdev: 0, target: null } as const;
  const { entry, file } = await calls.vfs.create(place.parent, place.name, node, (flags & flagsOfVfs) | O_EXCL, calls.caller);
  return new OpenFile(calls, walk, walk.hold(entry), file.handle, flags);
}

export async function openFound(calls: Calls, walk: PathWalk, attributes: Attributes, flags: number): Promise<OpenFile> {
  const [{ vfs, caller }, { ino, kind, uid }] = [calls, attributes];
  if ((flags & O_DIRECTORY) !== 0) mustBeDirectory(attributes);
  if (kind === "symlink") throw new CfsError("SYMLINK_LOOP", "it is a symbolic link");
  if (kind !== "file" && kind !== "directory") throw new CfsError("NO_DEVICE", "only a mount can open pipes, sockets and devices");
  if (kind === "directory" && (flags & (writing | O_TRUNC | O_CREAT)) !== 0) throw new CfsError("IS_DIRECTORY", "it is a directory");
  if ((flags & O_NOATIME) !== 0 && caller.uid !== 0 && caller.uid !== uid)
    throw new CfsError("NOT_PERMITTED", "O_NOATIME is for the owner");
  const { handle } = await (kind === "file" ? vfs.open(ino, flags & flagsOfVfs, caller) : vfs.openDirectory(ino, 0, caller));
  return new OpenFile(calls, walk, attributes, handle, flags);
}

export class OpenFile {
  readonly ino: InodeNumber;
  readonly handle: number;
  readonly flags: number;
  readonly #calls: Calls;
  readonly #isDirectory: boolean;
  /** A file of a snapshot loses its number with its last lookup. */
  readonly #hasLookup: boolean;

  constructor(calls: Calls, walk: PathWalk, { ino, kind }: Attributes, handle: number, flags: number) {
    this.#calls = calls;
    this.#isDirectory = kind === "directory";
    this.#hasLookup = walk.keep(ino);
    this.ino = ino;
    this.handle = handle;
    this.flags = flags;
  }

  async attributes(isExact: boolean = false): Promise<Attributes> {
    await this.#calls.pace();
    return (await this.#calls.vfs.getAttributes(this.ino, isExact)).attributes;
  }

  mustBeReadable(): void {
    if (this.#isDirectory) throw new CfsError("IS_DIRECTORY", "it is a directory");
    if ((this.flags & O_WRONLY) !== 0) throw new CfsError("BAD_HANDLE", "the file is not open for reading");
  }

  /** Returns the count of bytes, which is short only at the end of the file. */
  async read(into: Uint8Array, position: number, signal?: AbortSignal): Promise<number> {
    this.mustBeReadable();
    if (into.length <= pieceBytes) return this.#readPiece(into, position);
    let end = into.length;
    const starts = Array.from({ length: Math.ceil(end / pieceBytes) }, (_, index) => index * pieceBytes);
    await inParallel(starts, piecesAtOnce, async (start) => {
      checkAborted(signal);
      const count = start < end ? await this.#readPiece(into.subarray(start, start + pieceBytes), position + start) : 0;
      if (count < pieceBytes) end = Math.min(end, start + count);
    });
    return end;
  }

  /** One piece, in the memory of the `Vfs`. The caller has paced itself. */
  borrow(lengthBytes: number, position: number): Awaitable<ReadResult> {
    assert(lengthBytes <= pieceBytes, "a Vfs reads one piece at a time");
    return this.#calls.vfs.read(this.handle, position, lengthBytes, { isInterrupted: false, onInterrupt: null, isDirect: true });
  }

  async #readPiece(into: Uint8Array, position: number): Promise<number> {
    await this.#calls.pace();
    const result = await this.borrow(into.length, position);
    try {
      let count = 0;
      for (const part of result.parts) {
        into.set(part, count);
        count += part.length;
      }
      return count;
    } finally {
      result.release();
    }
  }

  /** As write(2): an error after the first piece gives a short count. */
  async write(data: Uint8Array, position: number): Promise<number> {
    const { vfs, caller } = this.#calls;
    if (data.length === 0) return 0;
    if ((this.flags & writing) === 0) throw new CfsError("BAD_HANDLE", "the file is not open for writing");
    const options = { killSetId: caller.uid !== 0, fromPageCache: false };
    let count = 0;
    try {
      while (count < data.length) {
        await this.#calls.pace();
        count += await vfs.write(this.handle, position + count, data.subarray(count, count + pieceBytes), options);
      }
    } catch (reason) {
      if (count === 0 || !hasCode(reason, "NO_SPACE", "QUOTA", "FILE_TOO_LARGE")) throw reason;
    }
    if ((this.flags & O_DSYNC) !== 0) await this.sync();
    return count;
  }

  async truncate(sizeBytes: number): Promise<void> {
    const { vfs, caller } = this.#calls;
    if ((this.flags & writing) === 0) throw new CfsError("INVALID", "the file is not open for writing");
    await this.#calls.pace();
    await dropCapability(this.#calls, this.ino);
    // The open has judged the rights, whatever the mode is now.
    await vfs.setAttributes(this.ino, { sizeBytes, handle: this.handle, killSetId: caller.uid !== 0 }, { ...caller, groups: null });
  }

  async sync(): Promise<void> {
    const { vfs } = this.#calls;
    await this.#calls.pace();
    await (this.#isDirectory ? vfs.syncDirectory(this.handle) : vfs.sync(this.handle, false));
  }

  /** The program may end as soon as its call has resolved. */
  async commit(): Promise<void> {
    if (this.#calls.waitsForCommits) await this.sync();
  }

  /** For a call that has made or truncated the file, and gives it to the program. */
  async committed(): Promise<OpenFile> {
    try {
      await this.commit();
      return this;
    } catch (reason) {
      await Promise.allSettled([this.close()]);
      throw reason;
    }
  }

  async close(): Promise<void> {
    const { vfs } = this.#calls;
    if (this.#hasLookup) vfs.forget(this.ino, 1);
    if (this.#isDirectory) return vfs.releaseDirectory(this.handle);
    try {
      if ((this.flags & writing) === 0) return;
      await vfs.flush(this.handle, "0");
      await this.commit();
    } finally {
      await vfs.release(this.handle);
    }
  }

  /** Closes the file afterwards. `await using` would hide two errors behind one without a code. */
  async use<Result>(work: (file: OpenFile) => Promise<Result>): Promise<Result> {
    try {
      return await work(this);
    } finally {
      await this.close();
    }
  }
}
