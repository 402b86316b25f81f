/**
 * The directories that the paths of one batch have in common. Each is walked once, as if the caller
 * had opened it and used openat(2).
 *
 * Invariant: nothing outlives the batch, so each call sees all changes that came before it.
 */
import { CfsError } from "@cfs/core";
import type { Caller, Vfs } from "@cfs/vfs";
import { PathWalk, rootDirectory } from "./path-walk.ts";
import type { Directory, Found } from "./path-walk.ts";

const directoriesMax = 4096;
/** Each name of a path takes a frame of the stack. */
const pathBytesMax = 1024;

export class KnownDirectories implements Disposable {
  readonly #vfs: Vfs;
  readonly #caller: Caller;
  readonly #byPath = new Map<string, Promise<Directory>>([["", Promise.resolve(rootDirectory)]]);
  /** They hold the lookups of the directories. */
  readonly #walks: PathWalk[] = [];

  constructor(vfs: Vfs, caller: Caller) {
    this.#vfs = vfs;
    this.#caller = caller;
  }

  /** As `walk.find`. */
  async find(walk: PathWalk, path: string, follows: boolean): Promise<Found> {
    const slash = path.lastIndexOf("/");
    const directory = slash === path.length - 1 || slash > pathBytesMax ? null : this.#directoryAt(path.slice(0, Math.max(0, slash)));
    if (directory === null) return walk.find(path, follows);
    try {
      return await walk.findIn(await directory, path.slice(slash + 1), follows);
    } catch (reason) {
      if (!(reason instanceof CfsError)) throw reason;
      // Somebody may have put another directory in its place, and deleted the known one.
      return walk.find(path, follows);
    }
  }

  /** Null if there is no room for it. */
  #directoryAt(path: string): Promise<Directory> | null {
    const known = this.#byPath.get(path);
    if (known !== undefined) return known;
    const slash = path.lastIndexOf("/");
    const above = this.#directoryAt(path.slice(0, Math.max(0, slash)));
    if (above === null || this.#byPath.size > directoriesMax) return null;
    const walk = new PathWalk(this.#vfs, this.#caller);
    const entering = above.then((directory) => walk.enter(directory, path.slice(slash + 1)));
    this.#walks.push(walk);
    this.#byPath.set(path, entering);
    return entering;
  }

  /** Call it when all items have ended. */
  [Symbol.dispose](): void {
    for (const walk of this.#walks.splice(0)) walk.end();
  }
}
