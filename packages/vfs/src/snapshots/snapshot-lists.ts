/**
 * Which snapshots the folder `.snapshots` of a live directory has.
 *
 * Invariant: memory only ever says that a snapshot exists, and only while it is held. What seems to
 * be missing is asked for, so a new snapshot shows at once.
 */
import { RecentMap } from "@cfs/core";
import type { Clock, InodeNumber, Name } from "@cfs/core";
import type { Awaitable } from "../ports/vfs.ts";
import { isStale } from "./held-views.ts";
import type { HeldViews } from "./held-views.ts";
import type { NamedCut, SnapshotRemote } from "./snapshot-remote.ts";

export interface SnapshotListsParts {
  readonly remote: SnapshotRemote;
  readonly clock: Clock;
  readonly views: HeldViews;
  /** Resolves when the server has the changes of this client. */
  readonly whenSent: () => unknown;
}

interface KnownList {
  readonly list: readonly NamedCut[];
  readonly askedMs: number;
  /** It also proves that the folder exists, so no other snapshot has to be held. */
  lastUsed: NamedCut | undefined;
}

/** What is found by a path changes with the live tree. */
const byPathMs = 1_000;

export class SnapshotLists {
  readonly #parts: SnapshotListsParts;
  readonly #lists = new RecentMap<InodeNumber, KnownList>(16);

  constructor(parts: SnapshotListsParts) {
    this.#parts = parts;
  }

  /** The snapshots that show the directory now. */
  async list(directory: InodeNumber): Promise<readonly NamedCut[]> {
    const { remote, clock, whenSent } = this.#parts;
    // The answer depends on the live tree.
    await whenSent();
    const askedMs = clock.monotonicMs();
    const list = await remote.fetchSnapshots(directory);
    if (list.length > 0) this.#lists.set(directory, { list, askedMs, lastUsed: list.at(-1) });
    else this.#lists.delete(directory);
    return list;
  }

  /**
   * A list that is right about this name, or with null about whether it is empty. A new list costs
   * the server a walk to the root for each snapshot.
   */
  listAbout(directory: InodeNumber, name: Name | null): Awaitable<readonly NamedCut[]> {
    const { clock, views } = this.#parts;
    const known = this.#lists.get(directory);
    const one = known && named(known, name);
    if (known === undefined || one === undefined) return this.list(directory);
    if (one.ino !== directory && clock.monotonicMs() - known.askedMs >= byPathMs) return this.list(directory);
    known.lastUsed = one;
    if (this.#heldMs(one) > 0) return known.list;
    return views
      .hold(one.cut, (view, lease) => view.fetchInode(one.ino, false, lease))
      .then(
        (inode) => (inode === null ? this.list(directory) : known.list),
        (reason: unknown) => {
          if (!isStale(reason)) throw reason;
          return this.list(directory);
        },
      );
  }

  /** For how long the folder is sure to have this snapshot, or with null any snapshot. */
  certainMs(directory: InodeNumber, cut: number | null): number {
    const one = this.#lists.get(directory)?.lastUsed;
    return one?.ino === directory && (cut === null || cut === one.cut) ? this.#heldMs(one) : 0;
  }

  #heldMs({ cut, ino }: NamedCut): number {
    return this.#parts.remote.honorsViewHolds === true ? this.#parts.views.leftMs(cut, ino) : 0;
  }

  /** The directory with which the snapshot begins in the folder of `top`. */
  async firstOf(cut: number, top: InodeNumber): Promise<InodeNumber | undefined> {
    const find = (list: readonly NamedCut[] = []): InodeNumber | undefined => list.find((one) => one.cut === cut)?.ino;
    return find(this.#lists.get(top)?.list) ?? find(await this.list(top));
  }
}

function named({ list, lastUsed }: KnownList, name: Name | null): NamedCut | undefined {
  return name === null || name === lastUsed?.name ? lastUsed : list.find((one) => one.name === name);
}
