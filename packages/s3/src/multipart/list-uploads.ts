/**
 * ListMultipartUploads and ListParts.
 *
 * Uploads are stored by their id. So a page reads the records of all, and keeps only the first
 * ones.
 */
import { mayExecute, mayRead } from "@cfs/namespace";
import { PartManifests } from "../encryption/encrypted-uploads.ts";
import type { S3Request, S3Response } from "../http/operation.ts";
import { bytesOfText, rollUp } from "../listing/key-walk.ts";
import { countIn, listQueryOf, ownerOf, takePage } from "../listing/list-query.ts";
import type { ListQuery } from "../listing/list-query.ts";
import { dateOf } from "../objects/object-headers.ts";
import type { Bucket } from "../store/store.ts";
import { xmlResponse } from "../xml/xml-writer.ts";
import type { XmlContent } from "../xml/xml-writer.ts";
import { checksumXml } from "./part-list.ts";
import { partsOf } from "./parts.ts";
import { mayUse, uploadOf } from "./upload-access.ts";
import { listUploads } from "./uploads.ts";
import type { Upload } from "./uploads.ts";

interface Listed {
  /** Bytes. */
  readonly key: string;
  /** Null for a common prefix. */
  readonly upload: Pick<Upload, "id" | "uid" | "startMs" | "checksum"> | null;
}

function uploadXml({ uid, checksum }: Pick<Upload, "uid" | "checksum">): XmlContent {
  const user = ownerOf(uid);
  return { Initiator: user, Owner: user, StorageClass: "STANDARD", ChecksumAlgorithm: checksum?.algorithm, ChecksumType: checksum?.type };
}

/** Uploads arrive in the order of their ids, and the sort keeps that order within a key. */
function firstOf(all: readonly Listed[], count: number): Listed[] {
  const sorted = all.toSorted((a, b) => (a.key < b.key ? -1 : Number(a.key > b.key)));
  return sorted.filter(({ key, upload }, at) => upload !== null || sorted[at - 1]?.key !== key).slice(0, count);
}

/** One more than the page takes, if there are so many. */
async function uploadsAfter(
  bucket: Bucket,
  { prefix, delimiter, countMax }: ListQuery,
  afterKey: string,
  afterId: string,
): Promise<Listed[]> {
  let found: Listed[] = [];
  for await (const upload of listUploads(bucket)) {
    const { id, uid, startMs, checksum } = upload;
    const key = bytesOfText(upload.key);
    if (!key.startsWith(prefix) || !mayUse(bucket, upload, "manage")) continue;
    const common = rollUp(key, prefix, delimiter);
    if (common === null && (key > afterKey || (key === afterKey && afterId !== "" && id > afterId)))
      found.push({ key, upload: { id, uid, startMs, checksum } });
    else if (common !== null && common > afterKey) found.push({ key: common, upload: null });
    if (found.length > 4 * countMax + 64) found = firstOf(found, countMax + 1);
  }
  return firstOf(found, countMax + 1);
}

export async function listMultipartUploads(bucket: Bucket, request: S3Request): Promise<S3Response> {
  const query = listQueryOf(request, "max-uploads");
  const [afterKey, afterId] = [query.bytesOf("key-marker"), request.query.get("upload-id-marker") ?? ""];
  await bucket.vfs.access(bucket.ino, mayRead | mayExecute, bucket.caller);
  const found = await uploadsAfter(bucket, query, afterKey, afterId);
  const page = found.slice(0, query.countMax);
  return xmlResponse("ListMultipartUploadsResult", {
    Bucket: request.bucket,
    KeyMarker: query.shown(afterKey),
    UploadIdMarker: afterId,
    NextKeyMarker: query.shown(page.at(-1)?.key ?? ""),
    NextUploadIdMarker: page.at(-1)?.upload?.id ?? "",
    Prefix: query.shown(query.prefix),
    Delimiter: query.delimiter === "" ? null : query.shown(query.delimiter),
    MaxUploads: query.countMax,
    EncodingType: query.encodingType,
    IsTruncated: page.length > 0 && found.length > page.length,
    Upload: page.map(
      ({ key, upload }) =>
        upload && { Key: query.shown(key), UploadId: upload.id, ...uploadXml(upload), Initiated: new Date(upload.startMs) },
    ),
    CommonPrefixes: page.map(({ key, upload }) => (upload === null ? { Prefix: query.shown(key) } : null)),
  });
}

export async function listParts(bucket: Bucket, request: S3Request): Promise<S3Response> {
  const query = listQueryOf(request, "max-parts");
  const after = countIn(request, "part-number-marker", 0);
  const upload = await uploadOf(bucket, request, "manage");
  const manifests = await PartManifests.of(bucket, request, upload);
  const { items, isTruncated } = await takePage(partsOf(bucket, upload, after), query.countMax);
  return xmlResponse("ListPartsResult", {
    Bucket: request.bucket,
    Key: query.shown(bytesOfText(upload.key)),
    UploadId: upload.id,
    EncodingType: query.encodingType,
    ...uploadXml(upload),
    PartNumberMarker: after,
    NextPartNumberMarker: items.at(-1)?.number ?? 0,
    MaxParts: query.countMax,
    IsTruncated: isTruncated,
    Part: items.map(({ number, object }) => ({
      PartNumber: number,
      LastModified: dateOf(object.modified),
      ETag: `"${object.etag}"`,
      Size: object.sizeBytes,
      ...checksumXml((manifests?.open({ number, object }) ?? object).checksum),
    })),
  });
}
