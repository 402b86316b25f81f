/** PutObject. The body goes into a file without a name, which gets the key once it is verified. */
import { fill, keyOfNew } from "../encryption/fill.ts";
import type { Operation, S3Request, S3Response } from "../http/operation.ts";
import { pathOfKey } from "../store/key-paths.ts";
import { folderHasBytes, publish } from "../store/publish.ts";
import { stage } from "../store/staged-file.ts";
import type { Store } from "../store/store.ts";
import { checksumHeaders, newVersionHeader } from "./object-headers.ts";
import { writeConditionHeaders, writeConditionsOf } from "./preconditions.ts";
import { labelHeaders, labelsOf } from "./request-labels.ts";
import { tagsOfHeader } from "./tags.ts";

/** A folder marker has no key, so bytes that were meant to be encrypted must not be staged. */
function refuseBytes(bytes: Uint8Array): void {
  if (bytes.length > 0) throw folderHasBytes();
}

async function put(store: Store, request: S3Request): Promise<S3Response> {
  const { key, body } = request;
  const bucket = await store.bucket(request.caller, request.bucket);
  const [labels, tags, conditions] = [labelsOf(request), tagsOfHeader(request), writeConditionsOf(request)];
  const isFolder = pathOfKey(key).name === null;
  if (isFolder && (body.sizeBytes ?? 0) > 0) throw folderHasBytes();
  const objectKey = await keyOfNew(bucket, request);
  await using staged = await stage(bucket, key);
  const filled = await fill(bucket, staged, objectKey, (sink) => body.pour(isFolder ? refuseBytes : sink));
  const object = await publish(bucket, key, staged, { ...labels, tags, ...filled }, { conditions, request });
  return { headers: { etag: `"${object.etag}"`, ...checksumHeaders(filled.checksum), ...newVersionHeader(object) } };
}

export function putObject(store: Store): Operation {
  return { name: "PutObject", headers: [...labelHeaders, ...writeConditionHeaders], handle: (request) => put(store, request) };
}
