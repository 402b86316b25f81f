/**
 * FUSE passthrough: the kernel reads whole files from the cache without the mount.
 *
 * Nothing calls an open descriptor back. So only files that cannot change get a backing file: those
 * of snapshots, and those whose retention lasts for long. A legal hold can end at any moment.
 * Invariant: no descriptor that can write has a backing file, because a map would change the cache.
 */
import { constants, fstatSync } from "node:fs";
import { constants as system } from "node:os";
import type { BlockCache, OpenWhole } from "@cfs/client";
import { CfsError, errnoName, waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { closeBacking, openBacking } from "@cfs/native/files";
import { overridden, retentionOf } from "@cfs/vfs";
import type { Awaitable, BrowsingVfs, Caller, Entry, HandOver, OpenFile, StoredFile, Vfs } from "@cfs/vfs";
import { Backings } from "./backings.ts";

export interface PassthroughParts {
  readonly vfs: BrowsingVfs;
  readonly cache: BlockCache;
  readonly clock: Clock;
  readonly deviceFd: number;
  readonly handOver?: HandOver | undefined;
}

type Created = { entry: Entry; file: OpenFile };

const retentionSecMin = 30 * 86_400;
/** A longer check goes on, and a later open has its result. */
const verifyMs = 1_000;
const writingFlags = constants.O_WRONLY | constants.O_RDWR | constants.O_TRUNC;

/** Returns the same promise, because `withdraw` knows that one. Its owner reports a failure. */
function watched<T>(result: Awaitable<T>, onResult: (value: T) => void): Awaitable<T> {
  if (result instanceof Promise) result.then(onResult, () => undefined);
  else onResult(result);
  return result;
}

/** Empty for a failure that says nothing about the next file. */
function whyRefused(errno: number): string {
  if (errno === system.errno.EBADF || errno === system.errno.ENOMEM) return "";
  if (errno === system.errno.EPERM) return "it needs root with CAP_SYS_ADMIN, outside a user namespace";
  if (errno === system.errno.ELOOP) return "the cache lies on a stacked file system, such as overlayfs";
  return `the kernel refuses the files of the cache (${errnoName(errno)})`;
}

export class Passthrough {
  /** What the kernel gets. */
  readonly vfs: Vfs;
  readonly #parts: PassthroughParts;
  readonly #backings: Backings;

  constructor(parts: PassthroughParts) {
    const { vfs, deviceFd, handOver } = parts;
    this.#parts = parts;
    this.#backings = new Backings((id) => closeBacking(deviceFd, id), handOver);
    this.vfs = overridden(vfs, {
      open: (ino, flags, caller) => this.#open(ino, flags, caller),
      create: (...args) => this.#count(vfs.create(...args)),
      createUnnamed: (...args) => this.#count(vfs.createUnnamed(...args)),
      release: (handle) => {
        this.#backings.released(handle);
        return vfs.release(handle);
      },
    });
  }

  /** After INIT. The kernel checks the right of the caller before it looks at the descriptor. */
  begin(isNegotiated: boolean): void {
    const { cache, deviceFd } = this.#parts;
    cache.whyNoPassthrough = isNegotiated ? whyRefused(-openBacking(deviceFd, -1)) : "it needs Linux 6.9 with CONFIG_FUSE_PASSTHROUGH";
  }

  #count(created: Awaitable<Created>): Awaitable<Created> {
    return watched(created, ({ entry, file }) => this.#backings.opened(file.handle, entry.attributes.ino));
  }

  #open(ino: InodeNumber, flags: number, caller: Caller): Awaitable<OpenFile> {
    const isWriting = (flags & writingFlags) !== 0;
    if (isWriting && ino > 0 && this.#backings.of(ino) !== undefined)
      throw new CfsError("NOT_PERMITTED", `inode ${ino} is open under its retention`);
    const opening = this.#parts.vfs.open(ino, flags, caller);
    if (isWriting) return watched(opening, ({ handle }) => this.#backings.opened(handle, ino));
    return opening instanceof Promise ? opening.then((file) => this.#choose(ino, file)) : this.#choose(ino, opening);
  }

  #choose(ino: InodeNumber, file: OpenFile): Awaitable<OpenFile> {
    const { vfs, cache } = this.#parts;
    const isBacked = this.#backings.of(ino) !== undefined;
    if (!isBacked && (cache.whyNoPassthrough !== "" || this.#backings.isOpen(ino))) return this.#answer(ino, file, null);
    const stored = vfs.storedFile(file.handle);
    const isRuledOut = stored === null || (!(stored instanceof Promise) && !cache.wholes.takes(stored));
    return isRuledOut && !isBacked ? this.#answer(ino, file, null) : this.#chooseLater(ino, file, stored);
  }

  async #chooseLater(ino: InodeNumber, file: OpenFile, finding: Awaitable<StoredFile | null>): Promise<OpenFile> {
    const { vfs, clock } = this.#parts;
    let whole: OpenWhole | null = null;
    try {
      const stored = await finding;
      const fixedSec = ino < 0 ? Infinity : (await retentionOf(vfs, ino)).untilSec - clock.wallTime().sec;
      if (fixedSec <= 0 && this.#backings.of(ino) !== undefined)
        throw new CfsError("TEXT_BUSY", `the retention of inode ${ino} has ended, and a program still reads it from the cache`);
      if (stored !== null && fixedSec >= retentionSecMin) whole = await this.#openWhole(stored);
      return this.#answer(ino, file, stored?.isCurrent() === true ? whole : null);
    } catch (reason) {
      await vfs.release(file.handle);
      throw reason;
    } finally {
      whole?.close();
    }
  }

  async #openWhole(file: StoredFile): Promise<OpenWhole | null> {
    const { cache, clock } = this.#parts;
    const state: { whole: OpenWhole | null; isLate: boolean } = { whole: null, isLate: false };
    const opening = cache.wholes.open(file).then((whole) => (state.isLate ? whole?.close() : (state.whole = whole)));
    await waitAtMost(clock, verifyMs, opening);
    state.isLate = true;
    return state.whole;
  }

  #answer(ino: InodeNumber, file: OpenFile, whole: OpenWhole | null): OpenFile {
    if (whole !== null && !this.#backings.isOpen(ino)) this.#register(ino, whole);
    this.#backings.opened(file.handle, ino);
    const backing = this.#backings.of(ino);
    if (backing === undefined) return file;
    // The backing file of other descriptors may be damaged by now. Then the reads come here.
    const isVerified = whole !== null && diskInoOf(whole) === backing.diskIno;
    if (isVerified) this.#parts.cache.counts.passthroughOpenCount++;
    return { ...file, direct: !isVerified, backingId: backing.id };
  }

  #register(ino: InodeNumber, whole: OpenWhole): void {
    const id = openBacking(this.#parts.deviceFd, whole.fd);
    if (id > 0) this.#backings.add(ino, { id, diskIno: diskInoOf(whole) });
    else this.#parts.cache.whyNoPassthrough = whyRefused(-id);
  }
}

/** NaN, which equals nothing, if the disk has failed. */
function diskInoOf({ fd }: OpenWhole): number {
  try {
    return fstatSync(fd).ino;
  } catch {
    return Number.NaN;
  }
}
