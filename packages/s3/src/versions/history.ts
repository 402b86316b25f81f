/**
 * The versions of one key: the file at the key, and those in `.cfs-s3/versions/HASH`.
 *
 * Names there are `NUMBER.ID.file` or `NUMBER.ID.marker`, and a higher number is newer. The empty
 * file `NUMBER.ID.lock` holds the lock of a version.
 *
 * Invariants: a version is kept before it loses its key, so it may be in both places. It then
 * counts once. Only the holder of the key's lock changes a history.
 */
import { hash } from "node:crypto";
import type { InodeNumber, Name } from "@cfs/core";
import { S3Error } from "../http/s3-error.ts";
import { firstEntries, removeIfEmpty } from "../store/directories.ts";
import { durably } from "../store/durably.ts";
import { ensureFile, findHidden, makeHidden } from "../store/hidden.ts";
import { pathOfKey } from "../store/key-paths.ts";
import type { Bucket } from "../store/store.ts";
import { describe } from "../store/stored-object.ts";
import type { StoredObject } from "../store/stored-object.ts";
import { findDirectory, findEntry, hasCode, superuser } from "../store/walk.ts";
import { cloneObject } from "./clone-object.ts";
import { addToIndex, removeFromIndex } from "./key-index.ts";

export interface Kept {
  /** `NUMBER.ID`. */
  readonly stem: string;
  readonly id: string;
  readonly ino: InodeNumber;
  readonly isMarker: boolean;
  readonly lockIno: InodeNumber | null;
}

/** It has `current`, or `kept`, or both. */
export interface Version {
  readonly id: string;
  readonly current: StoredObject | null;
  readonly kept: Kept | null;
  readonly isLatest: boolean;
}

/** Each change of a key reads all names of its history. */
export const versionsMax = 10_000;
export const versionIdForm: RegExp = /^(?:null|[0-9a-f]{32})$/;

const nameForm = /^(\d{12}\.(null|[0-9a-f]{32}))\.(file|marker|lock)$/;
const nameOf = ({ stem, isMarker }: Kept): Name => `${stem}.${isMarker ? "marker" : "file"}` as Name;

/** A clone has that of its source. */
function derivedIdOf({ etag, modified }: StoredObject): string {
  return hash("sha256", `${etag} ${modified.sec} ${modified.nsec}`).slice(0, 32);
}

export class History {
  readonly bucket: Bucket;
  readonly key: string;
  readonly #name: Name;
  #directory: InodeNumber | null = null;
  /** The newest is first. */
  #kept: Kept[] = [];
  #strayLocks: string[] = [];

  /** The key is the path of a file. */
  constructor(bucket: Bucket, key: string) {
    this.bucket = bucket;
    this.key = key;
    this.#name = hash("sha256", key) as Name;
  }

  /**
   * The newest is first. It checks that the caller may walk to the key. No version is the latest
   * after a mount has removed the file.
   */
  async read(): Promise<Version[]> {
    const { vfs, caller } = this.bucket;
    const { directories, name } = pathOfKey(this.key);
    const directory = await findDirectory(this.bucket, directories);
    const found = directory && (await findEntry(vfs, directory.ino, name as Name, caller));
    // In this order a reader without the lock misses no version that is being replaced.
    return this.readWith(found?.kind === "file" ? await describe(vfs, found) : null);
  }

  async readWith(current: StoredObject | null): Promise<Version[]> {
    await this.#scan();
    const all = this.#kept.map((kept, at) => ({
      id: kept.id,
      current: null,
      kept,
      isLatest: current === null && at === 0 && kept.isMarker,
    }));
    if (current === null) return all;
    const id = await this.#idOf(current);
    const kept = this.#kept.find((each) => each.id === id) ?? null;
    return [{ id, current, kept, isLatest: true }, ...all.filter((version) => version.kept !== kept)];
  }

  /** A locked version is read from its own file, which no mount can have changed. */
  async objectOf({ current, kept }: Version): Promise<StoredObject> {
    if (current !== null && (kept?.lockIno ?? null) === null) return current;
    return this.#describe(kept as Kept);
  }

  /** Keeps the current version, as a hard link where that is safe. */
  async keep(id: string, { attributes }: StoredObject): Promise<Kept> {
    // Through another name a mount could change the version later.
    if (attributes.nlink > 1) return this.#addClone(await this.#newStem(id), attributes.ino);
    const stem = await this.#newStem(id);
    try {
      return await this.#add(stem, attributes.ino);
    } catch (reason) {
      if (!hasCode(reason, "CROSS_DEVICE")) throw reason;
      return this.#addClone(stem, attributes.ino);
    }
  }

  /** Gives the version a file that no mount has open or can reach. The key keeps its own file. */
  async keepApart({ id, current, kept }: Version): Promise<Kept> {
    if (kept !== null && kept.lockIno !== null) return kept;
    return this.#addClone(kept?.stem ?? (await this.#newStem(id)), current?.attributes.ino ?? (kept as Kept).ino);
  }

  lockFileOf({ stem }: Kept): Promise<InodeNumber> {
    return ensureFile(this.bucket.vfs, this.#directory as InodeNumber, `${stem}.lock` as Name);
  }

  async addMarker(id: string): Promise<void> {
    const stem = await this.#newStem(id);
    await ensureFile(this.bucket.vfs, this.#directory as InodeNumber, `${stem}.marker` as Name);
    await this.#scan();
  }

  mustHaveRoom(): void {
    if (this.#kept.length < versionsMax) return;
    throw new S3Error("InvalidRequest", `This key has ${versionsMax} old versions. Delete some, or add a lifecycle rule.`);
  }

  /** The server refuses it for a file under retention. */
  async drop(kept: Kept): Promise<void> {
    const { vfs } = this.bucket;
    const directory = this.#directory as InodeNumber;
    await vfs.unlink(directory, nameOf(kept), superuser);
    this.#kept = this.#kept.filter(({ stem }) => stem !== kept.stem);
    for (const stem of [...this.#strayLocks.splice(0), ...(kept.lockIno === null ? [] : [kept.stem])])
      await vfs.unlink(directory, `${stem}.lock` as Name, superuser);
    if (this.#kept.length === 0) await this.forget();
  }

  /** Removes what is left of a history without kept versions. */
  async forget(): Promise<void> {
    const parent = await findHidden(this.bucket, ["versions"]);
    for (const stem of this.#strayLocks.splice(0))
      await this.bucket.vfs.unlink(this.#directory as InodeNumber, `${stem}.lock` as Name, superuser);
    if (parent !== null) await removeIfEmpty({ ...this.bucket, caller: superuser }, parent, this.#name, () => true);
    this.#directory = null;
    await removeFromIndex(this.bucket, this.key);
  }

  async #scan(): Promise<void> {
    this.#directory = await findHidden(this.bucket, ["versions", this.#name]);
    const entries = this.#directory === null ? [] : await firstEntries(this.bucket.vfs, this.#directory, 4 * versionsMax);
    const named = entries.flatMap(({ name, ino, kind }) => {
      const [, stem, id = "", ending] = nameForm.exec(name) ?? [];
      return stem === undefined || kind !== "file" ? [] : [{ stem, id, ino, ending }];
    });
    const locks = new Map(named.filter(({ ending }) => ending === "lock").map(({ stem, ino }) => [stem, ino]));
    this.#kept = named
      .filter(({ ending }) => ending !== "lock")
      .map(({ stem, id, ino, ending }) => ({ stem, id, ino, isMarker: ending === "marker", lockIno: locks.get(stem) ?? null }))
      .toSorted((one, other) => (one.stem < other.stem ? 1 : -1));
    for (const { stem } of this.#kept) locks.delete(stem);
    this.#strayLocks = [...locks.keys()];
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
    const old = this.#kept.find(({ id }) => id === "null");
    if (old === undefined) return this.#kept.some(({ id }) => id === derived) ? derived : "null";
    return !old.isMarker && derivedIdOf(await this.#describe(old)) === derived ? "null" : derived;
  }

  async #describe({ ino }: Kept): Promise<StoredObject> {
    const { vfs } = this.bucket;
    return describe(vfs, (await vfs.getAttributes(ino, false)).attributes);
  }

  async #newStem(id: string): Promise<string> {
    if (this.#kept.length === 0) await addToIndex(this.bucket, this.key);
    this.#directory ??= await makeHidden(this.bucket, ["versions", this.#name]);
    const number = Number(this.#kept[0]?.stem.slice(0, 12) ?? 0) + 1;
    return `${String(number).padStart(12, "0")}.${id}`;
  }

  async #add(stem: string, ino: InodeNumber): Promise<Kept> {
    const parent = this.#directory as InodeNumber;
    await this.bucket.vfs.swaps.swap({ parent, name: `${stem}.file` as Name, ino, isExpected: () => true }, superuser);
    const kept = { stem, id: stem.slice(13), ino, isMarker: false, lockIno: null };
    this.#kept = [kept, ...this.#kept.filter((each) => each.stem !== stem)].toSorted((one, other) => (one.stem < other.stem ? 1 : -1));
    return kept;
  }

  async #addClone(stem: string, ino: InodeNumber): Promise<Kept> {
    await using clone = await cloneObject(this.bucket, ino, this.#directory as InodeNumber);
    // Nothing else orders this name before the end of the source, which is another inode.
    return await durably(this.bucket.vfs, () => this.#add(stem, clone.ino));
  }
}
