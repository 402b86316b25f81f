/** The source of a copy: the header x-amz-copy-source and its conditions. */
import type { S3Request } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { preconditionFailed } from "../store/conditions.ts";
import type { OpenObject } from "../store/open-object.ts";
import type { Store } from "../store/store.ts";
import { isWanted } from "./preconditions.ts";

const sourceHeader = "x-amz-copy-source";
export const copySourceHeaders: readonly string[] = ["", "-if-match", "-if-none-match", "-if-modified-since", "-if-unmodified-since"].map(
  (end) => sourceHeader + end,
);

export interface CopySource {
  readonly bucket: string;
  readonly key: string;
  readonly versionId: string | null;
}

export function copySourceOf({ headers }: Pick<S3Request, "headers">): CopySource {
  const text = Buffer.from(headers.get(sourceHeader) ?? "", "latin1").toString();
  const invalid = (cause?: unknown): S3Error =>
    new S3Error("InvalidArgument", `${sourceHeader} must be BUCKET/KEY in URL encoding, with an optional ?versionId=ID.`, { cause });
  const at = text.lastIndexOf("?versionId=");
  let path: string, versionId: string | null;
  try {
    path = decodeURIComponent(at < 0 ? text : text.slice(0, at));
    versionId = at < 0 ? null : decodeURIComponent(text.slice(at + "?versionId=".length));
  } catch (reason) {
    throw invalid(reason);
  }
  const [, bucket, key] = /^\/?([^/]+)\/(.+)$/s.exec(path) ?? [];
  if (bucket === undefined || key === undefined) throw invalid();
  return { bucket, key, versionId };
}

/** Opens it with the rights of the caller in its own bucket. */
export async function openCopySource(store: Store, request: S3Request): Promise<OpenObject> {
  const { bucket, key, versionId } = copySourceOf(request);
  const source = await store.hooks.authorize(request, bucket, { action: "GetObject", key, versionId }, store);
  const shown: Record<string, string> = {};
  const open = await store.hooks.open(source, key, versionId, shown);
  try {
    if (!isWanted(request, open.object, `${sourceHeader}-`))
      throw preconditionFailed(`${sourceHeader}-If-None-Match or -If-Modified-Since`);
  } catch (reason) {
    await open.close();
    throw reason;
  }
  const foundId = shown["x-amz-version-id"];
  if (foundId !== undefined) request.responseHeaders["x-amz-copy-source-version-id"] = foundId;
  return open;
}
