/** Finds the signature of a request: in a header or in the URL, and of version 4 or 2. */
import type { ChunkSigning } from "../http/chunk-decoder.ts";
import type { RequestHead } from "../http/request-head.ts";
import { S3Error } from "../http/s3-error.ts";
import type { AccessKey } from "./caller.ts";
import { invalidToken } from "./short-key.ts";
import { claimOfV2Header, claimOfV2Query } from "./signature-v2.ts";
import { claimOfV4Header, claimOfV4Query } from "./signature-v4.ts";
import { signatureAlgorithm, unsupportedSignature } from "./signer.ts";

/** What a request says about its signature. */
export interface SignatureClaim {
  readonly accessKey: string;
  /** The request as routes and operations must see it. */
  readonly head: RequestHead;
  /** Throws unless this key has signed it. Null if the version cannot sign chunks of the body. */
  verify(key: AccessKey, nowMs: number): ChunkSigning | null;
}

/** Clients whose token is an empty variable send an empty one. */
export function sessionTokenOf({ headers, query }: RequestHead): string {
  return headers.get("x-amz-security-token") || query.get("X-Amz-Security-Token") || query.get("x-amz-security-token") || "";
}

/** Null for a request without a signature. */
export function claimOf(head: RequestHead): SignatureClaim | null {
  const { query, headers } = head;
  const authorization = headers.get("authorization");
  const isV4Url = query.has("X-Amz-Algorithm") || query.has("X-Amz-Credential") || query.has("X-Amz-Signature");
  const isV2Url = query.has("AWSAccessKeyId");
  if (Number(authorization !== undefined) + Number(isV4Url) + Number(isV2Url) > 1)
    throw new S3Error("InvalidArgument", "A request has one signature, in the URL or in a header. This one has several.");
  if (isV4Url) return claimOfV4Query(head);
  if (isV2Url) return claimOfV2Query(head);
  if (authorization === undefined && sessionTokenOf(head) !== "") throw invalidToken();
  if (authorization === undefined) return null;
  if (authorization.startsWith(`${signatureAlgorithm} `)) return claimOfV4Header(head, authorization);
  if (authorization.startsWith("AWS ")) return claimOfV2Header(head, authorization);
  throw unsupportedSignature();
}
