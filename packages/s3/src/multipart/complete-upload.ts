/**
 * CompleteMultipartUpload. The object is a new file that shares the extents of the parts, at any
 * offset, so no data moves. Only a last part of up to 4 KiB, which lies in its inode, is written.
 *
 * Invariant: the upload ends only after the object is durable. The object names its upload, so a
 * client that has lost the answer gets the same one again. The parts do not change until then, and
 * the object takes an advance on their quota.
 */
import { inParallel, slicesOf } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { inlineBytesMax } from "@cfs/namespace";
import { PartManifests } from "../encryption/encrypted-uploads.ts";
import { showEncryption } from "../encryption/encryption-headers.ts";
import type { S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { checksumElements, newVersionHeader } from "../objects/object-headers.ts";
import { writeConditionsOf } from "../objects/preconditions.ts";
import { durably } from "../store/durably.ts";
import { possiblePath } from "../store/key-paths.ts";
import { openInode } from "../store/open-object.ts";
import type { OpenObject } from "../store/open-object.ts";
import { publish } from "../store/publish.ts";
import { Advance, inodesAboveMax } from "../store/quota-advance.ts";
import { stage } from "../store/staged-file.ts";
import type { StagedFile } from "../store/staged-file.ts";
import type { Bucket } from "../store/store.ts";
import { describe } from "../store/stored-object.ts";
import type { StoredObject } from "../store/stored-object.ts";
import { despiteRaces, findDirectory, findEntry, hasCode, isGone, superuser } from "../store/walk.ts";
import { readStored, writeStored } from "../store/xattrs.ts";
import { lockSetting } from "../versions/lock-rules.ts";
import { readXml } from "../xml/xml-reader.ts";
import { xmlResponse } from "../xml/xml-writer.ts";
import { checksumOfParts, chosenParts, etagOfParts, namedPartsOf } from "./part-list.ts";
import type { NamedPart } from "./part-list.ts";
import { partsOf } from "./parts.ts";
import { uploadIdOf, uploadOf } from "./upload-access.ts";
import { abortUpload, filesAtOnce, findUpload, warnOfLeftovers } from "./uploads.ts";

const originName = "origin";

/** The object at the key, if this upload has made it from these parts. */
function madeBefore(bucket: Bucket, request: S3Request, named: readonly NamedPart[]): Promise<StoredObject | null> {
  const { vfs, caller } = bucket;
  const path = possiblePath(request.key);
  const scope = vfs.swaps.fromNow;
  return despiteRaces(async () => {
    const directory = path && (await findDirectory(bucket, path.directories));
    const file = directory && path.name && (await findEntry(vfs, directory.ino, path.name, caller));
    if (!file || file.kind !== "file") return null;
    const object = await describe(vfs, file);
    if (object.etag !== etagOfParts(named) || (await readStored(vfs, file.ino, originName)) !== uploadIdOf(request)) return null;
    return durably(vfs, () => object, scope);
  });
}

async function openPart(bucket: Bucket, part: StoredObject): Promise<OpenObject> {
  const changed = (): S3Error => new S3Error("InvalidPart", "A part was replaced or removed while the upload was being completed.");
  const open = await openInode({ ...bucket, caller: superuser }, part.attributes.ino).catch((reason: unknown) => {
    throw isGone(reason) ? changed() : reason;
  });
  if (open.object.etag === part.etag) return open;
  await open.close();
  throw changed();
}

/** Of their files. */
function bytesOf(parts: readonly StoredObject[]): number {
  return parts.reduce((sum, { attributes }) => sum + attributes.sizeBytes, 0);
}

/** False if the last part is in another shard. */
async function placeTail(bucket: Bucket, file: StagedFile, parts: readonly StoredObject[]): Promise<boolean> {
  await using tail = await openPart(bucket, parts.at(-1) as StoredObject);
  try {
    await file.placeTail(tail, bytesOf(parts.slice(0, -1)));
    return true;
  } catch (reason) {
    if (hasCode(reason, "CROSS_DEVICE")) return false;
    throw reason;
  }
}

async function appendParts(bucket: Bucket, file: StagedFile, parts: readonly StoredObject[]): Promise<void> {
  const last = parts.at(-1);
  const hasTail =
    parts.length > 1 && last !== undefined && last.attributes.sizeBytes <= inlineBytesMax && (await placeTail(bucket, file, parts));
  for (const batch of slicesOf(hasTail ? parts.slice(0, -1) : parts, filesAtOnce)) {
    await using owner = new AsyncDisposableStack();
    const opened = new Map<StoredObject, OpenObject>();
    await inParallel(batch, filesAtOnce, async (part) => {
      opened.set(part, owner.use(await openPart(bucket, part)));
    });
    for (const part of batch) await file.appendFrom(opened.get(part) as OpenObject, 0, part.attributes.sizeBytes);
  }
}

async function assemble(own: Bucket, request: S3Request, named: readonly NamedPart[]): Promise<StoredObject> {
  const conditions = writeConditionsOf(request);
  const upload = await uploadOf(own, request, "write");
  const stored = new Map<number, StoredObject>();
  const manifests = await PartManifests.of(own, request, upload);
  for await (const part of partsOf(own, upload, 0)) stored.set(part.number, manifests?.open(part) ?? part.object);
  const parts = chosenParts(named, stored);
  const checksum = checksumOfParts(parts, upload.checksum, request.headers);
  const freed = parts[0]?.attributes ?? { ino: upload.ino, uid: 0, gid: 0 };
  const bucket = { ...own, advance: new Advance(freed, { bytes: bytesOf([...stored.values()]), inodes: inodesAboveMax }) };
  await using file = await stage(bucket, upload.key, { beside: upload.ino });
  // A folder marker has no file to keep a trailer in.
  const isMarker = upload.key.endsWith("/") && parts.every(({ sizeBytes }) => sizeBytes === 0);
  const encrypted = manifests === null || isMarker ? null : await manifests.placeTrailer(file, parts, checksum);
  if (!isMarker) await appendParts(bucket, file, parts);
  const writeOrigin = (): Promise<void> => writeStored(bucket.vfs, file.ino, originName, upload.id);
  // A lock follows the name. An object that lacks its lock must not answer a repeated request.
  const mayLock = (await lockSetting.read(bucket)) !== null;
  if (!mayLock) await writeOrigin();
  const description = {
    etag: etagOfParts(parts),
    encrypted,
    headers: upload.headers,
    metadata: upload.metadata,
    tags: upload.tags,
    checksum,
    parts: parts.map((part) => ({ sizeBytes: part.sizeBytes, checksum: checksum && (part.checksum?.value ?? null) })),
  };
  const later = { headers: new Map(upload.laterHeaders), responseHeaders: request.responseHeaders };
  const object = await publish(bucket, upload.key, file, description, { conditions, request: later });
  if (mayLock) await durably(bucket.vfs, writeOrigin);
  return { ...object, checksum };
}

async function completed(bucket: Bucket, request: S3Request, named: readonly NamedPart[]): Promise<StoredObject> {
  try {
    return (await madeBefore(bucket, request, named)) ?? (await assemble(bucket, request, named));
  } catch (reason) {
    // The first attempt of this client may have finished meanwhile, and removed the parts.
    const object = await madeBefore(bucket, request, named);
    if (object === null) throw reason;
    return object;
  }
}

export async function completeUpload(bucket: Bucket, request: S3Request, logger: Logger): Promise<S3Response> {
  const named = namedPartsOf(await readXml(request, "CompleteMultipartUpload"));
  const completeAndEnd = async (): Promise<StoredObject> => {
    const object = await completed(bucket, request, named);
    await findUpload(bucket, request.key, uploadIdOf(request))
      .then((upload) => upload && abortUpload(bucket, upload))
      .catch(warnOfLeftovers(bucket, logger));
    return object;
  };
  const { etag, checksum, versionId, encrypted } = await bucket.store.doubleCounts.during(completeAndEnd());
  if (encrypted !== null) showEncryption(request, encrypted.keyName);
  const result = {
    Location: request.url(),
    Bucket: request.bucket,
    Key: request.key,
    ETag: `"${etag}"`,
    ...checksumElements(checksum),
  };
  return xmlResponse("CompleteMultipartUploadResult", result, newVersionHeader({ versionId }));
}
