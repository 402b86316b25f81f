/** The operations of multipart uploads, and the handlers of the short ones. */
import type { Clock, Logger, Random } from "@cfs/core";
import { contentOf } from "../encryption/content.ts";
import { keyOfUpload, uploadEncryptionOf } from "../encryption/encrypted-uploads.ts";
import { sourcePrefix } from "../encryption/encryption-headers.ts";
import { fill, keyOfNew, pourFrom } from "../encryption/fill.ts";
import { checksumHeader } from "../http/checksums.ts";
import type { Operation, S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { copySourceHeaders, openCopySource } from "../objects/copy-source.ts";
import { dateOf } from "../objects/object-headers.ts";
import { writeConditionHeaders } from "../objects/preconditions.ts";
import { labelHeaders, labelsOf } from "../objects/request-labels.ts";
import { tagsOfHeader } from "../objects/tags.ts";
import { bodyBytesMax } from "../http/limits.ts";
import type { Bucket, Store } from "../store/store.ts";
import { xmlResponse } from "../xml/xml-writer.ts";
import { completeUpload } from "./complete-upload.ts";
import { listMultipartUploads, listParts } from "./list-uploads.ts";
import { checksumPlanOf, checksumXml } from "./part-list.ts";
import { copiedRangeOf, partNumberOf, storePart, sumsOf } from "./parts.ts";
import { placeOfKey, uploadOf } from "./upload-access.ts";
import { abortUpload, createUpload, noSuchUpload, sweepUploads, warnOfLeftovers } from "./uploads.ts";

export interface MultipartParts {
  readonly store: Store;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

const rangeHeader = "x-amz-copy-source-range";
/** An interceptor accepts these. They take effect when the object is published. */
const laterHeader = /^x-amz-(acl$|grant-|object-lock-)/;

async function create(bucket: Bucket, request: S3Request, parts: MultipartParts): Promise<S3Response> {
  const { key, headers } = request;
  const checksum = checksumPlanOf(headers);
  const laterHeaders = [...headers].filter(([name]) => laterHeader.test(name));
  const record = { key, uid: bucket.caller.uid, ...labelsOf(request), tags: tagsOfHeader(request), checksum, laterHeaders };
  const place = await placeOfKey(bucket, key);
  const objectKey = await keyOfNew(bucket, request);
  const encrypted = objectKey && { encryption: uploadEncryptionOf(objectKey, request) };
  await sweepUploads(bucket, parts.clock).catch(warnOfLeftovers(bucket, parts.logger));
  const id = await createUpload(bucket, place, { ...record, ...encrypted }, parts);
  return xmlResponse(
    "InitiateMultipartUploadResult",
    { Bucket: request.bucket, Key: key, UploadId: id },
    { "x-amz-checksum-algorithm": checksum?.algorithm, "x-amz-checksum-type": checksum?.type },
  );
}

async function uploadPart(bucket: Bucket, request: S3Request): Promise<S3Response> {
  const { body } = request;
  const number = partNumberOf(request);
  const upload = await uploadOf(bucket, request, "write");
  const algorithm = upload.checksum?.algorithm ?? body.algorithm;
  if ((body.algorithm ?? algorithm) !== algorithm)
    throw new S3Error("InvalidRequest", `The upload began with the checksum algorithm ${algorithm}, and this part has ${body.algorithm}.`);
  const key = await keyOfUpload(bucket, request, upload);
  const { etag, checksum } = await storePart(bucket, upload, number, (file) =>
    fill(bucket, file, key, (sink) => body.pour(sink, algorithm), number),
  );
  return { headers: { etag: `"${etag}"`, ...(checksum && { [checksumHeader(checksum.algorithm)]: checksum.value }) } };
}

/** Without encryption the part shares the extents of its source, and reads them only for sums. */
async function copyPart(bucket: Bucket, request: S3Request): Promise<S3Response> {
  const number = partNumberOf(request);
  const upload = await uploadOf(bucket, request, "write");
  await using source = await openCopySource(bucket.store, request);
  const [key, content] = [await keyOfUpload(bucket, request, upload), await contentOf(bucket.store, request, source, sourcePrefix)];
  const algorithm = upload.checksum?.algorithm ?? null;
  const range = copiedRangeOf(request.headers.get(rangeHeader), source.object.sizeBytes);
  if (range.lengthBytes > bodyBytesMax) throw new S3Error("InvalidRequest", `A part has at most 5 GiB. Give a shorter ${rangeHeader}.`);
  const { etag, checksum, modified } = await storePart(bucket, upload, number, async (file) => {
    if (key !== null || source.object.encrypted !== null)
      return fill(bucket, file, key, pourFrom(content, range, algorithm, request), number);
    const sums = await sumsOf(content, range, algorithm, request);
    await file.appendFrom(source, range.offsetBytes, range.lengthBytes);
    return sums;
  });
  return xmlResponse("CopyPartResult", { LastModified: dateOf(modified), ETag: `"${etag}"`, ...checksumXml(checksum) });
}

async function abort(bucket: Bucket, request: S3Request): Promise<S3Response> {
  const upload = await uploadOf(bucket, request, "manage");
  if (!(await abortUpload(bucket, upload))) throw noSuchUpload(upload.id);
  return { status: 204 };
}

export function multipartOperations(parts: MultipartParts): Operation[] {
  const operation = (
    name: Operation["name"],
    handle: (bucket: Bucket, request: S3Request) => Promise<S3Response>,
    headers: readonly string[] = [],
  ): Operation => ({ name, headers, handle: async (request) => handle(await parts.store.bucket(request.caller, request.bucket), request) });
  const createHeaders = [...labelHeaders, "x-amz-checksum-algorithm", "x-amz-checksum-type"];
  const completeHeaders = [...writeConditionHeaders, "x-amz-checksum-type", "x-amz-mp-object-size"];
  return [
    operation("CreateMultipartUpload", (bucket, request) => create(bucket, request, parts), createHeaders),
    operation("UploadPart", uploadPart),
    operation("UploadPartCopy", copyPart, [...copySourceHeaders, rangeHeader]),
    operation("CompleteMultipartUpload", (bucket, request) => completeUpload(bucket, request, parts.logger), completeHeaders),
    operation("AbortMultipartUpload", abort),
    operation("ListMultipartUploads", listMultipartUploads),
    operation("ListParts", listParts),
  ];
}
