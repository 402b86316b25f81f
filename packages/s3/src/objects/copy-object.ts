/** CopyObject. Unless one side is encrypted, the copy shares the extents of its source. */
import { contentOf } from "../encryption/content.ts";
import type { Content } from "../encryption/content.ts";
import type { ObjectKey } from "../encryption/encrypted-file.ts";
import { customerPrefix, encryptionHeader, sourcePrefix } from "../encryption/encryption-headers.ts";
import { fill, keyOfNew, pourFrom } from "../encryption/fill.ts";
import { parseAlgorithm, startChecksum } from "../http/checksums.ts";
import type { Checksum } from "../http/checksums.ts";
import { bodyBytesMax } from "../http/limits.ts";
import type { Operation, S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { pathOfKey } from "../store/key-paths.ts";
import type { OpenObject } from "../store/open-object.ts";
import { folderHasBytes, publish } from "../store/publish.ts";
import { Advance, inodesAboveMax } from "../store/quota-advance.ts";
import { stage } from "../store/staged-file.ts";
import type { Bucket, Store } from "../store/store.ts";
import { describe } from "../store/stored-object.ts";
import type { Description, StoredObject } from "../store/stored-object.ts";
import { readParts } from "../store/stored-parts.ts";
import { findDirectory, findEntry } from "../store/walk.ts";
import { versioningOf } from "../versions/versioning-state.ts";
import { xmlResponse } from "../xml/xml-writer.ts";
import { copySourceHeaders, copySourceOf, openCopySource } from "./copy-source.ts";
import { checksumElements, dateOf, newVersionHeader } from "./object-headers.ts";
import { writeConditionHeaders, writeConditionsOf } from "./preconditions.ts";
import { labelHeaders, labelsOf, mustBeStandardClass } from "./request-labels.ts";
import { readTags, tagsOfHeader } from "./tags.ts";

const metadataDirective = "x-amz-metadata-directive";
const taggingDirective = "x-amz-tagging-directive";
const annotationDirective = "x-amz-object-annotation-directive";
const algorithmHeader = "x-amz-checksum-algorithm";

function replaces({ headers }: S3Request, directive: string): boolean {
  const value = headers.get(directive) ?? "COPY";
  if (value !== "COPY" && value !== "REPLACE") throw new S3Error("InvalidArgument", `${directive} must be COPY or REPLACE.`);
  return value === "REPLACE";
}

/** Null unless the request asks for a checksum that the source lacks. Only then bytes are read. */
async function newChecksum({ headers }: S3Request, source: OpenObject): Promise<Checksum | null> {
  const wanted = headers.get(algorithmHeader);
  const algorithm = wanted === undefined ? null : parseAlgorithm(wanted);
  if (algorithm === null || algorithm === source.object.checksum?.algorithm) return null;
  const running = startChecksum(algorithm);
  for await (const piece of source.pieces(0, source.object.sizeBytes)) {
    for (const part of piece.parts) running.update(part);
    piece.release();
  }
  return { algorithm, value: running.digest().toString("base64") };
}

async function labelsOfCopy(request: S3Request, object: StoredObject): Promise<Omit<Description, "etag">> {
  const { vfs } = request.caller;
  const { headers, metadata } = replaces(request, metadataDirective) ? labelsOf(request) : object;
  const tags = replaces(request, taggingDirective) ? tagsOfHeader(request) : await readTags(vfs, object.attributes.ino);
  return { headers, metadata, tags };
}

/** The copy keeps the parts of its source, so its ETag and checksum stay true. */
async function descriptionOf(request: S3Request, source: OpenObject): Promise<Description> {
  const { object } = source;
  const labels = await labelsOfCopy(request, object);
  const parts = await readParts(request.caller.vfs, object);
  const checksum = await newChecksum(request, source);
  const kept = { ...labels, etag: object.isIntact ? object.etag : null };
  if (checksum === null) return { ...kept, checksum: object.checksum, parts };
  return { ...kept, checksum, parts: parts.map(({ sizeBytes }) => ({ sizeBytes, checksum: null })) };
}

/** No object has annotations, so copying them and leaving them out come to the same. */
function checkAnnotationDirective({ headers }: S3Request): void {
  const value = headers.get(annotationDirective) ?? "COPY";
  if (value !== "COPY" && value !== "EXCLUDE") throw new S3Error("InvalidArgument", `${annotationDirective} must be COPY or EXCLUDE.`);
}

function mustChangeSomething(request: S3Request): void {
  const { bucket, key, versionId } = copySourceOf(request);
  if (bucket !== request.bucket || key !== request.key || versionId !== null || replaces(request, metadataDirective)) return;
  if (
    ![algorithmHeader, "x-amz-storage-class", encryptionHeader, `${customerPrefix}key`, `${sourcePrefix}key`].some((name) =>
      request.headers.has(name),
    )
  )
    throw new S3Error("InvalidRequest", `A copy of an object onto itself must change it. Set ${metadataDirective} to REPLACE.`);
}

/** A copy frees the file that it replaces, unless that stays as a version or under another name. */
async function advanceOf(bucket: Bucket, key: string): Promise<Advance | undefined> {
  if (!bucket.vfs.quotas.isOn) return undefined;
  const { directories, name } = pathOfKey(key);
  const directory = await findDirectory(bucket, directories);
  const old = directory && name && (await findEntry(bucket.vfs, directory.ino, name, bucket.caller));
  if (!old || old.kind !== "file" || old.nlink > 1) return undefined;
  const state = await versioningOf(bucket);
  const isKept = state === "Enabled" || (state === "Suspended" && ((await describe(bucket.vfs, old)).versionId ?? "null") !== "null");
  return isKept ? undefined : new Advance(old, { bytes: old.allocatedBytes, inodes: inodesAboveMax });
}

/** The copy gets a key of its own, or none. So it is written as a PUT is, in one part. */
async function rewrite(bucket: Bucket, request: S3Request, source: Content, key: ObjectKey | null): Promise<StoredObject> {
  const { sizeBytes, checksum } = source.object;
  if (sizeBytes > bodyBytesMax) throw new S3Error("InvalidRequest", "A copy with encryption has at most 5 GiB. Copy it in parts.");
  if (sizeBytes > 0 && request.key.endsWith("/")) throw folderHasBytes();
  const wanted = request.headers.get(algorithmHeader);
  const algorithm = wanted === undefined ? (checksum?.algorithm ?? null) : parseAlgorithm(wanted);
  const labels = await labelsOfCopy(request, source.object);
  await using staged = await stage(bucket, request.key);
  const filled = await fill(bucket, staged, key, pourFrom(source, { offsetBytes: 0, lengthBytes: sizeBytes }, algorithm, request));
  const object = await publish(bucket, request.key, staged, { ...labels, ...filled }, { conditions: writeConditionsOf(request), request });
  return { ...object, checksum: filled.checksum };
}

function answerOf(object: StoredObject): S3Response {
  const result = { LastModified: dateOf(object.modified), ETag: `"${object.etag}"`, ...checksumElements(object.checksum) };
  return xmlResponse("CopyObjectResult", result, newVersionHeader(object));
}

async function copy(store: Store, request: S3Request): Promise<S3Response> {
  const own = await store.bucket(request.caller, request.bucket);
  const conditions = writeConditionsOf(request);
  mustBeStandardClass(request);
  checkAnnotationDirective(request);
  const key = await keyOfNew(own, request);
  if (key === null) mustChangeSomething(request);
  await using source = await openCopySource(store, request);
  const content = await contentOf(store, request, source, sourcePrefix);
  if (key !== null || source.object.encrypted !== null) return answerOf(await rewrite(own, request, content, key));
  const bucket = { ...own, advance: await advanceOf(own, request.key) };
  const share = async (): Promise<StoredObject> => {
    await using staged = await stage(bucket, request.key, { beside: source.object.attributes.ino });
    const description = await descriptionOf(request, source);
    await staged.appendFrom(source, 0, source.object.sizeBytes);
    // The source may be the file that the copy replaces, and counts until it is closed.
    await source.close();
    return await publish(bucket, request.key, staged, description, { conditions, request });
  };
  return answerOf(await (bucket.advance === undefined ? share() : store.doubleCounts.during(share())));
}

export function copyObject(store: Store): Operation {
  const own = [metadataDirective, taggingDirective, annotationDirective, algorithmHeader];
  // `s3cmd modify` sends back what HeadObject has answered. This one asks for nothing.
  const headers = [...labelHeaders, ...writeConditionHeaders, ...copySourceHeaders, ...own, "x-amz-tagging-count"];
  return { name: "CopyObject", headers, handle: (request) => copy(store, request) };
}
