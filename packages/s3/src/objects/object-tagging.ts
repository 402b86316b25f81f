/** The tags of an object. Whoever may write to its file may change them, and its ETag stays. */
import { mayWrite } from "@cfs/namespace";
import type { Operation, S3Request, S3Response } from "../http/operation.ts";
import type { Store } from "../store/store.ts";
import type { Pairs } from "../store/stored-object.ts";
import { writeStored } from "../store/xattrs.ts";
import { versionHeader } from "./object-headers.ts";
import { objectTagsMax, readTags, tagsOfBody, tagsResponse } from "./tags.ts";

async function get(store: Store, request: S3Request): Promise<S3Response> {
  const bucket = await store.bucket(request.caller, request.bucket);
  await using open = await store.hooks.open(bucket, request.key, request.query.get("versionId") ?? null);
  return tagsResponse(await readTags(bucket.vfs, open.object.attributes.ino), versionHeader(open.object));
}

async function set(store: Store, request: S3Request, tags: Pairs, status: number): Promise<S3Response> {
  const bucket = await store.bucket(request.caller, request.bucket);
  await using open = await store.hooks.open(bucket, request.key, request.query.get("versionId") ?? null);
  const { ino } = open.object.attributes;
  await bucket.vfs.access(ino, mayWrite, bucket.caller);
  await store.change(bucket, request.key, () => writeStored(bucket.vfs, ino, "tags", tags.length === 0 ? null : tags));
  return { status, headers: versionHeader(open.object) };
}

export function objectTagging(store: Store): Operation[] {
  return [
    { name: "GetObjectTagging", handle: (request) => get(store, request) },
    { name: "PutObjectTagging", handle: async (request) => set(store, request, await tagsOfBody(request, objectTagsMax), 200) },
    { name: "DeleteObjectTagging", handle: (request) => set(store, request, [], 204) },
  ];
}
