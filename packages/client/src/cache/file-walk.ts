/**
 * Visits the regular files of a tree, several at once, as far as a caller may go.
 *
 * Invariant: each lookup is given back, also after a failure. Memory grows only with the depth.
 * Symbolic links are not followed, and `.snapshots` is in no listing.
 */
import { CfsError, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Attributes, Caller, DirectoryEntry, Vfs } from "@cfs/vfs";

export interface FileWalkParts {
  readonly vfs: Vfs;
  readonly caller: Caller;
  readonly signal: AbortSignal;
  readonly visit: (file: Attributes) => void | Promise<void>;
  /** The walk goes on with the next entry. */
  readonly onProblem: (path: readonly Name[], error: CfsError) => void;
}

export const visitsMax = 32;
const pageLength = 256;
const depthMax = 2048;
const maySearch = 1;

export class FileWalk {
  readonly #parts: FileWalkParts;
  readonly #visits = new Set<Promise<void>>();
  #onVisited: (() => void) | null = null;

  constructor(parts: FileWalkParts) {
    this.#parts = parts;
  }

  /** Throws if the caller does not reach the path. It returns early when the signal aborts. */
  async run(path: readonly Name[]): Promise<void> {
    const { vfs, caller } = this.#parts;
    using held = new DisposableStack();
    let { attributes } = await vfs.getAttributes(rootInode);
    for (const name of path) {
      ({ attributes } = await vfs.lookup(attributes.ino, name, caller));
      held.adopt(attributes.ino, (ino) => vfs.forget(ino, 1));
    }
    await this.#enter(attributes, path);
    await Promise.all(this.#visits);
  }

  /** Never rejects. */
  async #enter(attributes: Attributes, path: readonly Name[]): Promise<void> {
    if (this.#parts.signal.aborted) return;
    try {
      if (attributes.kind === "file") await this.#parts.visit(attributes);
      else if (attributes.kind === "directory") await this.#list(attributes.ino, path);
    } catch (reason) {
      this.#failed(path, reason);
    }
  }

  async #list(directory: InodeNumber, path: readonly Name[]): Promise<void> {
    const { vfs, caller, signal } = this.#parts;
    if (path.length > depthMax) throw new CfsError("NAME_TOO_LONG", `the tree has more than ${depthMax} levels`);
    // The listing takes the place of lookups, which need this right.
    await vfs.access(directory, maySearch, caller);
    const { handle } = await vfs.openDirectory(directory, 0, caller);
    using _open = { [Symbol.dispose]: (): void => vfs.releaseDirectory(handle) };
    for (let cookie: number | undefined = 0; cookie !== undefined && !signal.aborted;) {
      const page: DirectoryEntry[] = [];
      try {
        await vfs.readDirectory(handle, cookie, true, (entry) => page.length < pageLength && page.push(entry) > 0);
      } finally {
        for (const entry of page) await this.#take(directory, entry, [...path, entry.name]);
      }
      cookie = page.at(-1)?.cookie;
    }
  }

  async #take(directory: InodeNumber, { name, entry }: DirectoryEntry, path: readonly Name[]): Promise<void> {
    const { vfs, caller, signal } = this.#parts;
    if (name === "." || name === ".." || (entry === null && signal.aborted)) return;
    try {
      const { attributes } = entry ?? (await vfs.lookup(directory, name, caller));
      const entered = this.#enter(attributes, path).then(() => vfs.forget(attributes.ino, 1));
      await (attributes.kind === "file" ? this.#keep(entered) : entered);
    } catch (reason) {
      this.#failed(path, reason);
    }
  }

  /** Resolves when there is room for another visit. */
  async #keep(entered: Promise<void>): Promise<void> {
    const visit: Promise<void> = entered.finally(() => {
      this.#visits.delete(visit);
      this.#onVisited?.();
    });
    this.#visits.add(visit);
    if (this.#visits.size >= visitsMax) await new Promise<void>((resolve) => void (this.#onVisited = resolve));
  }

  #failed(path: readonly Name[], reason: unknown): void {
    const error = CfsError.from(reason);
    // What was deleted meanwhile is no part of the tree.
    if (error.code !== "NOT_FOUND" && !this.#parts.signal.aborted) this.#parts.onProblem(path, error);
  }
}
