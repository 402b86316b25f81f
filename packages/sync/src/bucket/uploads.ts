/**
 * Sends the content of a file as one object. The store checks each request against its MD5.
 *
 * A large file goes in parts. An upload that is interrupted stays in the bucket, and the next run
 * sends only the parts whose MD5 it does not find there.
 */
import { hash } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { S3Store } from "@cfs/object-store";
import type { Content } from "../folder.ts";
import { blocksOf } from "../pieces.ts";
import { metadataKey } from "./object-metadata.ts";

export interface Upload {
  readonly key: string;
  readonly metadata: string;
  readonly sizeBytes: number;
  readonly content: Content;
}

interface Begun {
  readonly UploadId: string | undefined;
  readonly tags: ReadonlyMap<number | undefined, string | undefined>;
}

export const partBytesMin: number = 8 << 20;
const partsMax = 10_000;
const partsAtOnce = 3;
const objectBytesMax: number = 5 * 2 ** 40;

export async function putObject(store: S3Store, Key: string, metadata: string, Body: Uint8Array): Promise<void> {
  const request = { Key, Body, ContentMD5: hash("md5", Body, "base64"), Metadata: { [metadataKey]: metadata } };
  await store.request((client, Bucket) => client.putObject({ Bucket, ...request }));
}

async function interrupted(store: S3Store, Key: string): Promise<Begun | null> {
  const { Uploads = [] } = await store.request((client, Bucket) => client.listMultipartUploads({ Bucket, Prefix: Key }));
  const UploadId = Uploads.findLast((one) => one.Key === Key)?.UploadId;
  if (UploadId === undefined) return null;
  const tags = new Map<number | undefined, string | undefined>();
  let PartNumberMarker: string | undefined;
  do {
    const request = { Key, UploadId, PartNumberMarker };
    const page = await store.request((client, Bucket) => client.listParts({ Bucket, ...request }));
    for (const { PartNumber, ETag } of page.Parts ?? []) tags.set(PartNumber, ETag);
    PartNumberMarker = page.IsTruncated === true ? page.NextPartNumberMarker : undefined;
  } while (PartNumberMarker !== undefined);
  return { UploadId, tags };
}

async function complete(store: S3Store, { key: Key, sizeBytes, content }: Upload, { UploadId, tags }: Begun): Promise<void> {
  const send = async (PartNumber: number, Body: Uint8Array): Promise<{ PartNumber: number; ETag: string | undefined }> => {
    const md5 = hash("md5", Body, "buffer");
    if (tags.get(PartNumber)?.includes(md5.toString("hex"))) return { PartNumber, ETag: tags.get(PartNumber) };
    const request = { Key, UploadId, PartNumber, Body, ContentMD5: md5.toString("base64") };
    return { PartNumber, ETag: (await store.request((client, Bucket) => client.uploadPart({ Bucket, ...request }))).ETag };
  };
  const sent: ReturnType<typeof send>[] = [];
  const ended: Promise<unknown>[] = [];
  try {
    for await (const { bytes } of blocksOf(content(0), 0, sizeBytes, Math.max(partBytesMin, Math.ceil(sizeBytes / partsMax)))) {
      const part = send(sent.length + 1, bytes);
      sent.push(part);
      ended.push(Promise.allSettled([part]));
      await sent.at(-partsAtOnce);
    }
  } finally {
    await Promise.all(ended);
  }
  const MultipartUpload = { Parts: await Promise.all(sent) };
  await store.request((client, Bucket) => client.completeMultipartUpload({ Bucket, Key, UploadId, MultipartUpload }));
}

export async function upload(store: S3Store, file: Upload): Promise<void> {
  const { key: Key, metadata, sizeBytes, content } = file;
  if (sizeBytes > objectBytesMax) throw new CfsError("FILE_TOO_LARGE", "an object has at most 5 TiB");
  if (sizeBytes <= partBytesMin) {
    for await (const { bytes } of blocksOf(content(0), 0, sizeBytes, partBytesMin)) await putObject(store, Key, metadata, bytes);
    return;
  }
  // The keys may lack the right to list uploads.
  const earlier = await interrupted(store, Key).catch(() => null);
  if (earlier !== null) {
    await complete(store, file, earlier);
    // An upload gets its metadata at its start, and shows it only at its end.
    if ((await store.request((client, Bucket) => client.headObject({ Bucket, Key }))).Metadata?.[metadataKey] === metadata) return;
  }
  const { UploadId } = await store.request((client, Bucket) =>
    client.createMultipartUpload({ Bucket, Key, Metadata: { [metadataKey]: metadata } }),
  );
  await complete(store, file, { UploadId, tags: new Map() });
}
