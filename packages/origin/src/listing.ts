/**
 * One listing of one directory: it imports each page, removes what the bucket has lost, and then
 * marks the directory as listed. It can fail at any step, and the next one begins again.
 *
 * Invariant: a name goes only when a request for that very name has found nothing. A listing alone
 * is no proof, because some stores list a new key late.
 */
import { CfsError, inParallel } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import {
  hasWriteBack,
  isExported,
  isOwnName,
  isUnlisted,
  listDirectory,
  mayImport,
  nameHash,
  originItemsMax,
  skippedKeysMax,
} from "@cfs/namespace";
import type { NamedDirent, OriginMark } from "@cfs/namespace";
import type { OriginBucket } from "./bucket.ts";
import type { DirectoryChanges, Importer } from "./directory-changes.ts";
import { isUsableObject, namesOf } from "./keys.ts";
import type { KeyPage, ListedFile } from "./keys.ts";
import type { OriginNode } from "./origin-node.ts";
import { SeenNames } from "./seen-names.ts";

export interface ListingParts {
  readonly node: OriginNode;
  readonly changes: DirectoryChanges;
}

interface Place extends Disposable {
  readonly directory: InodeNumber;
  readonly mark: OriginMark;
  readonly bucket: OriginBucket;
  readonly owner: Importer;
}

const headsAtOnce = 16;
/** So many hidden files get their name in the listing that removes their directory. */
const hiddenMax = 1_000;

/** Null if the bucket cannot tell what the directory has. */
async function placeOf({ node }: ListingParts, directory: InodeNumber): Promise<Place | null> {
  const id = node.marked(directory)?.mark.id;
  if (id === undefined) return null;
  const [{ uid, gid, isRemoving }, bucket] = [await node.settingOf(id), await node.bucketOf(id)];
  if (isRemoving) throw new CfsError("IO", "the origin of this directory is being removed");
  const { shards } = node.parts.engine;
  const { inode, mark } = node.marked(directory) ?? {};
  if (inode === undefined || mark === undefined || !mayImport(shards.ofInode(directory).state, inode)) return null;
  const fence = node.fences.open(mark);
  const mayChange = (name: Name): boolean => {
    const [now, { state }] = [node.marked(directory), shards.ofInode(directory)];
    return now?.mark.key === mark.key && !fence.names.has(name) && mayImport(state, now.inode) && !isOwnName(state, now.inode, name);
  };
  return {
    directory,
    mark,
    bucket,
    owner: { uid, gid, ...(hasWriteBack(inode) && { mayChange }) },
    [Symbol.dispose]: fence[Symbol.dispose],
  };
}

/** Asks the bucket for one name, and lets the directory follow. */
export async function checkName(parts: ListingParts, directory: InodeNumber, name: Name): Promise<void> {
  using place = await placeOf(parts, directory);
  if (place === null || place.owner.mayChange?.(name) === false) return;
  const { mark, bucket, owner } = place;
  const old = parts.node.parts.engine.shards.ofInode(directory).state.dirent(directory, name);
  const [object, below] = await Promise.all([bucket.head(mark.key + name), bucket.firstKeys(`${mark.key}${name}/`, 1)]);
  if (below.length > 0) await parts.changes.take(directory, { directories: [name], files: [] }, owner);
  else if (object !== null && isUsableObject(object))
    await parts.changes.take(directory, { directories: [], files: [{ name, ...object }] }, owner);
  else if (object === null && old?.kind === "file") await parts.changes.changeFiles(directory, [{ name, ino: old.ino }], [], owner);
}

export class Listing {
  readonly #parts: ListingParts;
  /** Lists a directory below this one. */
  readonly #listBelow: (directory: InodeNumber) => Promise<void>;
  readonly #seen = new SeenNames();
  readonly #skipped = { count: 0, keys: [] as string[] };
  readonly #hidden: ListedFile[] = [];
  /** The directory has been cleared meanwhile, so this listing proves nothing. */
  isVoid = false;

  constructor(parts: ListingParts, listBelow: (directory: InodeNumber) => Promise<void>) {
    this.#parts = parts;
    this.#listBelow = listBelow;
  }

  /** `onPage` hears of each page that is not the last one. */
  async run(directory: InodeNumber, onPage: () => void): Promise<void> {
    const { node, changes } = this.#parts;
    const { team } = node.parts.engine.shards;
    const hadNames = (node.marked(directory)?.inode.entryCount ?? 0) > 0;
    using place = await placeOf(this.#parts, directory);
    if (place === null) return;
    const { mark, bucket, owner } = place;
    for (let coming: Promise<KeyPage> | null = bucket.list(mark.key, null); coming !== null;) {
      const page: KeyPage = await coming;
      coming = page.token === null || this.isVoid ? null : bucket.list(mark.key, page.token);
      if (coming !== null) node.own(coming);
      team.mustLast();
      if (this.isVoid) return;
      await this.#takePage(place, await this.#withoutGhosts(place, page), hadNames);
      if (coming !== null) onPage();
    }
    if (hadNames) await this.#removeUnseen(place);
    const stillHidden = await changes.take(directory, { directories: [], files: this.#hidden }, owner);
    for (const { name } of stillHidden) this.#skip(mark.key + name);
    team.mustLast();
    await changes.markListed(directory, this.#skipped, () => !this.isVoid);
  }

  /** Some stores go on listing a folder for a while after write-back has deleted its last key. */
  async #withoutGhosts({ directory, mark, bucket, owner }: Place, page: KeyPage): Promise<KeyPage> {
    const { node } = this.#parts;
    if (owner.mayChange === undefined || isUnlisted(node.marked(directory)?.inode ?? { xattrNames: [] })) return page;
    const { state } = node.parts.engine.shards.ofInode(directory);
    const { directories } = namesOf(mark.key, { ...page, objects: [] });
    const news = directories.filter((name) => owner.mayChange?.(name) === true && state.dirent(directory, name)?.kind !== "directory");
    const prefixes = new Set(page.prefixes);
    await inParallel(news, headsAtOnce, async (name) => {
      if ((await bucket.firstKeys(`${mark.key}${name}/`, 1)).length === 0) prefixes.delete(`${mark.key}${name}/`);
    });
    return { ...page, prefixes: [...prefixes] };
  }

  async #takePage({ directory, mark, owner }: Place, page: KeyPage, hadNames: boolean): Promise<void> {
    const names = namesOf(mark.key, page);
    for (const key of names.skipped) this.#skip(key);
    if (owner.mayChange !== undefined)
      for (const name of [...names.directories, ...names.files.map((file) => file.name)])
        if (!isExported(name)) this.#skip(mark.key + name);
    // An earlier page has brought such a file. The next listing counts one that was there before.
    const { state } = this.#parts.node.parts.engine.shards.ofInode(directory);
    if (!hadNames) for (const name of names.directories) if (state.dirent(directory, name)?.kind === "file") this.#skip(mark.key + name);
    for (const file of await this.#parts.changes.take(directory, names, owner)) {
      if (this.#hidden.length < hiddenMax) this.#hidden.push(file);
      else this.#skip(mark.key + file.name);
    }
    if (!hadNames) return;
    for (const { name } of names.files) this.#seen.add(hashOf({ name, kind: "file" }));
    for (const name of names.directories) this.#seen.add(hashOf({ name, kind: "directory" }));
  }

  #skip(key: string): void {
    if (this.#skipped.count++ < skippedKeysMax) this.#skipped.keys.push(key.slice(0, 1024));
  }

  async #removeUnseen({ directory, mark, bucket, owner }: Place): Promise<void> {
    const { node, changes } = this.#parts;
    for (let cookie = 0; !this.isVoid;) {
      const entries = await listDirectory(node.parts.engine.shards.ofInode(directory).state, directory, cookie, originItemsMax / 2);
      const last = entries.at(-1);
      if (last === undefined) return;
      const gone: NamedDirent[] = [];
      await inParallel(
        entries.filter((entry) => !this.#seen.has(hashOf(entry)) && owner.mayChange?.(entry.name) !== false),
        headsAtOnce,
        async (entry) => {
          const key = mark.key + entry.name;
          if (entry.kind === "file" ? (await bucket.head(key)) === null : (await bucket.firstKeys(`${key}/`, 1)).length === 0)
            gone.push(entry);
        },
      );
      await changes.changeFiles(
        directory,
        gone.filter(({ kind }) => kind === "file"),
        [],
        owner,
      );
      for (const entry of gone.filter(({ kind }) => kind === "directory")) await this.#removeDirectory(directory, entry, owner);
      cookie = last.cookie;
    }
  }

  /** With write-back it may have files that the bucket lacks. Its own listing leaves those. */
  async #removeDirectory(parent: InodeNumber, entry: NamedDirent, { mayChange }: Importer): Promise<void> {
    const { changes, node } = this.#parts;
    if (mayChange === undefined) return changes.removeTree(parent, entry);
    if ((node.marked(entry.ino)?.inode.entryCount ?? 0) > 0) await this.#listBelow(entry.ino);
    await changes.unlink(parent, entry, () => mayChange(entry.name));
  }
}

function hashOf({ name, kind }: Pick<NamedDirent, "name" | "kind">): number {
  return nameHash((kind === "directory" ? `${name}/` : name) as Name);
}
