/** What the headers of a request say about its body: framing, length and digests. */
import { algorithmByHeader, type ChecksumAlgorithm, checksumIn, isBase64Of, parseAlgorithm, parseChecksum } from "./checksums.ts";
import { ChunkDecoder, type ChunkSigning } from "./chunk-decoder.ts";
import type { OperationName } from "./routes.ts";
import { S3Error } from "./s3-error.ts";

export interface BodyClaims {
  readonly sizeBytes: number | null;
  readonly decoder: ChunkDecoder | null;
  /** In hexadecimal. */
  readonly sha256: string | null;
  readonly md5: string | null;
  readonly algorithm: ChecksumAlgorithm | null;
  /** In base64. Null also if the trailer brings it. */
  readonly checksum: string | null;
}

type Headers = ReadonlyMap<string, string>;

const framings: ReadonlyMap<string, { readonly isSigned: boolean; readonly hasTrailer: boolean }> = new Map([
  ["STREAMING-AWS4-HMAC-SHA256-PAYLOAD", { isSigned: true, hasTrailer: false }],
  ["STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER", { isSigned: true, hasTrailer: true }],
  ["STREAMING-UNSIGNED-PAYLOAD-TRAILER", { isSigned: false, hasTrailer: true }],
]);

function lengthIn(headers: Headers, name: string): number | null {
  const text = headers.get(name);
  if (text === undefined) return null;
  if (!/^\d{1,20}$/.test(text)) throw new S3Error("InvalidArgument", `${name} is not a number of bytes.`);
  return Number(text);
}

function md5In(headers: Headers): string | null {
  const text = headers.get("content-md5");
  if (text === undefined) return null;
  if (!isBase64Of(text, 16)) throw new S3Error("InvalidDigest", "The Content-MD5 you specified is not valid.");
  return Buffer.from(text, "base64").toString("hex");
}

function checksumClaims(
  operation: OperationName,
  headers: Headers,
  trailerName: string | null,
): Pick<BodyClaims, "algorithm" | "checksum"> {
  const sent = checksumIn(headers);
  const trailing = trailerName === null ? null : algorithmByHeader.get(trailerName);
  if (trailing === undefined) throw new S3Error("InvalidRequest", "The value specified in the x-amz-trailer header is not supported.");
  if (sent !== null && trailing !== null) throw new S3Error("InvalidRequest", "Expecting a single x-amz-checksum- header.");
  // In other operations, the second header is about the object and not about the body.
  const isUpload = operation === "PutObject" || operation === "UploadPart";
  const name = headers.get("x-amz-sdk-checksum-algorithm") ?? (isUpload ? headers.get("x-amz-checksum-algorithm") : undefined);
  const named = name === undefined ? null : parseAlgorithm(name);
  return {
    algorithm: sent?.algorithm ?? trailing ?? named,
    checksum: sent === null ? null : parseChecksum(sent.algorithm, sent.value).value,
  };
}

function framingClaims(
  headers: Headers,
  trailerName: string | null,
  signing: ChunkSigning | null,
): Pick<BodyClaims, "sizeBytes" | "decoder" | "sha256"> {
  const payload = headers.get("x-amz-content-sha256") ?? "UNSIGNED-PAYLOAD";
  const framing = framings.get(payload);
  const decodedBytes = lengthIn(headers, "x-amz-decoded-content-length");
  if (framing !== undefined) {
    if (framing.isSigned && signing === null) throw new S3Error("InvalidRequest", "Signed chunks need a signed request.");
    if (trailerName !== null && !framing.hasTrailer) throw new S3Error("InvalidRequest", `A body of the form ${payload} has no trailer.`);
    return { sizeBytes: decodedBytes, decoder: new ChunkDecoder(framing.isSigned ? signing : null, trailerName), sha256: null };
  }
  if (payload.startsWith("STREAMING-"))
    throw new S3Error("NotImplemented", `The gateway does not implement bodies of the form ${payload}.`);
  if (payload !== "UNSIGNED-PAYLOAD" && !/^[0-9a-f]{64}$/i.test(payload))
    throw new S3Error("InvalidArgument", "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, a STREAMING- form or a SHA-256 in hexadecimal.");
  const sizeBytes = lengthIn(headers, "content-length") ?? (headers.has("transfer-encoding") ? null : 0);
  // Otherwise the frames would become part of the object.
  if (trailerName !== null || (decodedBytes !== null && decodedBytes !== sizeBytes))
    throw new S3Error("InvalidRequest", "An aws-chunked body needs a STREAMING- form in x-amz-content-sha256.");
  return { sizeBytes, decoder: null, sha256: payload === "UNSIGNED-PAYLOAD" ? null : payload.toLowerCase() };
}

export function bodyClaimsOf(operation: OperationName, headers: Headers, signing: ChunkSigning | null): BodyClaims {
  const trailerName = headers.get("x-amz-trailer")?.toLowerCase() ?? null;
  // The checksum header of a completion is that of the object, not that of the list of parts.
  const isOfBody = operation !== "CompleteMultipartUpload" || trailerName !== null;
  const { algorithm, checksum } = isOfBody ? checksumClaims(operation, headers, trailerName) : { algorithm: null, checksum: null };
  const { sizeBytes, decoder, sha256 } = framingClaims(headers, trailerName, signing);
  return { sizeBytes, decoder, sha256, md5: md5In(headers), algorithm, checksum };
}
