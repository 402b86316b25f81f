/**
 * The versions of one key: the file at the key, and those in `.cfs-s3/versions/HASH`.
 *
 * Invariants: a version is kept before it loses its key, so it may be in both places. It then
 * counts once. Only the holder of the key's lock changes a history.
 */
import { hash } from "node:crypto";
import type { InodeNumber, Name } from "@cfs/core";
import { isSealed } from "@cfs/namespace";
import type { Attributes } from "@cfs/vfs";
import { firstEntries, removeIfEmpty } from "../store/directories.ts";
import { durably } from "../store/durably.ts";
import { findHidden, makeHidden } from "../store/hidden.ts";
import { pathOfKey } from "../store/key-paths.ts";
import { Advance, inodesAboveMax } from "../store/quota-advance.ts";
import { stageIn } from "../store/staged-file.ts";
import type { StagedFile } from "../store/staged-file.ts";
import type { Bucket } from "../store/store.ts";
import { describe } from "../store/stored-object.ts";
import type { StoredObject } from "../store/stored-object.ts";
import { describeFully } from "../store/touched-files.ts";
import { findDirectory, findEntry, hasCode, superuser } from "../store/walk.ts";
import { cloneObject } from "./clone-object.ts";
import { KeptVersions, numberOf, stemOf } from "./kept-versions.ts";
import type { Kept } from "./kept-versions.ts";
import { addToIndex, removeFromIndex } from "./key-index.ts";
import { numberForId, versionIdForm } from "./version-ids.ts";

/** It has `current`, or `kept`, or both. */
export interface Version {
  readonly id: string;
  readonly current: StoredObject | null;
  readonly kept: Kept | null;
  readonly isLatest: boolean;
}

/** The files of a lock, which have no names yet. */
export interface LockFiles {
  readonly clone: StagedFile;
  readonly record: StagedFile;
}

const strayLocksMax = 1000;

const nameOf = ({ stem, isMarker }: Pick<Kept, "stem" | "isMarker">): Name => `${stem}.${isMarker ? "marker" : "file"}` as Name;

/** A clone has that of its source. */
function derivedIdOf({ etag, modified }: StoredObject): string {
  return hash("sha256", `${etag} ${modified.sec} ${modified.nsec}`).slice(0, 32);
}

export class History {
  readonly bucket: Bucket;
  readonly key: string;
  readonly #name: Name;
  /** The bucket, with the advance that pays for new records. */
  #payer: Bucket;
  #kept: KeptVersions;
  /** For `undo`: what this request has begun. */
  #hasMadePlace = false;
  #justKept: { readonly kept: Kept; readonly from: InodeNumber } | null = null;

  /** The key is the path of a file. */
  constructor(bucket: Bucket, key: string) {
    this.bucket = bucket;
    this.key = key;
    this.#name = hash("sha256", key) as Name;
    this.#payer = bucket;
    this.#kept = new KeptVersions(bucket.vfs, null);
  }

  /**
   * Reads the history anew, and returns its newest version. It checks that the caller may walk to
   * the key. No version is the latest after a mount has removed the file.
   */
  async newest(): Promise<Version | null> {
    const found = await this.#fileAtKey();
    // In this order a reader without the lock misses no version that is being replaced.
    if (found !== null) return this.versionOf(await describeFully(this.bucket, found));
    await this.#load();
    const kept = this.#kept.newest;
    return kept && { id: kept.id, current: null, kept, isLatest: kept.isMarker };
  }

  /** Reads the history anew, for the file that has the key. */
  async versionOf(current: StoredObject): Promise<Version> {
    await this.#load();
    const id = await this.#idOf(current);
    return { id, current, kept: await this.#kept.findQuickly(id), isLatest: true };
  }

  /** It reads the history anew. */
  async find(id: string): Promise<Version | null> {
    const newest = await this.newest();
    if (newest === null || newest.id === id) return newest;
    const kept = await this.#kept.find(id);
    return kept && { id, current: null, kept, isLatest: false };
  }

  /** The newest is first. If the version `afterId` is there, only those behind it come. */
  async versions(afterId: string | null = null): Promise<AsyncIterable<Version>> {
    const newest = await this.newest();
    const after = afterId === null || afterId === newest?.id ? null : await this.#kept.find(afterId);
    const older = this.#kept.olderThan(after);
    return (async function* (): AsyncGenerator<Version> {
      if (newest !== null && after === null && afterId !== newest.id) yield newest;
      for await (const kept of older) if (kept.stem !== newest?.kept?.stem) yield { id: kept.id, current: null, kept, isLatest: false };
    })();
  }

  /** What would be the latest without this version, which is. */
  async nextAfter({ kept }: Version): Promise<Kept | null> {
    const { newest } = this.#kept;
    return newest !== null && newest.stem === kept?.stem ? this.#kept.nextOlder(newest) : newest;
  }

  /** The kept versions with the id "null". */
  nulls(): Promise<Kept[]> {
    return this.#kept.nulls();
  }

  /** The number of a version that follows `newest`. */
  numberAfter(newest: Version | null): number {
    return (newest !== null && newest.kept === null ? numberForId(newest.id, this.#highest) : this.#highest) + 1;
  }

  /** A locked version is read from its own file, which no mount can have changed. */
  async objectOf({ current, kept }: Version): Promise<StoredObject> {
    if (current !== null && (kept?.lockIno ?? null) === null) return current;
    return this.#describe(kept as Kept);
  }

  /** A retention or `chattr` keeps its name. */
  async isSealed(ino: InodeNumber): Promise<boolean> {
    return isSealed((await this.bucket.vfs.getAttributes(ino, false)).attributes);
  }

  /** For a delete of an object: its records may take the quotas a little above their limits. */
  takeAdvance(): void {
    this.#payer = { ...this.bucket, advance: new Advance({ ino: this.bucket.ino, uid: 0, gid: 0 }, { bytes: 0, inodes: inodesAboveMax }) };
  }

  /** Keeps the current version, as a hard link where that is safe. */
  async keep(id: string, { attributes }: StoredObject): Promise<void> {
    await this.#makePlace();
    const stem = this.#newStem(id);
    const link = async (): Promise<Kept> => {
      // Through another name a mount could change the version later.
      if (attributes.nlink > 1) return this.#addClone(this.#payer, stem, attributes.ino);
      try {
        return await this.#add(stem, attributes.ino, false);
      } catch (reason) {
        if (!hasCode(reason, "CROSS_DEVICE")) throw reason;
        const advance = new Advance(attributes, { bytes: attributes.sizeBytes, inodes: inodesAboveMax });
        return this.#addClone({ ...this.bucket, advance }, stem, attributes.ino);
      }
    };
    this.#justKept = { kept: await link(), from: attributes.ino };
  }

  /** An empty file without a name, for a marker or a lock. To name it later needs no quota. */
  async reserveFile(): Promise<StagedFile> {
    const { attributes } = await this.bucket.vfs.getAttributes(await this.#makePlace(), false);
    return stageIn({ ...this.#payer, caller: superuser }, attributes);
  }

  /** `owner` closes them. */
  async reserveLock(ino: InodeNumber, owner: AsyncDisposableStack): Promise<LockFiles> {
    const record = owner.use(await this.reserveFile());
    return { record, clone: owner.use(await cloneObject(this.#payer, ino, this.#kept.directory as InodeNumber)) };
  }

  /**
   * Gives the version a file that no mount has open or can reach, and one for the record of its
   * lock. The key keeps its own file.
   */
  async keepApart({ id, current, kept }: Version, reserved: LockFiles | null): Promise<{ ino: InodeNumber; lockIno: InodeNumber }> {
    if (kept !== null && kept.lockIno !== null) return { ino: kept.ino, lockIno: kept.lockIno };
    const { vfs } = this.bucket;
    await using owner = new AsyncDisposableStack();
    const { clone, record } = reserved ?? (await this.reserveLock(current?.attributes.ino ?? (kept as Kept).ino, owner));
    const stem = kept?.stem ?? this.#newStem(id);
    await durably(vfs, () => this.#add(stem, clone.ino, false));
    await this.#link(`${stem}.lock` as Name, record.ino);
    return { ino: clone.ino, lockIno: record.ino };
  }

  async addMarker(id: string, reserved: StagedFile): Promise<void> {
    await this.#add(this.#newStem(id), reserved.ino, true);
  }

  /** The server refuses it for a file under retention. */
  async drop(kept: Kept): Promise<void> {
    await this.bucket.vfs.unlink(this.#kept.directory as InodeNumber, nameOf(kept), superuser);
    if (kept.lockIno !== null) await this.#removeLock(`${kept.stem}.lock` as Name);
    await this.#kept.removed(kept);
    if (this.#kept.newest === null) await this.forget();
  }

  /** After a refusal: takes back what the request has added. All that it has done is durable. */
  async undo(): Promise<void> {
    if (!this.#hasMadePlace) return;
    const added = this.#justKept;
    await this.#load();
    if (added !== null && (await this.#fileAtKey())?.ino === added.from) await this.drop(added.kept);
    else if (this.#kept.newest === null) await this.forget();
  }

  /** Removes what is left of a history without kept versions. */
  async forget(): Promise<void> {
    const { vfs } = this.bucket;
    const { directory } = this.#kept;
    const parent = await findHidden(this.bucket, ["versions"]);
    const strays = directory === null ? [] : await firstEntries(vfs, directory, strayLocksMax, (name) => name.endsWith(".lock"));
    for (const { name } of strays) await this.#removeLock(name);
    if (parent !== null) await removeIfEmpty({ ...this.bucket, caller: superuser }, parent, this.#name, () => true);
    this.#kept = new KeptVersions(vfs, null);
    await removeFromIndex(this.bucket, this.key);
  }

  /** A record that a retention default has locked stays, and means nothing without its version. */
  async #removeLock(name: Name): Promise<void> {
    const isExpected = (found: Attributes | null): boolean => found !== null && !isSealed(found);
    await this.bucket.vfs.swaps.swap({ parent: this.#kept.directory as InodeNumber, name, ino: null, isExpected }, superuser);
  }

  async #fileAtKey(): Promise<Attributes | null> {
    const { vfs, caller } = this.bucket;
    const { directories, name } = pathOfKey(this.key);
    const directory = await findDirectory(this.bucket, directories);
    const found = directory && (await findEntry(vfs, directory.ino, name as Name, caller));
    return found?.kind === "file" ? found : null;
  }

  async #load(): Promise<void> {
    this.#kept = await new KeptVersions(this.bucket.vfs, await findHidden(this.bucket, ["versions", this.#name])).load();
  }

  /**
   * A file that a mount has written has the id "null". If an older version has that id, the file
   * gets one from its ETag and time. So it never pushes that version out. Size and time would not
   * do: archives give all their files one mtime.
   */
  async #idOf(current: StoredObject): Promise<string> {
    const { versionId } = current;
    if (versionId !== null && versionId !== "null" && versionIdForm.test(versionId)) return versionId;
    const derived = derivedIdOf(current);
    const old = await this.#kept.findQuickly("null");
    if (old === null) return (await this.#kept.findQuickly(derived)) === null ? "null" : derived;
    return !old.isMarker && derivedIdOf(await this.#describe(old)) === derived ? "null" : derived;
  }

  async #describe({ ino }: Kept): Promise<StoredObject> {
    const { vfs } = this.bucket;
    return describe(vfs, (await vfs.getAttributes(ino, false)).attributes);
  }

  /**
   * It looks at the index each time, because a cache directory deletes those files by their age.
   */
  async #makePlace(): Promise<InodeNumber> {
    this.#hasMadePlace = true;
    await addToIndex(this.#payer, this.key);
    return (this.#kept.directory ??= await makeHidden(this.#payer, ["versions", this.#name]));
  }

  get #highest(): number {
    const { newest } = this.#kept;
    return newest === null ? 0 : numberOf(newest);
  }

  #newStem(id: string): string {
    return stemOf(numberForId(id, this.#highest), id);
  }

  async #link(name: Name, ino: InodeNumber): Promise<void> {
    await this.bucket.vfs.swaps.swap({ parent: this.#kept.directory as InodeNumber, name, ino, isExpected: () => true }, superuser);
  }

  async #add(stem: string, ino: InodeNumber, isMarker: boolean): Promise<Kept> {
    const kept = { stem, id: stem.slice(13), ino, isMarker, lockIno: null };
    await this.#link(nameOf(kept), ino);
    await this.#kept.added(kept);
    return kept;
  }

  async #addClone(payer: Bucket, stem: string, ino: InodeNumber): Promise<Kept> {
    await using clone = await cloneObject(payer, ino, this.#kept.directory as InodeNumber);
    // Nothing else orders this name before the end of the source, which is another inode.
    return await durably(this.bucket.vfs, () => this.#add(stem, clone.ino, false));
  }
}
