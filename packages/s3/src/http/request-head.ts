/**
 * The one normalisation of host, path, query and headers. Signatures, routes and operations all see
 * its result, so they cannot disagree about which object a request names.
 *
 * A path is decoded once. Dots and double slashes stay: they are part of the key.
 */
import { headerCountMax, keyBytesMax } from "./limits.ts";
import type { Level } from "./routes.ts";
import { S3Error } from "./s3-error.ts";

export interface RequestHead {
  readonly method: string;
  /** As sent, and decoded. */
  readonly rawPath: string;
  readonly path: string;
  readonly level: Level;
  readonly bucket: string;
  /** The host names the bucket, so the path is only the key. */
  readonly isHosted: boolean;
  readonly key: string;
  readonly query: ReadonlyMap<string, string>;
  /** As sent. Repeated ones are joined with commas. */
  readonly headers: ReadonlyMap<string, string>;
}

/** Bytes outside of ASCII may also come without an escape. */
function decoded(text: string): string {
  if (!/[%\u0080-\u00ff]/.test(text)) return text;
  try {
    return decodeURIComponent(text.replace(/[\u0080-\u00ff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`));
  } catch (cause) {
    throw new S3Error("InvalidURI", "The URL has an escape that is broken or is not UTF-8.", { cause });
  }
}

/** Escapes all but letters, digits and `-._~`, as signatures need it. The text is well-formed. */
export function uriEncoded(text: string): string {
  if (/^[\w.~-]*$/.test(text)) return text;
  return encodeURIComponent(text).replace(/[!'()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`);
}

export function uriEncodedPath(path: string): string {
  return /^[\w.~/-]*$/.test(path) ? path : path.split("/").map(uriEncoded).join("/");
}

export function parseQuery(text: string): Map<string, string> {
  const query = new Map<string, string>();
  for (const pair of text.replaceAll("+", " ").split("&")) {
    if (pair === "") continue;
    const at = pair.includes("=") ? pair.indexOf("=") : pair.length;
    const name = decoded(pair.slice(0, at));
    if (query.has(name)) throw new S3Error("InvalidArgument", `The query has the parameter "${name}" twice.`);
    query.set(name, decoded(pair.slice(at + 1)));
  }
  return query;
}

function parseHeaders(raw: readonly string[]): Map<string, string> {
  if (raw.length > 2 * headerCountMax)
    throw new S3Error("RequestHeaderSectionTooLarge", `A request has ${headerCountMax} headers at most.`);
  const headers = new Map<string, string>();
  for (let at = 0; at < raw.length; at += 2) {
    const [name, value] = [(raw[at] ?? "").toLowerCase(), raw[at + 1] ?? ""];
    const earlier = headers.get(name);
    if (earlier !== undefined && name === "host") throw new S3Error("InvalidRequest", "The request has two Host headers.");
    headers.set(name, earlier === undefined ? value : `${earlier},${value}`);
  }
  return headers;
}

/** The longest domain wins, so that `s3.example.com` is no bucket of `example.com`. */
function bucketOfHost(host: string, domains: readonly string[]): string | null {
  if (domains.length === 0) return null;
  const name = host.toLowerCase().replace(/\.?(:\d*)?$/, "");
  let longest = "";
  for (const domain of domains) if (domain.length > longest.length && (name === domain || name.endsWith(`.${domain}`))) longest = domain;
  if (longest === "" || name === longest) return null;
  const bucket = name.slice(0, -longest.length - 1);
  if (!/^[\w.-]+$/.test(bucket)) throw new S3Error("InvalidBucketName", "The host name does not start with the name of a bucket.");
  return bucket;
}

export function checkKeyLength(key: string): void {
  const sizeBytes = Buffer.byteLength(key);
  if (sizeBytes > keyBytesMax)
    throw new S3Error("KeyTooLongError", "Your key is too long.", { fields: { Size: sizeBytes, MaxSizeAllowed: keyBytesMax } });
}

/** `domains` are in lower case. */
export function parseHead(method: string, url: string, rawHeaders: readonly string[], domains: readonly string[]): RequestHead {
  if (!url.startsWith("/")) throw new S3Error("InvalidURI", "The target of the request must be a path. The gateway is no proxy.");
  const headers = parseHeaders(rawHeaders);
  const mark = url.includes("?") ? url.indexOf("?") : url.length;
  const rawPath = url.slice(0, mark);
  const path = decoded(rawPath);
  const hosted = bucketOfHost(headers.get("host") ?? "", domains);
  const slash = path.includes("/", 1) ? path.indexOf("/", 1) : path.length;
  const bucket = hosted ?? path.slice(1, slash);
  const key = path.slice(hosted === null ? slash + 1 : 1);
  if (bucket === "" && path !== "/") throw new S3Error("InvalidBucketName", "The path does not start with the name of a bucket.");
  checkKeyLength(key);
  const level = bucket === "" ? "service" : key === "" ? "bucket" : "object";
  return { method, rawPath, path, level, bucket, isHosted: hosted !== null, key, query: parseQuery(url.slice(mark + 1)), headers };
}
