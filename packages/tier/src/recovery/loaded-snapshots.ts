/** The snapshots of a loaded set, without an engine: where they show a directory or a file. */
import { rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { shownName } from "@cfs/engine";
import { listSnapshots } from "@cfs/namespace";
import type { Inode, KvState, Snapshot } from "@cfs/namespace";

/** Damage can close a circle of directories. */
const depthMax = 100_000;

export class LoadedSnapshots {
  readonly #stateOf: (ino: InodeNumber) => Promise<KvState>;
  #list: readonly Snapshot[] | null = null;

  /** `stateOf` may have to load the shard first. */
  constructor(stateOf: (ino: InodeNumber) => Promise<KvState>) {
    this.#stateOf = stateOf;
  }

  /** The oldest first. */
  async list(): Promise<readonly Snapshot[]> {
    return (this.#list ??= await listSnapshots(await this.#stateOf(rootInode)));
  }

  /** Those that show the directory, the oldest first. */
  async showing(directory: InodeNumber): Promise<Snapshot[]> {
    const found: Snapshot[] = [];
    for (const snapshot of await this.list()) if ((await this.#wayUp(snapshot, directory)) !== null) found.push(snapshot);
    return found;
  }

  /**
   * From the root of the file system, through `.snapshots`. Null if the snapshot does not show the
   * file. Where its name there is not known, its number stands for it.
   */
  async pathOf(snapshot: Snapshot, ino: InodeNumber): Promise<string | null> {
    const file = await this.#inode(snapshot, ino);
    if (file === null || file.nlink === 0) return null;
    const place = await this.#placeOf(snapshot, file);
    const way = place && (await this.#wayUp(snapshot, place.parent));
    if (place !== null && way === null && file.nlink === 1) return null;
    const names = [way === null ? undefined : place?.name];
    for (const directory of way ?? []) names.unshift((await this.#placeOf(snapshot, directory))?.name);
    const top = shownName(`${snapshot.path.replace(/\/$/, "")}/.snapshots/${snapshot.name}`);
    return `${top}/${names.includes(undefined) ? `(inode ${ino})` : shownName(names.join("/"))}`;
  }

  async #inode({ cut }: Snapshot, ino: InodeNumber): Promise<Inode | null> {
    const state = await this.#stateOf(ino);
    return state.versions.cuts.kept.includes(cut) ? state.at(cut).inode(ino) : null;
  }

  /** The directories from this one to below the snapshot's; null if it lies elsewhere. */
  async #wayUp(snapshot: Snapshot, first: InodeNumber): Promise<Inode[] | null> {
    const way: Inode[] = [];
    for (let at = first; at !== snapshot.root;) {
      const directory = at === rootInode || way.length > depthMax ? null : await this.#inode(snapshot, at);
      if (directory === null || directory.parent === 0) return null;
      way.push(directory);
      at = directory.parent;
    }
    return way;
  }

  async #placeOf({ cut }: Snapshot, { ino, home: homeThen }: Inode): Promise<{ parent: InodeNumber; name: string } | null> {
    // The inode may have been adopted after its version was saved.
    const home = homeThen ?? (await this.#stateOf(ino)).inode(ino)?.home;
    if (home === undefined) return null;
    return (await this.#stateOf(home.parent)).at(cut).dirent(home.parent, home.name)?.ino === ino ? home : null;
  }
}
