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
import type { Invalidator } from "./invalidate.ts";

export interface LastPagesParts {
  readonly invalidator: Pick<Invalidator, "invalidate" | "passWrites">;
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
  /** Requests without an answer whose callers hold the lock of the file. */
  holderCount: number;
  onHolder: PromiseWithResolvers<void> | null;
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
    const end = this.#ends.get(ino) ?? { sizeBytesMin: 0, readEndBytes: 0, formerBytes: null, holderCount: 0, onHolder: null };
    this.#ends.set(ino, end);
    return end;
  }

  /** The kernel fills its pages up to here. */
  reading(ino: InodeNumber, endBytes: number): void {
    const end = this.#endOf(ino);
    end.readEndBytes = Math.max(end.readEndBytes, endBytes);
    end.sizeBytesMin = Math.max(end.sizeBytesMin, endBytes - this.#parts.pageBytes);
  }

  /** The answer to a write of a shared file, when the size may pass what it has zeroed. */
  writing(ino: InodeNumber, offsetBytes: number, isDirect: boolean, answer: Awaitable<number>): Awaitable<number> {
    const end = this.#endOf(ino);
    const places = [end.sizeBytesMin, end.formerBytes ?? Infinity].filter((at) => at < Math.min(offsetBytes, end.readEndBytes));
    end.formerBytes = null;
    const written = (count: number): number => {
      // Only then does the caller keep the lock until the kernel has the new size.
      if (!isDirect) end.sizeBytesMin = Math.max(end.sizeBytesMin, offsetBytes + count);
      return count;
    };
    if (places.length === 0 && !(answer instanceof Promise)) return written(answer);
    // A write that fails has zeroed them too.
    const safe = Promise.allSettled([answer, ...places.map((at) => this.#drop(ino, at))]).then(async () => written(await answer));
    return isDirect ? safe : this.holding(ino, safe);
  }

  /** Notes a request whose caller holds the lock of the file. Returns `answer`. */
  holding<T>(ino: InodeNumber, answer: Awaitable<T>): Awaitable<T> {
    const end = this.#ends.get(ino);
    if (end === undefined || !(answer instanceof Promise)) return answer;
    end.holderCount++;
    end.onHolder?.resolve();
    end.onHolder = null;
    const leave = (): void => void end.holderCount--;
    answer.then(leave, leave);
    return answer;
  }

  /**
   * Resolves when a message may raise the size. Null if it may at once. A write that has seen the
   * old size can be waiting for the lock of the page, so it must have sent its request first.
   */
  beforeRaise(ino: InodeNumber, sizeBytes: number): Promise<void> | null {
    const end = this.#ends.get(ino);
    if (end === undefined || end.sizeBytesMin >= Math.min(sizeBytes, end.readEndBytes)) return null;
    const { clock, invalidator } = this.#parts;
    const drop = (): Promise<void> => this.#drop(ino, end.sizeBytesMin);
    if (end.holderCount > 0) return drop();
    end.onHolder ??= Promise.withResolvers();
    return waitAtMost(clock, lockMsMax, Promise.race([invalidator.passWrites(ino), end.onHolder.promise])).then(drop);
  }

  /** The same for a caller that holds the lock. */
  async beforeRaiseUnderLock(ino: InodeNumber): Promise<void> {
    const end = this.#ends.get(ino);
    if (end !== undefined && end.sizeBytesMin < end.readEndBytes) await this.#drop(ino, end.sizeBytesMin);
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
  #drop(ino: InodeNumber, atBytes: number): Promise<void> {
    const { invalidator, pageBytes } = this.#parts;
    const offsetBytes = atBytes - (atBytes % pageBytes);
    return invalidator.invalidate({ kind: "pages", ino, offsetBytes, lengthBytes: pageBytes, lane: "unlessLocked" });
  }
}
