/**
 * Applies the lifecycle rules of a bucket, once a day and after each change of them.
 *
 * Invariant: each removal is judged again by the rules of that moment, under the lock of its key or
 * in the compare-and-swap of its name. So it never hits an object that has just been replaced, and
 * two gateways that sweep at once do no harm. One lock only spares them the double work.
 */
import { hash } from "node:crypto";
import { earliestMs, inParallel, isDefect, msOf } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { Operation } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { bytesOfText, textOfBytes } from "../listing/key-walk.ts";
import { abortUpload, listUploads, sweepUploads } from "../multipart/uploads.ts";
import { readTags } from "../objects/tags.ts";
import { removeObject } from "../store/remove.ts";
import type { Bucket, Store } from "../store/store.ts";
import { objectOf } from "../store/stored-object.ts";
import type { StoredObject } from "../store/stored-object.ts";
import { dayMs } from "../store/times.ts";
import { superuser } from "../store/walk.ts";
import { asOnlyRunner, readProgress, writeProgress } from "../versions/bucket-locks.ts";
import { History } from "../versions/history.ts";
import type { Version } from "../versions/history.ts";
import { addDeleteMarker, changeHistory, removeVersion, replacedMeanwhile } from "../versions/remove-version.ts";
import { newVersionId } from "../versions/version-ids.ts";
import { keysWithVersions } from "../versions/version-listing.ts";
import { isLocked } from "../versions/version-locks.ts";
import { versioningOfKey } from "../versions/versioned-objects.ts";
import type { VersionsParts } from "../versions/versioned-objects.ts";
import { expiryOf, isLoneMarkerDue, isNoncurrentDue, isUploadDue, parseLifecycle } from "./lifecycle-rules.ts";
import type { Candidate, LifecycleRule } from "./lifecycle-rules.ts";
import { settingOperations } from "./setting-operations.ts";
import { Setting } from "./setting.ts";

export interface SweepParts extends VersionsParts {
  readonly logger: Pick<Logger, "info" | "warn">;
  readonly signal: AbortSignal;
}

export const lifecycleSetting: Setting<LifecycleRule[]> = Setting.ofXml("lifecycle", "LifecycleConfiguration", parseLifecycle);

/** Removals that run together share a sync. */
const keysAtOnce = 32;

export function lifecycleOperations(store: Store): Operation[] {
  return settingOperations(store, {
    setting: lifecycleSetting,
    names: ["GetBucketLifecycleConfiguration", "PutBucketLifecycleConfiguration", "DeleteBucketLifecycle"],
    missing() {
      throw new S3Error("NoSuchLifecycleConfiguration", "The lifecycle configuration does not exist.");
    },
    // It is about transitions, which are refused.
    headers: ["x-amz-transition-default-minimum-object-size"],
  });
}

/** `cp -p` gives a new file an old mtime. It must not expire at once for that. */
function createdMs({ modified, attributes }: StoredObject): number {
  return Math.max(msOf(modified), msOf(attributes.birth));
}

/** When the object took its key, or later. A mount can have moved an old file there. */
function arrivedMs(object: StoredObject): number {
  return Math.max(createdMs(object), object.versionId === null ? msOf(object.attributes.ctime) : 0);
}

/** No prefix of the result begins with another one. */
function prefixesOf(rules: readonly LifecycleRule[]): string[] {
  const useful = rules.filter((rule) => (rule.days ?? rule.dateMs ?? rule.noncurrentDays) !== null || rule.removesLoneMarkers);
  const all = [...new Set(useful.map(({ prefix }) => prefix))];
  return all.filter((prefix) => !all.some((other) => other !== prefix && prefix.startsWith(other)));
}

class Sweep {
  removedCount = 0;
  failedCount = 0;
  firstFailure = "";
  /** A failure that may be over soon, such as a server that is away. */
  mustRepeat = false;
  readonly #parts: SweepParts;
  readonly #bucket: Bucket;
  readonly #text: string;
  readonly #rules: readonly LifecycleRule[];
  readonly #nowMs: number;

  constructor(parts: SweepParts, bucket: Bucket, text: string, rules: readonly LifecycleRule[]) {
    this.#parts = parts;
    this.#bucket = bucket;
    this.#text = text;
    this.#rules = rules;
    this.#nowMs = earliestMs(parts.clock);
  }

  async run(): Promise<void> {
    await this.#attempt("an ended upload", () => sweepUploads(this.#bucket, this.#parts.clock, Infinity));
    for await (const upload of listUploads(this.#bucket)) {
      if (!isUploadDue(this.#rules, upload.key, upload.startMs, this.#nowMs)) continue;
      await this.#attempt(upload.key, async () => {
        if (await abortUpload(this.#bucket, upload)) this.removedCount++;
      });
    }
    for (const prefix of prefixesOf(this.#rules)) {
      const keys: string[] = [];
      const flush = async (): Promise<void> =>
        inParallel(keys.splice(0), keysAtOnce, (key) => this.#attempt(key, () => this.#sweepKey(key)));
      // Root walks, so that one closed directory does not end the sweep. The author removes.
      for await (const found of keysWithVersions(
        { ...this.#bucket, caller: superuser },
        { prefix: bytesOfText(prefix), delimiter: "", after: "" },
      )) {
        this.#parts.signal.throwIfAborted();
        if (found.kind === "prefix") continue;
        const key = textOfBytes(found.key);
        const mayBeDue = found.isIndexed || (await this.#isDue(key, objectOf(found.attributes, found.xattr)).catch(() => true));
        if (mayBeDue && keys.push(key) >= 8 * keysAtOnce) await flush();
      }
      await flush();
    }
  }

  async #mustGoOn(): Promise<void> {
    this.#parts.signal.throwIfAborted();
    if ((await lifecycleSetting.read(this.#bucket))?.text !== this.#text) throw new S3Error("OperationAborted", "The rules have changed.");
  }

  /** What cannot be removed is counted, and holds up nothing else. */
  async #attempt(key: string, work: () => Promise<void>): Promise<void> {
    await this.#mustGoOn();
    try {
      await work();
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      const { code, status, message } = S3Error.from(reason);
      if (code === "OperationAborted") return;
      if (this.failedCount++ === 0) this.firstFailure = `${key}: ${message}`;
      this.mustRepeat ||= status === 503;
    }
  }

  async #candidate(key: string, { attributes, sizeBytes }: StoredObject): Promise<Candidate> {
    const needsTags = this.#rules.some(({ tags, prefix }) => tags.length > 0 && key.startsWith(prefix));
    return { key, sizeBytes, tags: new Map(needsTags ? await readTags(this.#bucket.vfs, attributes.ino) : []) };
  }

  async #isDue(key: string, object: StoredObject): Promise<boolean> {
    return (expiryOf(this.#rules, await this.#candidate(key, object), createdMs(object))?.atMs ?? Infinity) <= this.#nowMs;
  }

  async #sweepKey(key: string): Promise<void> {
    const bucket = this.#bucket;
    const check = async (object: StoredObject): Promise<void> => {
      if (!(await this.#isDue(key, object))) throw replacedMeanwhile();
    };
    const state = await versioningOfKey(bucket, key);
    if (state === "Off") {
      if (await removeObject(bucket, key, { keep: check })) this.removedCount++;
      return;
    }
    const expire = async (history: History): Promise<void> => {
      const current = (await history.newest())?.current ?? null;
      if (current === null || !(await this.#isDue(key, current))) return;
      await addDeleteMarker(history, (number) => newVersionId(this.#parts.random, state, number), { keep: check });
      this.removedCount++;
    };
    // An object that cannot expire must not keep its old versions.
    for (const step of [expire, (history: History) => this.#sweepVersions(history)]) {
      const history = new History(bucket, key);
      await this.#attempt(key, () => changeHistory(history, () => step(history)));
    }
  }

  async #sweepVersions(history: History): Promise<void> {
    const { key } = history;
    const left: Version[] = [];
    // A version became noncurrent when the next one was made. After `rm` on a mount nobody knows.
    let replacedMs = Infinity;
    let newerCount = 0;
    let hasKept = false;
    for await (const version of await history.versions()) {
      let isLeft = true;
      await this.#attempt(key, async () => {
        const object = await history.objectOf(version);
        const age = { replacedMs, newerCount };
        replacedMs = arrivedMs(object);
        if (!isNoncurrentDue(this.#rules, { ...(await this.#candidate(key, object)), ...age }, this.#nowMs)) return;
        if (await isLocked(this.#bucket, version, false, this.#nowMs)) return;
        await this.#remove(history, version);
        isLeft = false;
      });
      if (!version.isLatest) newerCount++;
      if (isLeft && left.length < 2) left.push(version);
      hasKept ||= version.kept !== null;
    }
    const [last] = left;
    if (left.length === 1 && last?.kept?.isMarker === true) {
      if (isLoneMarkerDue(this.#rules, key, createdMs(await history.objectOf(last)), this.#nowMs)) await this.#remove(history, last);
    } else if (!hasKept) await history.forget();
  }

  async #remove(history: History, version: Version): Promise<void> {
    await removeVersion(history, version);
    this.removedCount++;
  }
}

/** Does nothing if a gateway has applied these rules today, or is at it. */
export async function sweepBucket(parts: SweepParts, bucket: Bucket): Promise<void> {
  const stored = await lifecycleSetting.read(bucket);
  if (stored === null) return;
  const stamp = `${Math.floor(earliestMs(parts.clock) / dayMs)} ${hash("sha256", stored.text)}`;
  const isDone = async (): Promise<boolean> => (await readProgress(bucket, "swept")) === stamp;
  if (await isDone()) return;
  await asOnlyRunner(bucket, "lifecycle", async () => {
    if (await isDone()) return;
    const sweep = new Sweep(parts, { ...bucket, caller: stored.author }, stored.text, stored.value);
    await sweep.run();
    const { removedCount, failedCount, firstFailure } = sweep;
    if (removedCount > 0) parts.logger.info("lifecycle rules were applied", { bucket: bucket.name, removedCount });
    if (failedCount > 0) parts.logger.warn("expired objects were not removed", { bucket: bucket.name, failedCount, firstFailure });
    if (!sweep.mustRepeat) await writeProgress(bucket, "swept", stamp);
  });
}
