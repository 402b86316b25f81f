/**
 * Makes sure that the kernel knows the size of a file that another mount has extended, and that it
 * learns no size before the bytes up to there are right.
 *
 * A read through the page cache, and SEEK_END, end at the size in the kernel's inode. The kernel
 * sends a GETATTR first. But it ignores the reply if the file was invalidated since the request
 * began (attr_version in fs/fuse/inode.c), and each release of a lease does that. FUSE_NOTIFY_STORE
 * raises the size in any case. So the reply waits for such a message.
 *
 * The message leaves an empty page that splits the next read-ahead. After a cut, the kernel could
 * then take the end from the wrong part. It also voids the replies that would lower the size. So it
 * is sent only if the size may have grown. A reader of that page can also be stopped with it in its
 * hands, and take its zeros for later bytes (filemap_read_folio in mm/filemap.c). So the page is
 * dropped again where that does no harm.
 *
 * A write can leave wrong pages until it is answered: the zeros behind the old end, or an append
 * at the wrong place. The new size would let programs read them. So it waits for such writes.
 * An append through the page cache is in its page long before its request comes. So the size of a
 * file with such appends rises only between two writes.
 *
 * A reply that raises the size also has the kernel zero the last page behind that size, some time
 * later (truncate_pagecache in fuse_change_attributes). By then the page can hold the next write.
 * So the message comes first for a direct write of this mount too, whose caller may not have raised
 * the size yet.
 */
import { waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import type { Awaitable, Entry, Vfs } from "@cfs/vfs";
import type { DirectWrites } from "./direct-writes.ts";
import type { Notice } from "./invalidate.ts";
import { LastPages, lockMsMax } from "./last-pages.ts";
import type { LastPagesParts } from "./last-pages.ts";

export interface KernelSizesParts extends LastPagesParts {
  readonly vfs: Pick<Vfs, "isShared" | "isOpen" | "isOpenForWriting" | "knownSizeBytes" | "mayDropLastPage">;
  readonly holdsFileLock: (threadId: number, clock: Clock) => Awaitable<boolean | null>;
  readonly directWrites: Pick<DirectWrites, "mayLeavePages">;
}

interface Known {
  /** The kernel's size is at least this, when `raising` has ended. */
  sizeBytesMin: number;
  raising: Promise<void> | null;
}

const none: Promise<unknown>[] = [];

export class KernelSizes {
  readonly lastPages: LastPages;
  readonly #parts: KernelSizesParts;
  /** Only of open files. */
  readonly #known: Map<InodeNumber, Known> = new Map();
  /** Writes without an answer, and whether each has bypassed the page cache. */
  readonly #writes: Map<InodeNumber, Map<Promise<unknown>, boolean>> = new Map();
  /** Open files to which a program has appended through the page cache. */
  readonly #appended: Set<InodeNumber> = new Set();
  /** Those of them with an append whose request has not come. */
  readonly #begun: Map<InodeNumber, PromiseWithResolvers<void>> = new Map();

  /** Of files that are open for writing: the thread of the last direct write. */
  readonly #directWriters: Map<InodeNumber, number> = new Map();
  /** Resolves when the raises that wait for no lock have ended. */
  readonly #raises: Map<InodeNumber, Promise<unknown>> = new Map();

  /** Raises that have not sent their message yet. */
  readonly #waiting: Set<{ readonly ino: InodeNumber; sizeBytes: number }> = new Set();

  /**
   * Open files with a raise that has waited for their lock, and so may have followed a truncate.
   */
  readonly #raisedLate: Set<InodeNumber> = new Set();

  constructor(parts: KernelSizesParts) {
    this.#parts = parts;
    this.lastPages = new LastPages(parts);
  }

  appendsThroughCache(ino: InodeNumber): void {
    this.#appended.add(ino);
    this.#begun.get(ino)?.resolve();
    this.#begun.delete(ino);
  }

  /**
   * An append through the page cache has chosen its offset, and waits for `answer`. Not each kernel
   * lets a message wait for its lock. So no size rises until its request has had time to come.
   */
  appendBegins(ino: InodeNumber, answer: Promise<unknown>): void {
    const sent = this.#begun.get(ino) ?? Promise.withResolvers<void>();
    const ended = Promise.allSettled([answer]).then(() => waitAtMost(this.#parts.clock, lockMsMax, sent.promise));
    this.#appended.add(ino);
    this.#begun.set(ino, sent);
    this.#note(ino, false, ended);
  }

  writesDirectly(ino: InodeNumber, threadId: number): void {
    this.#directWriters.set(ino, threadId);
  }

  /** A thread that asks has returned from its own write, so the kernel has that size. */
  #mayLag(ino: InodeNumber, threadId: number): boolean {
    const writer = this.#directWriters.size === 0 ? undefined : this.#directWriters.get(ino);
    if (writer !== undefined && (writer !== threadId || threadId === 0)) return true;
    return this.#isOpenAndShared(ino);
  }

  #isOpenAndShared(ino: InodeNumber): boolean {
    const { vfs } = this.#parts;
    return vfs.isOpen !== undefined && vfs.isShared(ino) && vfs.isOpen(ino);
  }

  #raisingOf({ attributes: { ino, kind, sizeBytes } }: Entry, threadId: number): Promise<void> | null {
    return kind === "file" && this.#mayLag(ino, threadId) ? this.raise(ino, sizeBytes) : null;
  }

  #mayBeMisplaced(ino: InodeNumber): boolean {
    return this.#appended.size > 0 && this.#appended.has(ino) && this.#parts.vfs.isShared(ino);
  }

  /** Notes a direct write, or an append through the page cache. Returns `answer`. */
  writing(ino: InodeNumber, isDirect: boolean, answer: Awaitable<number>): Awaitable<number> {
    if (answer instanceof Promise) this.#note(ino, isDirect, answer);
    return answer;
  }

  #note(ino: InodeNumber, isDirect: boolean, answer: Promise<unknown>): void {
    const writes = this.#writes.get(ino) ?? new Map<Promise<unknown>, boolean>();
    const end = (): void => void (writes.delete(ended) && writes.size === 0 && this.#writes.delete(ino));
    const ended: Promise<void> = answer.then(end, end);
    this.#writes.set(ino, writes.set(ended, isDirect));
  }

  #inTheWay(ino: InodeNumber): Promise<unknown>[] {
    const writes = this.#writes.size === 0 ? undefined : this.#writes.get(ino);
    if (writes === undefined) return none;
    const hasPages = this.#parts.directWrites.mayLeavePages(ino);
    return [...writes].filter(([, isDirect]) => hasPages || !isDirect).map(([ended]) => ended);
  }

  /** Whether a reply may show the size now. */
  isSafe({ attributes: { ino, kind } }: Entry): boolean {
    return kind !== "file" || (this.#inTheWay(ino).length === 0 && !this.#mayBeMisplaced(ino) && !this.#mayLag(ino, 0));
  }

  /** The entry, when a reply may show its size. Its lease may have ended during a wait. */
  whenSafe(result: Awaitable<Entry>, threadId = 0): Awaitable<Entry> {
    if (result instanceof Promise) return result.then((entry) => this.whenSafe(entry, threadId));
    return this.#after(result, this.#raisingOf(result, threadId));
  }

  #after(entry: Entry, raising: Promise<void> | null): Awaitable<Entry> {
    const writes = this.#inTheWay(entry.attributes.ino);
    if (writes.length === 0 && raising === null) return entry;
    return Promise.all([raising, ...writes]).then(() => ({ ...entry, validity: { attributesMs: 0, entryMs: 0 } }));
  }

  /** The same for a request whose caller may hold the lock of the file. */
  whenKnown(result: Awaitable<Entry>, threadId = 0): Awaitable<Entry> {
    if (result instanceof Promise) return result.then((entry) => this.whenKnown(entry, threadId));
    const { ino } = result.attributes;
    const raising = this.#raisingOf(result, threadId);
    if (raising === null) return this.#after(result, null);
    if (this.#mayBeMisplaced(ino)) return this.#after(result, this.#unlessLockedBy(threadId, ino, raising));
    const safe = this.#after(result, null);
    return raising.then(() => safe);
  }

  /** The same for a caller that holds that lock. A raise between two writes would wait for it. */
  whenKnownUnderLock(result: Awaitable<Entry>, threadId: number): Awaitable<Entry> {
    if (result instanceof Promise) return result.then((entry) => this.whenKnownUnderLock(entry, threadId));
    const { ino } = result.attributes;
    return this.#appended.has(ino) ? result : this.lastPages.holding(ino, this.whenSafe(result, threadId));
  }

  /**
   * The answer to a fallocate that reaches `endBytes`. Afterwards the kernel zeroes its pages from
   * the size that it knows up to there, so it gets that size first.
   */
  allocating(ino: InodeNumber, endBytes: number, answer: Awaitable<void>): Awaitable<void> {
    if (!(answer instanceof Promise) && !this.#isOpenAndShared(ino)) return answer;
    const raise = async (): Promise<void> => {
      await answer;
      if (!this.#isOpenAndShared(ino)) return;
      await this.#sendNow(ino, endBytes, this.lastPages.areHidden(ino, endBytes));
    };
    return this.lastPages.holding(ino, raise());
  }

  /** No write can begin while the caller holds the lock, so the size may rise at once. */
  async #unlessLockedBy(threadId: number, ino: InodeNumber, raising: Promise<void>): Promise<void> {
    const { clock, holdsFileLock } = this.#parts;
    let isRaised = false;
    const raised = raising.then(() => void (isRaised = true));
    if ((await holdsFileLock(threadId, clock)) !== true) await waitAtMost(clock, lockMsMax, raised);
    if (isRaised || (await holdsFileLock(threadId, clock)) === false) return raised;
    await Promise.all(this.#inTheWay(ino));
    const sizeBytes = this.#known.get(ino)?.sizeBytesMin ?? 0;
    if (sizeBytes > 0) await this.#sendNow(ino, sizeBytes);
  }

  /** Null if the kernel has at least this size already. */
  raise(ino: InodeNumber, sizeBytes: number): Promise<void> | null {
    const last = this.#known.get(ino);
    if (sizeBytes === 0 || (last !== undefined && last.sizeBytesMin >= sizeBytes)) return last?.raising ?? null;
    const known: Known = { sizeBytesMin: sizeBytes, raising: null };
    known.raising = this.#send(ino, sizeBytes).then(() => void (known.raising = null));
    if (this.#parts.vfs.isOpen?.(ino) === true) this.#known.set(ino, known);
    return known.raising;
  }

  #sendNow(ino: InodeNumber, sizeBytes: number, uncovers = false): Promise<void> {
    const { vfs, invalidator, pageBytes } = this.#parts;
    const raised = uncovers ? this.lastPages.uncover(ino, sizeBytes) : invalidator.invalidate({ kind: "size", ino, sizeBytes });
    const offsetBytes = Math.floor((sizeBytes - 1) / pageBytes) * pageBytes;
    const lastPage = { kind: "pages", ino, offsetBytes, lengthBytes: pageBytes, lane: "unlessLocked" } as const;
    const raising = raised.then(() => (vfs.mayDropLastPage?.(ino, sizeBytes) === true ? invalidator.invalidate(lastPage) : undefined));
    const all: Promise<unknown> = Promise.all([this.#raises.get(ino), raising]).then(
      () => this.#raises.get(ino) === all && this.#raises.delete(ino),
    );
    this.#raises.set(ino, all);
    return raising;
  }

  /** Before a lease goes back, the raises under way must arrive. Later one could undo a cut. */
  afterRaises(what: Notice, told: Promise<void>): Promise<void> {
    const raises = what.kind === "inode" || (what.kind === "pages" && what.lengthBytes === 0) ? this.#raises.get(what.ino) : undefined;
    return raises === undefined ? told : raises.then(() => told);
  }

  /**
   * For a direct append whose pages are gone, and whose caller still holds the lock of the file.
   * The kernel would put the next one at `endBytes`, also if this one has landed behind that.
   */
  appended(ino: InodeNumber, endBytes: number): Promise<void> | null {
    const sizeBytes = this.#parts.vfs.knownSizeBytes?.(ino) ?? 0;
    return sizeBytes > endBytes ? this.#sendNow(ino, sizeBytes) : null;
  }

  /**
   * The result of a truncate, when no earlier raise can undo it. The next append goes where the
   * kernel says, unless the file is shared.
   */
  afterCut<T>(ino: InodeNumber, sizeBytes: number, result: Awaitable<T>): Awaitable<T> {
    if (result instanceof Promise) return result.then((value) => this.afterCut(ino, sizeBytes, value));
    this.#endsAt(ino, sizeBytes);
    this.told(ino, sizeBytes);
    const raises = this.#raises.size === 0 ? undefined : this.#raises.get(ino);
    return raises === undefined ? result : raises.then(() => result);
  }

  /** It reads the size after the wait, because the file may have been cut meanwhile. */
  async #send(ino: InodeNumber, wantedBytes: number): Promise<void> {
    const [{ vfs, invalidator }, raise] = [this.#parts, { ino, sizeBytes: wantedBytes }];
    this.#waiting.add(raise);
    await Promise.all(this.#inTheWay(ino));
    // An append that had only begun has sent its request by now.
    if (this.#mayBeMisplaced(ino)) await Promise.all(this.#inTheWay(ino));
    const uncovers = vfs.isOpenForWriting(ino) && vfs.isShared(ino) && this.lastPages.areHidden(ino, raise.sizeBytes);
    if (uncovers && !this.#mayBeMisplaced(ino)) await this.lastPages.passWrites(ino).then(() => Promise.all(this.#inTheWay(ino)));
    this.#waiting.delete(raise);
    const { sizeBytes } = raise;
    if (sizeBytes === 0) return;
    if (this.#mayBeMisplaced(ino)) {
      this.#raisedLate.add(ino);
      await invalidator.passWrites(ino, { kind: "size", ino, sizeBytes });
    } else await this.#sendNow(ino, sizeBytes, uncovers);
    this.lastPages.raised(ino, Math.min(sizeBytes, this.#known.get(ino)?.sizeBytesMin ?? 0));
  }

  /** Then an append must not trust the offset of the kernel. */
  mayBeTooLarge(ino: InodeNumber): boolean {
    return this.#raisedLate.size > 0 && this.#raisedLate.has(ino);
  }

  /**
   * A READ for the page cache comes back short, which may show a cut by another mount. But it ends
   * at the size from its start, and this mount may have appended since.
   */
  readEnds(ino: InodeNumber, endBytes: number): void {
    const sizeBytes = this.#waiting.size === 0 ? undefined : this.#parts.vfs.knownSizeBytes?.(ino);
    if (sizeBytes !== undefined) this.#endsAt(ino, Math.max(endBytes, sizeBytes));
    this.told(ino, endBytes);
  }

  /**
   * The file ends here now. A reply with attributes does not show that, because it may have waited.
   */
  #endsAt(ino: InodeNumber, sizeBytes: number): void {
    if (this.#waiting.size > 0)
      for (const raise of this.#waiting) if (raise.ino === ino) raise.sizeBytes = Math.min(raise.sizeBytes, sizeBytes);
  }

  /** The kernel may take this size from a reply. */
  told(ino: InodeNumber, sizeBytes: number): void {
    this.lastPages.told(ino, sizeBytes);
    const known = this.#known.size === 0 ? undefined : this.#known.get(ino);
    if (known !== undefined) known.sizeBytesMin = Math.min(known.sizeBytesMin, sizeBytes);
  }

  /** A descriptor of the file was closed. */
  released(ino: InodeNumber): void {
    if (this.#parts.vfs.isOpen?.(ino) !== true) {
      this.#known.delete(ino);
      this.#raisedLate.delete(ino);
      this.lastPages.closed(ino);
    }
    if (this.#appended.size + this.#directWriters.size === 0 || this.#parts.vfs.isOpenForWriting(ino)) return;
    this.#appended.delete(ino);
    this.#begun.delete(ino);
    this.#directWriters.delete(ino);
  }
}
