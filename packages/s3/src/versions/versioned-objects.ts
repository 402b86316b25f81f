/**
 * Puts, reads and deletes with versions and locks: what the store's hooks do for them.
 *
 * An old version lies outside the directories whose permissions once guarded it. So only the owner
 * of the bucket, and the owner of the version, may read it.
 */
import { earliestMs, latestMs } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { mayRead } from "@cfs/namespace";
import { S3Error } from "../http/s3-error.ts";
import { checkConditions } from "../store/conditions.ts";
import { durably } from "../store/durably.ts";
import type { Change, Removal } from "../store/hooks.ts";
import { plainHooks } from "../store/hooks.ts";
import { possiblePath } from "../store/key-paths.ts";
import { noSuchKey, openInode, openObject } from "../store/open-object.ts";
import type { OpenObject } from "../store/open-object.ts";
import { mustOwn } from "../store/store.ts";
import type { Bucket } from "../store/store.ts";
import type { StoredObject } from "../store/stored-object.ts";
import { despiteRaces } from "../store/walk.ts";
import { History } from "./history.ts";
import type { LockFiles, Version } from "./history.ts";
import type { Kept } from "./kept-versions.ts";
import { bypassHeader, checkLockOfTenant, lockOfNew, lockSetting, protectedByLock } from "./lock-rules.ts";
import type { ObjectLock } from "./lock-rules.ts";
import { addDeleteMarker, changeHistory, keepReplaced, mustMayChange, oldNulls, removeVersion } from "./remove-version.ts";
import { newVersionId, versionIdForm } from "./version-ids.ts";
import type { RandomBytes } from "./version-ids.ts";
import { headersOfLock, isLocked, readLock, writeFirstLock, writeLock } from "./version-locks.ts";
import { versioningOf } from "./versioning-state.ts";
import type { VersioningState } from "./versioning-state.ts";

export interface VersionsParts {
  readonly clock: Pick<Clock, "wallTime">;
  readonly random: RandomBytes;
}

/** A put that holds the lock of its key. */
interface Put {
  readonly state: VersioningState;
  readonly lock: ObjectLock;
  readonly history: History;
  readonly owner: AsyncDisposableStack;
  /** The old versions "null" whose place it takes. */
  replaced: readonly Kept[];
  lockFiles: LockFiles | null;
  id: string | null;
}

/** A folder marker is a directory, which cannot have versions. */
export async function versioningOfKey(bucket: Bucket, key: string): Promise<VersioningState> {
  const state = await versioningOf(bucket);
  return state === "Off" || (possiblePath(key)?.name ?? null) === null ? "Off" : state;
}

export function asksToBypass(request: Change["request"]): boolean {
  return request?.headers.get(bypassHeader)?.toLowerCase() === "true";
}

function markerHeaders({ id }: Version): Record<string, string> {
  return { "x-amz-delete-marker": "true", "x-amz-version-id": id };
}

/** The version that a request means. It is never a delete marker. */
export async function findVersion(history: History, versionId: string | null): Promise<Version> {
  const { key } = history;
  if (versionId !== null && !versionIdForm.test(versionId)) throw new S3Error("InvalidArgument", "Invalid version id specified.");
  // A version that was getting its key back can have passed between the two looks of `find`.
  const version = versionId === null ? await history.newest() : ((await history.find(versionId)) ?? (await history.find(versionId)));
  await history.bucket.store.settled(history.bucket, key);
  if (versionId === null && version?.isLatest !== true) throw noSuchKey(key);
  if (version === null)
    throw new S3Error("NoSuchVersion", "The specified version does not exist.", { fields: { Key: key, VersionId: versionId ?? "" } });
  if (version.kept?.isMarker !== true) return version;
  const headers = markerHeaders(version);
  if (versionId === null) throw new S3Error("NoSuchKey", "The specified key does not exist.", { fields: { Key: key }, headers });
  throw new S3Error("MethodNotAllowed", "This version is a delete marker.", { headers: { ...headers, allow: "DELETE" } });
}

export function mustOwnVersion(bucket: Bucket, { attributes }: StoredObject): void {
  if (attributes.uid !== bucket.caller.uid) mustOwn(bucket);
}

/** The clone of a locked version keeps its first mode, so the file at the key decides too. */
async function mustReadOrOwn({ vfs, caller, attributes }: Bucket, current: StoredObject): Promise<void> {
  if (caller.uid !== attributes.uid) await vfs.access(current.attributes.ino, mayRead, caller);
}

export class VersionedObjects {
  readonly #parts: VersionsParts;
  readonly #puts: WeakMap<Change, Put> = new WeakMap();

  constructor(parts: VersionsParts) {
    this.#parts = parts;
  }

  async around(change: Change, run: () => Promise<StoredObject>): Promise<StoredObject> {
    const { bucket, key, request } = change;
    const state = await versioningOfKey(bucket, key);
    if (state === "Off") return run();
    const lock = lockOfNew(
      request?.headers ?? new Map(),
      (await lockSetting.read(bucket))?.value ?? null,
      this.#nowMs(),
      latestMs(this.#parts.clock),
    );
    checkLockOfTenant(lock.retention, bucket.tenant);
    const history = new History(bucket, key);
    await using owner = new AsyncDisposableStack();
    this.#puts.set(change, { state, lock, history, owner, replaced: [], lockFiles: null, id: null });
    return await changeHistory(history, run);
  }

  async newVersionId(change: Change): Promise<string | null> {
    const put = this.#puts.get(change);
    if (put === undefined) return null;
    put.id = newVersionId(this.#parts.random, put.state, put.history.numberAfter(await put.history.newest()));
    return put.id;
  }

  async reserve(change: Change, ino: InodeNumber): Promise<void> {
    const put = this.#puts.get(change);
    if (put === undefined) return;
    const { state, lock, history, owner } = put;
    if (state === "Suspended") put.replaced = await oldNulls(history);
    if (lock.retention === null && lock.isHeld !== true) return;
    await mustMayChange(change.bucket, change.key, null);
    await writeFirstLock(change.bucket, ino, put.id, lock);
    put.lockFiles = await durably(change.bucket.vfs, () => history.reserveLock(ino, owner));
  }

  async keep(change: Change, old: StoredObject): Promise<void> {
    const put = this.#puts.get(change);
    if (put !== undefined) await keepReplaced(put.history, old, put.state === "Suspended");
  }

  /**
   * The retention comes last, because a put that is refused must leave nothing that cannot be
   * deleted.
   */
  async published(change: Change, object: StoredObject): Promise<void> {
    const put = this.#puts.get(change);
    if (put === undefined) return;
    const { lock, history, replaced, lockFiles } = put;
    for (const kept of replaced) await history.drop(kept);
    if (lockFiles !== null) await writeLock(history, await history.versionOf(object), lock, this.#nowMs(), lockFiles);
  }

  /** It adds the version's id and lock to `headers`. */
  async open(bucket: Bucket, key: string, versionId: string | null, headers: Record<string, string> = {}): Promise<OpenObject> {
    if ((await versioningOfKey(bucket, key)) === "Off") return plainHooks.open(bucket, key, versionId);
    // Most reads need no history.
    const plain = versionId === null && (await lockSetting.read(bucket)) === null ? await openObject(bucket, key) : null;
    if (plain !== null) {
      if (plain.object.versionId !== null) headers["x-amz-version-id"] = plain.object.versionId;
      return plain;
    }
    return despiteRaces(async () => {
      const history = new History(bucket, key);
      const version = await findVersion(history, versionId);
      const object = versionId === null ? (version.current as StoredObject) : await history.objectOf(version);
      if (version.current === null) mustOwnVersion(bucket, object);
      else if (object !== version.current) await mustReadOrOwn(bucket, version.current);
      const lock = await readLock(bucket, version);
      const open = await openInode(bucket, object.attributes.ino);
      Object.assign(headers, { "x-amz-version-id": version.id }, headersOfLock(lock));
      return open;
    });
  }

  async remove(change: Change, versionId: string | null): Promise<Removal> {
    const { bucket, key, conditions, request } = change;
    const state = await versioningOfKey(bucket, key);
    if (state === "Off") return plainHooks.remove(change, versionId);
    const history = new History(bucket, key);
    if (versionId === null) {
      const newId = (number: number): string => newVersionId(this.#parts.random, state, number);
      const id = await changeHistory(history, () => addDeleteMarker(history, newId, { conditions }));
      return { versionId: id, isDeleteMarker: true };
    }
    if (!versionIdForm.test(versionId)) throw new S3Error("InvalidArgument", "Invalid version id specified.");
    mustOwn(bucket);
    return changeHistory(history, async () => {
      const version = await history.find(versionId);
      if (conditions !== undefined) checkConditions(conditions, key, version === null ? null : await history.objectOf(version));
      if (version === null) return { versionId, isDeleteMarker: false };
      if (await isLocked(bucket, version, asksToBypass(request), this.#nowMs())) throw protectedByLock();
      await removeVersion(history, version);
      return { versionId, isDeleteMarker: version.kept?.isMarker === true };
    });
  }

  #nowMs(): number {
    return earliestMs(this.#parts.clock);
  }
}
