/** The operations that read, store and remove a setting. All settings behave alike. */
import { mayExecute } from "@cfs/namespace";
import type { Awaitable } from "@cfs/vfs";
import { documentText } from "../http/document-text.ts";
import type { Operation, S3Request, S3Response } from "../http/operation.ts";
import type { OperationName } from "../http/routes.ts";
import { S3Error } from "../http/s3-error.ts";
import { mustOwn } from "../store/store.ts";
import type { Bucket, Store } from "../store/store.ts";
import { settingBytesMax } from "./setting.ts";
import type { Setting } from "./setting.ts";

export interface SettingApi<Value extends object | string> {
  readonly setting: Setting<Value>;
  readonly names: readonly [get: OperationName, put: OperationName, remove?: OperationName];
  /** The answer for a bucket without the setting. It may throw. */
  readonly missing: () => S3Response;
  /** Runs before the setting is stored. It may throw. */
  readonly prepare?: (bucket: Bucket, value: Value, request: S3Request, text: string) => Awaitable<unknown>;
  readonly headers?: readonly string[];
  /** Each user who may enter the bucket may read it. */
  readonly isForAll?: boolean;
  readonly isJson?: boolean;
}

export async function ownBucket(store: Store, request: S3Request): Promise<Bucket> {
  const bucket = await store.bucket(request.caller, request.bucket);
  mustOwn(bucket);
  return bucket;
}

export async function settingTextOf({ body }: S3Request, isJson = false): Promise<string> {
  const text = documentText(await body.bytes(settingBytesMax));
  if (text === null) throw new S3Error(isJson ? "MalformedPolicy" : "MalformedXML", "The document is not UTF-8. Save it as UTF-8.");
  return text;
}

export function settingOperations<Value extends object | string>(store: Store, api: SettingApi<Value>): Operation[] {
  const { setting, names, isJson = false } = api;
  const get = async (request: S3Request): Promise<S3Response> => {
    const bucket = await store.bucket(request.caller, request.bucket);
    if (api.isForAll === true) await bucket.vfs.access(bucket.ino, mayExecute, bucket.caller);
    else mustOwn(bucket);
    const stored = await setting.read(bucket);
    return stored === null ? api.missing() : { headers: { "content-type": `application/${isJson ? "json" : "xml"}` }, body: stored.text };
  };
  const put = async (request: S3Request): Promise<S3Response> => {
    const bucket = await ownBucket(store, request);
    const text = await settingTextOf(request, isJson);
    const value = setting.parse(text);
    await api.prepare?.(bucket, value, request, text);
    await setting.write(bucket, text);
    return { status: isJson ? 204 : 200 };
  };
  const remove = async (request: S3Request): Promise<S3Response> => {
    await setting.write(await ownBucket(store, request), null);
    return { status: 204 };
  };
  return [
    { name: names[0], handle: get },
    { name: names[1], headers: api.headers ?? [], handle: put },
    ...(names[2] === undefined ? [] : [{ name: names[2], handle: remove }]),
  ];
}
