/** CopyObject. The copy shares the extents of its source, so its size hardly matters. */
import { parseAlgorithm, startChecksum } from "../http/checksums.ts";
import type { Checksum } from "../http/checksums.ts";
import type { Operation, S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { pathOfKey } from "../store/key-paths.ts";
import type { OpenObject } from "../store/open-object.ts";
import { publish } from "../store/publish.ts";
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

/** The copy keeps the parts of its source, so its ETag and checksum stay true. */
async function descriptionOf(request: S3Request, source: OpenObject): Promise<Description> {
  const { object } = source;
  const { vfs } = request.caller;
  const { headers, metadata } = replaces(request, metadataDirective) ? labelsOf(request) : object;
  const tags = replaces(request, taggingDirective) ? tagsOfHeader(request) : await readTags(vfs, object.attributes.ino);
  const parts = await readParts(vfs, object);
  const checksum = await newChecksum(request, source);
  const kept = { headers, metadata, tags, etag: object.isIntact ? object.etag : null };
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
  if (![algorithmHeader, "x-amz-storage-class", "x-amz-server-side-encryption"].some((name) => request.headers.has(name)))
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

async function copy(store: Store, request: S3Request): Promise<S3Response> {
  const own = await store.bucket(request.caller, request.bucket);
  const conditions = writeConditionsOf(request);
  mustBeStandardClass(request);
  checkAnnotationDirective(request);
  mustChangeSomething(request);
  await using source = await openCopySource(store, request);
  const bucket = { ...own, advance: await advanceOf(own, request.key) };
  const share = async (): Promise<StoredObject> => {
    await using staged = await stage(bucket, request.key, { beside: source.object.attributes.ino });
    const description = await descriptionOf(request, source);
    await staged.appendFrom(source, 0, source.object.sizeBytes);
    // The source may be the file that the copy replaces, and counts until it is closed.
    await source.close();
    return await publish(bucket, request.key, staged, description, { conditions, request });
  };
  const object = await (bucket.advance === undefined ? share() : store.doubleCounts.during(share()));
  const result = { LastModified: dateOf(object.modified), ETag: `"${object.etag}"`, ...checksumElements(object.checksum) };
  return xmlResponse("CopyObjectResult", result, newVersionHeader(object));
}

export function copyObject(store: Store): Operation {
  const own = [metadataDirective, taggingDirective, annotationDirective, algorithmHeader];
  // `s3cmd modify` sends back what HeadObject has answered. This one asks for nothing.
  const headers = [...labelHeaders, ...writeConditionHeaders, ...copySourceHeaders, ...own, "x-amz-tagging-count"];
  return { name: "CopyObject", headers, handle: (request) => copy(store, request) };
}
