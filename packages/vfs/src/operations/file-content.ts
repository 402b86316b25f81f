/**
 * Reading and writing files: inline data here, everything else as commands with payloads and as
 * reads of the server.
 *
 * A file of up to 4096 bytes keeps its data in the inode. A write that leaves data past that spills
 * first: the inline bytes are sent as a payload of their own, then the write follows. The kernel
 * never sees bytes past the size.
 * Times: a write sets mtime and ctime, except where a kernel's write-back cache owns the times and
 * sends them by SETATTR (`kernelOwnsTimes`): a page that is written back after utimensat(2) must
 * not undo it.
 */
import type { Clock, InodeNumber, Logger } from "@cfs/core";
import { capabilityName, fileSizeMax, fitsInline, needsSpill, setGid, setUid } from "@cfs/namespace";
import type { Inode, Moment, Write } from "@cfs/namespace";
import { markOf } from "../applier/ctime-marks.ts";
import type { CachedInode } from "../cache/inode-cache.ts";
import type { LazyAtimes } from "../cache/lazy-atimes.ts";
import type { PartialState } from "../cache/partial-state.ts";
import { cutResult, emptyResult, memoryResult } from "../cache/read-results.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { CommandRunner } from "../commands/command-runner.ts";
import { quickError } from "../commands/quick-error.ts";
import { newQuestion } from "../commands/space-gate.ts";
import type { SpaceGate, SpaceQuestion } from "../commands/space-gate.ts";
import { pieceBytesMax } from "../commands/write-memory.ts";
import type { WriteRuns } from "../commands/write-runs.ts";
import { NotLeased } from "../leases/leases.ts";
import type { Leases } from "../leases/leases.ts";
import type { Seals } from "../leases/seals.ts";
import type { Charge, QuotaGate } from "../quotas/quota-gate.ts";
import type { DataReader, FileVersion } from "../remote.ts";
import type { StakedContent } from "../stakes/staked-content.ts";
import type { WrittenPages } from "../stakes/written-pages.ts";
import type { Awaitable, Caller, ReadResult, VfsWait, WriteOptions } from "../vfs.ts";
import { atimeUpdateOf, isAtimeDue, readTimeOf, setAttributesOf } from "./attributes.ts";
import type { AtimeMode } from "./attributes.ts";
import { DirectoryAtimes } from "./directory-atimes.ts";
import type { FileLocks } from "./file-locks.ts";
import { canWrite, openAppend, openNoAtime } from "./handles.ts";
import type { FileHandle } from "./handles.ts";

export interface FileContentParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly reader: DataReader;
  readonly state: PartialState;
  readonly commands: CommandRunner;
  readonly attempts: Attempts;
  readonly runs: WriteRuns;
  readonly staked: StakedContent;
  readonly writtenPages: WrittenPages;
  readonly space: SpaceGate;
  readonly leases: Leases;
  readonly locks: FileLocks;
  readonly seals: Seals;
  readonly quotas: QuotaGate;
  readonly lazyAtimes: LazyAtimes;
}

export interface FileContentOptions {
  readonly atime: AtimeMode;
  readonly hasDirectoryAtime: boolean;
  readonly hasLazyAtimes: boolean;
  /** A kernel's write-back cache sends the times of what it writes (see the header). */
  readonly kernelOwnsTimes: boolean;
}

const superuser: Caller = { uid: 0, gid: 0, pid: 0, groups: null };

/**
 * The file has no hole, and no space behind its end. So its allocated bytes are its size, and
 * stat(2) after a write need not ask the server.
 */
function isDense(inode: Inode, cached: CachedInode): boolean {
  return !inode.isAllocatedStale && inode.allocatedBytes === inode.sizeBytes && (cached.isDense || !inode.hasExtents);
}

export class FileContent {
  readonly directoryAtimes: DirectoryAtimes;
  readonly #reader: DataReader;
  readonly #state: PartialState;
  readonly #commands: CommandRunner;
  readonly #attempts: Attempts;
  readonly #runs: WriteRuns;
  readonly #staked: StakedContent;
  readonly #writtenPages: WrittenPages;
  readonly #space: SpaceGate;
  readonly #leases: Leases;
  readonly #locks: FileLocks;
  readonly #seals: Seals;
  readonly #quotas: QuotaGate;
  readonly #lazyAtimes: LazyAtimes;
  readonly #options: FileContentOptions;
  /**
   * Reads of files that another mount may have cut. The kernel learns the new size from the first
   * short answer, and that must be the one at the end of the file: what lies past it is answered
   * after these.
   */
  readonly #readsUnderWay: Map<InodeNumber, Promise<unknown>> = new Map();

  constructor(parts: FileContentParts, options: FileContentOptions) {
    this.#reader = parts.reader;
    this.#state = parts.state;
    this.#commands = parts.commands;
    this.#attempts = parts.attempts;
    this.#runs = parts.runs;
    this.#staked = parts.staked;
    this.#writtenPages = parts.writtenPages;
    this.#space = parts.space;
    this.#leases = parts.leases;
    this.#locks = parts.locks;
    this.#seals = parts.seals;
    this.#quotas = parts.quotas;
    this.#lazyAtimes = parts.lazyAtimes;
    this.directoryAtimes = new DirectoryAtimes({ ...parts, send: (inode) => this.sendAtime(inode) });
    this.#options = options;
  }

  /** The inode of an open file, inside a step. */
  inodeOf(ino: InodeNumber): Inode {
    const inode = this.#state.inode(ino);
    if (inode === null) throw quickError("STALE_HANDLE", "it has been removed");
    if (inode.kind === "directory") throw quickError("IS_DIRECTORY", `inode ${ino} is a directory`);
    if (inode.kind !== "file") throw quickError("INVALID", `inode ${ino} is a ${inode.kind}`);
    return inode;
  }

  read(file: FileHandle, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Awaitable<ReadResult> {
    if (offsetBytes < 0 || lengthBytes < 0) throw quickError("INVALID", `read of ${lengthBytes} bytes at ${offsetBytes}`);
    const pages = { kind: "pages", ino: file.ino, offsetBytes, lengthBytes } as const;
    const step = (): Awaitable<ReadResult> => this.#leases.runForPages(pages, () => this.#readAt(file, offsetBytes, lengthBytes, wait));
    if (wait?.isDirect !== true) file.hasCached = true;
    const written = wait?.isDirect === true ? null : this.#writtenPages.whenReadable(pages);
    if (written !== null) return written.then(() => this.#attempts.run(step));
    const collected = this.#attempts.gate === null ? this.#staked.read(file.ino, offsetBytes, lengthBytes, wait) : null;
    return collected?.then((result) => result ?? this.#attempts.run(step)) ?? this.#attempts.run(step);
  }

  #readAt(file: FileHandle, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Awaitable<ReadResult> {
    const inode = this.inodeOf(file.ino);
    const length = Math.min(lengthBytes, inode.sizeBytes - offsetBytes);
    if (length <= 0) return this.#readsUnderWay.get(file.ino)?.then(() => emptyResult) ?? emptyResult;
    const known = inode.hasExtents
      ? this.#runs.read((this.#state.peekInode(inode.ino) as CachedInode).changeSeq, offsetBytes, length)
      : (this.#state.inline(inode)?.subarray(offsetBytes, offsetBytes + length) ?? null);
    if (known === undefined) return this.#readRemote(file, inode, offsetBytes, length, wait);
    this.#touch(file, inode);
    return memoryResult(known, length);
  }

  touchAtime(inode: Inode): void {
    if (!this.isAtimeDue(inode) || !this.#leases.allows(inode.ino, true)) return;
    const now = readTimeOf(inode, this.#commands.now());
    const isKept = this.#options.hasLazyAtimes
      ? this.#lazyAtimes.keep(inode, now)
      : inode.kind === "directory" && this.directoryAtimes.hold(inode, now);
    if (isKept) return;
    this.#lazyAtimes.drop(inode.ino);
    this.#applyAtime(inode, now);
  }

  #applyAtime(inode: Inode, atime: Moment): void {
    const cached = this.#state.peekInode(inode.ino) as CachedInode;
    const { changeSeq, version } = cached;
    this.#commands.apply(atimeUpdateOf(inode, atime));
    cached.changeSeq = changeSeq;
    cached.version = version;
  }

  /** The mode of the mount asks for a new access time, and no other mount may read the inode. */
  isAtimeDue(inode: Inode): boolean {
    const { atime, hasDirectoryAtime } = this.#options;
    if (atime === "noatime" || this.#commands.isReadOnly || (inode.kind === "directory" && !hasDirectoryAtime)) return false;
    return this.#leases.mayChange(inode.ino) && isAtimeDue(this.#lazyAtimes.shown(inode), atime, this.#commands.now());
  }

  /** Inside a step: the server gets an access time that only this mount knows. */
  sendAtime(inode: Inode): void {
    const { ino } = inode;
    const atime = inode.nlink > 0 ? this.#lazyAtimes.of(inode) : null;
    if (atime !== null && !this.#leases.allows(ino, true)) throw new NotLeased("write", { kind: "inode", ino, withInline: false });
    this.#lazyAtimes.drop(ino);
    if (atime !== null) this.#applyAtime(inode, atime);
  }

  /** As `sendAtime`, outside a step. */
  sendAtimeOf(ino: InodeNumber): Awaitable<void> {
    if (!this.#lazyAtimes.has(ino)) return undefined;
    return this.#attempts.run(() => {
      const inode = this.#state.inode(ino);
      if (inode === null) this.#lazyAtimes.drop(ino);
      else this.sendAtime(inode);
      this.#state.settle();
    });
  }

  async sendAtimes(): Promise<void> {
    this.directoryAtimes.sendAll();
    for (const ino of this.#lazyAtimes.inodes) await this.sendAtimeOf(ino);
  }

  write(file: FileHandle, offsetBytes: number, data: Uint8Array, options: WriteOptions): Awaitable<number> {
    if (!canWrite(file)) throw quickError("BAD_HANDLE", `handle ${file.handle} is not open for writing`);
    if (offsetBytes < 0) throw quickError("INVALID", `write at ${offsetBytes}`);
    if (data.length === 0) return 0;
    if (data.length > pieceBytesMax) return this.#writePieces(file, offsetBytes, data, options);
    const space = newQuestion();
    let bytes = data;
    let isWritten = false;
    let isStaked = false;
    const appends = (options.appends ?? (file.flags & openAppend) !== 0) && !options.fromPageCache;
    const pages = { kind: "pages", ino: file.ino, offsetBytes, lengthBytes: data.length } as const;
    const written = this.#commands.change(() =>
      this.#leases.runForPages(pages, () => {
        this.#locks.refuseIfLost(file);
        isStaked = !appends && this.#staked.write(file, offsetBytes, bytes, options, space);
        const count = isStaked
          ? bytes.length
          : this.#writeAt(file, appends ? this.inodeOf(file.ino).sizeBytes : offsetBytes, bytes, options, space);
        isWritten = true;
        return count;
      }),
    );
    // `data` is borrowed until this call returns; a later attempt needs bytes of its own.
    if (!isWritten)
      bytes = options.fillsPages === true ? this.#writtenPages.noteWaiting(pages, data, written as Promise<number>) : new Uint8Array(data);
    const mayBeStaked = isStaked || !isWritten;
    return mayBeStaked && this.#staked.isSpaceShort ? this.#staked.whenAccepted(file.ino, written, () => isStaked) : written;
  }

  async #writePieces(file: FileHandle, offsetBytes: number, borrowed: Uint8Array, options: WriteOptions): Promise<number> {
    const data = new Uint8Array(borrowed);
    let written = 0;
    while (written < data.length) {
      const piece = data.subarray(written, written + pieceBytesMax);
      try {
        written += await this.write(file, offsetBytes + written, piece, options);
      } catch (reason) {
        if (written === 0) throw reason;
        break;
      }
    }
    return written;
  }

  /** Inside a step: the write, with the spill before it where one is needed. */
  #writeAt(file: FileHandle, offsetBytes: number, data: Uint8Array, options: WriteOptions, space: SpaceQuestion): number {
    const inode = this.inodeOf(file.ino);
    if (offsetBytes + data.length > fileSizeMax) throw quickError("FILE_TOO_LARGE", `write of ${data.length} bytes at ${offsetBytes}`);
    file.guard?.(inode.xattrNames, offsetBytes, this.#state);
    this.#seals.judgeWrite(inode, file, offsetBytes, data.length, options.fromPageCache);
    this.#space.check(data.length, space, { ino: inode.ino, offsetBytes, lengthBytes: data.length });
    const charge = this.checkQuotas(inode, offsetBytes, data.length, space);
    if (!options.fromPageCache) this.#dropCapability(inode);
    const setTimes = !(options.fromPageCache && this.#options.kernelOwnsTimes);
    if (!setTimes && markOf(inode.ctimeNsec) !== null) {
      this.#state.inline(inode);
      this.#commands.apply(setAttributesOf(inode.ino, {}, file.caller, this.#commands.now()));
    }
    // The kernel asks for this with every write of an ordinary user, and such writes do not join.
    const killSetId = options.killSetId && (inode.mode & (setUid | setGid)) !== 0;
    this.writeBytes(inode, offsetBytes, data, options.caller ?? file.caller, killSetId, setTimes);
    charge?.();
    this.#leases.wrote(inode.ino, data.length);
    return data.length;
  }

  /** Inside a step, for a write. Only bytes that are not allocated yet need credit. */
  checkQuotas(inode: Inode, offsetBytes: number, lengthBytes: number, question: SpaceQuestion): Charge {
    if (!this.#quotas.isOn) return null;
    const end = offsetBytes + lengthBytes;
    // Inline data has no holes.
    if (fitsInline(inode, offsetBytes, lengthBytes)) return this.#quotas.checkContent(inode, end - inode.inlineBytes, null);
    if (isDense(inode, this.#state.peekInode(inode.ino) as CachedInode))
      return this.#quotas.checkContent(inode, Math.min(lengthBytes, end - inode.sizeBytes), null);
    return this.#quotas.checkContent(inode, lengthBytes, { offsetBytes, lengthBytes, question });
  }

  /**
   * Every write(2) takes a program's capabilities away (capabilities(7)). The kernel does so itself
   * for what goes by its page cache.
   */
  #dropCapability(inode: Inode): void {
    if (!inode.xattrNames.includes(capabilityName)) return;
    // What the write may miss is asked for before the first change.
    this.#state.inline(inode);
    const what = { ino: inode.ino, name: capabilityName, value: null, flags: 0, killSetGid: false } as const;
    this.#commands.apply({ type: "setXattr", ...what, caller: superuser, time: this.#commands.now() });
  }

  /** Inside a step, after the checks. `data` is borrowed. */
  writeBytes(inode: Inode, offsetBytes: number, data: Uint8Array, caller: Caller, killSetId: boolean, setTimes: boolean): void {
    const common = {
      type: "write",
      ino: inode.ino,
      offsetBytes,
      lengthBytes: data.length,
      setTimes,
      killSetId,
      spill: false,
      caller,
      time: this.#commands.now(),
    } as const;
    if (fitsInline(inode, offsetBytes, data.length)) {
      this.#commands.apply({ ...common, source: { kind: "inline", bytes: new Uint8Array(data) } }, null, data.length);
      return;
    }
    const cached = this.#state.peekInode(inode.ino) as CachedInode;
    const staysDense = isDense(inode, cached) && offsetBytes <= inode.sizeBytes;
    if (needsSpill(inode, common)) this.spill(inode, caller);
    this.#runs.apply({ ...common, source: { kind: "payload" } }, data);
    cached.isDense = staysDense;
    if (staysDense) inode.isAllocatedStale = false;
  }

  /** Inside a step: moves the inline data to extents. */
  spill(inode: Inode, caller: Caller): void {
    const inline = this.#state.inline(inode);
    if (inline === null) return;
    const lengthBytes = inline.length;
    const command: Write = {
      type: "write",
      ino: inode.ino,
      offsetBytes: 0,
      lengthBytes,
      source: { kind: "payload" },
      setTimes: false,
      killSetId: false,
      spill: true,
      caller,
      time: this.#commands.now(),
    };
    this.#runs.apply(command, inline);
  }

  #noteRead(ino: InodeNumber, reading: Promise<unknown>): void {
    const all = Promise.allSettled([this.#readsUnderWay.get(ino), reading]).then(() => {
      if (this.#readsUnderWay.get(ino) === all) this.#readsUnderWay.delete(ino);
    });
    this.#readsUnderWay.set(ino, all);
  }

  #touch(file: FileHandle, inode: Inode): void {
    if ((file.flags & openNoAtime) === 0) this.touchAtime(inode);
  }

  #readRemote(file: FileHandle, inode: Inode, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Awaitable<ReadResult> {
    const reading = this.#reader.read(this.#state.peekInode(inode.ino) as FileVersion, offsetBytes, lengthBytes, wait, file.handle);
    if (reading instanceof Promise) return this.#awaitRead(file, inode, offsetBytes, lengthBytes, reading);
    this.#touch(file, inode);
    return reading;
  }

  async #awaitRead(
    file: FileHandle,
    inode: Inode,
    offsetBytes: number,
    lengthBytes: number,
    reading: Promise<ReadResult>,
  ): Promise<ReadResult> {
    // The kernel keeps the bytes: they must be its own before another mount may change them.
    const end = this.#leases.hold(inode.ino);
    reading.then(end, end);
    if (this.#leases.wasGivenBack(inode.ino)) this.#noteRead(inode.ino, reading);
    this.#touch(file, inode);
    const result = await reading;
    const sizeBytes = this.#state.peekInode(file.ino)?.inode?.sizeBytes ?? offsetBytes + lengthBytes;
    return cutResult(result, Math.min(lengthBytes, Math.max(0, sizeBytes - offsetBytes)));
  }
}
