/**
 * Ranges of files: fallocate, SEEK_DATA and SEEK_HOLE, copy_file_range.
 *
 * A copy between files with extents shares them; from a file without extents the few inline bytes
 * are written and its hole is made a hole of the target, so that copying a sparse file costs what
 * it holds and not its size.
 * Source: fallocate(2), lseek(2), copy_file_range(2); the order of the checks is Linux's.
 */
import { cloneBytesMax, fileSizeMax, fitsInline, isBacked, needsSpill, seekData, seekHole, shardOf } from "@cfs/namespace";
import type { Allocate, CopyRange, Inode } from "@cfs/namespace";
import type { PartialState } from "../cache/partial-state.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { CommandRunner } from "../commands/command-runner.ts";
import { newQuestion } from "../commands/space-gate.ts";
import type { SpaceGate, SpaceQuestion } from "../commands/space-gate.ts";
import { canWrite, openAccessMask, openAppend, openWriteOnly } from "../hand-over/handles.ts";
import type { FileHandle } from "../hand-over/handles.ts";
import { setAttributesOf } from "../kernel/attributes.ts";
import { quickError } from "../ports/quick-error.ts";
import type { Remote } from "../ports/remote.ts";
import type { Awaitable, Caller, QuotaAdvance, ViewedRange } from "../ports/vfs.ts";
import type { Charge, QuotaGate } from "../quotas/quota-gate.ts";
import type { FileContent } from "./file-content.ts";
import type { FileLocks } from "./file-locks.ts";
import type { Seals } from "./seals.ts";

export interface FileRangesParts {
  readonly remote: Remote;
  readonly state: PartialState;
  readonly commands: CommandRunner;
  readonly attempts: Attempts;
  readonly space: SpaceGate;
  readonly content: FileContent;
  readonly seals: Seals;
  readonly quotas: QuotaGate;
  readonly locks: FileLocks;
}

const blockBytes = 4096;
const keepSizeBit = 1;
const punchHoleBit = 2;
const zeroRangeBit = 16;

function actionOf(mode: number): Allocate["action"] {
  const action = mode & ~keepSizeBit;
  if (action === 0) return "reserve";
  if (action === zeroRangeBit) return "zero";
  if (action === punchHoleBit && (mode & keepSizeBit) !== 0) return "punch";
  throw quickError("NOT_SUPPORTED", `fallocate mode ${mode}`);
}

export class FileRanges {
  readonly #remote: Remote;
  readonly #state: PartialState;
  readonly #commands: CommandRunner;
  readonly #attempts: Attempts;
  readonly #space: SpaceGate;
  readonly #content: FileContent;
  readonly #seals: Seals;
  readonly #quotas: QuotaGate;
  readonly #locks: FileLocks;

  constructor(parts: FileRangesParts) {
    this.#remote = parts.remote;
    this.#state = parts.state;
    this.#commands = parts.commands;
    this.#attempts = parts.attempts;
    this.#space = parts.space;
    this.#content = parts.content;
    this.#seals = parts.seals;
    this.#quotas = parts.quotas;
    this.#locks = parts.locks;
  }

  allocate(file: FileHandle, mode: number, offsetBytes: number, lengthBytes: number, caller: Caller): Awaitable<void> {
    const action = actionOf(mode);
    if (!canWrite(file)) throw quickError("BAD_HANDLE", `handle ${file.handle} is not open for writing`);
    if (offsetBytes < 0 || lengthBytes <= 0) throw quickError("INVALID", `fallocate of ${lengthBytes} bytes at ${offsetBytes}`);
    const space = newQuestion();
    return this.#commands.change(() => {
      const inode = this.#content.inodeToWrite(file.ino);
      this.#locks.refuseIfLost(file);
      file.guard?.(inode.xattrNames, offsetBytes, this.#state);
      this.#seals.judgeAllocate(inode, action);
      if (offsetBytes + lengthBytes > fileSizeMax)
        throw quickError("FILE_TOO_LARGE", `fallocate of ${lengthBytes} bytes at ${offsetBytes}`);
      // What a dense file holds already needs no more room; of a sparse one we cannot know, and ask
      // for too much.
      const needBytes = action === "punch" ? 0 : Math.min(lengthBytes, Math.max(0, offsetBytes + lengthBytes - inode.allocatedBytes));
      this.#space.check(needBytes, space);
      const charge = action === "punch" ? null : this.#checkReserved(inode, offsetBytes, lengthBytes, space);
      const command: Allocate = {
        type: "allocate",
        ino: file.ino,
        action,
        keepSize: (mode & keepSizeBit) !== 0,
        offsetBytes,
        lengthBytes,
        caller,
        time: this.#commands.now(),
      };
      if (needsSpill(inode, command)) this.#content.spill(inode, caller);
      this.#commands.apply(command, null, needBytes);
      charge?.();
    });
  }

  /** Beyond inline data, whole blocks are reserved. */
  #checkReserved(inode: Inode, offsetBytes: number, lengthBytes: number, question: SpaceQuestion): Charge {
    if (fitsInline(inode, offsetBytes, lengthBytes)) return this.#content.checkQuotas(inode, offsetBytes, lengthBytes, question);
    const begin = Math.floor(offsetBytes / blockBytes) * blockBytes;
    const bytes = Math.ceil((offsetBytes + lengthBytes) / blockBytes) * blockBytes - begin;
    return this.#quotas.checkContent(inode, bytes, { offsetBytes: begin, lengthBytes: bytes, question });
  }

  seek(file: FileHandle, offsetBytes: number, whence: number): Awaitable<number> {
    if (whence !== seekData && whence !== seekHole) throw quickError("INVALID", `seek with whence ${whence}`);
    return this.#attempts.run(() => {
      const inode = this.#content.inodeOf(file.ino);
      if (offsetBytes < 0 || offsetBytes >= inode.sizeBytes)
        throw quickError("NO_DEVICE", `nothing at ${offsetBytes} of ${inode.sizeBytes} bytes`);
      if (inode.hasExtents) return this.#remote.seek(file.ino, offsetBytes, whence);
      if (whence === seekHole) return Math.max(offsetBytes, inode.inlineBytes);
      if (offsetBytes < inode.inlineBytes) return offsetBytes;
      throw quickError("NO_DEVICE", `no data after ${offsetBytes}`);
    });
  }

  copy(
    from: FileHandle,
    fromOffsetBytes: number,
    to: FileHandle,
    toOffsetBytes: number,
    lengthBytes: number,
    caller: Caller,
    advance?: QuotaAdvance,
  ): Awaitable<number> {
    if ((from.flags & openAccessMask) === openWriteOnly) throw quickError("BAD_HANDLE", `handle ${from.handle} is not open for reading`);
    if (!canWrite(to) || (to.flags & openAppend) !== 0) throw quickError("BAD_HANDLE", `handle ${to.handle} is not open for plain writing`);
    if (fromOffsetBytes < 0 || toOffsetBytes < 0 || lengthBytes < 0) throw quickError("INVALID", "copy with a negative offset");
    const space = newQuestion();
    return this.#commands.change(() => {
      const source = this.#content.inodeOf(from.ino);
      const target = this.#content.inodeToWrite(to.ino);
      for (const file of [from, to]) this.#locks.refuseIfLost(file);
      to.guard?.(target.xattrNames, toOffsetBytes, this.#state);
      this.#seals.judgeCopyTo(target);
      const length = Math.min(lengthBytes, source.sizeBytes - fromOffsetBytes);
      if (length <= 0) return 0;
      if (source === target && Math.abs(fromOffsetBytes - toOffsetBytes) < length) throw quickError("INVALID", "copy onto itself");
      if (toOffsetBytes + length > fileSizeMax) throw quickError("FILE_TOO_LARGE", `copy of ${length} bytes to ${toOffsetBytes}`);
      // The kernel copies the bytes itself then.
      if (isBacked(source)) throw quickError("CROSS_DEVICE", `inode ${source.ino} has its bytes in a bucket`);
      if (source.hasExtents && !this.#areTogether(source, target))
        throw quickError("CROSS_DEVICE", `inodes ${source.ino} and ${target.ino} are in different shards`);
      if (source.hasExtents) {
        const range = { offsetBytes: toOffsetBytes, lengthBytes: length, question: space };
        const charge = this.#quotas.checkContent(target, Math.min(length, source.allocatedBytes), range, advance);
        this.#share({ source: source.ino }, fromOffsetBytes, caller, target, toOffsetBytes, length);
        charge?.();
      } else this.#copyInline(source, fromOffsetBytes, caller, target, toOffsetBytes, length, space, advance);
      return length;
    });
  }

  /** See `CachedVfs.copyFromView`. */
  copyFromView(from: ViewedRange, to: FileHandle, toOffsetBytes: number, caller: Caller): Awaitable<number> {
    if (!canWrite(to) || (to.flags & openAppend) !== 0) throw quickError("BAD_HANDLE", `handle ${to.handle} is not open for plain writing`);
    if (from.offsetBytes < 0 || toOffsetBytes < 0 || from.lengthBytes < 0) throw quickError("INVALID", "copy with a negative offset");
    const lengthBytes = Math.min(from.lengthBytes, cloneBytesMax);
    const question = newQuestion();
    return this.#commands.change(() => {
      const target = this.#content.inodeToWrite(to.ino);
      this.#locks.refuseIfLost(to);
      to.guard?.(target.xattrNames, toOffsetBytes, this.#state);
      this.#seals.judgeCopyTo(target);
      if (lengthBytes === 0) return 0;
      if (toOffsetBytes + lengthBytes > fileSizeMax) throw quickError("FILE_TOO_LARGE", `copy of ${lengthBytes} bytes to ${toOffsetBytes}`);
      if (!this.#areTogether(from, target))
        throw quickError("CROSS_DEVICE", `inodes ${from.ino} and ${target.ino} are in different shards`);
      const charge = this.#quotas.checkContent(target, Math.min(lengthBytes, from.allocatedBytes ?? Infinity), {
        offsetBytes: toOffsetBytes,
        lengthBytes,
        question,
      });
      this.#share({ cut: from.cut, source: from.ino }, from.offsetBytes, caller, target, toOffsetBytes, lengthBytes);
      charge?.();
      return lengthBytes;
    });
  }

  #share(
    source: Pick<CopyRange, "cut" | "source">,
    sourceOffsetBytes: number,
    caller: Caller,
    target: Inode,
    targetOffsetBytes: number,
    lengthBytes: number,
  ): void {
    const command: CopyRange = {
      type: "copyRange",
      ...source,
      sourceOffsetBytes,
      target: target.ino,
      targetOffsetBytes,
      lengthBytes,
      caller,
      time: this.#commands.now(),
    };
    if (needsSpill(target, { type: "copyRange", offsetBytes: targetOffsetBytes, lengthBytes })) this.#content.spill(target, caller);
    this.#commands.apply(command);
  }

  #areTogether(source: Pick<Inode, "ino">, target: Inode): boolean {
    const { shardCount } = this.#remote.placement;
    return shardOf(source.ino, shardCount) === shardOf(target.ino, shardCount);
  }

  /** The source has inline data up to somewhere and a hole from there to its end. */
  #copyInline(
    source: Inode,
    fromOffsetBytes: number,
    caller: Caller,
    target: Inode,
    toOffsetBytes: number,
    lengthBytes: number,
    space: SpaceQuestion,
    advance: QuotaAdvance | undefined,
  ): void {
    const inline = this.#state.inline(source)?.subarray(fromOffsetBytes, fromOffsetBytes + lengthBytes) ?? noBytes;
    // Everything that may be missing is asked for before the first change.
    this.#state.inline(target);
    // A full server takes inline data from its reserve.
    if (advance === undefined || !fitsInline(target, toOffsetBytes, inline.length)) this.#space.check(inline.length, space);
    const charge =
      advance !== undefined || inline.length === 0
        ? this.#quotas.checkContent(target, inline.length, null, advance)
        : this.#content.checkQuotas(target, toOffsetBytes, inline.length, space);
    const killSetId = caller.uid !== 0;
    const end = toOffsetBytes + lengthBytes;
    const holeBegin = toOffsetBytes + inline.length;
    if (inline.length > 0) this.#content.writeBytes(target, toOffsetBytes, inline, caller, killSetId, true);
    charge?.();
    const punchEnd = Math.min(end, target.sizeBytes);
    if (holeBegin < punchEnd) {
      const what = {
        type: "allocate",
        ino: target.ino,
        action: "punch",
        keepSize: true,
        offsetBytes: holeBegin,
        lengthBytes: punchEnd - holeBegin,
      } as const;
      this.#commands.apply({ ...what, caller, time: this.#commands.now() });
    }
    if (end > target.sizeBytes) {
      const grow = setAttributesOf(target.ino, { sizeBytes: end, killSetId }, { ...caller, groups: null }, this.#commands.now());
      this.#commands.apply(grow);
    }
  }
}

const noBytes: Uint8Array = new Uint8Array(0);
