/** GetObjectAttributes. */
import { contentOf } from "../encryption/content.ts";
import type { Content } from "../encryption/content.ts";
import type { Operation, S3Request, S3Response } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import type { Store } from "../store/store.ts";
import { xmlResponse } from "../xml/xml-writer.ts";
import type { XmlContent } from "../xml/xml-writer.ts";
import { checksumElements, dateOf, versionHeader } from "./object-headers.ts";
import { isWanted } from "./preconditions.ts";

const attributeNames = ["ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"];
const listHeader = "x-amz-object-attributes";
const partsHeader = "x-amz-max-parts";
const markerHeader = "x-amz-part-number-marker";
const pagePartsMax = 1000;

function countOf({ headers }: S3Request, name: string, usual: number): number {
  const text = headers.get(name) ?? String(usual);
  if (!/^\d{1,9}$/.test(text)) throw new S3Error("InvalidArgument", `${name} must be an integer that is not negative.`);
  return Number(text);
}

async function partsOf(request: S3Request, content: Content): Promise<XmlContent> {
  const { object } = content;
  const [marker, countMax] = [countOf(request, markerHeader, 0), Math.min(pagePartsMax, countOf(request, partsHeader, pagePartsMax))];
  const page = (await content.parts()).slice(marker, marker + countMax);
  const algorithm = object.checksum?.algorithm;
  return {
    PartsCount: object.partCount,
    PartNumberMarker: marker,
    NextPartNumberMarker: marker + page.length,
    MaxParts: countMax,
    IsTruncated: marker + page.length < object.partCount,
    Part: page.map(({ sizeBytes, checksum }, index) => ({
      PartNumber: marker + index + 1,
      Size: sizeBytes,
      ...(algorithm && { [`Checksum${algorithm}`]: checksum }),
    })),
  };
}

async function get(store: Store, request: S3Request): Promise<S3Response> {
  const wanted = (request.headers.get(listHeader) ?? "").split(",").map((name) => name.trim());
  if (!wanted.every((name) => attributeNames.includes(name)))
    throw new S3Error("InvalidArgument", `${listHeader} must list some of ${attributeNames.join(", ")}.`);
  const bucket = await store.bucket(request.caller, request.bucket);
  await using open = await store.hooks.open(bucket, request.key, request.query.get("versionId") ?? null);
  const opened = await contentOf(store, request, open);
  const { object } = opened;
  if (!isWanted(request, object)) return { status: 304, headers: { etag: `"${object.etag}"` } };
  const { checksum } = object;
  const all: XmlContent = {
    ETag: object.etag,
    // Here AWS shows a composite checksum without the number of parts.
    Checksum: checksum && { ...checksumElements(checksum), [`Checksum${checksum.algorithm}`]: checksum.value.split("-")[0] },
    ObjectParts: wanted.includes("ObjectParts") && object.partCount > 0 ? await partsOf(request, opened) : null,
    StorageClass: "STANDARD",
    ObjectSize: object.sizeBytes,
  };
  const content = Object.fromEntries(Object.entries(all).filter(([name]) => wanted.includes(name)));
  return xmlResponse("GetObjectAttributesResponse", content, {
    "last-modified": dateOf(object.modified).toUTCString(),
    ...versionHeader(object),
  });
}

export function objectAttributes(store: Store): Operation {
  return { name: "GetObjectAttributes", headers: [listHeader, partsHeader, markerHeader], handle: (request) => get(store, request) };
}
