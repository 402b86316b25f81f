/**
 * One call of a program is several requests, and another mount can change a name between them. The
 * kernel starts a call again after ESTALE, but only once. This file makes use of that one restart:
 *
 * - A file is gone that a lookup has found. The lookups of the restart then keep their files.
 * - The directory is gone in which the path begins. The restart meets it again before any lookup
 *   has succeeded, and then gets ENOENT, as on a local disk.
 * - A rename finds its source again as its target, because another mount has just made that rename.
 *   The kernel would report success without a request (vfs_rename in fs/namei.c). So the lookup of
 *   the target restarts the call.
 *
 * Each call checks the rights of a directory before it looks up a name there. That is a GETATTR,
 * unless the kernel has cached the attributes. A rename checks both directories first. So two
 * lookups can only belong to one call if neither a check nor cached attributes came between them.
 */
import { errnoByCode, RecentMap } from "@cfs/core";
import type { Clock, InodeNumber, Name } from "@cfs/core";
import type { Entry, Time } from "@cfs/vfs";
import { nodeOf } from "./encode.ts";

/** A name by which the kernel has known an inode. `step` is earlier than any move of the inode. */
export interface KnownName {
  readonly directory: InodeNumber;
  readonly name: Name;
  readonly step: number;
}

interface FoundName extends KnownName {
  readonly ctime: Time;
}

/** What a lookup that has found an inode answers. */
export type Verdict = "found" | "restart" | "missing";

/** A restart follows its ESTALE at once, but a busy machine may let the thread wait. */
const restartMs = 3_000;
const threadsMax = 4_096;
const namesMax = 4_096;
/** What a path walk can send first for the directory in which it begins. */
const walkOperations: ReadonlySet<string> = new Set(["GETATTR", "STATX", "GETXATTR", "ACCESS", "LOOKUP", "OPENDIR"]);
/** A prime. Keys that share a cell look newer than they are, and that only prevents a restart. */
const cellCount = 8_191;

function cellOf(directory: InodeNumber, threadId = 0): number {
  return (Math.abs(directory % cellCount) + threadId * 31) % cellCount;
}

export class Restarts {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** By thread. All threads outside of our process namespace count as thread 0. */
  readonly #staleMs: RecentMap<number, number> = new RecentMap(threadsMax);
  readonly #staleSteps: RecentMap<number, number> = new RecentMap(threadsMax);
  readonly #restartedRenames: RecentMap<number, Omit<KnownName, "name">> = new RecentMap(threadsMax);
  /** By thread and inode: the names that the kernel does not cache, and those of restarts. */
  readonly #found: RecentMap<string, FoundName> = new RecentMap(namesMax);
  /** By directory, and by thread and directory: the step of the last time. */
  readonly #cachedSteps: Float64Array = new Float64Array(cellCount);
  readonly #checkSteps: Float64Array = new Float64Array(cellCount);
  /** The threads that have found no name since their last ESTALE. */
  readonly #stuck: RecentMap<number, boolean> = new RecentMap(threadsMax);
  /** The nodes of those that the kernel knows. No path begins at a file. */
  readonly #directories: Set<number> = new Set();
  #step = 0;
  #hasFound = false;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  nextStep(): number {
    return ++this.#step;
  }

  /** A lookup of the thread has an answer. */
  advanced(threadId: number): void {
    if (this.#stuck.get(threadId) === true) this.#stuck.set(threadId, false);
  }

  forgotten(ino: InodeNumber): void {
    this.#directories.delete(nodeOf(ino));
  }

  /** A request of the thread has failed. Returns the errno for the reply. */
  failed(threadId: number, operation: string, node: number, errno: number): number {
    if (errno === errnoByCode.NOT_FOUND) this.advanced(threadId);
    if (errno !== errnoByCode.STALE_HANDLE) return errno;
    const isLastTry = this.isRestarted(threadId) && this.#stuck.get(threadId) === true && walkOperations.has(operation);
    this.#stuck.set(threadId, true);
    this.#staleMs.set(threadId, this.#clock.monotonicMs());
    this.#staleSteps.set(threadId, this.nextStep());
    if (!isLastTry || !this.#directories.has(node)) return errno;
    this.advanced(threadId);
    return errnoByCode.NOT_FOUND;
  }

  /** No request shows the end of a stat(2), so later calls of the thread can count too. */
  isRestarted(threadId: number): boolean {
    const staleMs = this.#staleMs.get(threadId);
    return staleMs !== undefined && this.#clock.monotonicMs() - staleMs < restartMs;
  }

  /** The thread has sent a GETATTR. */
  checked(directory: InodeNumber, threadId: number): void {
    this.#checkSteps[cellOf(directory, threadId)] = this.nextStep();
  }

  /** The kernel gets these attributes. */
  told({ attributes, validity }: Entry): void {
    if (attributes.kind !== "directory") return;
    if (attributes.ino > 0) this.#directories.add(nodeOf(attributes.ino));
    if (validity.attributesMs > 0) this.#cachedSteps[cellOf(attributes.ino)] = this.nextStep();
  }

  /** A rename of the thread has got past its lookups. */
  renames(threadId: number): void {
    this.#restartedRenames.delete(threadId);
  }

  /** The kernel gets this answer to a lookup. */
  found(directory: InodeNumber, name: Name, entry: Entry, threadId: number): void {
    if (entry.validity.entryMs > 0 && !this.isRestarted(threadId)) return;
    this.#hasFound = true;
    this.#found.set(`${threadId}/${entry.attributes.ino}`, { directory, name, step: this.nextStep(), ctime: entry.attributes.ctime });
  }

  /**
   * `expiring`: cached names of the inode that the kernel may still use. Before a restart, the
   * kernel must forget the attributes of the directory, so that the call checks them again.
   */
  judge(directory: InodeNumber, name: Name, entry: Entry, threadId: number, expiring: readonly KnownName[]): Verdict {
    const own = this.#hasFound ? this.#found.get(`${threadId}/${entry.attributes.ino}`) : undefined;
    if (own === undefined && expiring.length === 0) return "found";
    const cachedStep = this.#cachedSteps[cellOf(directory)] as number;
    const callStep = Math.max(cachedStep, this.#checkSteps[cellOf(directory, threadId)] as number);
    const isSource = (known: KnownName): boolean => known.step > callStep && (known.directory !== directory || known.name !== name);
    // A name can begin to expire between the checks of the two directories. One restart does no
    // harm.
    const staleStep = this.#staleSteps.get(threadId) ?? 0;
    const mayBeSource = (known: KnownName): boolean => isSource(known) || (known.directory !== directory && known.step > staleStep);
    if (own !== undefined && isSource(own)) {
      if (isSecondLink(entry, own)) return "found";
      // There is no second restart. But nothing was cached since the first, so this is surely a
      // rename. Without a target it reaches the Vfs, which goes by the names as they are then.
      const last = threadId === 0 ? undefined : this.#restartedRenames.get(threadId);
      if (last?.directory === directory && last.step > cachedStep && last.step < own.step) return "missing";
    } else if (!expiring.some(mayBeSource)) {
      return "found";
    }
    this.#restartedRenames.set(threadId, { directory, step: this.nextStep() });
    return "restart";
  }
}

/** A rename between two hard links of one file rightly does nothing. A move changes the ctime. */
function isSecondLink({ attributes: { kind, nlink, ctime } }: Entry, source: FoundName): boolean {
  return kind !== "directory" && nlink > 1 && ctime.sec === source.ctime.sec && ctime.nsec === source.ctime.nsec;
}
