/**
 * Reads a file: from its inode, from the writes that the mount still has, or from the server. The
 * kernel never sees bytes past the size.
 *
 * Invariant: a page that a map can change is fetched under the write lease. A map stores to a page
 * without a request, whichever handle has fetched it.
 */
import type { Clock, InodeNumber } from "@cfs/core";
import type { Inode } from "@cfs/namespace";
import type { CachedInode } from "../cache/inode-cache.ts";
import type { PartialState } from "../cache/partial-state.ts";
import { cutResult, emptyResult, memoryResult } from "../cache/read-results.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { WriteRuns } from "../commands/write-runs.ts";
import { openNoAtime } from "../hand-over/handles.ts";
import type { FileHandle } from "../hand-over/handles.ts";
import { CutReads } from "../kernel/cut-reads.ts";
import type { KernelPages, PageRequest } from "../kernel/kernel-pages.ts";
import type { LatePages } from "../kernel/late-pages.ts";
import type { MappedWrites } from "../kernel/mapped-writes.ts";
import type { OpenUses } from "../kernel/open-uses.ts";
import type { Leases } from "../leases/leases.ts";
import { recordMissIn } from "../ports/miss.ts";
import { quickError } from "../ports/quick-error.ts";
import type { DataReader, FileVersion } from "../ports/remote.ts";
import type { Awaitable, ReadResult, VfsWait } from "../ports/vfs.ts";
import type { RangedContent } from "../ranges/ranged-content.ts";
import type { AccessTimes } from "./access-times.ts";

export interface FileReadsParts {
  readonly clock: Clock;
  readonly reader: DataReader;
  readonly state: PartialState;
  readonly attempts: Attempts;
  readonly runs: WriteRuns;
  readonly ranged: RangedContent;
  readonly kernelPages: KernelPages;
  readonly leases: Leases;
  readonly atimes: AccessTimes;
  readonly mapped: MappedWrites;
  readonly latePages: LatePages;
  readonly uses: OpenUses;
}

/** The inode of an open file, inside a step. */
export function openInodeOf(state: PartialState, ino: InodeNumber): Inode {
  const inode = state.inode(ino);
  if (inode === null) throw quickError("STALE_HANDLE", "it has been removed");
  if (inode.kind === "directory") throw quickError("IS_DIRECTORY", `inode ${ino} is a directory`);
  if (inode.kind !== "file") throw quickError("INVALID", `inode ${ino} is a ${inode.kind}`);
  return inode;
}

export class FileReads {
  readonly #reader: DataReader;
  readonly #state: PartialState;
  readonly #attempts: Attempts;
  readonly #runs: WriteRuns;
  readonly #ranged: RangedContent;
  readonly #kernelPages: KernelPages;
  readonly cuts: CutReads;
  readonly #leases: Leases;
  readonly #atimes: AccessTimes;
  readonly #mapped: MappedWrites;
  readonly #latePages: LatePages;
  readonly #uses: OpenUses;
  readonly #kernelOwnsTimes: boolean;
  /**
   * Reads of files that another mount may have cut. The kernel learns the new size from the first
   * short answer, and that must be the one at the end of the file: what lies past it is answered
   * after these.
   */
  readonly #readsUnderWay: Map<InodeNumber, Promise<unknown>> = new Map();

  constructor(parts: FileReadsParts, options: { readonly kernelOwnsTimes: boolean }) {
    this.#reader = parts.reader;
    this.#state = parts.state;
    this.#attempts = parts.attempts;
    this.#runs = parts.runs;
    this.#ranged = parts.ranged;
    this.#kernelPages = parts.kernelPages;
    this.cuts = new CutReads(parts);
    this.#leases = parts.leases;
    this.#atimes = parts.atimes;
    this.#mapped = parts.mapped;
    this.#latePages = parts.latePages;
    this.#uses = parts.uses;
    this.#kernelOwnsTimes = options.kernelOwnsTimes;
  }

  read(file: FileHandle, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Awaitable<ReadResult> {
    if (offsetBytes < 0 || lengthBytes < 0) throw quickError("INVALID", `read of ${lengthBytes} bytes at ${offsetBytes}`);
    const pages = { kind: "pages", ino: file.ino, offsetBytes, lengthBytes } as const;
    file.hasRead = true;
    // Only a kernel says that a read is not direct. With a write-back cache it has no other mount.
    const fillsSharedPages = wait?.isDirect === false && !this.#kernelOwnsTimes;
    const earlierSizeBytes = this.#state.peekInode(file.ino)?.inode?.sizeBytes ?? 0;
    const request: PageRequest | null = wait?.isDirect === true ? null : { pages, kind: "read", hasRun: false };
    const step = (): Awaitable<ReadResult> => {
      this.#mapped.mustBeStored(pages);
      if (request !== null) this.#kernelPages.mustFollowWrites(pages);
      const result = this.#leases.runForPages(file.ino, false, () => {
        if (fillsSharedPages && this.#uses.has(file.ino, "mappable")) this.#leases.mustAllowChange(file.ino);
        const { sizeBytes } = openInodeOf(this.#state, file.ino);
        const read = (): Awaitable<ReadResult> => this.#readAt(file, offsetBytes, lengthBytes, wait);
        return fillsSharedPages && request !== null ? this.cuts.run(request, sizeBytes, earlierSizeBytes, read) : read();
      });
      if (request === null) return result;
      request.hasRun = true;
      this.#kernelPages.filled(request);
      return result;
    };
    if (request === null) {
      const mayCollect = this.#attempts.gate === null && !this.#mapped.areWaiting(file.ino);
      const collected = mayCollect ? this.#ranged.read(file.ino, offsetBytes, lengthBytes, wait) : null;
      const result = collected?.then((found) => found ?? this.#attempts.run(step)) ?? this.#attempts.run(step);
      return this.#leases.wasGivenBack(file.ino) ? this.cuts.whenHarmless(file.ino, result) : result;
    }
    file.hasCached = true;
    const result = this.#attempts.run(() => {
      try {
        return step();
      } catch (reason) {
        this.#kernelPages.waits(request, recordMissIn(reason)?.mode === null);
        throw reason;
      }
    });
    if (result instanceof Promise) this.#kernelPages.hold(request, result);
    return result;
  }

  /** Inside a step. */
  #readAt(file: FileHandle, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Awaitable<ReadResult> {
    const inode = openInodeOf(this.#state, file.ino);
    this.#latePages.see(inode);
    const length = Math.min(lengthBytes, inode.sizeBytes - offsetBytes);
    if (length <= 0) return this.#readsUnderWay.get(file.ino)?.then(() => emptyResult) ?? emptyResult;
    const known = inode.hasExtents
      ? this.#runs.read((this.#state.peekInode(inode.ino) as CachedInode).changeSeq, offsetBytes, length)
      : (this.#state.inline(inode)?.subarray(offsetBytes, offsetBytes + length) ?? null);
    if (known === undefined) return this.#readRemote(file, inode, offsetBytes, length, wait);
    this.#touch(file, inode);
    return memoryResult(known, length);
  }

  #noteRead(ino: InodeNumber, reading: Promise<unknown>): void {
    const all = Promise.allSettled([this.#readsUnderWay.get(ino), reading]).then(() => {
      if (this.#readsUnderWay.get(ino) === all) this.#readsUnderWay.delete(ino);
    });
    this.#readsUnderWay.set(ino, all);
  }

  #touch(file: FileHandle, inode: Inode): void {
    if ((file.flags & openNoAtime) === 0) this.#atimes.touch(inode);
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
