/**
 * The requests that change a bucket in a store with the API of S3. The caller repeats failed ones.
 */
import { CfsError, shownName, wallMs } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { md5Of, statusOf } from "@cfs/object-store";
import type { ByteRange, S3Store } from "@cfs/object-store";
import type { BucketWrites, Condition, Heritage, ObjectAttributes, ObjectVersion, RequestCounts, Upload, UploadInParts } from "./bucket.ts";
import { isUsableEtag, textOfBytes } from "./keys.ts";
import { attributesFor, rightsToKeep, tokenName } from "./s3-attributes.ts";
import type { Call, S3Attributes } from "./s3-attributes.ts";

const usualRights = "allow s3:PutObject, s3:DeleteObject and s3:AbortMultipartUpload";
const rightsToRead = "allow s3:GetObject, and s3:GetObjectTagging for an object with tags";

export function etagOf(text: string | undefined): string {
  return (text ?? "").replace(/^"|"$/g, "");
}

export function isMissing(reason: unknown): boolean {
  return statusOf(reason) === 404 && (reason as Error).name !== "NoSuchBucket";
}

/** 409 is the answer to the loser of two writes at the same time. */
function unlessRefused(reason: unknown): null {
  if (isMissing(reason) || statusOf(reason) === 412 || statusOf(reason) === 409) return null;
  throw reason;
}

function conditionOf({ oldEtag }: Upload): { IfMatch: string } | { IfNoneMatch: string } {
  return oldEtag === "" ? { IfNoneMatch: "*" } : { IfMatch: `"${oldEtag}"` };
}

/** The SDK repeats a request after a broken connection. */
function watched<Answer extends object>({ onRepeat }: Condition, request: Promise<Answer>): Promise<Answer> {
  const see = ({ $metadata }: { $metadata?: { attempts?: number } }): void => void (($metadata?.attempts ?? 1) > 1 && onRepeat?.());
  request.then(see, see);
  return request;
}

function placeOf({ key, uploadId }: Pick<UploadInParts, "key" | "uploadId">): { Key: string; UploadId: string } {
  return { Key: textOfBytes(key), UploadId: uploadId };
}

function newObjectOf({ key, token, attributes }: Upload): S3Attributes & { Key: string } {
  const kept: S3Attributes = attributes ?? {};
  return { ...kept, Key: textOfBytes(key), Metadata: { ...kept.Metadata, [tokenName]: token } };
}

function rightsFor({ attributes }: Upload): string {
  const more = rightsToKeep(attributes ?? {});
  return more.length === 0 ? usualRights : `${usualRights}; to keep what the old object has, also ${more.join(", ")}`;
}

/** The bytes of a file may be evicted on the strength of it. */
function newEtag(text: string | undefined): string {
  if (isUsableEtag(etagOf(text))) return etagOf(text);
  throw new Error("it has given no ETag for an upload");
}

export class S3Writes implements BucketWrites {
  readonly #open: () => Promise<S3Store>;
  readonly #counts: RequestCounts;
  readonly #clock: Clock;

  constructor(clock: Clock, open: () => Promise<S3Store>, counts: RequestCounts) {
    this.#clock = clock;
    this.#open = open;
    this.#counts = counts;
  }

  attributesFor(upload: Upload, heritage: Heritage, firstBytes: Uint8Array | null): Promise<ObjectAttributes> {
    const reader = {
      nowMs: wallMs(this.#clock),
      ask: <Result>(key: string, call: Call<Result>) => this.#send("headCount", key, call, rightsToRead),
    };
    return attributesFor(reader, upload, heritage, firstBytes);
  }

  async put(upload: Upload, bytes: Uint8Array): Promise<string | null> {
    const body = { Body: bytes, ContentMD5: (await md5Of(bytes)).toString("base64") };
    const request = { ...newObjectOf(upload), ...body, ...conditionOf(upload) };
    const put: Call<string | null> = (client, Bucket) =>
      watched(upload, client.putObject({ Bucket, ...request })).then(({ ETag }) => newEtag(ETag), unlessRefused);
    const etag = await this.#send("putCount", upload.key, put, rightsFor(upload));
    this.#counts.sentBytes += bytes.length;
    return etag;
  }

  begin(upload: Upload): Promise<UploadInParts> {
    const request = newObjectOf(upload);
    const begin: Call<UploadInParts> = async (client, Bucket) => {
      const { UploadId } = await client.createMultipartUpload({ Bucket, ...request });
      if (!UploadId) throw new Error("it has given no id for an upload");
      return { ...upload, uploadId: UploadId };
    };
    return this.#send("putCount", upload.key, begin, rightsFor(upload));
  }

  async putPart(upload: UploadInParts, number: number, bytes: Uint8Array): Promise<string> {
    const request = { ...placeOf(upload), PartNumber: number, Body: bytes, ContentMD5: (await md5Of(bytes)).toString("base64") };
    const etag = await this.#send("putCount", upload.key, async (client, Bucket) =>
      newEtag((await client.uploadPart({ Bucket, ...request })).ETag),
    );
    this.#counts.sentBytes += bytes.length;
    return etag;
  }

  copyPart(upload: UploadInParts, number: number, source: ObjectVersion, { offsetBytes, lengthBytes }: ByteRange): Promise<string | null> {
    // S3 takes no range of a small object.
    const range = lengthBytes < source.sizeBytes && { CopySourceRange: `bytes=${offsetBytes}-${offsetBytes + lengthBytes - 1}` };
    const request = { ...placeOf(upload), PartNumber: number, CopySourceIfMatch: `"${source.etag}"`, ...range };
    const path = textOfBytes(source.key).split("/").map(encodeURIComponent).join("/");
    return this.#send("putCount", upload.key, (client, Bucket) =>
      client
        .uploadPartCopy({ Bucket, CopySource: `${Bucket}/${path}`, ...request })
        .then(({ CopyPartResult }) => newEtag(CopyPartResult?.ETag), unlessRefused),
    );
  }

  complete(upload: UploadInParts, partEtags: readonly string[]): Promise<string | null> {
    const Parts = partEtags.map((etag, at) => ({ PartNumber: at + 1, ETag: `"${etag}"` }));
    const request = { ...placeOf(upload), MultipartUpload: { Parts }, ...conditionOf(upload) };
    return this.#send("putCount", upload.key, (client, Bucket) =>
      watched(upload, client.completeMultipartUpload({ Bucket, ...request })).then(({ ETag }) => newEtag(ETag), unlessRefused),
    );
  }

  async abort(upload: Pick<UploadInParts, "key" | "uploadId">): Promise<void> {
    await this.#send("deleteCount", upload.key, (client, Bucket) =>
      client.abortMultipartUpload({ Bucket, ...placeOf(upload) }).catch(unlessRefused),
    );
  }

  delete(condition: Condition): Promise<boolean> {
    const { key, oldEtag } = condition;
    return this.#send("deleteCount", key, async (client, Bucket) => {
      try {
        await watched(condition, client.deleteObject({ Bucket, Key: textOfBytes(key), IfMatch: `"${oldEtag}"` }));
      } catch (reason) {
        if (!isMissing(reason) && statusOf(reason) !== 412) throw reason;
        return isMissing(reason);
      }
      return true;
    });
  }

  async #send<Result>(kind: keyof RequestCounts, key: string, call: Call<Result>, rights = usualRights): Promise<Result> {
    try {
      const store = await this.#open();
      return await store.request((...sent) => {
        this.#counts[kind]++;
        return call(...sent);
      });
    } catch (reason) {
      const { code, text, details, cause } = CfsError.from(reason);
      const next = String(details["next"]).includes("s3:PutObject") ? { next: rights } : details;
      throw new CfsError(statusOf(cause ?? {}) === 501 ? "NOT_SUPPORTED" : code, `${shownName(key)}: ${text}`, {
        cause: reason,
        details: next,
      });
    }
  }
}
