/**
 * The headers that operations see, and the refusal of those that they would ignore. A client that
 * asks for encryption or a condition must not get "200 OK" without it.
 */
import { algorithmByHeader } from "./checksums.ts";
import { isFulfilled } from "./fulfilled-headers.ts";
import type { RequestHead } from "./request-head.ts";
import { type OperationName, routes } from "./routes.ts";
import { S3Error } from "./s3-error.ts";

const signatureParameters = /^x-amz-(algorithm|credential|date|expires|signedheaders|signature)$/;

/** The server handles these itself, or they ask for nothing that a server must do. */
const commonHeaders: ReadonlySet<string> = new Set([
  ...algorithmByHeader.keys(),
  "x-amz-api-version",
  "x-amz-content-sha256",
  "x-amz-date",
  "x-amz-decoded-content-length",
  "x-amz-request-payer",
  "x-amz-sdk-checksum-algorithm",
  "x-amz-security-token",
  "x-amz-te",
  "x-amz-trailer",
  "x-amz-user-agent",
]);

/** Standard headers that restrict a change. */
const restrictions: ReadonlySet<string> = new Set(["if-match", "if-none-match", "if-unmodified-since", "content-range"]);

export function isChange(method: string): boolean {
  return method !== "GET" && method !== "HEAD" && method !== "OPTIONS";
}

/** A parameter or a field as the value of a header. */
export function headerValueOf(name: string, text: string): string {
  const value = Buffer.from(text).toString("latin1");
  if (/^[\w!#$%&'*+.^`|~-]+$/.test(name) && /^[\t -~\u0080-\u00ff]*$/.test(value)) return value;
  throw new S3Error("InvalidArgument", `"${name}" has a character that a header cannot hold.`);
}

/** An empty source or condition is a mistake. Without it, the request would overwrite an object. */
const meantIfEmpty = /^x-amz-(meta-|copy-source(-range|-if-match)?$|if-match-)/;

/** Clients send a setting that is not set as an empty header, which asks for nothing. */
export function isUnset(name: string, value: string): boolean {
  return value === "" && name.startsWith("x-amz-") && !meantIfEmpty.test(name);
}

function hasUnset(headers: ReadonlyMap<string, string>): boolean {
  for (const [name, value] of headers) if (isUnset(name, value)) return true;
  return false;
}

export function headersOf({ headers: sent, query }: RequestHead): ReadonlyMap<string, string> {
  const encoding = sent.get("content-encoding") ?? "";
  if (query.size === 0 && !/aws-chunked/i.test(encoding) && !hasUnset(sent)) return sent;
  const headers = new Map(sent);
  for (const [parameter, text] of query) {
    const name = parameter.toLowerCase();
    if (!name.startsWith("x-amz-") || signatureParameters.test(name)) continue;
    // The JavaScript SDK puts the CRC32 of no bytes into each presigned URL, whatever is sent
    // later.
    if (name === "x-amz-checksum-crc32" && text === "AAAAAA==") continue;
    const value = headerValueOf(name, text);
    if ((headers.get(name) ?? value) !== value) throw new S3Error("InvalidArgument", `The request has two values for ${name}.`);
    headers.set(name, value);
  }
  for (const [name, value] of headers) if (isUnset(name, value)) headers.delete(name);
  if (/aws-chunked/i.test(encoding)) {
    const rest = encoding.split(",").filter((coding) => coding.trim().toLowerCase() !== "aws-chunked");
    if (rest.length === 0) headers.delete("content-encoding");
    else headers.set("content-encoding", rest.join(",").trim());
  }
  return headers;
}

export function refuseIgnoredHeaders(operation: OperationName, headers: ReadonlyMap<string, string>, honoured: readonly string[]): void {
  const { method } = routes[operation];
  for (const [name, value] of headers) {
    if (name.startsWith("x-amz-") ? commonHeaders.has(name) : !(restrictions.has(name) && isChange(method))) continue;
    if (honoured.some((each) => (each.endsWith("-") ? name.startsWith(each) : name === each))) continue;
    if (isFulfilled(operation, name, value)) continue;
    throw new S3Error(
      "NotImplemented",
      `The gateway does not implement the header ${name} for ${operation}. Send the request without it.`,
      {
        fields: { Header: name },
      },
    );
  }
}
