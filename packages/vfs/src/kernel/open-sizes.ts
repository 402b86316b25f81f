/**
 * Keeps the kernel's size of open files up to date while other mounts extend them.
 *
 * sendfile, splice, AIO and maps end at the size in the kernel's inode, and an append takes its
 * offset from there. None of them sends a request first. So a mount that only reads an open file,
 * or appends to it, follows the file: it asks for the lease again as soon as it has given it back,
 * and raises the size before the lease goes. A writer shows its size to the followers: it lets them
 * in, and takes its lease back. It does so in an fsync and a close, and in each append to a file to
 * which another mount may append.
 */
import { pause, waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import type { PartialState } from "../cache/partial-state.ts";
import type { Attempts } from "../commands/attempts.ts";
import type { Leases } from "../leases/leases.ts";
import type { Remote } from "../ports/remote.ts";
import type { Awaitable, Invalidation } from "../ports/vfs.ts";

export interface OpenSizesParts {
  readonly clock: Clock;
  readonly remote: Pick<Remote, "takeLeases">;
  readonly state: Pick<PartialState, "inode">;
  readonly attempts: Pick<Attempts, "run">;
  readonly leases: Leases;
  readonly invalidate: (what: Invalidation, done: () => void) => void;
}

/** An open file to which a program of this mount appends. */
interface Log {
  /** Other mounts used the file when it was opened here. Later appenders take the lease. */
  hadOthers: boolean;
  /** Writes without an answer. */
  writeCount: number;
  /** Another mount was waiting to write during the last append. */
  isBusy: boolean;
  /** Each ends the hold of a raise. That may wait for a write, and the write for the recall. */
  readonly holds: Set<() => void>;
}

/** A new size may wait for a write of this mount, and that for the end of the lease. */
const holdMsMax = 1_000;
/** A program that appends in a loop has sent its next request by then. */
const busyPauseMs = 1;

export class OpenSizes {
  readonly #parts: OpenSizesParts;
  /** Open files that this mount may have extended since their last fsync or close. */
  readonly #grown: Set<InodeNumber> = new Set();
  readonly #logs: Map<InodeNumber, Log> = new Map();
  /** Tenures of write leases for which the server has confirmed that no mount follows. */
  readonly #quietTenures: WeakSet<object> = new WeakSet();

  constructor(parts: OpenSizesParts) {
    this.#parts = parts;
  }

  /**
   * Resolves when the kernel has the present size. Never rejects: the next read reports an error.
   */
  async raise(ino: InodeNumber): Promise<void> {
    const { clock, state, attempts, leases, invalidate } = this.#parts;
    let raised: Promise<void> | undefined;
    const step = (): Awaitable<unknown> => {
      const sizeBytes = state.inode(ino)?.sizeBytes ?? 0;
      if (sizeBytes === 0) return undefined;
      const [log, end, held] = [this.#logs.get(ino), leases.hold(ino), Promise.withResolvers<void>()];
      raised = new Promise((resolve) => invalidate({ kind: "size", ino, sizeBytes }, resolve));
      log?.holds.add(held.resolve);
      if (log !== undefined && log.writeCount > 0) held.resolve();
      return waitAtMost(clock, holdMsMax, Promise.race([raised, held.promise])).finally(() => {
        log?.holds.delete(held.resolve);
        end();
      });
    };
    await Promise.allSettled([(async () => attempts.run(step))()]);
    await raised;
  }

  /** The lease of the file has gone back. Never rejects. */
  async follow(ino: InodeNumber): Promise<void> {
    const [{ clock, leases }, log] = [this.#parts, this.#logs.get(ino)];
    if (log?.isBusy === true) await pause(clock, busyPauseMs);
    // Mounts that append all the time take turns, which a request to read would end each time.
    if (log !== undefined && log.writeCount > 0) return;
    leases.expectNoChange(ino);
    await this.raise(ino);
  }

  grown(ino: InodeNumber): void {
    this.#grown.add(ino);
  }

  /** No handle can write the file any more. */
  closed(ino: InodeNumber): void {
    this.#grown.delete(ino);
    this.#logs.delete(ino);
  }

  /** Returns when the mounts that wait to read the file have its size. */
  show(ino: InodeNumber): Awaitable<void> {
    return this.#grown.delete(ino) && this.#parts.leases.admitReaders(ino) ? this.#takeLease(ino) : undefined;
  }

  isLog(ino: InodeNumber): boolean {
    return this.#logs.size > 0 && this.#logs.has(ino);
  }

  /** A program appends to the open file, or will. */
  noteLog(ino: InodeNumber): void {
    if (!this.#logs.has(ino)) this.#logs.set(ino, { hadOthers: false, writeCount: 0, isBusy: false, holds: new Set() });
  }

  /**
   * For an open with O_APPEND. The other appenders learn of this one by the loss of their lease.
   */
  openLog(ino: InodeNumber): Awaitable<void> {
    const { leases } = this.#parts;
    this.noteLog(ino);
    const isAlone = leases.wasTaken(ino) ? this.#isQuiet(ino) : leases.mayChange(ino) && leases.wantedByOthers(ino) === null;
    if (isAlone && !leases.isContested(ino)) return undefined;
    (this.#logs.get(ino) as Log).hadOthers = true;
    return this.#takeLease(ino).then(() => this.raise(ino));
  }

  /** Whether another mount may append to the file, and may lack its size. */
  mustShowAppend(ino: InodeNumber): boolean {
    const [{ leases }, log] = [this.#parts, this.#logs.get(ino)];
    return log !== undefined && (log.hadOthers || leases.wasTaken(ino)) && !this.#isQuiet(ino);
  }

  #isQuiet(ino: InodeNumber): boolean {
    const [{ leases }, tenure] = [this.#parts, this.#parts.leases.tenureOf(ino)];
    return tenure !== undefined && this.#quietTenures.has(tenure) && leases.wantedByOthers(ino) === null;
  }

  /** The answer to a write of a log. `endsAppend` is known when `written` has settled. */
  async writeLog(ino: InodeNumber, written: Awaitable<number>, endsAppend: () => boolean): Promise<number> {
    const log = this.#logs.get(ino) as Log;
    log.writeCount++;
    for (const endHold of log.holds) endHold();
    try {
      const count = await written;
      if (endsAppend() && this.mustShowAppend(ino)) await this.#showAppend(ino, log);
      return count;
    } finally {
      // It never rejects.
      if (--log.writeCount === 0 && !this.#parts.leases.isHeld(ino)) this.follow(ino).catch(() => undefined);
    }
  }

  async #showAppend(ino: InodeNumber, log: Log): Promise<void> {
    const { clock, remote, leases } = this.#parts;
    for (let askedTenure: object | undefined; ;) {
      const [tenure, wanted] = [leases.tenureOf(ino), leases.wantedByOthers(ino)];
      // The kernel of that mount has chosen its offset already.
      log.isBusy = wanted === "write";
      if (log.isBusy) return;
      if (wanted === "read" || tenure === undefined) break;
      if (tenure === askedTenure) return void this.#quietTenures.add(tenure);
      askedTenure = tenure;
      // The recall for a follower may still be on its way. It arrives before this answer.
      await waitAtMost(clock, holdMsMax, Promise.allSettled([remote.takeLeases([{ key: ino, mode: "write" }])]));
    }
    leases.admitReaders(ino);
    await this.#takeLease(ino);
  }

  /** The writer has lost nothing if this fails, and its call must go on. */
  async #takeLease(ino: InodeNumber): Promise<void> {
    const { attempts, leases } = this.#parts;
    await Promise.allSettled([attempts.run(() => leases.mustAllowChange(ino))]);
  }
}
