/**
 * Writes files: inline data in the command, everything else as a payload. It also holds the parts
 * that read them, which must know of the writes.
 *
 * A file of up to 4096 bytes keeps its data in the inode. A write that leaves data past that spills
 * first: the inline bytes are sent as a payload of their own, then the write follows.
 * Times: a write sets mtime and ctime, except where a kernel's write-back cache owns the times and
 * sends them by SETATTR (`kernelOwnsTimes`): a page that is written back after utimensat(2) must
 * not undo it.
 */
import type { Clock, InodeNumber, Logger } from "@cfs/core";
import { capabilityName, fileSizeMax, fitsInline, needsSpill, setGid, setUid } from "@cfs/namespace";
import type { Inode, Write } from "@cfs/namespace";
import type { CachedInode } from "../cache/inode-cache.ts";
import type { LazyAtimes } from "../cache/lazy-atimes.ts";
import type { OriginLooks } from "../cache/origin-looks.ts";
import type { PartialState } from "../cache/partial-state.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { CommandRunner } from "../commands/command-runner.ts";
import { newQuestion } from "../commands/space-gate.ts";
import type { SpaceGate, SpaceQuestion } from "../commands/space-gate.ts";
import { pieceBytesMax } from "../commands/write-memory.ts";
import type { WriteMemory } from "../commands/write-memory.ts";
import type { WriteRuns } from "../commands/write-runs.ts";
import { canWrite, openAppend } from "../hand-over/handles.ts";
import type { FileHandle } from "../hand-over/handles.ts";
import type { LatchedErrors } from "../hand-over/latched-errors.ts";
import { setAttributesOf } from "../kernel/attributes.ts";
import { allPagesOf } from "../kernel/kernel-pages.ts";
import type { KernelPages, PageRequest, Pages } from "../kernel/kernel-pages.ts";
import { LatePages } from "../kernel/late-pages.ts";
import type { LatePagesParts } from "../kernel/late-pages.ts";
import { MappedWrites } from "../kernel/mapped-writes.ts";
import type { OpenSizes } from "../kernel/open-sizes.ts";
import type { OpenUses } from "../kernel/open-uses.ts";
import { SplitAppends } from "../kernel/split-appends.ts";
import type { Leases } from "../leases/leases.ts";
import { markOf } from "../ports/ctime-marks.ts";
import { missRecord, mustWait } from "../ports/miss.ts";
import { quickError } from "../ports/quick-error.ts";
import type { DataReader } from "../ports/remote.ts";
import type { Awaitable, Caller, WriteOptions } from "../ports/vfs.ts";
import type { Charge, QuotaGate } from "../quotas/quota-gate.ts";
import type { RangedContent } from "../ranges/ranged-content.ts";
import { AccessTimes } from "./access-times.ts";
import type { AccessTimesOptions } from "./access-times.ts";
import type { FileLocks } from "./file-locks.ts";
import { FileReads, openInodeOf } from "./file-reads.ts";
import type { Seals } from "./seals.ts";

export interface FileContentParts extends Pick<LatePagesParts, "conflicts" | "ids" | "handOver"> {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly reader: DataReader;
  readonly state: PartialState;
  readonly commands: CommandRunner;
  readonly attempts: Attempts;
  readonly runs: WriteRuns;
  readonly ranged: RangedContent;
  readonly kernelPages: KernelPages;
  readonly sizes: OpenSizes;
  readonly uses: OpenUses;
  readonly pool: Pick<WriteMemory, "copy">;
  readonly errors: () => LatchedErrors;
  readonly space: SpaceGate;
  readonly leases: Leases;
  readonly locks: FileLocks;
  readonly seals: Seals;
  readonly quotas: QuotaGate;
  readonly lazyAtimes: LazyAtimes;
  readonly origins: Pick<OriginLooks, "beforeWrite">;
}

export interface FileContentOptions extends AccessTimesOptions {
  /** A kernel's write-back cache sends the times of what it writes (see the header). */
  readonly kernelOwnsTimes: boolean;
}

const superuser: Caller = { uid: 0, gid: 0, pid: 0, groups: null };
const writingBack: WriteOptions = { killSetId: false, fromPageCache: true };

/**
 * The file has no hole, and no space behind its end. So its allocated bytes are its size, and
 * stat(2) after a write need not ask the server.
 */
function isDense(inode: Inode, cached: CachedInode): boolean {
  return !inode.isAllocatedStale && inode.allocatedBytes === inode.sizeBytes && (cached.isDense || !inode.hasExtents);
}

export class FileContent {
  readonly atimes: AccessTimes;
  readonly reads: FileReads;
  readonly mapped: MappedWrites;
  readonly latePages: LatePages;
  readonly #state: PartialState;
  readonly #commands: CommandRunner;
  readonly #runs: WriteRuns;
  readonly #ranged: RangedContent;
  readonly #kernelPages: KernelPages;
  readonly #sizes: OpenSizes;
  readonly #splitAppends: SplitAppends;
  readonly #pool: FileContentParts["pool"];
  readonly #space: SpaceGate;
  readonly #leases: Leases;
  readonly #locks: FileLocks;
  readonly #seals: Seals;
  readonly #quotas: QuotaGate;
  readonly #origins: FileContentParts["origins"];
  readonly #options: FileContentOptions;

  constructor(parts: FileContentParts, options: FileContentOptions) {
    this.#state = parts.state;
    this.#commands = parts.commands;
    this.#runs = parts.runs;
    this.#ranged = parts.ranged;
    this.#kernelPages = parts.kernelPages;
    this.#sizes = parts.sizes;
    this.#splitAppends = new SplitAppends(parts);
    this.#pool = parts.pool;
    this.#space = parts.space;
    this.#leases = parts.leases;
    this.#locks = parts.locks;
    this.#seals = parts.seals;
    this.#quotas = parts.quotas;
    this.#origins = parts.origins;
    this.atimes = new AccessTimes(parts, options);
    this.#options = options;
    this.latePages = new LatePages({
      ...parts,
      writeCopy: (copy, offsetBytes, bytes, owner) => this.writeBytes(copy, offsetBytes, bytes, { ...owner, pid: 0 }, false, true),
    });
    this.mapped = new MappedWrites(
      {
        ...parts,
        latePages: this.latePages,
        write: (file, offsetBytes, data, question) => {
          this.#locks.refuseIfLost(file);
          this.#writeAt(file, offsetBytes, data, writingBack, question);
        },
      },
      options,
    );
    this.reads = new FileReads({ ...parts, atimes: this.atimes, mapped: this.mapped, latePages: this.latePages }, options);
  }

  /** The inode of an open file, inside a step. */
  inodeOf(ino: InodeNumber): Inode {
    return openInodeOf(this.#state, ino);
  }

  /**
   * The same, for a change. A server that has lost sight of the open may have released the file.
   */
  inodeToWrite(ino: InodeNumber): Inode {
    const inode = this.inodeOf(ino);
    this.#origins.beforeWrite(inode);
    return inode;
  }

  write(file: FileHandle, offsetBytes: number, data: Uint8Array, options: WriteOptions): Awaitable<number> {
    if (!canWrite(file)) throw quickError("BAD_HANDLE", `handle ${file.handle} is not open for writing`);
    if (offsetBytes < 0) throw quickError("INVALID", `write at ${offsetBytes}`);
    if (data.length === 0) return 0;
    if (data.length > pieceBytesMax) return this.#writePieces(file, offsetBytes, data, options);
    file.hasWritten = true;
    const pages: Pages = { kind: "pages", ino: file.ino, offsetBytes, lengthBytes: data.length };
    if (options.fromPageCache && this.mapped.takes(file.ino)) return this.mapped.write(file, pages, data);
    const kind = options.fromPageCache ? "writeBack" : options.fillsPages === true ? "write" : "direct";
    return this.#write(file, { pages, kind, hasRun: false }, data, options);
  }

  #appends(file: FileHandle, { ino, offsetBytes }: Pages, options: WriteOptions): Awaitable<boolean> {
    if (options.fromPageCache) return false;
    const appends = options.appends ?? (file.flags & openAppend) !== 0;
    if (options.callAppends === undefined) return appends;
    const mayBeOld = this.#leases.wasTaken(ino) && this.#state.peekInode(ino)?.inode?.sizeBytes !== offsetBytes;
    return mayBeOld || !this.#leases.mayChange(ino) ? options.callAppends() : appends;
  }

  #write(file: FileHandle, request: PageRequest, data: Uint8Array, options: WriteOptions): Awaitable<number> {
    const [{ pages, kind }, space] = [request, newQuestion()];
    let appends = this.#appends(file, pages, options);
    const origin = kind === "writeBack" ? this.latePages.originOf(file.ino) : null;
    let bytes = data;
    let isRanged = false;
    /** Pages that the write leaves wrong. */
    let wrong: Pages | null = null;
    let trueEndBytes: number | null = null;
    let endsAppend = false;
    const step = (): number => {
      const asked = appends;
      if (asked instanceof Promise) mustWait(async () => void (appends = await asked));
      this.#locks.refuseIfLost(file);
      this.mapped.mustBeStored(pages);
      // It has waited through an outage. A drop waits for it, so it may not ask for lost+found.
      if (this.latePages.conflicts(origin)) throw quickError("IO", `another mount has changed inode ${file.ino} during an outage`);
      const mayContinue = asked && options.mayContinue === true;
      if (mayContinue && this.#leases.isLeaving(file.ino)) missRecord({ kind: "inode", ino: file.ino, withInline: false }, "write");
      isRanged = !asked && this.#ranged.write(file, pages.offsetBytes, bytes, options, space);
      const offsetBytes = asked ? this.inodeOf(file.ino).sizeBytes : pages.offsetBytes;
      if (!isRanged && options.callAppends !== undefined) endsAppend = this.#endsAppend(file, offsetBytes, asked, options);
      if (!isRanged) this.#writeAt(file, offsetBytes, bytes, options, space);
      request.hasRun = true;
      this.#splitAppends.wrote(file.ino, mayContinue);
      if (isRanged || kind !== "write") return bytes.length;
      this.#kernelPages.filled(request);
      if (this.#kernelPages.mayLack(pages) || options.mayLackBytes === true) wrong = pages;
      if (offsetBytes === pages.offsetBytes) return bytes.length;
      // The kernel has put the bytes where it thought that the file ends.
      wrong = { ...pages, offsetBytes: Math.min(offsetBytes, pages.offsetBytes), lengthBytes: 0 };
      trueEndBytes = offsetBytes + bytes.length;
      return bytes.length;
    };
    const changed = this.#commands.change(() => this.#leases.runForPages(file.ino, kind === "writeBack", step));
    // While it waits, another mount can take the file and move its end.
    if (!request.hasRun) appends = options.callAppends?.() ?? appends;
    const mustBeAccepted = (isRanged || !request.hasRun) && this.#ranged.isSpaceShort;
    let written = mustBeAccepted ? this.#ranged.whenAccepted(file.ino, changed, () => isRanged) : changed;
    if (wrong === null && !(written instanceof Promise) && !(endsAppend && this.#sizes.mustShowAppend(file.ino))) return written;
    // `data` is borrowed until this call returns; a later attempt needs bytes of its own.
    const copy = request.hasRun || kind === "writeBack" ? null : this.#pool.copy(data);
    if (!request.hasRun) bytes = copy?.parts[0] ?? new Uint8Array(data);
    if (changed instanceof Promise) request.withdraw = () => this.#commands.withdraw(changed);
    if (kind === "write") {
      const dropped = (count: number): Awaitable<number> =>
        wrong === null ? count : this.#kernelPages.dropWritten(wrong, trueEndBytes).then(() => count);
      written = Promise.resolve(written).then(dropped);
    }
    if (copy !== null) written = Promise.resolve(written).finally(() => copy.release());
    if (appends === true && options.callAppends !== undefined) this.#sizes.noteLog(file.ino);
    if (this.#sizes.isLog(file.ino) && kind !== "writeBack") written = this.#sizes.writeLog(file.ino, written, () => endsAppend);
    this.#kernelPages.hold(request, written as Promise<number>);
    return written;
  }

  /**
   * Inside the step of a kernel's write. Where no other mount has been, it places appends itself.
   */
  #endsAppend({ ino }: FileHandle, offsetBytes: number, appends: boolean, { mayContinue }: WriteOptions): boolean {
    if (appends) this.#sizes.noteLog(ino);
    return this.#sizes.isLog(ino) && mayContinue !== true && offsetBytes === this.inodeOf(ino).sizeBytes;
  }

  /** The kernel writes no dirty page back during a truncate, so a recall may wait for this one. */
  truncating<T>(ino: InodeNumber, truncate: () => Awaitable<T>): Awaitable<T> {
    const result = this.#leases.runForPages(ino, true, truncate);
    if (!(result instanceof Promise)) return result;
    this.#kernelPages.hold(
      { pages: allPagesOf(ino), kind: "direct", hasRun: false, withdraw: () => this.#commands.withdraw(result) },
      result,
    );
    return result;
  }

  async #writePieces(file: FileHandle, offsetBytes: number, borrowed: Uint8Array, options: WriteOptions): Promise<number> {
    const data = new Uint8Array(borrowed);
    const { callAppends, ...rest } = options;
    const pieceOptions = callAppends === undefined ? rest : { ...rest, appends: await callAppends() };
    let written = 0;
    while (written < data.length) {
      const piece = data.subarray(written, written + pieceBytesMax);
      try {
        written += await this.write(file, offsetBytes + written, piece, pieceOptions);
      } catch (reason) {
        if (written === 0) throw reason;
        break;
      }
    }
    return written;
  }

  /** Inside a step: the write, with the spill before it where one is needed. */
  #writeAt(file: FileHandle, offsetBytes: number, data: Uint8Array, options: WriteOptions, space: SpaceQuestion): void {
    const inode = this.inodeToWrite(file.ino);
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
    if (offsetBytes + data.length > inode.sizeBytes) this.#sizes.grown(inode.ino);
    this.writeBytes(inode, offsetBytes, data, options.caller ?? file.caller, killSetId, setTimes);
    charge?.();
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
}
