/** GetObject and HeadObject. Headers and bytes come from one open file. */
import { contentOf } from "../encryption/content.ts";
import type { Content } from "../encryption/content.ts";
import type { Checksum } from "../http/checksums.ts";
import type { Operation, S3Request, S3Response, StreamedBody } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import { partNumberOf } from "../multipart/parts.ts";
import type { OpenObject } from "../store/open-object.ts";
import type { Bucket, Store } from "../store/store.ts";
import { isHeaderValue, keptHeaders } from "../store/stored-object.ts";
import type { StoredObject } from "../store/stored-object.ts";
import { despiteRaces } from "../store/walk.ts";
import { rangeOf } from "./byte-range.ts";
import type { ByteRange } from "./byte-range.ts";
import { checksumHeaders, checksumTypeOf, dateOf } from "./object-headers.ts";
import type { Headers } from "./object-headers.ts";
import { isWanted, secondsOf } from "./preconditions.ts";
import { metadataPrefix } from "./request-labels.ts";
import { readTags } from "./tags.ts";

/** The bytes that a request asks for. */
interface Selection {
  /** Null for all. */
  readonly range: ByteRange | null;
  /** Of exactly these bytes. */
  readonly checksum: Checksum | null;
  readonly partCount?: number;
}

async function selectPart(content: Content, number: number): Promise<Selection> {
  const { object } = content;
  const { sizeBytes, checksum } = object;
  if (object.partCount === 0 && number === 1)
    return { range: sizeBytes === 0 ? null : { offsetBytes: 0, lengthBytes: sizeBytes }, checksum };
  const parts = await content.parts();
  const part = parts[number - 1];
  if (part === undefined) throw new S3Error("InvalidPartNumber", `The object has only ${Math.max(1, parts.length)} parts.`);
  return {
    range: { offsetBytes: parts.slice(0, number - 1).reduce((sum, before) => sum + before.sizeBytes, 0), lengthBytes: part.sizeBytes },
    checksum: checksum === null || part.checksum === null ? null : { algorithm: checksum.algorithm, value: part.checksum },
    partCount: parts.length,
  };
}

function select({ query, headers }: S3Request, content: Content): Selection | Promise<Selection> {
  const { object } = content;
  const partNumber = query.get("partNumber");
  if (partNumber !== undefined && headers.has("range")) throw new S3Error("InvalidRequest", "Give a range or a part number, not both.");
  if (partNumber !== undefined) return selectPart(content, partNumberOf({ query }));
  const ifRange = headers.get("if-range");
  const isSame = ifRange === undefined || [`"${object.etag}"`, object.etag].includes(ifRange) || secondsOf(ifRange) === object.modified.sec;
  const range = isSame ? rangeOf(headers.get("range"), object.sizeBytes) : null;
  return { range, checksum: range === null || range.lengthBytes === object.sizeBytes ? object.checksum : null };
}

function labelHeadersOf({ query, caller }: S3Request, object: StoredObject): Headers {
  const headers: Headers = { "content-type": "binary/octet-stream" };
  for (const [name, value] of object.headers) headers[name] = value;
  for (const [name, value] of object.metadata) headers[metadataPrefix + name] = value;
  for (const name of query.size === 0 ? [] : keptHeaders) {
    const text = query.get(`response-${name}`);
    if (text === undefined) continue;
    // Otherwise a link could make a browser run any public object as a page.
    if (caller.accessKey === null) throw new S3Error("InvalidRequest", `Only a signed request may have response-${name}.`);
    headers[name] = Buffer.from(text).toString("latin1");
    if (!isHeaderValue(headers[name]))
      throw new S3Error("InvalidArgument", `The value of response-${name} cannot be sent as an HTTP header.`);
  }
  return headers;
}

function bodyOf(open: OpenObject, content: Content, { offsetBytes, lengthBytes }: ByteRange): StreamedBody {
  return {
    sizeBytes: lengthBytes,
    async send(write) {
      for await (const piece of content.pieces(offsetBytes, lengthBytes)) {
        // The memory goes back to its pool when the socket has taken the last part.
        let userCount = 1;
        const release = (): void => void (--userCount === 0 && piece.release());
        try {
          for (const part of piece.parts) {
            userCount++;
            await write(part, release);
          }
        } finally {
          release();
        }
      }
    },
    close: () => open.close(),
  };
}

async function respond(bucket: Bucket, request: S3Request, open: OpenObject): Promise<S3Response> {
  const content = await contentOf(bucket.store, request, open);
  const { object } = content;
  const labels = labelHeadersOf(request, object);
  const identity = { etag: `"${object.etag}"`, "last-modified": dateOf(object.modified).toUTCString() };
  if (!isWanted(request, object))
    return { status: 304, headers: { ...identity, "cache-control": labels["cache-control"], expires: labels["expires"] } };
  const { range, checksum, partCount } = await select(request, content);
  const tagCount = (await readTags(bucket.vfs, object.attributes.ino)).length;
  const headers: Headers = { ...labels, ...identity, "accept-ranges": "bytes", "x-amz-mp-parts-count": partCount?.toString() };
  if (tagCount > 0) headers["x-amz-tagging-count"] = String(tagCount);
  if (checksum !== null && request.headers.get("x-amz-checksum-mode")?.toUpperCase() === "ENABLED")
    Object.assign(headers, checksumHeaders(checksum), { "x-amz-checksum-type": checksumTypeOf(object.checksum ?? checksum) });
  const sent = range ?? { offsetBytes: 0, lengthBytes: object.sizeBytes };
  const isPartial = range !== null && range.lengthBytes > 0;
  if (isPartial) headers["content-range"] = `bytes ${sent.offsetBytes}-${sent.offsetBytes + sent.lengthBytes - 1}/${object.sizeBytes}`;
  const status = isPartial ? 206 : 200;
  if (request.method !== "HEAD") return { status, headers, body: bodyOf(open, content, sent) };
  return { status, headers: { ...headers, "content-length": String(sent.lengthBytes) } };
}

async function get(store: Store, request: S3Request): Promise<S3Response> {
  const bucket = await store.bucket(request.caller, request.bucket);
  return despiteRaces(async () => {
    const open = await store.hooks.open(bucket, request.key, request.query.get("versionId") ?? null, request.responseHeaders);
    let response: S3Response | undefined;
    try {
      return (response = await respond(bucket, request, open));
    } finally {
      if (response?.body === undefined) await open.close();
    }
  });
}

export function getObject(store: Store): Operation[] {
  const names = ["GetObject", "HeadObject"] as const;
  return names.map((name) => ({ name, headers: ["x-amz-checksum-mode"], handle: (request) => get(store, request) }));
}
