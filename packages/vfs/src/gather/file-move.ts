/**
 * Gives one file a new inode in the shard of its dedupe home (docs/internals/dedupe.md#gathering).
 *
 * Invariant: a name gets the copy only when that is durable, the file has not changed since the
 * copy began, and no other session has it open. This session holds the lease to write without a
 * break from these checks to the swap, so nobody can open or change the file in between.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { seekHole, trashTimeUs } from "@cfs/namespace";
import type { Inode, Moment, TrashId } from "@cfs/namespace";
import { InodeCopies, isUntouched } from "../applier/inode-copies.ts";
import type { EntryName, LiveTree } from "../applier/live-tree.ts";
import type { Walk } from "../applier/walk.ts";
import type { CachedVfs } from "../cached-vfs.ts";
import type { ChangeTerms } from "../commands/command-runner.ts";
import { openReadWrite } from "../hand-over/handles.ts";
import { swapName } from "../operations/name-swaps.ts";
import { markedTime } from "../ports/ctime-marks.ts";
import type { QuotaRemote } from "../ports/quota-remote.ts";
import type { Caller } from "../ports/vfs.ts";

export interface MoveParts {
  readonly vfs: CachedVfs;
  readonly remote: Pick<QuotaRemote, "fetchPlace">;
  readonly purge: (id: TrashId) => Promise<unknown>;
  readonly nowMs: () => number;
}

export interface StrayFile {
  readonly inode: Inode;
  readonly home: InodeNumber;
  readonly names: [EntryName, ...EntryName[]];
}

/** On a file with several names: its number and that of its copy, for a run after a crash. */
export const copyNote = "trusted.cfs.gathered";
const pieceBytes = 1 << 20;
const blockBytes = 4096;
const swapTriesMax = 8;

const mtimeOf = ({ mtimeSec, mtimeNsec }: Inode): Moment => ({ sec: mtimeSec, nsec: mtimeNsec });
const withoutNote = (inode: Inode): Inode => ({ ...inode, xattrNames: inode.xattrNames.filter((name) => name !== copyNote) });
const changed = (): CfsError => new CfsError("BUSY", "another program has used it meanwhile; run the command again");

export class FileMove {
  readonly #parts: MoveParts;
  readonly #walk: Walk;
  readonly #tree: LiveTree;
  readonly #caller: Caller;
  readonly #file: StrayFile;

  constructor(parts: MoveParts, walk: Walk, file: StrayFile) {
    [this.#parts, this.#walk, this.#file] = [parts, walk, file];
    [this.#tree, this.#caller] = [walk.options.tree, walk.options.caller];
  }

  /** Mounts name their open files when they give the lease back. A lock needs an open file. */
  async mustBeClosed(): Promise<void> {
    const { ino } = this.#file.inode;
    await this.#tree.holding((state) => state.inode(ino));
    if ((await this.#parts.remote.fetchPlace(ino, 0, 0))?.isOpenElsewhere) throw new CfsError("BUSY", "a program has it open");
  }

  async run(onCopied: (bytes: number) => void): Promise<void> {
    const [{ vfs }, { inode, names, home }, tree, caller] = [this.#parts, this.#file, this.#tree, this.#caller];
    await this.mustBeClosed();
    const earlier = await this.#earlierCopy();
    if (earlier !== null) return this.#rejoin(earlier);
    // Without a name it goes with the session.
    const node = { kind: "file", mode: 0o600, umask: 0, rdev: 0, target: null, beside: home } as const;
    const { entry, file } = await vfs.createUnnamed(names[0].parent, node, openReadWrite, caller);
    const copy = entry.attributes.ino;
    try {
      if (names.length > 1) await tree.setXattr(inode.ino, copyNote, Buffer.from(`${inode.ino} ${copy}`), caller);
      const from = await this.#marked();
      for await (const [at, bytes] of this.#pieces(from)) {
        await tree.write(copy, at, bytes, caller);
        onCopied(bytes.length);
      }
      await tree.setAttributes(copy, { sizeBytes: from.sizeBytes }, caller);
      const copies = new InodeCopies(this.#walk);
      await copies.copyAttributes(from, copy);
      await copies.copyFlags(from, copy);
      await this.#walk.settle();
      if (!isUntouched(from, await tree.existing(from.ino))) throw changed();
      if ((await tree.allocatedBytes(copy)) + blockBytes <= from.allocatedBytes)
        throw new CfsError("NOT_PERMITTED", "a copy would lose the space that fallocate has reserved");
      await this.#replace(from, copy);
    } finally {
      await vfs.release(file.handle);
      vfs.forget(copy, 1);
    }
  }

  async #marked(): Promise<Inode> {
    const { inode, names } = this.#file;
    const ctime = markedTime(this.#parts.nowMs(), "seen");
    await this.#tree.setAttributes(inode.ino, { ctime }, this.#caller);
    const from = await this.#tree.existing(inode.ino);
    if (from.ctimeNsec !== ctime.nsec || from.nlink !== names.length || from.flags !== inode.flags) throw changed();
    return withoutNote(from);
  }

  async #read(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<Buffer> {
    const read = await this.#tree.read(ino, offsetBytes, lengthBytes);
    const bytes = Buffer.concat(read.parts);
    read.release();
    if (bytes.length !== lengthBytes) throw changed();
    return bytes;
  }

  /** All but the holes. */
  async *#pieces({ ino, sizeBytes }: Inode): AsyncGenerator<[offsetBytes: number, bytes: Buffer]> {
    for (let [at, end] = [0, 0]; at < sizeBytes;) {
      await this.#walk.step(0);
      try {
        if (at === end) end = await this.#tree.seek(ino, (at = await this.#tree.seekData(ino, at)), seekHole);
      } catch (reason) {
        if (reason instanceof CfsError && reason.code === "NO_DEVICE") return;
        throw reason;
      }
      const lengthBytes = Math.min(end - at, pieceBytes - (at % pieceBytes));
      yield [at, await this.#read(ino, at, lengthBytes)];
      at += lengthBytes;
    }
  }

  /** The copy that has got some of the names in an interrupted run. */
  async #earlierCopy(): Promise<Inode | null> {
    const { ino, xattrNames } = this.#file.inode;
    const note = xattrNames.includes(copyNote) ? await this.#tree.xattr(ino, copyNote) : null;
    const [of, copy = 0] = Buffer.from(note ?? [])
      .toString()
      .split(" ")
      .map(Number);
    return of === ino && copy !== ino && Number.isSafeInteger(copy) && copy > 0 ? this.#tree.inode(copy as InodeNumber) : null;
  }

  async #rejoin(copy: Inode): Promise<void> {
    const from = await this.#marked();
    let isSame =
      copy.kind === "file" && copy.sizeBytes === from.sizeBytes && (await new InodeCopies(this.#walk).hasAttributesOf(from, copy));
    for (const [one, other] of [
      [from, copy],
      [copy, from],
    ] as const)
      if (isSame) for await (const [at, bytes] of this.#pieces(one)) isSame &&= bytes.equals(await this.#read(other.ino, at, bytes.length));
    if (isSame) return this.#replace(from, copy.ino);
    await this.#tree.setXattr(from.ino, copyNote, null, this.#caller);
    throw new CfsError("BUSY", "an interrupted run has split its hard links, and one part has changed since; they stay two files");
  }

  async #replace(from: Inode, copy: InodeNumber): Promise<void> {
    const [{ names }, tree] = [this.#file, this.#tree];
    // With all leases and records at hand, the names change without a wait between them.
    const hold = (state: Parameters<ChangeTerms["holds"]>[0]): object | undefined => {
      for (const { parent, name } of names) {
        if (state.inode(parent) === null || state.dirent(parent, name)?.ino !== from.ino) throw changed();
        state.dirent(parent, swapName);
      }
      const now = state.inode(from.ino);
      if (state.inode(copy) === null || now === null || !isUntouched(from, now)) throw changed();
      return tree.tenureOf(from.ino);
    };
    for (let count = 0; count < swapTriesMax; count++) {
      for (const ino of [copy, ...names.map(({ parent }) => parent)]) await tree.borderOf(ino);
      const tenure = await tree.holding(hold);
      await this.mustBeClosed();
      if (tenure === undefined || tenure !== (await tree.holding(hold))) continue;
      const swaps = names.map((at) => this.#swap(at, copy, tenure));
      await Promise.allSettled(swaps);
      if ((await Promise.all(swaps)).every(Boolean)) return;
    }
    throw changed();
  }

  /** The swap carries the mtime of the directory as its time, so not even a crash changes that. */
  async #swap({ parent, name }: EntryName, copy: InodeNumber, tenure: object): Promise<boolean> {
    const [{ vfs, purge }, { ino }, tree, caller] = [this.#parts, this.#file.inode, this.#tree, this.#caller];
    const time = { sec: 0, nsec: 0 };
    const holds: ChangeTerms["holds"] = (state) => {
      const directory = state.inode(parent);
      if (directory !== null) Object.assign(time, mtimeOf(directory));
      return true;
    };
    const isExpected = (now: { readonly ino: InodeNumber } | null): boolean => now?.ino === ino && tree.tenureOf(ino) === tenure;
    if (!(await tree.under({ time, holds }, () => vfs.swaps.swap({ parent, name, ino: copy, isExpected }, caller)))) return false;
    // NFS clients and backup programs learn of the new inode by these ctimes.
    for (const one of [parent, copy]) await tree.setAttributes(one, {}, caller);
    await this.#walk.settle();
    // After an outage of this session the swap was made again, under another lease.
    if ((await this.#parts.remote.fetchPlace(ino, 0, 0))?.isOpenElsewhere)
      throw new CfsError("BUSY", "it was replaced during an outage, and a program may still write to the old file; see: lsof +L1");
    await purge({ parent, name, ino, timeUs: trashTimeUs(time) });
    return true;
  }
}
