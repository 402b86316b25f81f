/**
 * What the kernel may have in its page cache, and how it drops that.
 *
 * The kernel keeps pages locked until their request is answered, and a drop waits at each locked
 * page. The request may itself wait for the drop, because it needs another lease. So a drop goes
 * around such pages. They are not valid, so no program can read them:
 *  - A read has locked all its pages.
 *  - A write has locked its last page if that is not valid. Only the kernel knows this, so the drop
 *    of that page ends when it sleeps on the lock.
 *  - A lock covers a whole folio, which can reach beyond the request (folio-parts.ts).
 *  - A dirty page is valid. Its request is answered early instead (mapped-writes.ts).
 *
 * Invariant: pages count as gone only when the kernel has ended their drop.
 */
import type { InodeNumber } from "@cfs/core";
import { mustWait } from "../ports/miss.ts";
import type { Invalidation } from "../ports/vfs.ts";
import { partsBetweenLocks } from "./folio-parts.ts";

/** Bytes of a file that the kernel may have in its page cache. A length of 0 means to the end. */
export type Pages = Invalidation & { readonly kind: "pages" };

export interface KernelPagesParts {
  readonly invalidate: (what: Invalidation, done: () => void) => void;
  readonly isOpen: (ino: InodeNumber) => boolean;
}

export interface KernelPagesOptions {
  readonly pageBytes: number;
  readonly folioBytesMax?: number;
}

export interface PageRequest {
  readonly pages: Pages;
  /** A direct write or a truncate holds no page, but can keep the kernel from sending requests. */
  readonly kind: "read" | "write" | "writeBack" | "direct";
  /** Its step has run, so its pages may become valid. */
  hasRun: boolean;
  /** Of a read: it has its lease, and waits only for a record. So a drop can wait for it. */
  isFetching?: boolean;
  /** A drop was under way at some time since the request came. */
  hasMetDrop?: boolean;
  /** Of a write-back: has it answered as soon as possible. */
  hurry?: () => void;
  /** Of a write: lets it fail if it has not run. */
  withdraw?: () => void;
}

interface FilePages {
  /** Those without an answer, each with a promise of it that never rejects. */
  readonly requests: Map<PageRequest, Promise<void>>;
  /** Each hears of the requests that begin to wait. */
  readonly drops: Set<(request: PageRequest) => void>;
  /** Invalidations that have not ended. One that hangs can outlast its drop. */
  toldCount: number;
  fillCount: number;
  dropCount: number;
  /** Of the last write through the page cache. */
  writtenEndBytes?: number;
  /** `fillCount` at the begin of the last drop of all pages that has ended. */
  droppedCount: number;
  /** What was read since the first drop after the last write. Null without such a drop. */
  refilled: { beginBytes: number; endBytes: number } | null;
  /** The largest size under an earlier lease. The kernel may still have it. */
  sizeBytesMax: number;
  isSizeUnknown: boolean;
  /** The reads that `isNewReadAhead` has found since the last drop. */
  aheadOfCut?: Pages[] | undefined;
}

export function allPagesOf(ino: InodeNumber): Pages {
  return { kind: "pages", ino, offsetBytes: 0, lengthBytes: 0 };
}

function endOf({ offsetBytes, lengthBytes }: Pages): number {
  return lengthBytes === 0 ? Infinity : offsetBytes + lengthBytes;
}

export function overlap(one: Pages, other: Pages): boolean {
  return one.offsetBytes < endOf(other) && other.offsetBytes < endOf(one);
}

export class KernelPages {
  readonly #parts: KernelPagesParts;
  readonly #pageBytes: number;
  readonly #folioBytesMax: number;
  /** Only of files that are open, or being dropped. */
  readonly #files: Map<InodeNumber, FilePages> = new Map();
  /** Hears of `abandon`. Its result is called when the pages are gone. */
  onAbandon: (ino: InodeNumber) => () => void = () => () => undefined;

  constructor(parts: KernelPagesParts, { pageBytes, folioBytesMax = 0 }: KernelPagesOptions) {
    this.#parts = parts;
    this.#pageBytes = pageBytes;
    this.#folioBytesMax = Math.max(pageBytes, folioBytesMax);
  }

  #fileOf(ino: InodeNumber): FilePages {
    const known = this.#files.get(ino);
    if (known !== undefined) return known;
    const counts = { toldCount: 0, fillCount: 0, dropCount: 0, droppedCount: 0, sizeBytesMax: 0 };
    const file: FilePages = { requests: new Map(), drops: new Set(), refilled: null, isSizeUnknown: false, ...counts };
    this.#files.set(ino, file);
    return file;
  }

  /** Call it whenever the file may have lost its last handle. */
  closed(ino: InodeNumber): void {
    if (this.#files.get(ino)?.drops.size === 0 && !this.#parts.isOpen(ino)) this.#files.delete(ino);
  }

  /** A request has filled pages of the open file, and no drop of all pages has followed. */
  mayHaveAny(ino: InodeNumber): boolean {
    const file = this.#files.get(ino);
    return file !== undefined && file.fillCount > file.droppedCount;
  }

  isDropping(ino: InodeNumber): boolean {
    return (this.#files.get(ino)?.drops.size ?? 0) > 0;
  }

  /** Inside the step of a request, when it has succeeded. */
  filled({ kind, pages }: Pick<PageRequest, "kind" | "pages">): void {
    const file = this.#fileOf(pages.ino);
    file.fillCount++;
    if (kind === "write") file.writtenEndBytes = endOf(pages);
    if (kind !== "read" || file.refilled === null) return;
    file.refilled.beginBytes = Math.min(file.refilled.beginBytes, pages.offsetBytes);
    file.refilled.endBytes = Math.max(file.refilled.endBytes, endOf(pages));
  }

  /**
   * The kernel puts the bytes of a write into its pages, unlocks them, and only then sends the
   * request. True if a drop and a read may have brought the old bytes back in between. Call it once
   * for each write. The kernel sends one such write of a file at a time.
   */
  mayLack(written: Pages): boolean {
    const file = this.#files.get(written.ino);
    const refilled = file?.refilled ?? null;
    if (file === undefined || refilled === null) return false;
    if (file.drops.size === 0 && file.toldCount === 0) file.refilled = null;
    return refilled.beginBytes < endOf(written) && written.offsetBytes < refilled.endBytes;
  }

  /**
   * Inside the step of a read: it must not fill the pages of a waiting write with the old bytes.
   */
  mustFollowWrites(read: Pages): void {
    for (const [{ kind, hasRun, pages }, answered] of this.#files.get(read.ino)?.requests ?? [])
      if (kind === "write" && !hasRun && overlap(pages, read)) mustWait(() => answered, true);
  }

  /** Notes a request that is not answered at once. */
  hold(request: PageRequest, answer: Promise<unknown>): void {
    const { requests, drops } = this.#fileOf(request.pages.ino);
    const end = (): void => void requests.delete(request);
    requests.set(request, answer.then(end, end));
    request.hasMetDrop = drops.size > 0;
    for (const onRequest of drops) onRequest(request);
  }

  /**
   * A step of the read has to wait. While it has waited only for records, it keeps the lease here.
   * Otherwise its answer could show a cut that came after the request.
   */
  waits(request: PageRequest, isForRecord: boolean): void {
    const wasFetching = request.isFetching === true;
    request.isFetching = isForRecord && request.isFetching !== false;
    if (!wasFetching || request.isFetching) return;
    for (const onRequest of this.#files.get(request.pages.ino)?.drops ?? []) onRequest(request);
  }

  /** The lease of the open file ends. Infinity: nobody knows which size the kernel has. */
  mayKeepSize(ino: InodeNumber, sizeBytes: number): void {
    const file = this.#fileOf(ino);
    if (sizeBytes === Infinity) file.isSizeUnknown = true;
    else file.sizeBytesMax = Math.max(file.sizeBytesMax, sizeBytes);
  }

  /**
   * Whether the kernel may not have learned yet that another mount has cut the file to this size.
   */
  mayHaveMore(ino: InodeNumber, sizeBytes: number): boolean {
    return (this.#files.get(ino)?.sizeBytesMax ?? 0) > sizeBytes;
  }

  /**
   * The kernel asks for the attributes. Call the result with the size in the answer, and it returns
   * whether that shows a cut. The kernel takes the size unless a drop comes in between, also one
   * just before the request or just after the answer. Null if it does not matter.
   */
  asksForSize(ino: InodeNumber): ((sizeBytes: number) => boolean) | null {
    const file = this.#files.size === 0 ? undefined : this.#files.get(ino);
    if (file === undefined || file.sizeBytesMax === 0) return null;
    const dropCount = file.drops.size > 0 ? -1 : file.dropCount;
    return (sizeBytes) => {
      const showsCut = file.sizeBytesMax > sizeBytes;
      if (showsCut && file.dropCount === dropCount) Object.assign(file, { sizeBytesMax: 0, isSizeUnknown: true });
      return showsCut;
    };
  }

  /** A short answer or its own truncate has told the kernel where the file ends. */
  knowsEnd(ino: InodeNumber): void {
    Object.assign(this.#fileOf(ino), { sizeBytesMax: 0, isSizeUnknown: false });
  }

  /**
   * Whether the answer to a read ends before the kernel's size. That shows in a request for whole
   * pages behind the end, or in a size that the file has had.
   */
  cutShownBy(pages: Pages, sizeBytes: number, earlierSizeBytes: number): "yes" | "perhaps" | "no" {
    const endBytes = endOf(pages);
    if (endBytes <= sizeBytes) return "no";
    const file = this.#files.get(pages.ino);
    if (endBytes - this.#pageBytes >= sizeBytes || Math.max(earlierSizeBytes, file?.sizeBytesMax ?? 0) > sizeBytes) return "yes";
    return file?.isSizeUnknown === true ? "perhaps" : "no";
  }

  /**
   * Whether the read has several pages, of which the last lies behind the end. The kernel repeats
   * a failed one in parts, which are large if its pages are. These do not count.
   */
  isNewReadAhead(pages: Pages, sizeBytes: number): boolean {
    if (pages.lengthBytes <= this.#pageBytes || endOf(pages) - this.#pageBytes < sizeBytes) return false;
    const earlier = (this.#fileOf(pages.ino).aheadOfCut ??= []);
    if (earlier.some((one) => overlap(one, pages))) return false;
    earlier.push(pages);
    return true;
  }

  /** Such a write leaves its last page not valid, and the kernel reads that page by itself. */
  isEndOfLastWrite({ ino, offsetBytes, lengthBytes }: Pages): boolean {
    const endBytes = this.#files.get(ino)?.writtenEndBytes ?? 0;
    return lengthBytes === this.#pageBytes && offsetBytes < endBytes && endBytes < offsetBytes + lengthBytes;
  }

  /** The answer to a read that reaches behind the end, if there is one without an answer. */
  readBehind(ino: InodeNumber, sizeBytes: number): Promise<void> | undefined {
    for (const [{ kind, pages }, answered] of this.#files.get(ino)?.requests ?? [])
      if (kind === "read" && endOf(pages) > sizeBytes) return answered;
    return undefined;
  }

  /** For a drop that stalls. It then goes around the reads that fetch a record too. */
  unstall(ino: InodeNumber): void {
    for (const request of this.#files.get(ino)?.requests.keys() ?? []) {
      request.withdraw?.();
      if (request.isFetching === true && !request.hasRun) this.waits(request, false);
    }
  }

  /** Resolves when none of the pages is valid that was so at the call. Never rejects. */
  drop(pages: Pages): Promise<void> {
    const file = this.#fileOf(pages.ino);
    file.refilled ??= { beginBytes: Infinity, endBytes: 0 };
    file.aheadOfCut = undefined;
    return this.#drop(file, pages, false);
  }

  /**
   * The same for the pages of a write that has run and is not answered yet. After an append, the
   * kernel gets the true end, so that it puts the next one there.
   */
  async dropWritten(pages: Pages, sizeBytes: number | null): Promise<void> {
    const file = this.#fileOf(pages.ino);
    await this.#drop(file, pages, false);
    if (sizeBytes !== null) await this.#tell(file, { kind: "size", ino: pages.ino, sizeBytes, isOfAppend: true });
  }

  /**
   * The leases have ended, so reads that have run may wait for the server for long. Their pages go
   * when they are answered.
   */
  abandon(ino: InodeNumber): Promise<unknown> {
    const file = this.#fileOf(ino);
    const onGone = this.onAbandon(ino);
    file.droppedCount = file.fillCount;
    file.isSizeUnknown = true;
    const last = file.requests.size > 0 && this.#tell(file, { kind: "inode", ino });
    return Promise.all([last, this.#drop(file, allPagesOf(ino), true)]).then(onGone);
  }

  async #drop(file: FilePages, pages: Pages, passesReads: boolean): Promise<void> {
    const { fillCount } = file;
    file.dropCount++;
    const isAll = pages.offsetBytes === 0 && pages.lengthBytes === 0;
    const isInTheWay = ({ kind, hasRun, isFetching, pages: held }: PageRequest): boolean =>
      (kind === "write" || (kind === "read" && (passesReads || !(hasRun || isFetching === true)))) && overlap(this.#whole(held), pages);
    const dropped = Promise.withResolvers<void>();
    let isDue = false;
    // Once for all requests that come together.
    const goAround = (): void => {
      if (isDue) return;
      isDue = true;
      queueMicrotask(() => {
        isDue = false;
        this.#goAround(file, pages, isInTheWay).then(dropped.resolve, dropped.reject);
      });
    };
    // The attempts before may hang at the pages of this request. The first one that ends counts.
    const onRequest = (request: PageRequest): void => (isInTheWay(request) ? goAround() : request.hurry?.());
    file.drops.add(onRequest);
    for (const request of file.requests.keys()) {
      request.hasMetDrop = true;
      request.hurry?.();
    }
    if ([...file.requests.keys()].some(isInTheWay)) goAround();
    else this.#tell(file, isAll ? { kind: "inode", ino: pages.ino } : pages).then(dropped.resolve, dropped.reject);
    await dropped.promise;
    file.drops.delete(onRequest);
    if (isAll) file.droppedCount = Math.max(file.droppedCount, fillCount);
    this.closed(pages.ino);
  }

  async #goAround(file: FilePages, pages: Pages, isInTheWay: (request: PageRequest) => boolean): Promise<void> {
    for (;;) {
      // A part beside a large folio ends at any lock, also at that of a read which is running.
      const running = [...file.requests].filter(([one]) => one.kind === "read" && !isInTheWay(one));
      if (this.#folioBytesMax > this.#pageBytes) await Promise.all(running.map(([, answered]) => answered));
      const parts = this.#partsAround(this.#whole(pages), [...file.requests.keys()].filter(isInTheWay));
      await Promise.all(parts.map((part) => this.#tell(file, part)));
      // A dirty page is locked too while it is written back, and it is valid.
      const writeBacks = [...file.requests].filter(([{ kind }]) => kind === "writeBack");
      if (writeBacks.length === 0) return;
      await Promise.all(writeBacks.map(([, answered]) => answered));
    }
  }

  #partsAround(pages: Pages, requests: readonly PageRequest[]): Invalidation[] {
    const locked = requests.map(({ kind, pages: held }): Pages => {
      const whole = this.#whole(held);
      if (kind === "read") return whole;
      return { ...whole, offsetBytes: endOf(whole) - this.#pageBytes, lengthBytes: this.#pageBytes, lane: "unlessLocked" };
    });
    const parts: Invalidation[] = locked.filter(({ lane }) => lane !== undefined);
    const add = (beginBytes: number, endBytes: number): void => {
      for (const part of partsBetweenLocks(beginBytes, endBytes, this.#folioBytesMax)) parts.push({ ...pages, ...part });
    };
    let offsetBytes = pages.offsetBytes;
    for (const next of locked.toSorted((one, other) => one.offsetBytes - other.offsetBytes)) {
      if (next.offsetBytes > offsetBytes) add(offsetBytes, next.offsetBytes);
      offsetBytes = Math.max(offsetBytes, endOf(next));
    }
    if (offsetBytes < endOf(pages)) add(offsetBytes, endOf(pages));
    return parts;
  }

  /** From the begin of the first page to the end of the last one. */
  #whole(pages: Pages): Pages {
    const offsetBytes = pages.offsetBytes - (pages.offsetBytes % this.#pageBytes);
    const endBytes = Math.ceil(endOf(pages) / this.#pageBytes) * this.#pageBytes;
    return { ...pages, offsetBytes, lengthBytes: pages.lengthBytes === 0 ? 0 : endBytes - offsetBytes };
  }

  async #tell(file: FilePages, what: Invalidation): Promise<void> {
    file.toldCount++;
    await new Promise<void>((resolve) => this.#parts.invalidate(what, resolve));
    file.toldCount--;
  }
}
