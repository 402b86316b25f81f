/**
 * Keeps the kernel from showing zeros where another mount has extended a file.
 *
 * A READ fills whole pages, so the last one can hold bytes behind the size that the kernel knows.
 * A write that begins behind that size takes them for a hole, and zeroes them before it sends its
 * request (Linux 7.3). They do no harm while that size hides them.
 *
 * Invariant: such a page is dropped before the size rises, by a write or by a message.
 */
import { waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import type { Invalidator, Notice } from "./invalidate.ts";

export interface LastPagesParts {
  readonly invalidator: Pick<Invalidator, "invalidate" | "inOrder" | "passWrites">;
  readonly clock: Clock;
  readonly pageBytes: number;
}

interface End {
  /**
   * A write that begins now finds at least this size in the kernel. No READ goes beyond the page of
   * that size, so hidden bytes can only be in the page of this one.
   */
  sizeBytesMin: number;
  /** Of the highest READ. */
  readEndBytes: number;
  /** An earlier end, which a write that is under way may have seen. */
  formerBytes: number | null;
  /** What has happened to that page since the last write through the page cache. */
  page: "kept" | "dropped" | "refilled";
  /** Requests without an answer whose callers hold the lock of the file. */
  holderCount: number;
  onHolder: PromiseWithResolvers<void> | null;
  readonly raises: Set<Promise<void>>;
}

/** A caller that the mount cannot see may itself hold the lock that writes take. */
export const lockMsMax = 250;

export class LastPages {
  readonly #parts: LastPagesParts;
  /** Only of open files. */
  readonly #ends: Map<InodeNumber, End> = new Map();

  constructor(parts: LastPagesParts) {
    this.#parts = parts;
  }

  #endOf(ino: InodeNumber): End {
    const known = this.#ends.get(ino);
    if (known !== undefined) return known;
    const end: End = {
      sizeBytesMin: 0,
      readEndBytes: 0,
      formerBytes: null,
      page: "kept",
      holderCount: 0,
      onHolder: null,
      raises: new Set(),
    };
    this.#ends.set(ino, end);
    return end;
  }

  /** The kernel fills its pages up to here. */
  reading(ino: InodeNumber, endBytes: number): void {
    const end = this.#endOf(ino);
    if (end.page === "dropped") end.page = "refilled";
    end.readEndBytes = Math.max(end.readEndBytes, endBytes);
    end.sizeBytesMin = Math.max(end.sizeBytesMin, endBytes - this.#parts.pageBytes);
  }

  /**
   * For each write through the page cache. The kernel puts its bytes into the page before it sends
   * the request, so a drop and a read in between have undone that.
   */
  wasRefilled(ino: InodeNumber): boolean {
    const end = this.#ends.get(ino);
    const wasRefilled = end?.page === "refilled";
    if (end?.raises.size === 0) end.page = "kept";
    return wasRefilled;
  }

  /**
   * The answer to a write of a shared file, when the size may pass what it has zeroed.
   * `mayBeParallel`: it is direct and no append, so its caller may not hold the lock of the file.
   */
  writing(ino: InodeNumber, offsetBytes: number, mayBeParallel: boolean, answer: Awaitable<number>): Awaitable<number> {
    const end = this.#endOf(ino);
    const places = [end.sizeBytesMin, end.formerBytes ?? Infinity].filter((at) => at < Math.min(offsetBytes, end.readEndBytes));
    end.formerBytes = null;
    const written = (count: number): number => {
      // Only then does the caller keep the lock until the kernel has the new size.
      if (!mayBeParallel) end.sizeBytesMin = Math.max(end.sizeBytesMin, offsetBytes + count);
      return count;
    };
    if (places.length + end.raises.size === 0 && !(answer instanceof Promise)) return written(answer);
    const drops = places.map((at) => this.#parts.invalidator.invalidate(this.#dropOf(ino, at)));
    // A write that fails has zeroed them too.
    const safe = Promise.allSettled([answer, ...drops]).then(async () => written(await answer));
    return mayBeParallel ? safe : this.holding(ino, safe);
  }

  /**
   * The answer to a request whose caller holds the lock of the file. It keeps it during a raise.
   */
  holding<T>(ino: InodeNumber, answer: Awaitable<T>): Awaitable<T> {
    const end = this.#ends.get(ino);
    if (end === undefined || !(answer instanceof Promise)) return answer;
    end.holderCount++;
    end.onHolder?.resolve();
    end.onHolder = null;
    return Promise.allSettled([answer]).then(async () => {
      while (end.raises.size > 0) await Promise.all(end.raises);
      end.holderCount--;
      return answer;
    });
  }

  /** Whether this size would uncover bytes of a page that the kernel may have. */
  areHidden(ino: InodeNumber, sizeBytes: number): boolean {
    const end = this.#ends.get(ino);
    return end !== undefined && end.sizeBytesMin < Math.min(sizeBytes, end.readEndBytes);
  }

  /** A write that has seen the old size can be waiting for the page. This waits for its request. */
  async passWrites(ino: InodeNumber): Promise<void> {
    await this.#unlessHeld(this.#ends.get(ino), () => this.#parts.invalidator.passWrites(ino));
  }

  /** Drops the page, and raises the size. */
  async uncover(ino: InodeNumber, sizeBytes: number): Promise<void> {
    const [end, { invalidator }] = [this.#ends.get(ino), this.#parts];
    const [page, size] = [this.#dropOf(ino, end?.sizeBytesMin ?? 0), { kind: "size", ino, sizeBytes } as const];
    const raise = async (): Promise<void> => {
      // While nobody holds the lock, a read and a write must find no time between the two.
      if (await this.#unlessHeld(end, () => invalidator.inOrder([page, size]))) return;
      await invalidator.invalidate(page);
      await invalidator.invalidate(size);
    };
    const raising = raise();
    end?.raises.add(raising);
    await raising;
    end?.raises.delete(raising);
  }

  /** False if the messages have not ended, because they may be waiting for a holder of the lock. */
  async #unlessHeld(end: End | undefined, send: () => Promise<void>): Promise<boolean> {
    if (end === undefined || end.holderCount > 0) return false;
    let hasEnded = false;
    end.onHolder ??= Promise.withResolvers();
    await waitAtMost(this.#parts.clock, lockMsMax, Promise.race([send().then(() => (hasEnded = true)), end.onHolder.promise]));
    return hasEnded;
  }

  /** A message has raised the size. */
  raised(ino: InodeNumber, sizeBytes: number): void {
    const end = this.#ends.get(ino);
    if (end !== undefined && end.sizeBytesMin < sizeBytes) Object.assign(end, { formerBytes: end.sizeBytesMin, sizeBytesMin: sizeBytes });
  }

  /** The kernel may take this size from a reply. */
  told(ino: InodeNumber, sizeBytes: number): void {
    const end = this.#ends.size === 0 ? undefined : this.#ends.get(ino);
    if (end !== undefined && sizeBytes < end.sizeBytesMin) Object.assign(end, { formerBytes: end.sizeBytesMin, sizeBytesMin: sizeBytes });
  }

  closed(ino: InodeNumber): void {
    this.#ends.delete(ino);
  }

  /** A locked page is not valid, and its request may wait for the caller. */
  #dropOf(ino: InodeNumber, atBytes: number): Notice {
    const [end, { pageBytes }] = [this.#ends.get(ino), this.#parts];
    if (end?.page === "kept") end.page = "dropped";
    return { kind: "pages", ino, offsetBytes: atBytes - (atBytes % pageBytes), lengthBytes: pageBytes, lane: "unlessLocked" };
  }
}
