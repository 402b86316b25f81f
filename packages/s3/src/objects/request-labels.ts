/** What a request that makes an object says about it: Content-Type and its kin, and metadata. */
import type { S3Request } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { isHeaderName, isHeaderValue, keptHeaders } from "../store/stored-object.ts";
import type { Labels, Pairs } from "../store/stored-object.ts";

export const metadataPrefix = "x-amz-meta-";
/** The headers that `labelsOf` and `tagsOfHeader` honour. */
export const labelHeaders: readonly string[] = [metadataPrefix, "x-amz-tagging", "x-amz-storage-class"];

/** Names and values together, as at AWS. */
const metadataBytesMax = 2048;
const keptHeaderBytesMax = 8192;

function checked(pairs: Pairs, bytesMax: number, what: string): Pairs {
  // A form or a presigned URL can hold what a header cannot.
  const bad = pairs.find(([name, value]) => !isHeaderName(name) || !isHeaderValue(value));
  if (bad !== undefined) throw new S3Error("InvalidArgument", `The name or the value of "${bad[0]}" cannot be sent as an HTTP header.`);
  const sizeBytes = pairs.reduce((sum, [name, value]) => sum + name.length + value.length, 0);
  if (sizeBytes > bytesMax) throw new S3Error("MetadataTooLarge", `${what} have ${sizeBytes} bytes. The limit is ${bytesMax}.`);
  return pairs;
}

export function mustBeStandardClass({ headers }: Pick<S3Request, "headers">): void {
  const storageClass = headers.get("x-amz-storage-class") ?? "STANDARD";
  if (storageClass !== "STANDARD") throw new S3Error("InvalidStorageClass", "The only storage class is STANDARD.");
}

export function labelsOf(request: Pick<S3Request, "headers">): Labels {
  mustBeStandardClass(request);
  const headers: [string, string][] = [];
  const metadata: [string, string][] = [];
  for (const [name, value] of request.headers) {
    if (name.startsWith(metadataPrefix)) metadata.push([name.slice(metadataPrefix.length), value]);
    else if (keptHeaders.includes(name) && value !== "") headers.push([name, value]);
  }
  return {
    headers: checked(headers, keptHeaderBytesMax, "The headers that are kept with the object"),
    metadata: checked(metadata, metadataBytesMax, "The names and values of the metadata"),
  };
}
