/**
 * Multipart uploads as they are stored, below `.cfs-s3/uploads` of the bucket.
 *
 *     ID/         an upload; its record is the attribute trusted.cfs.s3.upload
 *     ID/00001    a part: a file of the user, with the record of an object
 *     !ID/        an upload that is being made or removed
 *
 * Invariant: one rename begins an upload and one ends it. So a gateway that dies leaves either a
 * whole upload or a name with "!", which a later upload in the bucket removes.
 * The namespace knows this folder as unfinished work, and gateways of release 0.2.0 use it too.
 * The directory is in the shard of its key, and so are its parts. They can share their extents with
 * the object.
 */
import { CfsError, earliestMs, inParallel, latestMs } from "@cfs/core";
import type { Clock, InodeNumber, Logger, Name, Random } from "@cfs/core";
import { isSealed } from "@cfs/namespace";
import type { Attributes, SortedEntry } from "@cfs/vfs";
import { S3Error } from "../http/s3-error.ts";
import { durably } from "../store/durably.ts";
import { findHidden, makeHidden, privateDirectory } from "../store/hidden.ts";
import type { Bucket } from "../store/store.ts";
import { recordName } from "../store/stored-object.ts";
import { despiteRaces, findEntry, hasCode, isGone, superuser } from "../store/walk.ts";
import { damaged, decodeStored, encryptedVersion, storedBytes, storedName, writeStored } from "../store/xattrs.ts";
import { isUploadRecord } from "./upload-record.ts";
import type { UploadRecord } from "./upload-record.ts";

export interface Upload extends UploadRecord {
  /** 32 hex digits. Those of one key sort by their start. */
  readonly id: string;
  /** Its directory, and the one above that. */
  readonly ino: InodeNumber;
  readonly parent: InodeNumber;
}

/** A listing reads them all, and their directories count in no user's quota. */
export const uploadsMax = 100_000;
export const filesAtOnce = 32;

const folder = ["uploads"];
const uploadName = "upload";
const endedMark = "!";
/** Until then the gateway that gave the name is probably at work on it. */
const abandonedAfterSec = 60;
const sweptAtOnceMax = 16;

export function noSuchUpload(id: string): S3Error {
  return new S3Error("NoSuchUpload", "The upload does not exist. It may have been completed or aborted.", { fields: { UploadId: id } });
}

function isUploadId(id: string): boolean {
  return /^[0-9a-f]{32}$/.test(id);
}

function newId(timeMs: number, random: Random): string {
  const hex = (value: number, digits: number): string => Math.floor(value).toString(16).padStart(digits, "0");
  return hex(timeMs, 12) + hex(random.next() * 2 ** 40, 10) + hex(random.next() * 2 ** 40, 10);
}

/** The entries of a directory of the gateway from `from` on. One that is gone has none. */
export async function* entriesOf({ vfs }: Bucket, directory: InodeNumber, from: string, xattrName: string): AsyncGenerator<SortedEntry> {
  try {
    for (let next: string | null = from; next !== null;) {
      const page = await vfs.sorted.page(directory, { from: next, limit: 1024, xattrName }, superuser);
      yield* page.entries;
      ({ next } = page);
    }
  } catch (reason) {
    if (!isGone(reason)) throw reason;
  }
}

async function unlessGone(work: () => unknown): Promise<void> {
  try {
    await work();
  } catch (reason) {
    if (!isGone(reason)) throw reason;
  }
}

/**
 * Parts that were on their way may still arrive, and another gateway may do the same work. Locked
 * parts stay for a later sweep.
 */
async function removeEnded(bucket: Bucket, parent: InodeNumber, name: Name, ino: InodeNumber): Promise<void> {
  const { vfs } = bucket;
  await despiteRaces(async () => {
    const parts = new Map<Name, InodeNumber>();
    let hasLocked = false;
    for await (const { name: partName, attributes } of entriesOf(bucket, ino, "", recordName)) {
      if (isSealed(attributes)) hasLocked = true;
      else parts.set(partName, attributes.ino);
    }
    await inParallel(parts, filesAtOnce, async ([partName, partIno]) => {
      // The trash of release 0.2.0 would keep the bytes.
      await unlessGone(() => vfs.setAttributes(partIno, { sizeBytes: 0 }, superuser));
      await unlessGone(() => vfs.unlink(ino, partName, superuser));
    });
    if (hasLocked) return true;
    try {
      await unlessGone(() => vfs.removeDirectory(parent, name, superuser));
      return true;
    } catch (reason) {
      if (hasCode(reason, "NOT_EMPTY")) return undefined;
      throw reason;
    }
  });
}

/** Removes what gateways have left when they died, from the first `countMax` ended uploads. */
export async function sweepUploads(bucket: Bucket, clock: Pick<Clock, "wallTime">, countMax: number = sweptAtOnceMax): Promise<void> {
  const parent = await findHidden(bucket, folder);
  if (parent === null) return;
  for (let from: string | null = "", leftCount = countMax; from !== null && leftCount > 0;) {
    const page = await bucket.vfs.sorted.page(parent, { from, limit: Math.min(leftCount, filesAtOnce), xattrName: recordName }, superuser);
    for (const { name, attributes } of page.entries) {
      if (!name.startsWith(endedMark)) return;
      if (attributes.ctime.sec < Math.floor(earliestMs(clock) / 1000) - abandonedAfterSec)
        await removeEnded(bucket, parent, name, attributes.ino);
    }
    leftCount -= page.entries.length;
    from = page.next;
  }
}

/** Parts that stay fail no other work. */
export function warnOfLeftovers({ name }: Bucket, logger: Logger): (reason: unknown) => void {
  return (reason) => logger.warn("the parts of an ended upload were not removed", { bucket: name, reason: CfsError.from(reason).message });
}

/** `place`: the deepest directory of the key that exists. It is durable on return. */
export function createUpload(
  bucket: Bucket,
  place: Attributes,
  wanted: Omit<UploadRecord, "startMs">,
  { clock, random }: { readonly clock: Clock; readonly random: Random },
): Promise<string> {
  const { vfs } = bucket;
  const create = async (): Promise<string> => {
    const record: UploadRecord = { ...wanted, startMs: latestMs(clock) };
    const id = newId(record.startMs, random);
    const parent = await makeHidden(bucket, folder);
    if ((await vfs.getAttributes(parent, false)).attributes.nlink - 2 >= uploadsMax)
      throw new S3Error(
        "InvalidRequest",
        `The bucket has ${uploadsMax} unfinished uploads. Abort some, or add a lifecycle rule that does.`,
      );
    const name = (endedMark + id) as Name;
    const { ino } = (await vfs.makeNode(parent, name, { ...privateDirectory, beside: place.ino }, superuser)).attributes;
    vfs.forget(ino, 1);
    await writeStored(vfs, ino, uploadName, record, record.encryption && encryptedVersion);
    await vfs.rename(parent, name, parent, id as Name, 0, superuser);
    return id;
  };
  return durably(vfs, () => despiteRaces(create));
}

function recordOf(bytes: Uint8Array | null): UploadRecord | null {
  const record = bytes && decodeStored(bytes, encryptedVersion);
  return isUploadRecord(record) ? record : null;
}

/** Null if the key has no such upload. It checks no permission. */
export async function findUpload(bucket: Bucket, key: string, id: string): Promise<Upload | null> {
  const parent = isUploadId(id) ? await findHidden(bucket, folder) : null;
  const found = parent === null ? null : await findEntry(bucket.vfs, parent, id as Name, superuser);
  if (parent === null || found?.kind !== "directory") return null;
  try {
    const record = recordOf(await storedBytes(bucket.vfs, found.ino, uploadName));
    if (record === null) throw damaged(uploadName);
    return record.key === key ? { ...record, id, ino: found.ino, parent } : null;
  } catch (reason) {
    if (isGone(reason)) return null;
    throw reason;
  }
}

/**
 * All uploads of the bucket whose record can be read, the oldest first. It checks no permission.
 */
export async function* listUploads(bucket: Bucket): AsyncGenerator<Upload> {
  const parent = await findHidden(bucket, folder);
  if (parent === null) return;
  for await (const { name, attributes, xattr } of entriesOf(bucket, parent, "0", storedName(uploadName))) {
    const record = isUploadId(name) ? recordOf(xattr) : null;
    if (record !== null) yield { ...record, id: name, ino: attributes.ino, parent };
  }
}

/**
 * Ends the upload and removes its parts, apart from locked ones. False if it had ended before. It
 * checks no permission, and is durable on return.
 */
export function abortUpload(bucket: Bucket, { id, ino, parent }: Upload): Promise<boolean> {
  const { vfs } = bucket;
  const name = (endedMark + id) as Name;
  return durably(vfs, async () => {
    try {
      await vfs.rename(parent, id as Name, parent, name, 0, superuser);
    } catch (reason) {
      if (isGone(reason)) return false;
      throw reason;
    }
    await removeEnded(bucket, parent, name, ino);
    return true;
  });
}
