/**
 * The shared directory at a cut, or live: what is inside it, and under which name. The top of an
 * origin is inside, and counts as empty.
 */
import { discardsInode, inParallel, RecentMap, rootInode, siteFolders } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { hasOrigin, isFromBucket, live } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { pagesOf, viewSource } from "@cfs/vfs";
import type { TreeEntry, TreeSource } from "@cfs/vfs";
import { Contents, nullOn } from "./contents.ts";
import { topPlace } from "./item-format.ts";
import type { Place } from "./item-format.ts";
import type { ReplicaPorts } from "./ports.ts";
import { isUnfinished } from "./site-drafts.ts";

export const stateFolder = siteFolders.state as Name;
export const conflictsFolder = siteFolders.conflicts as Name;

const straysMax = 500_000;
/** Damage can close a circle of directories. */
const depthMax = 100_000;

export function isSamePlace(one: Place | null, other: Place | null): boolean {
  return one?.parent === other?.parent && one?.name === other?.name;
}

export class SharedTree {
  readonly cut: number;
  readonly root: InodeNumber;
  readonly source: TreeSource;
  readonly contents: Contents;
  readonly #ports: ReplicaPorts;
  readonly #directories = new RecentMap<InodeNumber, Promise<Inode | null>>(16_384);
  readonly #inodes = new RecentMap<InodeNumber, Promise<Inode | null>>(16_384);
  readonly #children = new RecentMap<string, Promise<Inode | null>>(16_384);
  #reserved: Promise<(Inode | null)[]> | null = null;
  #strays: Promise<Map<InodeNumber, Place>> | null = null;

  constructor(ports: ReplicaPorts, root: InodeNumber, cut: number) {
    const { liveTree } = ports.vfs;
    this.#ports = ports;
    this.cut = cut;
    this.root = root;
    this.source = cut === live ? liveTree : viewSource(liveTree, ports.views, cut);
    this.contents = new Contents(ports, cut);
  }

  /** The root of a file system can be shared, so these names never are. */
  isReserved({ parent, name }: Place): boolean {
    return parent === this.root && (name === stateFolder || name === conflictsFolder);
  }

  /** No round speaks of such a name, or of anything below it. */
  isHidden(place: Place): boolean {
    return this.isReserved(place) || isUnfinished(place.name);
  }

  #kept<Key>(map: RecentMap<Key, Promise<Inode | null>>, key: Key, read: () => Promise<Inode | null>): Promise<Inode | null> {
    return this.cut === live ? read() : (map.get(key) ?? map.set(key, read()));
  }

  /** One that has a name, inside or not. */
  async inode(ino: InodeNumber | null): Promise<Inode | null> {
    const inode = ino === null ? null : await this.#kept(this.#inodes, ino, async () => this.source.inode(ino));
    return inode === null || inode.nlink === 0 || isFromBucket(inode) ? null : inode;
  }

  /** Null unless it is a directory inside. A discarded one is not, also if the root is shared. */
  async directory(ino: InodeNumber | null, depth = 0): Promise<Inode | null> {
    if (ino === null || ino === discardsInode || depth > depthMax) return null;
    return this.#kept(this.#directories, ino, async () => {
      const inode = await this.inode(ino);
      if (inode === null || ino === this.root) return inode;
      if (inode.parent === 0 || ino === rootInode) return null;
      if (this.cut !== live && (await this.#isDraft(ino))) return null;
      if (inode.parent !== this.root) return (await this.directory(inode.parent, depth + 1)) && inode;
      this.#reserved ??= Promise.all([stateFolder, conflictsFolder].map(async (name) => this.source.child(this.root, name)));
      return (await this.#reserved).some((one) => one?.ino === ino) ? null : inode;
    });
  }

  /** A snapshot hides the name of a draft, and still answers for its number. */
  async #isDraft(directory: InodeNumber): Promise<boolean> {
    const [home = null] = await this.#ports.history.homes(this.cut, [directory]);
    return home !== null && isUnfinished(home.name);
  }

  /** Null also if the place is not inside. */
  async child(place: Place | null): Promise<Inode | null> {
    if (place === null || this.isHidden(place)) return null;
    const directory = await this.directory(place.parent);
    return directory === null || directory.entryCount === 0 || hasOrigin(directory) ? null : this.#named(place);
  }

  #named({ parent, name }: Place): Promise<Inode | null> {
    const found = this.#kept(this.#children, `${parent}/${name}`, async () => this.source.child(parent, name));
    return this.cut === live ? found.catch(nullOn("STALE_HANDLE")) : found;
  }

  /** Lists the directories of which these are most entries. That costs less than a request each. */
  async listDense(places: readonly (Place | null)[], withInline: boolean): Promise<(Place & TreeEntry)[]> {
    const found: (Place & TreeEntry)[] = [];
    await inParallel(
      Map.groupBy(places, (place) => place?.parent ?? null),
      8,
      async ([parent, { length }]) => {
        const directory = length < 4 ? null : await this.directory(parent);
        if (directory === null || directory.entryCount > 2 * length || hasOrigin(directory)) return;
        for await (const entries of pagesOf(this.source, directory, withInline))
          for (const { name, cookie, inode } of entries) found.push({ parent: directory.ino, name, cookie, inode });
      },
    );
    return found;
  }

  /** At a cut: `child` will be called for these. */
  async prefetch(places: readonly (Place | null)[]): Promise<void> {
    for (const { parent, name, inode } of await this.listDense(places, false))
      await this.#kept(this.#children, `${parent}/${name}`, async () => inode);
    await Promise.all(places.map((place) => this.child(place)));
  }

  /** It follows no symbolic link. */
  async at(names: readonly Name[]): Promise<Inode | null> {
    let inode = await this.directory(this.root);
    for (const name of names) inode &&= await this.child({ parent: inode.ino, name });
    return inode;
  }

  async *pages(directory: Inode): AsyncGenerator<readonly TreeEntry[], void> {
    if (hasOrigin(directory)) return;
    const isInside = this.cut !== live && (await this.directory(directory.ino)) !== null;
    for await (const page of pagesOf(this.source, directory, false)) {
      const entries = page.filter(({ name }) => !this.isHidden({ parent: directory.ino, name }));
      // So a walk need not ask for the name of each directory.
      for (const { inode } of entries)
        if (isInside && inode.kind === "directory") await this.#kept(this.#directories, inode.ino, async () => inode);
      yield entries;
    }
  }

  /** One of its names inside, or null. Only an inode whose home is of no use costs a walk. */
  async placeOf(inode: Inode | null, hint: Place | null = null): Promise<Place | null> {
    if (inode === null) return null;
    const { ino } = inode;
    if (ino === this.root) return topPlace;
    if ((await this.child(hint))?.ino === ino) return hint;
    if (inode.kind === "directory" && (await this.directory(ino)) === null) return null;
    if (this.cut === live) await this.#ports.vfs.liveTree.watchDurability()();
    const [home = null] = await this.#ports.history.homes(this.cut, [ino]);
    if ((await this.child(home))?.ino === ino) return home;
    if (home !== null && inode.nlink === 1 && (await this.directory(home.parent)) === null) return null;
    if (this.cut !== live) {
      const strays = await (this.#strays ??= this.#findStrays());
      if (strays.has(ino) || strays.size < straysMax) return strays.get(ino) ?? null;
    }
    for await (const { parent, entries } of this.walk(this.root)) {
      const entry = entries.find((one) => one.inode.ino === ino);
      if (entry !== undefined) return { parent, name: entry.name };
    }
    return null;
  }

  /** For people. */
  async pathOf(place: Place | null): Promise<string> {
    let path = "";
    for (let at = place; at !== null && at !== topPlace; at = await this.placeOf(await this.inode(at.parent))) path = `/${at.name}${path}`;
    return path || "/";
  }

  async *walk(parent: InodeNumber): AsyncGenerator<{ readonly parent: InodeNumber; readonly entries: readonly TreeEntry[] }, void> {
    const directory = await this.inode(parent);
    for await (const entries of directory === null ? [] : this.pages(directory)) {
      yield { parent, entries };
      for (const { inode } of entries) if (inode.kind === "directory") yield* this.walk(inode.ino);
    }
  }

  async #findStrays(): Promise<Map<InodeNumber, Place>> {
    const strays = new Map<InodeNumber, Place>();
    for await (const { parent, entries } of this.walk(this.root)) {
      const homes = await this.#ports.history.homes(
        this.cut,
        entries.map(({ inode }) => inode.ino),
      );
      for (const [index, { name, inode }] of entries.entries())
        if (!isSamePlace(homes[index] ?? null, { parent, name })) strays.set(inode.ino, { parent, name });
      if (strays.size >= straysMax) break;
    }
    return strays;
  }
}
