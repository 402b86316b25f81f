/** PutObject. The body goes into a file without a name, which gets the key once it is verified. */
import type { Operation, S3Request, S3Response } from "../http/operation.ts";
import { pathOfKey } from "../store/key-paths.ts";
import { folderHasBytes, publish } from "../store/publish.ts";
import { stage } from "../store/staged-file.ts";
import type { Store } from "../store/store.ts";
import { checksumHeaders, newVersionHeader } from "./object-headers.ts";
import { writeConditionHeaders, writeConditionsOf } from "./preconditions.ts";
import { labelHeaders, labelsOf } from "./request-labels.ts";
import { tagsOfHeader } from "./tags.ts";

async function put(store: Store, request: S3Request): Promise<S3Response> {
  const { key, body } = request;
  const bucket = await store.bucket(request.caller, request.bucket);
  const [labels, tags, conditions] = [labelsOf(request), tagsOfHeader(request), writeConditionsOf(request)];
  if (pathOfKey(key).name === null && (body.sizeBytes ?? 0) > 0) throw folderHasBytes();
  await using staged = await stage(bucket, key);
  const { md5, checksum } = await body.pour((bytes) => staged.append(bytes));
  const object = await publish(bucket, key, staged, { ...labels, tags, etag: md5, checksum }, { conditions, request });
  return { headers: { etag: `"${object.etag}"`, ...checksumHeaders(checksum), ...newVersionHeader(object) } };
}

export function putObject(store: Store): Operation {
  return { name: "PutObject", headers: [...labelHeaders, ...writeConditionHeaders], handle: (request) => put(store, request) };
}
