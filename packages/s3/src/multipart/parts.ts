/**
 * The parts of an upload. A part gets its name when it is whole and durable, and never changes.
 *
 * It is made in the directory of its upload, because a quota or a cache directory around the key
 * would not let it be linked there. It belongs to the user, so it counts in the quotas of the user
 * and of the bucket.
 */
import type { Name } from "@cfs/core";
import type { Content } from "../encryption/content.ts";
import { pourFrom } from "../encryption/fill.ts";
import type { Filled } from "../encryption/fill.ts";
import type { ChecksumAlgorithm } from "../http/checksums.ts";
import type { S3Request } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { invalidParameter } from "../listing/list-query.ts";
import type { ByteRange } from "../objects/byte-range.ts";
import { stageIn } from "../store/staged-file.ts";
import type { StagedFile } from "../store/staged-file.ts";
import type { Bucket } from "../store/store.ts";
import { objectOf, recordName } from "../store/stored-object.ts";
import type { StoredObject } from "../store/stored-object.ts";
import { isGone } from "../store/walk.ts";
import { entriesOf, noSuchUpload } from "./uploads.ts";
import type { Upload } from "./uploads.ts";

export const partNumberMax = 10_000;

export interface StoredPart {
  readonly number: number;
  readonly object: StoredObject;
}

export function partNumberOf({ query }: Pick<S3Request, "query">): number {
  const text = query.get("partNumber") ?? "";
  if (/^\d{1,5}$/.test(text) && Number(text) >= 1 && Number(text) <= partNumberMax) return Number(text);
  throw invalidParameter("partNumber", text, `The part number must be an integer from 1 to ${partNumberMax}.`);
}

function nameOfPart(number: number): Name {
  return String(number).padStart(5, "0") as Name;
}

/** In the order of their numbers, from the one behind `after`. */
export async function* partsOf(bucket: Bucket, upload: Upload, after: number): AsyncGenerator<StoredPart> {
  for await (const { name, attributes, xattr } of entriesOf(
    bucket,
    upload.ino,
    nameOfPart(Math.min(after, partNumberMax) + 1),
    recordName,
  )) {
    const object = objectOf(attributes, xattr);
    if (/^\d{5}$/.test(name) && object.isIntact) yield { number: Number(name), object };
  }
}

/** `fill` writes the bytes. The part takes the place of any other one with its number. */
export async function storePart(
  bucket: Bucket,
  upload: Upload,
  number: number,
  fill: (file: StagedFile) => Promise<Filled>,
): Promise<StoredObject> {
  const unlessEnded = <Result>(work: Promise<Result>): Promise<Result> =>
    work.catch((reason: unknown) => {
      throw isGone(reason) ? noSuchUpload(upload.id) : reason;
    });
  const inside: Bucket = { ...bucket, caller: { ...bucket.caller, groups: null } };
  const create = async (): Promise<StagedFile> => stageIn(inside, (await bucket.vfs.getAttributes(upload.ino, false)).attributes);
  await using file = await unlessEnded(create());
  const filled = await fill(file);
  const part = await file.seal({ ...filled, headers: [], metadata: [] });
  await unlessEnded(file.linkAs(upload.ino, nameOfPart(number)));
  return { ...part, checksum: filled.checksum };
}

/** From `x-amz-copy-source-range`, which unlike Range must lie inside the source. */
export function copiedRangeOf(text: string | undefined, sizeBytes: number): ByteRange {
  if (text === undefined) return { offsetBytes: 0, lengthBytes: sizeBytes };
  const [first, last] = /^bytes=(\d{1,15})-(\d{1,15})$/.exec(text)?.slice(1).map(Number) ?? [];
  if (first === undefined || last === undefined || first > last)
    throw invalidParameter("x-amz-copy-source-range", text, "The range must have the form bytes=first-last, with offsets from 0.");
  if (last >= sizeBytes) throw new S3Error("InvalidRange", `The range does not lie inside the source, which has ${sizeBytes} bytes.`);
  return { offsetBytes: first, lengthBytes: last - first + 1 };
}

/** Reads the range, unless it is a whole object whose sums are known. */
export async function sumsOf(source: Content, range: ByteRange, algorithm: ChecksumAlgorithm | null, request: S3Request): Promise<Filled> {
  const { etag, checksum, sizeBytes } = source.object;
  const isKnown = range.lengthBytes === sizeBytes && /^[0-9a-f]{32}$/.test(etag);
  if (isKnown && algorithm === null) return { etag, checksum: null };
  if (isKnown && checksum?.algorithm === algorithm) return { etag, checksum };
  const sums = await pourFrom(source, range, algorithm, request)(() => undefined);
  return { etag: sums.md5, checksum: sums.checksum };
}
