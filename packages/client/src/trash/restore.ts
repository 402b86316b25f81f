/**
 * `cfs trash restore`: chooses entries of the trash, and links them into the tree as the user.
 *
 * A directory comes back with what was deleted together with it. Files that were deleted earlier
 * stay: an old lock file or journal would harm the program that owns the tree.
 * Invariant: nothing is replaced, and each step is whole. So the same command goes on after a stop.
 */
import { CfsError, serviceFolderOn, shownText } from "@cfs/core";
import type { ErrorCode, InodeNumber, Name } from "@cfs/core";
import type { ListedTrash } from "@cfs/session/client";
import { idOf, pathOf, shownPath } from "./user-trash.ts";
import type { Found, UserTrash } from "./user-trash.ts";

export interface RestoreRequest {
  readonly path: readonly Name[];
  readonly to: readonly Name[] | null;
  /** This entry, wherever it was. Null: the newest one of the path. */
  readonly id: string | null;
  /** In a directory, all that was deleted since this second. Null: what was deleted together. */
  readonly sinceSec: number | null;
  /** Hears from which second on deletes come back, before any does. It may return a later one. */
  readonly confirmSince?: (sinceSec: number) => Promise<number>;
}

export interface TrashProgress {
  readonly doneCount: number;
  readonly totalCount: number | null;
}

export interface Restored {
  restoredCount: number;
  /** These stay in the trash: deleted earlier, their name is taken, or the link was refused. */
  olderCount: number;
  takenCount: number;
  refusedCount: number;
  /** The name of the first entry that was refused, and why. */
  firstRefusal?: string;
}

/** Deletes belong together unless there was a longer pause between them. */
const pauseSecMax = 5;

/** These concern one entry, so the others go on. A smaller file may still fit a quota. */
const refusals: ReadonlySet<ErrorCode> = new Set([
  "ACCESS_DENIED",
  "NOT_PERMITTED",
  "STALE_HANDLE",
  "QUOTA",
  "CROSS_DEVICE",
  "READ_ONLY",
  "TOO_MANY_LINKS",
]);

const secondOf = ({ timeUs }: ListedTrash): number => Math.floor(timeUs / 1e6);

/** How many entries were deleted in each second. */
class Deletes {
  readonly #counts = new Map<number, number>();

  add(entry: ListedTrash): void {
    this.#counts.set(secondOf(entry), (this.#counts.get(secondOf(entry)) ?? 0) + 1);
  }

  /** The first second of the deletes that end with this entry. */
  beginOf(last: ListedTrash): number {
    let begin = secondOf(last);
    for (let second = begin; second >= begin - pauseSecMax; second--) if (this.#counts.has(second)) begin = second;
    return begin;
  }

  countSince(begin: number): number {
    return [...this.#counts].reduce((sum, [second, count]) => (second >= begin ? sum + count : sum), 0);
  }
}

function newer(one: ListedTrash | null, other: ListedTrash): ListedTrash {
  return one !== null && one.timeUs >= other.timeUs ? one : other;
}

export class Restore {
  readonly #trash: UserTrash;
  readonly #request: RestoreRequest;
  readonly #progress: (progress: TrashProgress) => void;
  readonly #result: Restored = { restoredCount: 0, olderCount: 0, takenCount: 0, refusedCount: 0 };
  #sinceSec = 0;
  #totalCount: number | null = null;

  constructor(trash: UserTrash, request: RestoreRequest, progress: (progress: TrashProgress) => void) {
    this.#trash = trash;
    this.#request = request;
    this.#progress = progress;
  }

  /** `onlyFills`: the directory exists, and it is no error if the trash has nothing for it. */
  async run({ onlyFills = false }: { readonly onlyFills?: boolean } = {}): Promise<Restored> {
    const { path, to, id } = this.#request;
    const present = await this.#trash.find(path);
    const isFillable = present?.kind === "directory" && to === null && id === null;
    if (onlyFills && !isFillable) throw new CfsError("NOT_FOUND", `the directory ${shownPath(path)} is gone`);
    const version = id === null && !isFillable ? await this.#newestInParent() : null;
    if (version !== null) return this.bringBack(version);
    const deletes = new Deletes();
    const newest: { version: ListedTrash | null; inside: ListedTrash | null } = { version: null, inside: null };
    const wanted = pathOf(path);
    for await (const entry of this.#trash.entries({ path: id === null ? wanted : "" })) {
      if (id === null ? entry.path === wanted && wanted !== "" : idOf(entry) === id) newest.version = newer(newest.version, entry);
      else if (isFillable && entry.path !== "" && !(await this.#isOfService(entry))) {
        deletes.add(entry);
        if (entry.isParentLive) newest.inside = newer(newest.inside, entry);
      }
    }
    if (newest.inside !== null) return this.#fill(deletes, newest.inside);
    if (onlyFills) return this.#result;
    if (newest.version !== null) return this.bringBack(newest.version);
    throw new CfsError("NOT_FOUND", `your trash has no ${id === null ? shownPath(path) : `entry ${shownText(id)}`}`, {
      details: { next: "see what it has: cfs trash list; and which directories have a trash: cfs admin trash show" },
    });
  }

  /** What a service has deleted in its folder does not come back with the files around that. */
  async #isOfService({ path }: ListedTrash): Promise<boolean> {
    const folder = await serviceFolderOn(path.split("/").slice(1, -1) as Name[], (top) => this.#trash.isTop(top));
    return folder !== null && folder.length > this.#request.path.length && (await this.#trash.find(folder)) !== null;
  }

  /** The usual case needs no search of the whole trash. */
  async #newestInParent(): Promise<ListedTrash | null> {
    const { path } = this.#request;
    const parent = await this.#trash.find(path.slice(0, -1));
    return parent === null ? null : this.#newestIn(parent, (entry) => entry.name === path.at(-1));
  }

  async #newestIn({ ino }: Found, isWanted: (entry: ListedTrash) => boolean): Promise<ListedTrash | null> {
    for await (const entry of this.#trash.entries({ parent: ino })) if (isWanted(entry)) return entry;
    return null;
  }

  async #plan(deletes: Deletes, last: ListedTrash): Promise<void> {
    const sinceSec = this.#request.sinceSec ?? deletes.beginOf(last);
    this.#sinceSec = (await this.#request.confirmSince?.(sinceSec)) ?? sinceSec;
    this.#totalCount = deletes.countSince(this.#sinceSec);
  }

  async #count(entry: ListedTrash, deletes: Deletes): Promise<void> {
    deletes.add(entry);
    if (entry.kind === "directory") for await (const child of this.#trash.entries({ parent: entry.ino })) await this.#count(child, deletes);
  }

  /** Instead of `run`, for a caller that has chosen the entry. */
  async bringBack(version: ListedTrash): Promise<Restored> {
    const { path, to } = this.#request;
    const target = to ?? path;
    const name = target.at(-1);
    if (name === undefined || (await this.#trash.find(target)) !== null)
      throw new CfsError("EXISTS", `${shownPath(target)} exists`, { details: { next: "restore it under another name, with --to PATH" } });
    const deletes = new Deletes();
    await this.#count(version, deletes);
    await this.#plan(deletes, version);
    try {
      const parent = await this.#trash.find(target.slice(0, -1), to === null ? (...place) => this.#makeAgain(...place) : undefined);
      if (parent === null) throw new CfsError("NOT_FOUND", `the directory ${shownPath(target.slice(0, -1))} does not exist`);
      await this.#linkOne(version, parent, name);
    } catch (cause) {
      if (CfsError.from(cause).code !== "ACCESS_DENIED") throw cause;
      const details = { next: "restore it into a directory of yours, with --to PATH" };
      throw new CfsError("ACCESS_DENIED", `you may not write the directory of ${shownPath(target)}`, { cause, details });
    }
    if (version.kind === "directory") await this.#restoreIn(version.ino);
    return this.#result;
  }

  /** A directory above the target comes back alone, or is made anew. */
  async #makeAgain(parent: Found, name: Name): Promise<Found> {
    const old = await this.#newestIn(parent, (entry) => entry.name === name && entry.kind === "directory");
    if (old === null) return this.#trash.makeDirectory(parent.ino, name);
    await this.#linkOne(old, parent, name);
    return old;
  }

  async #linkOne(entry: ListedTrash, parent: Found, name: Name): Promise<void> {
    await this.#trash.link(entry, parent.ino, name);
    await this.#trash.settle([{ parent: parent.ino, name, ino: entry.ino }]);
    if ((await this.#trash.child(parent, name))?.ino !== entry.ino)
      throw new CfsError("STALE_HANDLE", "the entry has left the trash during the restore");
    this.#result.restoredCount++;
  }

  /** The directory exists: after `rm -r dir/*`, or after a delete or restore that was stopped. */
  async #fill(deletes: Deletes, last: ListedTrash): Promise<Restored> {
    const path = pathOf(this.#request.path);
    await this.#plan(deletes, last);
    // One directory after the other, so that the newest version of a name wins in all shards.
    let previous: InodeNumber | 0 = 0;
    const result = this.#result;
    for await (const entry of this.#trash.entries({ path })) {
      if (!entry.isParentLive || entry.path === path || entry.parent === previous || secondOf(entry) < this.#sinceSec) continue;
      if (!(await this.#isOfService(entry))) await this.#restoreIn((previous = entry.parent));
    }
    // A directory can have had several turns, so what stays is counted anew.
    Object.assign(result, { olderCount: 0, takenCount: 0, refusedCount: 0 });
    for await (const entry of this.#trash.entries({ path })) {
      if (!entry.isParentLive || entry.path === path || (await this.#isOfService(entry))) continue;
      if (secondOf(entry) < this.#sinceSec) result.olderCount++;
      else if ((await this.#trash.child({ ino: entry.parent, kind: "directory" }, entry.name)) === null) result.refusedCount++;
      else result.takenCount++;
    }
    return result;
  }

  async #restoreIn(directory: InodeNumber): Promise<void> {
    const result = this.#result;
    for await (const { entries } of this.#trash.pages({ parent: directory })) {
      const linked: ListedTrash[] = [];
      for (const entry of entries) {
        if (secondOf(entry) < this.#sinceSec) result.olderCount++;
        else if (await this.#tryLink(entry)) linked.push(entry);
      }
      await this.#trash.settle(linked);
      for (const entry of linked) {
        // The server rejects a link whose inode was purged meanwhile.
        const isThere = (await this.#trash.child({ ino: directory, kind: "directory" }, entry.name))?.ino === entry.ino;
        result[isThere ? "restoredCount" : "refusedCount"]++;
        if (isThere && entry.kind === "directory") await this.#restoreIn(entry.ino);
      }
      this.#progress({ doneCount: result.restoredCount, totalCount: this.#totalCount });
    }
  }

  async #tryLink(entry: ListedTrash): Promise<boolean> {
    try {
      await this.#trash.link(entry, entry.parent, entry.name);
      return true;
    } catch (reason) {
      const { code, text } = CfsError.from(reason);
      if (code === "EXISTS") this.#result.takenCount++;
      else if (refusals.has(code)) {
        this.#result.refusedCount++;
        this.#result.firstRefusal ??= `${shownPath([entry.name]).slice(1)}: ${text}`;
      } else throw reason;
      return false;
    }
  }
}
