/**
 * ListObjects and ListObjectsV2.
 *
 * A continuation token is `| version 1 | the last key or common prefix |` in base64url. It holds no
 * state, so any gateway can go on, at any later time.
 */
import type { Operation, S3Request, S3Response } from "../http/operation.ts";
import { checksumTypeOf, dateOf } from "../objects/object-headers.ts";
import type { Store } from "../store/store.ts";
import { objectOf } from "../store/stored-object.ts";
import type { StoredObject } from "../store/stored-object.ts";
import { xmlResponse } from "../xml/xml-writer.ts";
import type { XmlContent } from "../xml/xml-writer.ts";
import { walkKeys } from "./key-walk.ts";
import { invalidParameter, listQueryOf, ownerOf, takePage } from "./list-query.ts";
import type { ListQuery } from "./list-query.ts";

const tokenVersion = "\x01";

interface Page {
  readonly count: number;
  /** Where the next page begins; null at the end. */
  readonly next: string | null;
  readonly xml: XmlContent;
}

function tokenOf(after: string): string {
  return Buffer.from(tokenVersion + after, "latin1").toString("base64url");
}

function afterToken(token: string): string {
  const after = Buffer.from(token, "base64url").toString("latin1").slice(1);
  if (tokenOf(after) !== token) throw invalidParameter("continuation-token", token, "The continuation token is not from this service.");
  return after;
}

/** What a listing shows of an object or a version, behind its key. */
export function listedObject({ modified, etag, checksum, sizeBytes, attributes }: StoredObject, withOwner: boolean): XmlContent {
  return {
    LastModified: dateOf(modified),
    ETag: `"${etag}"`,
    ChecksumAlgorithm: checksum?.algorithm,
    ChecksumType: checksum && checksumTypeOf(checksum),
    Size: sizeBytes,
    Owner: withOwner ? ownerOf(attributes.uid) : null,
    StorageClass: "STANDARD",
  };
}

async function readPage(store: Store, request: S3Request, query: ListQuery, after: string, withOwner: boolean): Promise<Page> {
  const { prefix, delimiter, countMax, encodingType } = query;
  const bucket = await store.bucket(request.caller, request.bucket);
  const walk = walkKeys(bucket, bucket.ino, { prefix, delimiter, after, countHint: countMax + 1 });
  const { items, isTruncated } = await takePage(walk, countMax);
  const objects = items.filter((item) => item.kind === "object");
  const xml = {
    MaxKeys: countMax,
    Delimiter: delimiter === "" ? null : query.shown(delimiter),
    EncodingType: encodingType,
    IsTruncated: isTruncated,
    Contents: objects.map(({ key, attributes, xattr }) => ({
      Key: query.shown(key),
      ...listedObject(objectOf(attributes, xattr), withOwner),
    })),
    CommonPrefixes: items.filter(({ kind }) => kind === "prefix").map(({ key }) => ({ Prefix: query.shown(key) })),
  };
  return { count: items.length, next: isTruncated ? (items.at(-1)?.key ?? null) : null, xml };
}

async function listObjects(store: Store, request: S3Request): Promise<S3Response> {
  const query = listQueryOf(request, "max-keys");
  const marker = query.bytesOf("marker");
  const { next, xml } = await readPage(store, request, query, marker, true);
  return xmlResponse("ListBucketResult", {
    Name: request.bucket,
    Prefix: query.shown(query.prefix),
    Marker: query.shown(marker),
    // Without a delimiter clients go on from the last key.
    NextMarker: next === null || query.delimiter === "" ? null : query.shown(next),
    ...xml,
  });
}

async function listObjectsV2(store: Store, request: S3Request): Promise<S3Response> {
  const type = request.query.get("list-type") ?? "";
  if (type !== "2") throw invalidParameter("list-type", type, "The list type must be 2, or be left out.");
  const query = listQueryOf(request, "max-keys");
  const token = request.query.get("continuation-token");
  const startAfter = query.bytesOf("start-after");
  const after = token === undefined || token === "" ? startAfter : afterToken(token);
  const { count, next, xml } = await readPage(store, request, query, after, request.query.get("fetch-owner")?.toLowerCase() === "true");
  return xmlResponse("ListBucketResult", {
    Name: request.bucket,
    Prefix: query.shown(query.prefix),
    StartAfter: startAfter === "" ? null : query.shown(startAfter),
    ContinuationToken: token,
    NextContinuationToken: next === null ? null : tokenOf(next),
    KeyCount: count,
    ...xml,
  });
}

export function listingOperations(store: Store): Operation[] {
  return [
    { name: "ListObjects", handle: (request) => listObjects(store, request) },
    { name: "ListObjectsV2", handle: (request) => listObjectsV2(store, request) },
  ];
}
