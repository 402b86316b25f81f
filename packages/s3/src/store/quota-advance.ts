/**
 * Lets a request use quota that it is about to free. An object shares the bytes of its parts before
 * those go, and a delete needs records before it frees anything.
 *
 * Invariant: only a quota that counts the freed file gives an advance, and only after it has
 * refused. An advance changes nothing that is stored, so a crash needs no repair.
 */
import { limitInForce } from "@cfs/namespace";
import type { Amount, Measure, QuotaReport } from "@cfs/namespace";
import type { Attributes, Awaitable, CachedVfs, QuotaAdvance } from "@cfs/vfs";
import { hasCode } from "./walk.ts";

export type Attempt<T> = (advance?: QuotaAdvance) => Awaitable<T>;

export const oneInode: Amount = { bytes: 0, inodes: 1 };
/** Half of what the servers allow above a limit before they reject changes. */
export const inodesAboveMax = 500;

const waitsMax = 4;

function freeIn(report: QuotaReport, measure: Measure): number {
  return limitInForce(report, measure, Infinity) - report.used[measure];
}

export class Advance {
  readonly #freed: Pick<Attributes, "ino" | "uid" | "gid">;
  /** The request frees so many bytes, and may go so many inodes above a limit. */
  readonly #allowed: Amount;
  #sharedBytes = 0;
  /** After the first refusal, so that further parts need not be refused too. */
  #forBytes: QuotaAdvance | undefined;

  constructor(freed: Pick<Attributes, "ino" | "uid" | "gid">, allowed: Amount) {
    this.#freed = freed;
    this.#allowed = allowed;
  }

  async take<T>(vfs: CachedVfs, need: Amount, attempt: Attempt<T>): Promise<T> {
    this.#sharedBytes += need.bytes;
    const isFreed = need.inodes === 0 && this.#sharedBytes <= this.#allowed.bytes;
    try {
      return await attempt(isFreed ? this.#forBytes : undefined);
    } catch (reason) {
      if (!hasCode(reason, "QUOTA", "NO_SPACE")) throw reason;
    }
    const { ino, uid, gid } = this.#freed;
    const reports = await vfs.quotas.reports(ino, [
      { kind: "user", id: uid },
      { kind: "group", id: gid },
    ]);
    const measure = need.inodes === 0 ? "bytes" : "inodes";
    const advance = { accounts: reports.filter((report) => isFreed || need[measure] <= freeIn(report, measure) + this.#allowed[measure]) };
    if (isFreed) this.#forBytes = advance;
    return attempt(advance);
  }
}

/** For all that makes an inode or shares bytes. */
export function withAdvance<T>(
  { vfs, advance }: { readonly vfs: CachedVfs; readonly advance?: Advance | undefined },
  need: Amount,
  attempt: Attempt<T>,
): Awaitable<T> {
  return advance === undefined ? attempt() : advance.take(vfs, need, attempt);
}

/** The requests of a gateway whose bytes count twice at the moment. */
export class DoubleCounts {
  endedCount = 0;
  readonly #running: Set<Promise<unknown>> = new Set();

  async during<T>(work: Promise<T>): Promise<T> {
    this.#running.add(work);
    try {
      return await work;
    } finally {
      this.#running.delete(work);
      this.endedCount++;
    }
  }

  /** Repeats a write that a quota has refused because of them. The writer must hold no lock. */
  async outwait<T>(first: Promise<T>, again: () => Awaitable<T>): Promise<T> {
    let writing: Awaitable<T> = first;
    for (let count = 0, endedBefore = this.endedCount; ; count++) {
      try {
        return await writing;
      } catch (reason) {
        const isAlone = this.#running.size === 0 && this.endedCount === endedBefore;
        if (!hasCode(reason, "QUOTA") || isAlone || count === waitsMax) throw reason;
      }
      await Promise.allSettled(this.#running);
      endedBefore = this.endedCount;
      writing = again();
    }
  }
}
